using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A cluster that has lost its majority for good is continued by one node.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class SurvivorRecoveryTests
{
    [Fact]
    public async Task The_survivor_of_three_serves_all_data_and_accepts_new_members_but_no_former_ones()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await Task.WhenAll(cluster.Nodes.Select(n => n!.FirstReady)).WithPatience();
        await cluster[1].DefaultTenant.PutAsync("k", "1");
        var orders = await cluster[0].Tenants.CreateAsync("orders", new TenantSettings { Partitions = 4 });
        await orders.PutAsync("o", "2");
        var before = (await orders.GetAsync("o"))!.Value.Revision;
        var token = (await cluster[2].DefaultTenant.AcquireLockAsync("lock", "a", TimeSpan.FromMinutes(5))).FencingToken;
        await Assert.ThrowsAsync<RaftKvStartException>(() => SurvivorRecovery.Open(cluster.DirectoryOf(0)).RunAsync(default));
        for (var i = 2; i >= 0; i--)
            await cluster.StopAsync(i);

        var recovery = SurvivorRecovery.Open(cluster.DirectoryOf(0));
        var date = RevisionClock.At(Ambient.Time.GetUtcNow().ToUnixTimeMilliseconds());
        Assert.Equal(["n2", "n3"], (await recovery.InspectAsync(default)).Others);
        Assert.Empty(await recovery.RunAsync(default).WithPatience());
        Assert.Empty((await recovery.InspectAsync(default)).Others);

        var survivor = await cluster.StartAsync(0);
        await survivor.FirstReady.WithPatience();
        Assert.Equal("1", (await survivor.DefaultTenant.GetAsync("k"))?.Text);
        var kept = survivor.Tenants.Open("orders");
        Assert.Equal("2", (await kept.GetAsync("o"))?.Text);
        await kept.PutAsync("o", "3");
        Assert.True((await kept.GetAsync("o"))!.Value.Revision > Math.Max(before, date));
        Assert.True((await survivor.DefaultTenant.AcquireLockAsync("lock", "b", new LockOptions { Wait = TimeSpan.Zero })).FencingToken > token);
        Assert.Equal(["n1"], (await survivor.Members.ListAsync()).Select(m => m.Name));

        await using var lost = await cluster.StartAsync(1);
        // Nodes with different cluster ids refuse each other: FoundingTests.
        Assert.NotEqual(
            DataDirectory.Identify(new PhysicalFileSystem(), cluster.DirectoryOf(1))!.Cluster,
            DataDirectory.Identify(new PhysicalFileSystem(), cluster.DirectoryOf(0))!.Cluster);
        Assert.False(survivor.Failure.IsCompleted);
        var joined = await cluster.JoinAsync("n4");
        await joined.FirstReady.WithPatience();
        Assert.Equal("3", (await joined.Tenants.Open("orders").GetAsync("o"))?.Text);
        Assert.Equal(["n1", "n4"], (await survivor.Members.ListAsync()).Select(m => m.Name));
    }

    [Fact]
    public async Task The_bound_for_the_revisions_of_a_lost_group_covers_two_recoveries()
    {
        await using var cluster = new TestCluster(1, o => o.RequestTimeout = Patience);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("k", "old");
        await Wait.UntilAsync(() => cluster[0].Runtime.Meta.FeatureLevel == FeatureLevel.Current);
        await cluster.StopAsync(0);
        for (var i = 0; i < 2; i++)
            await SurvivorRecovery.Open(cluster.DirectoryOf(0)).RunAsync(default).WithPatience();

        var survivor = await cluster.StartAsync(0);
        await survivor.DefaultTenant.PutAsync("k", "new");
        var bound = survivor.Tenants.Parts.Partitions.LastLostRevision;
        Assert.InRange((await survivor.DefaultTenant.GetAsync("k"))!.Value.Revision, 0UL, bound);
    }

    /// <summary>The node may replace the file at the same time, through the same temporary file.</summary>
    [Fact]
    public async Task The_list_of_members_of_a_running_node_is_not_written()
    {
        await using var cluster = new TestCluster(1);
        await cluster.StartAllAsync();
        await cluster[0].FirstReady.WithPatience();
        var members = Path.Combine(cluster.DirectoryOf(0), "members");
        File.SetLastWriteTimeUtc(members, DateTime.UnixEpoch);
        await Assert.ThrowsAsync<RaftKvStartException>(() => SurvivorRecovery.Open(cluster.DirectoryOf(0)).InspectAsync(default));
        Assert.Equal(DateTime.UnixEpoch, File.GetLastWriteTimeUtc(members));
    }

    [Fact]
    public async Task Groups_without_a_replica_on_the_survivor_restart_empty_with_greater_revisions()
    {
        await using var cluster = new TestCluster(3, options => (options.Groups, options.ReplicationFactor) = (4, 1));
        await cluster.StartAllAsync();
        await Task.WhenAll(cluster.Nodes.Select(n => n!.FirstReady)).WithPatience();
        await cluster.AwaitSingleReplicasAsync();
        var held = cluster[0].Runtime.Groups.Groups.Where(g => g.IsOn(1)).Select(g => g.Number).ToList();
        Assert.InRange(held.Count, 1, 3);
        var groups = new Dictionary<string, uint>();
        var last = 0UL;
        for (var i = 0; i < 12; i++)
        {
            var tenant = await cluster[0].Tenants.CreateAsync($"t{i}", new TenantSettings { Partitions = 1 });
            await tenant.PutAsync("k", "1");
            last = Math.Max(last, (await tenant.GetAsync("k"))!.Value.Revision);
            groups[$"t{i}"] = (await cluster[0].Tenants.Parts.Descriptions.ListPartitionsAsync($"t{i}", default))[0].Group;
        }

        for (var i = 2; i >= 0; i--)
            await cluster.StopAsync(i);

        var recovery = SurvivorRecovery.Open(cluster.DirectoryOf(0));
        Assert.Equal(Enumerable.Range(1, 4).Select(g => (uint)g).Except(held), (await recovery.InspectAsync(default)).Lost);
        var emptied = await recovery.RunAsync(acceptsLoss: true).WithPatience();
        Assert.Equal(
            groups.Where(g => !held.Contains(g.Value)).Select(g => g.Key).Order(StringComparer.Ordinal),
            emptied.Where(t => t != "default").Order(StringComparer.Ordinal));
        // A crash before the last step has the same effect as this second run.
        await recovery.RunAsync(acceptsLoss: true).WithPatience();

        var survivor = await cluster.StartAsync(0);
        await survivor.FirstReady.WithPatience();
        foreach (var (name, group) in groups)
        {
            var tenant = survivor.Tenants.Open(name);
            await tenant.PutAsync("new", "2");
            Assert.Equal(held.Contains(group) ? "1" : null, (await tenant.GetAsync("k"))?.Text);
            Assert.InRange((await tenant.GetAsync("new"))!.Value.Revision,
                last + 1, RevisionClock.At(Ambient.Time.GetUtcNow().ToUnixTimeMilliseconds() + 1));
        }
    }

    [Fact]
    public async Task A_partition_that_was_moving_to_another_group_stays_where_its_keys_are()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await Task.WhenAll(cluster.Nodes.Select(n => n!.FirstReady)).WithPatience();
        var orders = await cluster[0].Tenants.CreateAsync("orders", new TenantSettings { Partitions = 1 });
        await orders.PutAsync("o", "2");
        // The catalogue names the target group of a move before that group has the partition.
        var catalogue = new Tenant(cluster[0].Runtime, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, Patience);
        var record = TenantRecord.Read((await catalogue.GetAsync(TenantRecord.KeyOf("orders")))!.Value.Value.Span);
        var held = record.Partitions[0];
        await catalogue.PutAsync(TenantRecord.KeyOf("orders"), record.With(0, held with { Group = 3 - held.Group, IsPinned = true }).Write());
        for (var i = 2; i >= 0; i--)
            await cluster.StopAsync(i);

        Assert.Empty(await SurvivorRecovery.Open(cluster.DirectoryOf(0)).RunAsync(acceptsLoss: false).WithPatience());
        Assert.Equal("2", (await (await cluster.StartAsync(0)).Tenants.Open("orders").GetAsync("o"))?.Text);
    }

    [Theory]
    [InlineData("", 1, true)]
    [InlineData("", 3, false)]
    [InlineData("01", 1, false)]
    [InlineData("02", 1, false)]
    [InlineData("03", 1, false)]
    public async Task The_mark_of_another_version_keeps_its_meaning(string mark, int members, bool starts)
    {
        await using var cluster = new TestCluster(members);
        await cluster.StartAllAsync();
        await Task.WhenAll(Enumerable.Range(0, members).Select(cluster.StopAsync));
        AtomicFile.Replace(new PhysicalFileSystem(), Path.Combine(cluster.DirectoryOf(0), "recovering"), Convert.FromHexString(mark));
        if (!starts)
        {
            Assert.Matches("was interrupted", (await Assert.ThrowsAsync<RaftKvStartException>(() => cluster.StartAsync(0))).Message);
            await SurvivorRecovery.Open(cluster.DirectoryOf(0)).RunAsync(acceptsLoss: false);
        }

        await (await cluster.StartAsync(0)).DefaultTenant.PutAsync("k", "v");
    }

    [Theory]
    [InlineData("identity")]
    [InlineData("groups")]
    [InlineData("recovering")]
    public async Task The_only_member_gets_a_new_id_and_does_not_start_before_its_recovery_is_complete(string failing)
    {
        await using var cluster = new TestCluster(1);
        await (await cluster.StartAsync(0)).DefaultTenant.PutAsync("k", "v");
        await cluster.StopAsync(0);
        var (directory, files) = (cluster.DirectoryOf(0), new PhysicalFileSystem());
        await SurvivorRecovery.Open(directory).RunAsync(acceptsLoss: false);
        var before = DataDirectory.Identify(files, directory)!.Cluster;
        var lives = (await SurvivorRecovery.Open(directory).InspectAsync(default)).Lives!.Lives;
        Assert.Equal([null, $"{before:x16}"], lives.Select(life => life.Id));
        var disk = new InterposedFileSystem(files) { BeforeWrite = Fail, BeforeDelete = Fail };
        var interrupted = SurvivorRecovery.Open(directory, disk: disk);
        interrupted.RevisionFloor = RevisionClock.Highest;
        await Assert.ThrowsAsync<RaftKvStartException>(() => interrupted.RunAsync(acceptsLoss: false));
        var halfRecovered = await Assert.ThrowsAsync<RaftKvStartException>(() => cluster.StartAsync(0));
        Assert.Contains("was interrupted: repeat 'raftkv recover'", halfRecovered.Message, StringComparison.Ordinal);

        await SurvivorRecovery.Open(directory).RunAsync(acceptsLoss: false);
        Assert.NotEqual(before, DataDirectory.Identify(files, directory)!.Cluster);
        Assert.Equal("v", (await (await cluster.StartAsync(0)).DefaultTenant.GetAsync("k"))?.Text);
        Assert.Equal(lives, (await cluster[0].Parts.Backups.OpenAsync(default)).Life.Earlier);
        Assert.True((await cluster[0].DefaultTenant.PutAsync("k", "v")).Revision > RevisionClock.Highest);

        void Fail(string path)
        {
            if (Path.GetFileNameWithoutExtension(path) == failing && File.Exists(Path.Combine(directory, "recovering")))
                throw new IOException("injected");
        }
    }
}
