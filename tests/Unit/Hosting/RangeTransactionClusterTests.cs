using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Transactions;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Hosting.RangeTransactionTests;
using MemoryCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Ranges in the transactions of a running node.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class RangeTransactionClusterTests
{
    [Theory]
    [InlineData(1, false)]
    [InlineData(1, true)]
    [InlineData(2, false)]
    [InlineData(2, true)]
    public async Task Splits_and_moves_are_no_conflict_and_hide_none_and_a_restore_is_one(int partitions, bool isRemote)
    {
        await using var cluster = await StartAsync();
        using var client = cluster.CreateClient();
        var node = cluster.Nodes[0].Node;
        foreach (var name in new[] { "split", "split-insert", "move", "move-insert", "restore" })
        {
            var (other, runs) = (await FillAsync(await node.Tenants.CreateAsync(name, new() { Partitions = partitions })), 0);
            await (isRemote ? client.Tenants.Open(name) : other).TransactAsync(async tx =>
            {
                tx.Put("x", await NamesAsync(tx));
                if (++runs == 1)
                    await DisturbAsync(node, name);
            });
            Assert.Equal((name, name is "split" or "move" ? 1 : 2), (name, runs));
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Concurrent_transactions_fill_an_empty_range_once_and_disjoint_ranges_without_a_repetition(int partitions)
    {
        await using var cluster = await StartAsync();
        var (tenant, runs) = (await cluster.Nodes[0].Node.Tenants.CreateAsync("rooms", new() { Partitions = partitions }), 0);
        await Task.WhenAll(Enumerable.Range(0, 64).Select(i => BookAsync($"{i}/", i)));
        Assert.Equal(64, runs);
        await Task.WhenAll(Enumerable.Range(0, 16).Select(i => BookAsync("same/", i)));
        Assert.Equal(65, await tenant.CountAsync(KeyRange.All));

        Task BookAsync(string room, int guest) => Task.Run(() => tenant.TransactAsync(async tx =>
        {
            Interlocked.Increment(ref runs);
            if (!await tx.ScanAsync(KeyRange.Prefix(room)).AnyAsync())
                tx.Put($"{room}{guest}", "booked");
        }));
    }

    [Fact]
    public async Task The_most_keys_can_be_deleted_at_once_and_one_more_is_refused()
    {
        await using var cluster = await StartAsync();
        using var batch = cluster.Tenant.CreateBatch().Put("a", "");
        for (var i = 0; i < TenantTransaction.MaxRangeKeys; i++)
            batch.Put($"b{i}", "");
        await cluster.Tenant.BatchAsync(batch);
        var refusal = await Assert.ThrowsAsync<LimitExceededException>(() => DeleteAsync(KeyRange.All));
        Assert.Contains("50000 keys", refusal.Message, StringComparison.Ordinal);
        Assert.Equal((50_000L, 1L), (await DeleteAsync(KeyRange.Prefix("b")), await cluster.Tenant.CountAsync(KeyRange.All)));

        Task<long> DeleteAsync(KeyRange range) => cluster.Tenant.TransactAsync(tx => tx.DeleteRangeAsync(range).AsTask());
    }

    [Fact]
    public async Task An_earlier_feature_level_refuses_the_transaction_at_once()
    {
        await using var cluster = await MemoryCluster.StartAsync(1, o => (o.KeepsFirstLevel, o.RequestTimeout) = (true, TimeSpan.FromHours(1)));
        foreach (var action in new Func<TenantTransaction, Task>[] { tx => NamesAsync(tx), async tx => tx.Put("x", await NamesAsync(tx)) })
        {
            var running = cluster.Tenant.TransactAsync(action).WaitAsync(TimeSpan.FromMinutes(1), Ambient.Time);
            Assert.Matches("^Ranges in transactions need feature level 5", (await Assert.ThrowsAsync<UnavailableException>(() => running)).Message);
        }
    }

    private static Task<MemoryCluster> StartAsync() => MemoryCluster.StartAsync(1, o => (o.Groups, o.RequestTimeout) = (3, TimeSpan.FromMinutes(2)));

    private static async Task DisturbAsync(RaftKvNode node, string tenant)
    {
        if (tenant == "restore")
        {
            using var backup = new MemoryStream();
            await node.BackupAsync(backup);
            backup.Position = 0;
            await node.RestoreAsync(backup, new RestoreOptions { Tenants = [tenant], Replace = true });
            return;
        }

        var group = (await node.Tenants.DescribeAsync(tenant)).Groups[0];
        await node.Tenants.MoveAsync(tenant, 0, tenant.StartsWith("split", StringComparison.Ordinal) ? null : (group % 3) + 1);
        if (tenant.EndsWith("insert", StringComparison.Ordinal))
            await node.Tenants.Open(tenant).PutAsync("b3", "new");
    }
}
