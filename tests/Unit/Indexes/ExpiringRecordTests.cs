using RaftKv.Consensus.Tenants;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>Reads of indexes whose records expire. An unmarked entry is one that version 0.5 has written.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class ExpiringRecordTests
{
    private static readonly TimeSpan Month = TimeSpan.FromDays(30), Second = TimeSpan.FromSeconds(1);

    [Theory]
    [InlineData(1, 0)]
    [InlineData(4, 20)]
    public async Task Entries_outlive_their_records_only_in_several_partitions(int partitions, int left)
    {
        await using var t = await StartAsync(partitions, 20, _ => Second);
        await t.Cluster.Clock.AdvanceAsync(2 * Second);
        Assert.Equal(left, await CountExpiringEntriesAsync(t));
    }

    [Theory]
    [InlineData(1, true, "find")]
    [InlineData(1, true, "count")]
    [InlineData(1, true, "stale count")]
    [InlineData(1, true, "take")]
    [InlineData(4, false, "find")]
    [InlineData(4, false, "count")]
    [InlineData(4, false, "take")]
    public async Task The_first_reader_removes_the_entries_of_expired_records(int partitions, bool isUnmarked, string way)
    {
        await using var t = await StartAsync(partitions, 150, _ => Month, isUnmarked);
        await t.Cluster.Clock.AdvanceAsync(Month + (60 * Second));
        await t.People.PutAsync("7", new Person(null, 7));
        await t.People.PutAsync("8", new Person(null, -1));
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, settings => settings with { MaxOperationsPerSecond = 100 });
        var range = IndexRange.All.After(7);
        if (way == "find")
            Assert.Equal("lasting", (await t.Remote.FindAsync("age", range))?.Key);
        else if (way == "take")
            await t.RemoteTenant.TransactAsync(async tx => tx.Put("taken", (await t.Remote.In(tx).FindAsync("age", range))!.Key));
        else
            Assert.Equal(1, await t.People.CountAsync("age", range, new() { Consistency = way == "count" ? default : ReadConsistency.Stale }));
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, settings => settings with { MaxOperationsPerSecond = 0 });
        await Wait.UntilAsync(() => !t.Tenant.Client.Limiter!.LimitsOperations);
        Assert.Equal(7, await CountExpiringEntriesAsync(t));
        Assert.Equal("8 7 lasting", await t.KeysAsync("age", IndexRange.All));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task A_count_reads_no_record_that_is_far_from_its_end(int partitions)
    {
        await using var t = await StartAsync(partitions, 20, _ => Month);
        await t.Tenant.DeleteRangeAsync(KeyRange.Prefix("p/"));
        Assert.Equal(21, await t.CountAsync("age", IndexRange.All));
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(1, true)]
    [InlineData(4, false)]
    public async Task The_oldest_record_is_found_although_it_expires_during_each_attempt(int partitions, bool isUnmarked)
    {
        await using var t = await StartAsync(partitions, 300, i => (i + 1) * Second / 10, isUnmarked);
        var runs = 0;
        var oldest = await t.RemoteTenant.TransactAsync(async tx =>
        {
            runs++;
            var found = await t.Remote.In(tx).FindAsync("age", IndexRange.All);
            await t.Cluster.Clock.AdvanceAsync(Second);
            return found!.Value.Age;
        });
        Assert.InRange(runs, 2, 5);
        Assert.InRange(oldest, 10, 299);
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(4, false)]
    [InlineData(4, true)]
    public async Task Lookups_and_counts_keep_up_with_steady_expiry(int partitions, bool isUnmarked)
    {
        await using var t = await StartAsync(partitions, 150, i => TimeSpan.FromMilliseconds(i + 20), isUnmarked);
        var (oldest, rounds) = (0, 0);
        for (; oldest < 150; rounds++)
        {
            Assert.InRange(await t.Remote.CountAsync("age", IndexRange.All), 1, 151 - oldest);
            var next = (await t.Remote.FindAsync("age", IndexRange.All))!.Value.Age;
            Assert.InRange(next, oldest, 150);
            oldest = next;
        }

        Assert.InRange(rounds, 3, int.MaxValue);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task A_stale_entry_that_ends_before_the_commit_is_no_conflict(int partitions)
    {
        await using var t = await StartAsync(partitions, 100, i => (i + 1) * Second / 10, isUnmarked: true);
        await t.Cluster.Clock.AdvanceAsync(31 * Second);
        var runs = 0;
        await t.RemoteTenant.TransactAsync(async tx =>
        {
            runs++;
            await t.Remote.In(tx).DeleteAsync((await t.Remote.In(tx).FindAsync("age", IndexRange.All))!.Key);
            await t.Cluster.Clock.AdvanceAsync(Second);
        });
        Assert.Equal((1, 0), (runs, await t.CountAsync("age", IndexRange.All)));
    }

    [Fact]
    public async Task A_reader_that_may_not_write_passes_stale_entries()
    {
        await using var t = await StartAsync(1, 50, i => (i + 1) * Second / 10, isUnmarked: true);
        var token = await t.Node.Tenants.Parts.Tokens.CreateTokenAsync("report", TokenRole.ReadOnly, IndexedTenant.Name, null, default);
        await t.Cluster.Clock.AdvanceAsync(31 * Second);
        var tenant = t.Cluster.CreateClient(o => (o.Tenant, o.Token) = (IndexedTenant.Name, token)).Tenant;
        var (people, runs) = (tenant.Records("p/", PersonJson.Default.Person), 0);
        Assert.Equal(("lasting", 1), ((await people.FindAsync("age", IndexRange.All))?.Key, await people.CountAsync("age", IndexRange.All)));
        await tenant.TransactAsync(async tx =>
        {
            runs++;
            Assert.Equal("lasting", (await people.In(tx).FindAsync("age", IndexRange.All))?.Key);
            await t.Cluster.Clock.AdvanceAsync(Second);
        });
        Assert.Equal(1, runs);
        Assert.InRange(await CountExpiringEntriesAsync(t), 1, 49);
    }

    [Fact]
    public async Task A_count_ends_while_records_are_added_and_expire()
    {
        await using var t = await StartAsync(4, 100, i => (i + 1) * Second / 100);
        var runs = 0;
        var counting = t.RemoteTenant.TransactAsync(async tx =>
        {
            runs++;
            await t.Remote.In(tx).CountAsync("age", IndexRange.All);
            var before = await t.Remote.CountAsync(KeyRange.Between("0", "a"));
            await Wait.UntilAsync(async () => await t.Remote.CountAsync(KeyRange.Between("0", "a")) < Math.Max(before, 1), "a record expires");
        });
        for (var i = 0; !counting.IsCompleted; i++)
            await t.People.PutAsync($"new{i}", new Person(null, i), new() { ExpiresAfter = 10 * Second });
        await counting;
        Assert.InRange(runs, 2, 4);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task The_timeout_of_a_count_is_for_all_its_requests(int partitions)
    {
        await using var t = await StartAsync(partitions, 5, _ => Month);
        var (range, clock) = (IndexRange.AnyOf([.. Enumerable.Range(5, 100).Cast<object?>()]), t.RemoteTenant.Client.Clock);
        var began = clock.GetTimestamp();
        Assert.Equal(1, await t.Remote.CountAsync("age", range, new() { Timeout = 12 * Month }));
        var whole = clock.GetElapsedTime(began);
        await Assert.ThrowsAsync<UnavailableException>(async () => await t.Remote.CountAsync("age", range, new() { Timeout = whole / 4 }));
        Assert.InRange(clock.GetElapsedTime(began), whole, whole * 1.5);
    }

    [Fact]
    public async Task A_repair_follows_a_shortened_time_to_live()
    {
        await using var t = await IndexedTenant.StartAsync();
        await t.People.PutAsync("a", new Person("a"), new() { ExpiresAfter = Month });
        await t.Tenant.PutAsync("p/a", (await t.Tenant.GetAsync("p/a"))!.Value.Text, new() { ExpiresAfter = TimeSpan.FromSeconds(5) });
        await t.People.VerifyIndexesAsync(repair: true);
        Assert.True((await t.People.VerifyIndexesAsync()).IsConsistent);
        await Wait.UntilAsync(async () => await t.People.GetAsync("a") is null);
        Assert.Equal(0, await t.People.CountAsync("age", IndexRange.All));
    }

    [Fact]
    public async Task A_count_that_must_read_its_records_slows_down_at_the_quota()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        var workers = t.Tenant.Records("{w}/", PersonJson.Default.Person);
        await using var lease = await t.Tenant.CreateLeaseAsync(TimeSpan.FromHours(1), near: "{w}");
        await Task.WhenAll(Enumerable.Range(0, 1_100).Select(i => workers.PutAsync($"{i}", new Person(null), new() { Lease = lease }).AsTask()));
        await workers.AddIndexAsync("age", ["Age"]);
        var client = t.Cluster.CreateClient(o => o.RequestTimeout = TimeSpan.FromSeconds(5)).Tenants.Open(IndexedTenant.Name);
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, s => s with { MaxOperationsPerSecond = 25 });
        await Wait.UntilAsync(() => t.Tenant.Client.Limiter is { OperationsPerSecond: 25, IsChecked: true });
        Assert.Equal(1_100, await client.Records("{w}/", PersonJson.Default.Person).CountAsync("age", IndexRange.All));
        Assert.InRange(t.Tenant.Client.Limiter!.Debt / 1e9, -1, 5);
    }

    [Fact]
    public async Task A_leased_record_is_not_counted_by_an_entry_that_lacks_the_lease()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        var workers = t.Tenant.Records("{w}/", PersonJson.Default.Person);
        await using (var lease = await t.Tenant.CreateLeaseAsync(TimeSpan.FromMinutes(10), near: "{w}"))
        {
            await workers.PutAsync("built", new Person("a"), new() { Lease = lease });
            await workers.AddIndexAsync("age", ["Age"]);
            await workers.PutAsync("kept", new Person("b"), new() { Lease = lease });
            await workers.PutAsync("kept", new Person("b", 1), new() { KeepExpiry = true });
            Assert.Equal((2, true), (await workers.CountAsync("age", IndexRange.All), (await workers.VerifyIndexesAsync()).IsConsistent));
        }

        Assert.Equal((0, 0), (await workers.CountAsync("age", IndexRange.All), await CountExpiringEntriesAsync(t)));
    }

    private static ValueTask<int> CountExpiringEntriesAsync(IndexedTenant t) =>
        t.Tenant.ScanAsync("~index/").CountAsync(key => key.Entry.ExpiresAt is not null);

    /// <summary>Stores expiring records with the ages from 0, and behind them one that lasts.</summary>
    private static async Task<IndexedTenant> StartAsync(int partitions, int count, Func<int, TimeSpan> lifeOf, bool isUnmarked = false)
    {
        var t = await IndexedTenant.StartAsync(partitions, hasIndexes: false);
        await t.People.AddIndexAsync("age", ["Age"]);
        await t.People.PutAsync("lasting", new Person(null, count));
        var store = new RecordStore(t.Tenant.Client, "p/");
        await t.Tenant.TransactAsync(async tx =>
        {
            var indexes = (await store.ReadIndexesAsync(tx)).Stored.Indexes;
            for (var i = 0; i < count; i++)
            {
                await t.People.In(tx).PutAsync($"{i}", new Person(null, i), new() { ExpiresAfter = lifeOf(i) });
                var key = store.Keys.RecordKey($"{i}");
                var record = (await tx.GetAsync(key))!.Value.Value;
                foreach (var entry in isUnmarked ? store.Keys.EntryKeys(indexes, key, record) : [])
                    tx.Put(entry.Key, store.Keys.EntryValue(entry.Key, key, record), new() { ExpiresAfter = (lifeOf(i) * 1.025) + (30 * Second) });
            }
        });
        return t;
    }
}
