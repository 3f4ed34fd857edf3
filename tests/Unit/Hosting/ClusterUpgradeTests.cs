using System.Buffers.Binary;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>How a cluster raises its feature level, and which format its data directories have before and after.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ClusterUpgradeTests
{
    private const uint ReleasedFormat = 2;

    [Fact]
    public async Task A_cluster_raises_its_feature_level_once_all_nodes_run_and_a_joining_node_adopts_it()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await Wait.UntilAsync(() => cluster.Nodes.All(n => n!.Describe().FeatureLevel == FeatureLevel.Current));
        await Wait.UntilAsync(() => cluster.Nodes.All(n => n!.Runtime.Views.All(v => v.FeatureLevel == FeatureLevel.Current)));
        var joined = await cluster.JoinAsync("n4");
        await joined.FirstReady.WithPatience();
        Assert.NotEqual(ReleasedFormat, FormatOf(joined.Options.DataDirectory));
        await cluster[0].Groups.AddAsync();
        await Wait.UntilAsync(() => cluster[0].Runtime.Views is { Count: 4 } views && views[3].FeatureLevel == FeatureLevel.Current);
    }

    [Fact]
    public async Task With_manual_upgrade_the_previous_version_can_read_the_data_until_the_operator_upgrades()
    {
        await using var cluster = new TestCluster(3, options => options.KeepsFirstLevel = true);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("k", "1");
        await cluster.StopAsync(2);
        await Wait.UntilAsync(() => !cluster[0].Describe().Nodes[2].Alive);
        var refusal = await Assert.ThrowsAsync<MembershipException>(() => cluster[0].Members.UpgradeAsync());
        Assert.Contains("node n3 cannot be reached", refusal.Message, StringComparison.Ordinal);
        Assert.All([0, 1, 2], i => Assert.Equal(ReleasedFormat, FormatOf(cluster.DirectoryOf(i))));

        await cluster.StartAsync(2);
        await cluster[2].FirstReady.WithPatience();
        await cluster[1].AwaitPeersAsync();
        Assert.Equal(FeatureLevel.Current, await cluster[1].Members.UpgradeAsync());
        Assert.All([0, 1, 2], i => Assert.NotEqual(ReleasedFormat, FormatOf(cluster.DirectoryOf(i))));
        Assert.Equal(FeatureLevel.Current, await cluster[0].Members.UpgradeAsync());

        // A node that restarts while an upgrade awaits another node uses the level that the groups have.
        await Wait.UntilAsync(() => cluster[0].Runtime.Meta.FeatureLevel == FeatureLevel.Current);
        var awaited = cluster[0].Runtime.Members.Members.Single(m => m.Name == "n3").Number;
        await cluster.StopAsync(2);
        await new Tenant(cluster[0].Runtime, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, Patience)
            .PutAsync("feature-level"u8.ToArray(), new LevelRecord(FeatureLevel.Current, [awaited]).Write());
        await cluster.StopAsync(0);
        await cluster.StartAsync(0);
        await Wait.UntilAsync(() => cluster[0].Runtime.FeatureLevel == FeatureLevel.Current);
        Assert.Equal(FeatureLevel.Current, cluster[0].Runtime.Versions.ClusterLevel);
        Assert.Equal("1", (await cluster[0].DefaultTenant.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task An_unused_group_accepts_writes_while_an_upgrade_awaits_a_dead_node()
    {
        await using var cluster = new TestCluster(3, options => options.KeepsFirstLevel = true);
        await cluster.StartAllAsync();
        await Task.WhenAll(cluster.Nodes.Select(n => n!.FirstReady)).WithPatience();
        await cluster.StopAsync(2);
        await new Tenant(cluster[0].Runtime, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, Patience)
            .PutAsync("feature-level"u8.ToArray(), new LevelRecord(FeatureLevel.Current, [3]).Write());
        await Wait.UntilAsync(() => cluster.Nodes[..2].All(n => n!.Runtime.Versions.ClusterLevel == FeatureLevel.Current));
        Assert.True((await cluster[0].DefaultTenant.PutAsync("k", "1")).Written);
    }

    [Fact]
    public async Task One_node_with_manual_upgrade_prevents_an_automatic_upgrade()
    {
        await using var cluster = new TestCluster(3, options => options.KeepsFirstLevel = options.NodeName == "n1");
        await cluster.StartAllAsync();
        await Task.WhenAll(cluster.Nodes.Select(n => n!.FirstReady)).WithPatience();
        await Wait.UntilAsync(() => cluster.Nodes.All(n => n!.Describe().Nodes.All(m => m.Alive)));
        Assert.All(cluster.Nodes, n => Assert.False(n!.Members.Upgrade.CanBegin()));
        Assert.All([0, 1, 2], i => Assert.Equal(ReleasedFormat, FormatOf(cluster.DirectoryOf(i))));
        Assert.Equal(FeatureLevel.Current, await cluster[1].Members.UpgradeAsync());
    }

    [Fact]
    public async Task A_backup_that_waits_for_the_feature_level_names_the_node_with_manual_upgrade_and_the_command()
    {
        await using var cluster = new TestCluster(3, o => (o.FoundingLevel, o.ManualUpgrade) = (0, o.NodeName == "n2"));
        await cluster.StartAllAsync();
        await Wait.UntilAsync(() => cluster.Nodes.All(n => n!.Describe().Nodes.All(m => m.Alive)));
        var refusal = await Assert.ThrowsAsync<CutException>(() => cluster[0].Cuts.OpenAsync(CancellationToken.None));
        Assert.Contains("node n2 runs with --manual-upgrade", refusal.Message, StringComparison.Ordinal);
        Assert.Contains("'raftkv cluster upgrade'", refusal.Message, StringComparison.Ordinal);
    }

    private static uint FormatOf(string directory) =>
        BinaryPrimitives.ReadUInt32LittleEndian(File.ReadAllBytes(Path.Combine(directory, "identity")).AsSpan(8));
}
