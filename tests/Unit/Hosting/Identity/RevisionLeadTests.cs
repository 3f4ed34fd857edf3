using RaftKv.Engine;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Identity;

/// <summary>Revisions that are ahead of the date. A floor stands in for the clock that was wrong.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class RevisionLeadTests
{
    [Theory]
    [InlineData(0)]
    [InlineData(1_000_000)]
    public async Task A_lead_shows_in_the_status_and_a_recovery_needs_a_floor(ulong beyond)
    {
        var floor = (long)RevisionClock.At(Ambient.Time.GetUtcNow().AddDays(10).ToUnixTimeMilliseconds());
        await using var cluster = new TestCluster(1, options => options.RevisionFloor = floor);
        var node = await cluster.StartAsync(0);
        var last = (await node.DefaultTenant.PutAsync("k", "v")).Revision;
        Assert.StartsWith("10 days ahead of the date", node.Describe().RevisionWarning, StringComparison.Ordinal);
        Assert.Contains("10 days ahead of the date", Assert.Single(await WarnAsync(node, new(), isNew: true)), StringComparison.Ordinal);
        await cluster.StopAsync(0);

        var (before, recovery) = (new DirectoryCopy(cluster.DirectoryOf(0)), SurvivorRecovery.Open(cluster.DirectoryOf(0)));
        var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => recovery.RunAsync(acceptsLoss: true));
        Assert.Contains("--revision-floor", refusal.Message, StringComparison.Ordinal);
        Assert.True(before.IsUnchanged);
        recovery.RevisionFloor = beyond == 0 ? 0 : last + beyond;
        await recovery.RunAsync(acceptsLoss: false);
        Assert.InRange((await (await cluster.StartAsync(0)).DefaultTenant.PutAsync("k", "v")).Revision - last - beyond, 1UL, 100UL);
    }

    [Theory]
    [InlineData(5, 1, false, "has no effect|copies")]
    [InlineData(5, 0, false, "copies")]
    [InlineData(5, 0, true, "")]
    [InlineData(6, 1, false, "")]
    public async Task Below_level_6_a_floor_and_a_restart_cause_warnings(int level, long floor, bool isNew, string expected)
    {
        await using var cluster = new TestCluster(1, options => (options.FoundingLevel, options.ManualUpgrade) = (level, true));
        var node = await cluster.StartAsync(0);
        await node.DefaultTenant.PutAsync("k", "v");
        var parts = expected.Split('|', StringSplitOptions.RemoveEmptyEntries);
        var warnings = await WarnAsync(node, new() { RevisionFloor = floor, ManualUpgrade = true }, isNew);
        Assert.Equal(parts, warnings, (part, line) => line.Contains(part, StringComparison.Ordinal));
        Assert.Equal(0, node.Describe().RevisionLeadSeconds);
    }

    [Fact]
    public async Task An_old_backup_of_a_cluster_at_the_end_of_the_clock_keeps_revisions_exact()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        var backup = new MemoryBackup { Time = DateTimeOffset.UnixEpoch };
        backup.Put(backup.Add("default", null, RevisionClock.Highest), "k", "v");
        var bytes = await backup.WriteAsync();
        for (var i = 0; i < 3; i++)
        {
            await node.RestoreAsync(new MemoryStream(bytes), new RestoreOptions { Replace = true });
            var revision = (await node.DefaultTenant.PutAsync("k", "v")).Revision;
            Assert.InRange(revision, RevisionClock.Highest + (1UL << 40), (ulong)RevisionClock.HighestFloor);
        }
    }

    private static async Task<List<string>> WarnAsync(RaftKvNode node, RaftKvOptions options, bool isNew)
    {
        var (log, round) = (new LineLogger(), new RaftKv.Hosting.Node.KeeperRound(0, false, true));
        var keeper = new RevisionKeeper(node.Runtime, options, isNew, log);
        await Wait.UntilAsync(() => keeper.IsDue(round));
        await keeper.ReconcileAsync(round, default);
        Assert.False(keeper.IsDue(round));
        return [.. log.Lines];
    }
}
