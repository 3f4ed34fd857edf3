using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Log;
using RaftKv.Engine.Wal.Write;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Each log of a survivor ends at another point of an operation. A tenant is whole after the recovery, or the report has named it.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class LaggingSurvivorTests
{
    private static readonly string[] Keys = [.. Enumerable.Range(0, 16).Select(i => $"k{i}")];

    [Fact]
    public Task A_group_that_has_missed_a_move_loses_nothing_in_silence() => RunAsync("move", cases: 3);

    [Theory]
    [Trait(Tier.Name, Tier.Wide.Drills)]
    [InlineData("move")]
    [InlineData("transaction")]
    [InlineData("split")]
    [InlineData("rollback")]
    [InlineData("restore")]
    public Task Many_lags_lose_nothing_in_silence(string operation) => RunAsync(operation, cases: 20);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_default_tenant_that_has_missed_its_whole_restore_is_reported_once(bool hasMissed)
    {
        await using var cluster = new TestCluster(3, o => o.Shards = 1);
        await cluster.StartAllAsync();
        var (node, directory) = (cluster[0], cluster.DirectoryOf(0));
        await WriteAsync(node.DefaultTenant, "saved");
        await node.BackupAsync($"{directory}-backups");
        await node.DefaultTenant.DeleteRangeAsync(KeyRange.All);
        await node.Tenants.CreateAsync("shop");
        var first = await FindEndsAsync(node);
        await node.RestoreAsync($"{directory}-backups");
        await Wait.UntilAsync(async () => await node.DefaultTenant.GetAsync("k0", new() { Consistency = ReadConsistency.Stale }) is not null);
        await node.Tenants.CreateAsync("later");
        var (last, group) = (await FindEndsAsync(node), node.Runtime.DefaultRoute.Group);
        last[group] = hasMissed ? first[group] : last[group];
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StopAsync));
        Directory.Delete(Path.Combine(directory, "store-0"), recursive: true);
        CutLogs(directory, last);
        Assert.Equal(hasMissed, (await RecoverAsync(directory)).Incomplete.Contains("default"));
        Assert.False((await RecoverAsync(directory)).HasLoss);
    }

    private static async Task RunAsync(string operation, int cases)
    {
        await using var cluster = new TestCluster(3, o => o.Shards = 1);
        await cluster.StartAllAsync();
        var (node, directory) = (cluster[0], cluster.DirectoryOf(0));
        var partitions = operation is "move" or "split" ? 1 : 2;
        var shop = await node.Tenants.CreateAsync("shop", new TenantSettings { Partitions = partitions });
        for (var i = 0; i < partitions; i++)
            await node.Tenants.MoveAsync("shop", i, operation == "rollback" ? 1 : (uint)i + 1);
        await WriteAsync(shop, "saved");
        await node.BackupAsync($"{directory}-backups");
        await WriteAsync(shop, "old");
        var first = await FindEndsAsync(node);
        await OperateAsync(node, operation, $"{directory}-backups");
        await WriteAsync(node.Tenants.Open("shop"), "new");
        var last = await FindEndsAsync(node);
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StopAsync));
        Directory.Delete(Path.Combine(directory, "store-0"), recursive: true);
        var (whole, random) = (new DirectoryCopy(directory), new SeededRandom(1));
        for (var i = 0; i < cases; i++)
        {
            whole.PutBack();
            // In the first cases, one group has missed the whole operation.
            CutLogs(directory, [.. first.Select((from, g) => i >= first.Length ? random.Between(from, last[g]) : g == i ? from : last[g])]);
            var report = await RecoverAsync(directory);
            await CheckAsync(await cluster.StartAsync(0), report);
            await cluster.StopAsync(0);
        }
    }

    private static async Task OperateAsync(RaftKvNode node, string operation, string backups)
    {
        switch (operation)
        {
            case "move":
                await node.Tenants.MoveAsync("shop", 0, 2);
                break;
            case "split":
                await node.Tenants.AlterAsync("shop", settings => settings with { Partitions = 2 });
                await Wait.UntilAsync(async () => (await node.Tenants.Parts.Descriptions.ListPartitionsAsync("shop", default)).Count == 2);
                break;
            case "rollback":
                await node.RestoreAsync(backups, new() { Tenants = ["shop"], Replace = true });
                break;
            case "restore":
                await node.Tenants.DropAsync("shop");
                await node.RestoreAsync(backups);
                break;
            default:
                await WriteAsync(node.Tenants.Open("shop"), "between");
                break;
        }
    }

    private static async Task<SurvivorReport> RecoverAsync(string directory)
    {
        var (before, recovery) = (new DirectoryCopy(directory), SurvivorRecovery.Open(directory));
        var report = await recovery.InspectAsync(default);
        if (report.HasLoss)
            await Assert.ThrowsAsync<RaftKvStartException>(() => recovery.CarryOutAsync(report, acceptsLoss: false, default));
        Assert.True(before.IsUnchanged);
        await recovery.CarryOutAsync(report, report.HasLoss, default);
        return report;
    }

    private static async Task CheckAsync(RaftKvNode node, SurvivorReport report)
    {
        Assert.All(node.Runtime.Views, view => Assert.Equal(0, view.Machine.PreparedCount));
        await node.FirstReady.WithPatience();
        foreach (var unclaimed in report.Unclaimed)
            Assert.Equal(unclaimed.Keys, (await ReadAsync(node.Tenants.Open(unclaimed.NewTenant))).Count(value => value is not null));
        if (await node.Tenants.ListAsync().AnyAsync(tenant => tenant.Name == "shop"))
        {
            var shop = node.Tenants.Open("shop");
            var values = await ReadAsync(shop);
            Assert.Equal(report.Incomplete.Contains("shop"), values.Contains(null));
            Assert.True(report.Inconsistent.Contains("shop") || values.Distinct().Count() == 1);
            await WriteAsync(shop, "after");
            await node.Tenants.MoveAsync("shop", 0, 2).WithPatience();
            await node.Tenants.MoveAsync("shop", 0, 1).WithPatience();
            Assert.All(await ReadAsync(shop), value => Assert.Equal("after", value));
        }

        Assert.All(await ReadAsync(await node.Tenants.CreateAsync("next", new TenantSettings { Partitions = 2 })), Assert.Null);
        await WriteAsync(node.DefaultTenant, "after");
        await node.BackupAsync(Stream.Null);
    }

    private static async Task<int[]> FindEndsAsync(RaftKvNode node)
    {
        await Wait.UntilAsync(async () => !await node.Tenants.ListMovesAsync().AnyAsync());
        await ReadAsync(node.Tenants.Open("shop"));
        return [.. node.Runtime.Views.Select(view => (int)view.AppliedIndex)];
    }

    /// <summary>Replaces the rest of each log by an empty entry, as a new leader would.</summary>
    private static void CutLogs(string directory, int[] ends)
    {
        var files = new PhysicalFileSystem();
        var identity = NodeStarter.WalIdentityOf(DataDirectory.Identify(files, directory)!);
        using var log = WriteAheadLog.Open(files, Path.Combine(directory, "wal"), new WalOptions(), identity);
        var (batch, now) = (new WalBatch(), Ambient.Time.GetUtcNow().ToUnixTimeMilliseconds());
        foreach (var group in log.Recovery.Groups.Values)
        {
            batch.SetHardState(group.Group, group.Term + 1, 0, group.Replica);
            batch.AppendEntry(group.Group, (ulong)ends[group.Group] + 1, group.Term + 1, (byte)EntryKind.NoOp, now, []);
        }

        log.Write(batch);
        log.Seal();
    }

    private static async Task WriteAsync(Tenant tenant, string value)
    {
        using var batch = tenant.CreateBatch();
        foreach (var key in Keys)
            batch.Put(key, value);
        await tenant.TransactAsync(batch);
    }

    private static Task<string?[]> ReadAsync(Tenant tenant) => Task.WhenAll(Keys.Select(async key => (await tenant.GetAsync(key))?.Text));
}
