using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A restored cluster, whose revisions begin at the date, loses its majority.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class RecoveryAfterRestoreTests
{
    [Fact]
    public async Task Backups_keep_their_id_through_a_recovery_and_get_its_time()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await Task.WhenAll(cluster.Nodes.Select(n => n!.FirstReady)).WithPatience();
        var id = cluster[1].Describe().Id;
        var before = await cluster[0].Parts.Backups.OpenAsync(default);
        Assert.Equal(id, before.Cluster);
        for (var i = 2; i >= 0; i--)
            await cluster.StopAsync(i);
        await SurvivorRecovery.Open(cluster.DirectoryOf(0)).RunAsync(default).WithPatience();
        var survivor = await cluster.StartAsync(0);
        await survivor.FirstReady.WithPatience();
        var after = await survivor.Parts.Backups.OpenAsync(default);
        Assert.Equal(before.Cluster, after.Cluster);
        Assert.Equal((null, survivor.Describe().Id), (before.Life.Id, after.Life.Id));
        Assert.Null(Assert.Single(after.Life.Earlier!).Id);

        var log = new LineLogger();
        await new BackupIdentityKeeper(survivor.Parts.Catalogue, survivor.Parts.Backups.Registry, survivor.Running.Open, log)
            .ReconcileAsync(new(0, false, true), default);
        Assert.Contains($"the id {id} in its backups", string.Concat(log.Lines), StringComparison.Ordinal);

        await Wait.UntilAsync(() => survivor.Describe().Backups is not null);
        var (directory, status) = (cluster.DirectoryOf(0) + ".backups", survivor.Describe());
        Assert.Equal($"{status.Id} (its backups continue those of {id})", status.IdSummary);
        await survivor.BackupAsync(Directory.CreateDirectory(directory).FullName);
        foreach (var known in new[] { id, status.Id })
            await survivor.RestoreAsync(directory, new() { FromCluster = known, Replace = true });
    }

    /// <summary>Revisions far ahead of the date would stay above those of a later restore.</summary>
    [Fact]
    public async Task A_recovery_raises_the_revisions_of_restored_and_new_tenants_to_the_clock()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await Task.WhenAll(cluster.Nodes.Select(n => n!.FirstReady)).WithPatience();
        // The restore of the default tenant needs the feature level, which a new cluster reaches within seconds.
        await Wait.UntilAsync(() => cluster.Nodes.All(n => n!.Runtime.Views.All(v => v.FeatureLevel >= 2)));
        var backup = new MemoryBackup();
        backup.Put(backup.Add("default", null), "k", "v");
        // Each group is likely to get a partition of the dropped tenant.
        foreach (var (name, first, count) in new[] { ("orders", 10u, 1), ("dropped", 20u, 8) })
        {
            TenantPartition[] partitions = [.. Enumerable.Range(0, count).Select(i => new TenantPartition(first + (uint)i, 1))];
            backup.Put(backup.Add(name, new TenantRecord { Id = first, InitialPartitionCount = count, Partitions = partitions }), "k", "v");
        }

        await cluster[0].RestoreAsync(new MemoryStream(await backup.WriteAsync()));
        await cluster[0].Tenants.DropAsync("dropped");
        var before = (await cluster[0].DefaultTenant.PutAsync("before", "v")).Revision;
        for (var i = 2; i >= 0; i--)
            await cluster.StopAsync(i);
        var date = RevisionClock.At(Ambient.Time.GetUtcNow().ToUnixTimeMilliseconds());
        await SurvivorRecovery.Open(cluster.DirectoryOf(0)).RunAsync(default).WithPatience();

        var survivor = await cluster.StartAsync(0);
        await survivor.FirstReady.WithPatience();
        foreach (var tenant in new[] { survivor.DefaultTenant, survivor.Tenants.Open("orders"), await survivor.Tenants.CreateAsync("dropped") })
            Assert.InRange((await tenant.PutAsync("after", "v")).Revision,
                Math.Max(before + 1, date), RevisionClock.At(Ambient.Time.GetUtcNow().ToUnixTimeMilliseconds() + 1));
        var joined = await cluster.JoinAsync("n4");
        await joined.FirstReady.WithPatience();
        Assert.Equal("v", (await joined.Tenants.Open("orders").GetAsync("k"))?.Text);
    }
}
