using System.Collections.Concurrent;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Workloads;

/// <summary>
/// Two clients without data, each with several callers. The patient one carries its writes over to other nodes. The hasty one gives up during
/// most faults, and so gets unknown outcomes.
/// </summary>
internal sealed class DotNetClients
{
    private const int CallersPerWorkload = 6;

    private readonly ConcurrentQueue<string> _problems = [];
    private readonly RealCluster _cluster;
    private readonly string[] _addresses;
    private readonly int _seed;

    /// <summary>Gives each node a port for clients. The cluster must not run yet.</summary>
    public DotNetClients(RealCluster cluster, int seed)
    {
        (_cluster, _seed) = (cluster, seed);
        _addresses = [.. cluster.Nodes.Select(_ => $"127.0.0.1:{FreePorts.Take()}")];
        foreach (var (node, address) in cluster.Nodes.Zip(_addresses))
            node.MoreArguments = [.. node.MoreArguments, "--client-address", address];
    }

    public CallLog Calls { get; } = new();

    /// <summary>The unexpected exceptions. Each has ended its caller.</summary>
    public IEnumerable<string> Problems => _problems;

    /// <summary>Repeats each operation at both clients until cancelled. Returns when all outcomes are known.</summary>
    public async Task RunAsync(Login login, (string Name, Func<Caller, Task> Operation)[] workloads, CancellationToken end)
    {
        using var patient = Connect(login, TimeSpan.FromSeconds(5));
        using var hasty = Connect(login, TimeSpan.FromMilliseconds(250));
        await Task.WhenAll(Enumerable.Range(0, workloads.Length * CallersPerWorkload).Select(i =>
        {
            var (own, other) = i % 2 == 0 ? (patient, hasty) : (hasty, patient);
            var (name, operation) = workloads[i / CallersPerWorkload];
            var caller = new Caller(own.Tenant, other.Tenant, Calls, name) { Process = i, Random = new Random((_seed * 1009) + i) };
            return Task.Run(() => RepeatAsync(caller, operation, end), CancellationToken.None);
        }));
    }

    private RaftKvClient Connect(Login login, TimeSpan timeout) =>
        new(new() { Addresses = string.Join(',', _addresses), Tenant = login.Tenant, Token = login.Token, RequestTimeout = timeout });

    private async Task RepeatAsync(Caller caller, Func<Caller, Task> operation, CancellationToken end)
    {
        try
        {
            while (!end.IsCancellationRequested)
            {
                await operation(caller);
                if (_cluster.IsStarting)
                    await RealTime.Pass(TimeSpan.FromMilliseconds(50), end);
            }
        }
        catch (Exception e) when (e is RaftKvException or InvalidOperationException or ArgumentException)
        {
            _problems.Enqueue($"caller {caller.Process} got {e}");
        }
    }
}
