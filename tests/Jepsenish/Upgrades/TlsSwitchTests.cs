using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;
using RaftKv.Tests.Jepsenish.Workloads;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// A cluster of a released version without TLS switches to it node by node under load: first with <c>--peer-tls allow</c>, then
/// with <c>require</c>. No request fails twice in a row, and no acknowledged write is lost.
/// </summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Releases)]
[SupportedOSPlatform("linux")]
public sealed class TlsSwitchTests(ITestOutputHelper output) : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-tls-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [SkippableFact]
    public Task A_running_cluster_switches_to_TLS_node_by_node() => SwitchAsync(ReleasedHost.Latest);

    [SkippableFact]
    [Trait(Tier.Name, Tier.Soak)]
    public Task A_cluster_whose_version_knows_no_TLS_switches_to_it_node_by_node() => SwitchAsync(ReleasedHost.First);

    private async Task SwitchAsync(string release)
    {
        var released = await ReleasedHost.FindOrSkipAsync(release);

        var secret = Path.Combine(_directory, "cluster.secret");
        await File.WriteAllTextAsync(secret, "a secret for one test, which has enough characters\n");
        using var cluster = new RealCluster(_directory, released);
        await cluster.StartAsync();
        var requests = new RetriedRequests(cluster, login: null, "k");
        using var enough = new CancellationTokenSource();
        var asking = requests.RunAsync(4, enough.Token);
        try
        {
            foreach (var mode in new[] { "allow", "require" })
            {
                foreach (var node in cluster.Nodes)
                    await cluster.ReplaceProgramAsync(node, RealCluster.BuiltServer(), "--cluster-secret", secret, "--peer-tls", mode);
            }
        }
        finally
        {
            await enough.CancelAsync();
            await asking;
        }

        output.WriteLine($"{requests.Written.Count} keys written, {requests.Repeated} requests repeated");
        Assert.Empty(requests.Problems);
        Assert.Empty(cluster.Findings);
        using var client = await RespClient.TryConnectAsync(cluster.Nodes[0].RespPort, TimeSpan.FromSeconds(10), login: null);
        foreach (var key in requests.Written)
            Assert.Equal(key, (await Worker.TryAsync(client!, ["GET", key]))?.Text);

        // Without the secret, a node of this cluster finds no other one.
        var last = cluster.Nodes[^1];
        await last.Process!.TerminateAsync(TimeSpan.FromSeconds(30));
        last.MoreArguments = [];
        var stranger = cluster.Start(last);
        Assert.True(await RealTime.Until(
            () => Task.FromResult(stranger.Errors.Any(line => line.Contains("the refused node does not use TLS", StringComparison.Ordinal))),
            TimeSpan.FromSeconds(30)), stranger.LastError);
        Assert.False(stranger.Ready.IsCompleted);
    }
}
