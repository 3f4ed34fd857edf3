using System.Text.Json.Serialization;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.RawClient;
using MemoryCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Ranges of a tenant whose partitions lie in several groups.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed partial class RangeTests : IAsyncLifetime
{
    private static readonly LockOptions ForADay = new() { TimeToLive = TimeSpan.FromDays(1) };

    private MemoryCluster _cluster = null!;
    private Tenant _kv = null!;

    public async Task InitializeAsync()
    {
        _cluster = await MemoryCluster.StartAsync(1, o => (o.Groups, o.RequestTimeout) = (3, Wait.Patience));
        _kv = await _cluster.Nodes[0].Api().Tenants.CreateAsync("a", new TenantSettings { Partitions = 4 });
    }

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [ApiTheory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Pages_are_full_and_the_last_has_no_continuation(bool isReverse)
    {
        var keys = (await FillAsync(_kv, "k", 120))[10..70];
        await _kv.Hash("k030h").PutAsync("f", "v");
        if (isReverse)
            Array.Reverse(keys);
        var options = new ScanOptions { Reverse = isReverse, Limit = 20 };
        foreach (var expected in keys.Chunk(20))
        {
            var page = await _kv.GetPageAsync(KeyRange.Between("k010", "k070"), options);
            Assert.Equal(expected, page.Items.Select(e => e.Name));
            Assert.Equal(expected, await _kv.ScanRangeAsync("k010", "k070", options with { PageSize = 2 }).Select(e => e.Name).ToListAsync());
            options = options with { Continuation = page.Continuation };
        }

        Assert.Null(options.Continuation);
        Assert.Equal(100, (await _kv.GetPageAsync(KeyRange.All, new() { Reverse = isReverse })).Items.Count);
        Assert.Empty((await _kv.GetPageAsync(KeyRange.Between("z", "a"), options)).Items);
        await FillAsync(_kv, "{t}", 9);
        var partition = _kv.ScanPartitionAsync("{t}"u8.ToArray(), "{"u8.ToArray(), default, options with { Limit = 3, PageSize = 2 });
        Assert.Equal(isReverse ? "876" : "012", string.Concat(await partition.Select(e => e.Entry.Text).ToListAsync()));
    }

    [ApiFact]
    public async Task A_deletion_removes_what_a_count_counts_and_a_watch_sees_each_key()
    {
        var keys = await FillAsync(_kv, "k", 600);
        await _kv.Hash("kh").PutAsync("f", "v");
        await _kv.PutAsync("l", "outside");
        await _kv.PutAsync("kx", "", new() { ExpiresAfter = TimeSpan.FromMinutes(1) });
        await _cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(2));
        await using var held = await _kv.LockAsync("klock", ForADay);
        using var late = new TimeLimit(Wait.Patience);
        await using var watch = _kv.WatchAsync("k", default, late.Token).GetAsyncEnumerator();
        await watch.MoveNextAsync();
        Assert.Equal(601, await _kv.CountAsync(KeyRange.Prefix("k")));
        Assert.Equal(601, await _kv.DeleteRangeAsync(KeyRange.Prefix("k"), new() { Lock = held }));
        Assert.Equal(1, await _kv.CountAsync(KeyRange.All));
        Assert.Single(await _kv.ListLocksAsync().ToListAsync());
        var deleted = new List<string>();
        while (deleted.Count < 601 && await watch.MoveNextAsync())
            deleted.AddRange(watch.Current.Changes.Where(c => c.Type == ChangeType.Deleted).Select(c => c.Name));
        Assert.Equal(keys.Append("kh"), deleted.Order(StringComparer.Ordinal));
    }

    [ApiFact]
    public async Task A_guard_refuses_a_whole_step_and_the_exception_tells_of_earlier_steps()
    {
        await FillAsync(_kv, "k", 300);
        await _kv.PutAsync("{g}x", "guarded");
        await _kv.GuardAsync("{g}", "lock{g}");
        var partial = await Assert.ThrowsAsync<PartialDeleteException>(() => _kv.DeleteRangeAsync(KeyRange.All).AsTask());
        Assert.IsType<StaleFencingTokenException>(partial.Failure);
        Assert.Equal((250L, "k250"), (partial.Deleted, (await _kv.ScanAsync("").FirstAsync()).Name));
        await Assert.ThrowsAsync<StaleFencingTokenException>(() => _kv.DeleteRangeAsync(KeyRange.All).AsTask());
        var held = await _kv.LockAsync("lock{g}", ForADay);
        Assert.Equal(51, await _kv.DeleteRangeAsync(KeyRange.All, new() { Lock = held }));
        await held.DisposeAsync();
        await Assert.ThrowsAsync<StaleFencingTokenException>(() => _kv.DeleteRangeAsync(KeyRange.All, new() { Lock = held }).AsTask());
    }

    [ApiFact]
    public async Task Concurrent_deletions_count_each_key_once()
    {
        await FillAsync(_kv, "k", 600);
        Assert.Equal(600, (await Task.WhenAll(Enumerable.Range(0, 3).Select(_ => _kv.DeleteRangeAsync(KeyRange.All).AsTask()))).Sum());
    }

    [ApiFact]
    public async Task A_deleted_key_no_longer_depends_on_its_lease()
    {
        var lease = await _kv.CreateLeaseAsync(TimeSpan.FromHours(1), near: "{t}");
        await _kv.PutAsync("{t}k", "old", new() { Lease = lease });
        Assert.Equal(1, await _kv.DeleteRangeAsync(KeyRange.All));
        await _kv.PutAsync("{t}k", "new");
        await _kv.PutAsync("{t}l", "", new() { Lease = lease });
        await lease.DisposeAsync();
        Assert.Equal("new", (await _kv.GetAsync("{t}k"))?.Text);
    }

    [ApiTheory]
    [InlineData(ReadConsistency.Linearizable)]
    [InlineData(ReadConsistency.Stale)]
    public async Task Many_keys_are_returned_in_the_order_of_the_call(ReadConsistency consistency)
    {
        await FillAsync(_kv, "k", 9);
        await _kv.Hash("h").PutAsync("f", "v");
        Assert.Equal(10, await _kv.CountAsync(KeyRange.All));
        var options = new ReadOptions { Consistency = consistency };
        Assert.Equal(["7", null, "1", "7", "4"], (await _kv.GetManyAsync(["k007", "none", "k001", "k007", "k004"], options)).Select(e => e?.Text));
        Assert.Equal("2", Assert.Single(await _kv.GetManyAsync(["k002"], options))?.Text);
        Assert.Empty(await _kv.GetManyAsync([], options));
        var wrong = await Assert.ThrowsAsync<WrongValueException>(() => _kv.GetManyAsync(["k001", "k002", "h"], options).AsTask());
        Assert.Equal("h"u8.ToArray(), wrong.Key.ToArray());
    }

    [ApiFact]
    public async Task A_view_has_the_ranges_of_its_values()
    {
        var view = await FillViewAsync();
        var page = await view.GetPageAsync(KeyRange.All, new() { Reverse = true, Limit = 2 });
        Assert.Equal([("004", 4), ("003", 3)], page.Items.Select(i => (i.Key, i.Value.Value)));
        var rest = view.ScanAsync(KeyRange.Between("001", ""), new() { Reverse = true, Continuation = page.Continuation });
        Assert.Equal(["002", "001"], await rest.Select(i => i.Key).ToListAsync());
        Assert.Equal([3, null], (await view.GetManyAsync(["003", "x"])).Select(e => e?.Value));
        Assert.Equal(5, await view.ScanAsync(default).CountAsync());
        Assert.Throws<ArgumentException>(() => view.ScanAsync(KeyRange.All, new() { KeysOnly = true }));
        Assert.Equal((5L, 5L), (await view.CountAsync(KeyRange.All), await view.DeleteRangeAsync(KeyRange.All)));
        Assert.Equal(2, await _kv.CountAsync(KeyRange.All));
    }

    [ApiFact]
    public async Task A_view_in_a_transaction_has_them_with_its_own_writes()
    {
        var outside = await FillViewAsync();
        await _kv.TransactAsync(async tx =>
        {
            var view = outside.In(tx);
            view.Put("005", 5);
            Assert.Equal(["005", "004"], (await view.GetPageAsync(KeyRange.All, new() { Reverse = true, Limit = 2 })).Items.Select(i => i.Key));
            Assert.Equal((6L, 4L), (await view.CountAsync(KeyRange.All), await view.DeleteRangeAsync(KeyRange.Between("002", ""))));
            Assert.Equal([1, null], (await view.GetManyAsync(["001", "002"])).Select(e => e?.Value));
            Assert.Equal([0, 1], await view.ScanAsync(KeyRange.All).Select(i => i.Value.Value).ToListAsync());
        });
        Assert.Equal(4, await _kv.CountAsync(KeyRange.All));
    }

    [Fact]
    public async Task Calls_that_need_a_later_feature_level_are_refused_at_once()
    {
        await using var cluster = await MemoryCluster.StartAsync(1, o => (o.KeepsFirstLevel, o.RequestTimeout) = (true, TimeSpan.FromHours(1)));
        var kv = cluster.Tenant;
        Assert.Equal(3, (await kv.GetManyAsync(await FillAsync(kv, "k", 3))).Count);
        Assert.Equal(3, (await kv.GetPageAsync(KeyRange.All)).Items.Count);
        (string, Task)[] calls =
        [
            ("Reverse scans", kv.GetPageAsync(KeyRange.All, new() { Reverse = true }).AsTask()),
            ("Counts of ranges", kv.CountAsync(KeyRange.All).AsTask()),
            ("Deletions of ranges", kv.DeleteRangeAsync(KeyRange.All).AsTask()),
        ];
        foreach (var (feature, call) in calls)
            Assert.Matches($"^{feature} need .* 5", (await Assert.ThrowsAsync<UnavailableException>(() => call.WithPatience())).Message);
    }

    /// <summary>Writes numbered keys, each with its number as the value.</summary>
    internal static async Task<string[]> FillAsync(Tenant tenant, string prefix, int count)
    {
        var keys = new string[count];
        using var batch = tenant.CreateBatch();
        for (var i = 0; i < count; i++)
            batch.Put(keys[i] = $"{prefix}{i:D3}", $"{i}");
        await tenant.BatchAsync(batch);
        return keys;
    }

    private async Task<TenantView<int>> FillViewAsync()
    {
        await FillAsync(_kv, "n/", 5);
        await _kv.Hash("n/h").PutAsync("f", "v");
        await _kv.PutAsync("n0", "outside");
        return _kv.View("n/", RangeJson.Default.Int32);
    }

    [JsonSerializable(typeof(int))]
    private sealed partial class RangeJson : JsonSerializerContext;
}
