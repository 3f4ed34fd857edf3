using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Harness.Scheduling;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Whole;

/// <summary>
/// The life of a cluster of whole nodes, from one seed. Workers, an import, an index build and the archive run while nodes fail. Then the
/// cluster is lost, and comes back twice: from its archive, and from one survivor.
/// </summary>
internal sealed class WholeRun : IWholeRun
{
    private const string Archive = "s3://bucket/archive";

    private readonly Simulator _simulator;
    private readonly MemoryObjects _bucket = new() { BeforeRequest = static (_, stop) => SleepAsync(1, 50, stop) };
    private readonly OrderService _service = new();
    private readonly List<Task> _workers = [];
    private List<SimulatedNode> _nodes = [];

    public WholeRun(ulong seed)
    {
        _simulator = new Simulator(seed);
        Trace = new RunTrace(_simulator.Scheduler);
    }

    public RunTrace Trace { get; }

    /// <summary>Covers the times of all events, the frames between the nodes, the trace, and the files of the archive.</summary>
    public ulong Hash => _simulator.Scheduler.Hash;

    private SimulatedNode AnyNode => _nodes[Ambient.Random.Next(_nodes.Count)];

    public Task RunAsync() => _simulator.RunAsync(async () =>
    {
        _nodes = await FoundAsync("n", o => (o.ArchiveDirectory, o.ArchiveInterval) = (Archive, TimeSpan.FromSeconds(1)));
        await ServeAsync();
        await LoseClusterAsync();
        await RestoreAsync();
        await RecoverAsync();
        Assert.True(Trace.Defects is [], string.Join('\n', Trace.Defects));
    });

    private static Task SleepAsync(int from, int to, CancellationToken stop = default) =>
        ClientClock.Default.DelayAsync(TimeSpan.FromMilliseconds(Ambient.Random.Next(from, to)), stop);

    private async Task<List<SimulatedNode>> FoundAsync(string prefix, Action<RaftKvOptions> configure)
    {
        List<RaftKvMember> members = [.. Enumerable.Range(1, 3).Select(i => new RaftKvMember($"{prefix}{i}", $"{prefix}{i}:7001"))];
        var groups = Ambient.Random.Next(1, 4);
        List<SimulatedNode> nodes = [.. members.Select(member => new SimulatedNode(_simulator, OptionsOf(member), Trace.LoggersOf(member.Name)))];
        await Task.WhenAll(nodes.Select(node => node.StartAsync()));
        return nodes;

        RaftKvOptions OptionsOf(RaftKvMember member)
        {
            var options = new RaftKvOptions
            {
                NodeName = member.Name, DataDirectory = $"/{member.Name}", Members = members, Groups = groups, Shards = Ambient.Random.Next(1, 3),
                LogSegmentBytes = 1 << 20, MemoryBytes = 256 << 20, BackupStores = { _bucket.Store },
            };
            configure(options);
            return options;
        }
    }

    private async Task ServeAsync()
    {
        await AnyNode.Node.Tenants.CreateAsync(OrderService.TenantName, new() { Partitions = Ambient.Random.Next(1, 5) });
        _workers.AddRange(_nodes.Select(node => OrderService.WorkAsync(node.Node)));
        await _service.PlaceAsync(AnyNode.Node);
        var changes = Task.WhenAll(CauseFaultsAsync(), ImportAndIndexAsync());
        List<Task> orders = [];
        for (; !changes.IsCompleted; await SleepAsync(1, 100))
            orders.Add(_service.PlaceAsync(AnyNode.Node));
        await Task.WhenAll([changes, .. orders]);
        await Wait.UntilAsync(async () => await OrderService.IsIdleAsync(AnyNode.Node));
        await _service.CheckAsync(AnyNode.Node);
        Assert.NotEqual(0, _service.Accepted);
        Trace.Add($"the workers have handled {_service.Accepted} accepted orders");
    }

    private async Task ImportAndIndexAsync()
    {
        var count = Ambient.Random.Next(20, 200);
        await RepeatAsync("the import", node => _service.ImportAsync(node, count));
        await RepeatAsync("the index build", OrderService.BuildIndexAsync);
    }

    /// <summary>Repeats a step at any node while it meets an outage, as an operator would.</summary>
    private Task RepeatAsync(string name, Func<RaftKvNode, Task> step) => Wait.UntilAsync(
        async () =>
        {
            await SleepAsync(0, 1_000);
            var failure = await Record.ExceptionAsync(() => step(AnyNode.Node));
            Trace.Add($"{name} has ended: {failure?.Message ?? "done"}");
            var cause = (failure as Hosting.Export.ImportException)?.Cause ?? failure;
            Assert.True(cause is null or UnavailableException or OutcomeUnknownException, $"{failure}");
            return failure is null;
        },
        $"{name} succeeds");

    private async Task CauseFaultsAsync()
    {
        for (var left = Ambient.Random.Next(2, 6); left > 0; left--)
        {
            await SleepAsync(50, 1_000);
            var (node, fault) = (AnyNode, Ambient.Random.GetItems(Enum.GetValues<Fault>(), 1)[0]);
            Trace.Add($"fault at {node.Name}: {fault}");
            if (fault == Fault.CutOff)
            {
                node.CutOff();
                await SleepAsync(10, 2_000);
                node.Reconnect();
                continue;
            }

            await (fault == Fault.Kill ? node.KillAsync() : node.Node.StopAsync());
            await SleepAsync(10, 2_000);
            await node.StartAsync();
            _workers.Add(OrderService.WorkAsync(node.Node));
        }
    }

    private async Task LoseClusterAsync()
    {
        // Restore points have whole seconds.
        var checkedAt = Ambient.Time.GetUtcNow().AddSeconds(1);
        await Wait.UntilAsync(() => _nodes[0].Node.Describe().Backups?.NewestRestorePoint > checkedAt);
        await Task.WhenAll(_nodes.Select(node => node.KillAsync()));
        foreach (var worker in _workers)
        {
            var failure = await Record.ExceptionAsync(() => worker);
            Assert.True(failure is null or OperationCanceledException or UnavailableException, $"{failure}");
        }

        foreach (var (name, content) in _bucket.Objects.OrderBy(file => file.Key, StringComparer.Ordinal))
            Trace.Add($"the archive has {name}: {Convert.ToHexString(System.Security.Cryptography.SHA256.HashData(content))}");
    }

    private async Task RestoreAsync()
    {
        var restored = await FoundAsync("r", o => o.RestoreFrom = Archive);
        await _service.CheckAsync(restored[^1].Node);
        Trace.Add("the restored cluster has all orders");
        await Task.WhenAll(restored.Select(node => node.Node.StopAsync()));
    }

    private async Task RecoverAsync()
    {
        var survivor = AnyNode;
        Assert.Empty(await survivor.RecoverAsync());
        await survivor.StartAsync();
        await _service.CheckAsync(survivor.Node);
        Trace.Add("the survivor has all orders");
        await survivor.Node.StopAsync();
    }

    private enum Fault
    {
        Kill,
        Stop,
        CutOff,
    }
}
