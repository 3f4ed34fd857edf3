using System.Runtime.Versioning;
using RaftKv.Engine.State;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// Released clients and nodes work with current ones. The nodes are processes. A released client runs in this process, with its own assemblies.
/// </summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Releases)]
[SupportedOSPlatform("linux")]
public sealed class ReleasedClientTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-clients-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [SkippableTheory]
    [InlineData(ReleasedHost.Fourth, true)]
    [InlineData(ReleasedHost.Fourth, false)]
    [InlineData(ReleasedHost.Fifth, true)]
    [InlineData(ReleasedHost.Fifth, false)]
    [InlineData(ReleasedHost.Latest, true)]
    [InlineData(ReleasedHost.Latest, false)]
    public async Task A_client_works_with_released_nodes_through_their_upgrade_and_through_later_restarts(string release, bool isClientReleased)
    {
        var released = await ReleasedHost.FindOrSkipAsync(release);
        using var cluster = new RealCluster(_directory, released);
        var ports = new ClientPorts(cluster);
        await FoundAsync(cluster, ports, released);
        var run = isClientReleased ? ReleasedAssemblies.Bind(released, WorkingClient.RunAsync) : WorkingClient.RunAsync;
        await run(ports.Addresses, async awaitProgress =>
        {
            await awaitProgress();
            foreach (var node in cluster.Nodes)
            {
                await cluster.ReplaceProgramAsync(node, RealCluster.BuiltServer(), ports.ArgumentsOf(node));
                await awaitProgress();
                // As the guide says: nodes of 0.4 are slow to give idle watches a position that the restarted node knows.
                if (release == ReleasedHost.Fourth && cluster.Nodes.Any(n => n.Executable == released))
                    await RealTime.Pass(TimeSpan.FromSeconds(5));
            }

            Assert.True(await ClusterLevel.AwaitAsync(cluster, FeatureLevel.Current), "the cluster's feature level is not raised");
            await awaitProgress();
            // A client compares the cluster's id only when it connects.
            foreach (var node in cluster.Nodes)
            {
                await node.Process!.KillAsync();
                await cluster.HealAsync();
                await awaitProgress();
            }
        });
        Assert.Empty(cluster.Findings);
    }

    [SkippableTheory]
    [InlineData(true, false)]
    [InlineData(true, true)]
    [InlineData(false, false)]
    [InlineData(false, true)]
    public async Task A_released_client_refuses_a_cluster_that_is_founded_again_at_the_same_addresses(bool isFounderReleased, bool isRestored)
    {
        var released = await ReleasedHost.FindOrSkipAsync(ReleasedHost.Fourth);
        var backup = Path.Combine(_directory, "backup");
        using var cluster = new RealCluster(_directory, isFounderReleased ? released : RealCluster.BuiltServer());
        var ports = new ClientPorts(cluster);
        await FoundAsync(cluster, ports, cluster.Executable);
        await ReleasedAssemblies.Bind(released, StrandedClient.RunAsync)(ports.Addresses, LoseAsync, RebuildAsync, isRestored);

        async Task LoseAsync()
        {
            if (isRestored)
                await NodeCommand.RunAsync(cluster.Executable, cluster.Nodes[0], "backup", backup);
            await cluster.WipeAsync();
        }

        async Task RebuildAsync()
        {
            await FoundAsync(cluster, ports, RealCluster.BuiltServer());
            if (isRestored)
                await DataRecorder.RestoreAsync(RealCluster.BuiltServer(), backup, cluster.Nodes[0]);
        }
    }

    /// <summary>A job on another machine makes the backups, and nobody upgrades its command.</summary>
    [SkippableFact]
    public async Task The_latest_released_command_backs_up_exports_and_restores_a_cluster_of_the_current_level()
    {
        var released = await ReleasedHost.FindOrSkipAsync(ReleasedHost.Latest);
        var (backups, export) = (PathOf("backups"), PathOf("export.jsonl"));
        using var cluster = new RealCluster(_directory, RealCluster.BuiltServer());
        await cluster.StartAsync();
        Assert.True(await ClusterLevel.AwaitAsync(cluster, FeatureLevel.Current), "the cluster's feature level is not raised");
        await RunAsync("kv", "put", "k", "saved");
        await RunAsync("backup", backups);
        await RunAsync("kv", "put", "k", "later");
        await RunAsync("restore", backups, "--replace", "--yes");
        await RunAsync("export", "--tenant", "default", "--output", export);
        Assert.Contains("saved", await File.ReadAllTextAsync(export), StringComparison.Ordinal);

        Task RunAsync(params string[] arguments) => NodeCommand.RunAsync(released, cluster.Nodes[0], arguments);

        string PathOf(string name) => Path.Combine(_directory, name);
    }

    private static Task FoundAsync(RealCluster cluster, ClientPorts ports, string program)
    {
        foreach (var node in cluster.Nodes)
            (node.Executable, node.MoreArguments) = (program, ports.ArgumentsOf(node));
        return cluster.StartAsync();
    }
}
