using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>Counts, several values, lists and reads by key, and loops that write the records which they list.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class ListScreenTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Several_values_are_merged_by_the_next_property(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions);
        await t.People.AddIndexAsync("place", ["IsActive", "Home.City", "Age"]);
        string?[] cities = ["Rome", "Ulm", null, "Amsterdam"];
        for (var i = 0; i < 10; i++)
            await t.People.PutAsync($"{i}", new Person($"{i}@x", (9 - i) / 2) { Home = new(cities[i % 4]), IsActive = i == 4 });
        await AssertListsAsync(t, "place", IndexRange.Of(false).AndAnyOf("Ulm", "Amsterdam", "Ulm", null), "9 6 7 5 2 3 1");
        await AssertListsAsync(t, "place", IndexRange.AnyOf(true, false).AndAnyOf(cities.Take(2)).After(0).Through(4), "4 5 0 1");
        await AssertListsAsync(t, "place", IndexRange.AnyOf(true, false).And("Rome"), "8 4 0");
        await AssertListsAsync(t, "email", IndexRange.AnyOf("7@x", "2@X", "2@x", "none", "5@x"), "2 5 7");
        await AssertListsAsync(t, "age", IndexRange.AnyOf(Enumerable.Range(3, 20)), "0 1 2 3");
        await AssertListsAsync(t, "age", IndexRange.AnyOf(), "");
        await AssertListsAsync(t, "age", IndexRange.All.After(3).Before(1), "");
        var foreign = new ScanOptions { Continuation = (await t.People.GetPageAsync("age", IndexRange.All, new() { Limit = 1 })).Continuation };
        await Assert.ThrowsAsync<ArgumentException>(async () => await t.People.GetPageAsync("age", IndexRange.AnyOf(3, 4), foreign));
        Assert.Throws<ArgumentException>(() => IndexRange.Of(Array.Empty<string>()));
        Assert.Throws<ArgumentException>(() => IndexRange.AnyOf(1, 2).AndAnyOf(Enumerable.Range(0, 501)));
        Assert.Throws<InvalidOperationException>(() => IndexRange.All.From(1).And(2));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task A_record_is_listed_at_the_first_matching_element_of_its_list(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, hasIndexes: false);
        await t.People.AddIndexAsync("tag", ["Tags[]", "Age"]);
        foreach (var (key, age) in new[] { ("abc", 3), ("bb", 2), ("ad", 1), ("c", 4) })
            await t.People.PutAsync(key, new Person(null, age) { Tags = [.. key.Select(letter => $"{letter}")] });
        await AssertListsAsync(t, "tag", IndexRange.Of("b"), "bb abc");
        await AssertListsAsync(t, "tag", IndexRange.AnyOf("c", "a", "b"), "ad bb abc c");
        await AssertListsAsync(t, "tag", IndexRange.All, "ad abc bb c", reversed: "ad c abc bb");
        await AssertListsAsync(t, "tag", IndexRange.All.After("a"), "bb abc c ad");
    }

    [Theory]
    [InlineData("scan")]
    [InlineData("scan in a transaction")]
    [InlineData("pages in a transaction")]
    public async Task A_loop_that_moves_its_records_ahead_visits_each_once(string way)
    {
        await using var t = await IndexedTenant.StartAsync(records: 25);
        var young = IndexRange.All.Before(100);
        await (way == "scan" ? ScanAsync() : t.Tenant.TransactAsync(async tx =>
        {
            var people = t.People.In(tx);
            var records = way == "scan in a transaction" ? people.ScanAsync("age", young) : PagesAsync(async options =>
            {
                await people.GetPageAsync("age", young, options);
                return await people.GetPageAsync("age", young, options);
            }, new() { Limit = 4 });
            await foreach (var found in records)
                await people.PutAsync(found.Key, found.Value with { Age = found.Value.Age + 5 });
            Assert.Equal(25, await people.CountAsync("age", young.From(5)));
        }));
        Assert.Equal(Enumerable.Range(5, 25), await t.People.ScanAsync(KeyRange.All).Select(r => r.Value.Age).ToListAsync());

        async Task ScanAsync()
        {
            await foreach (var found in t.People.ScanAsync("age", young))
                await t.People.PutAsync(found.Key, found.Value with { Age = found.Value.Age + 5 });
        }
    }

    [Theory]
    [InlineData(false, "000a", 7, 2)]
    [InlineData(false, "000a", 3, 2)]
    [InlineData(false, "002", 3, 1)]
    [InlineData(true, "z", 7, 2)]
    [InlineData(true, "z", 2, 1)]
    public async Task A_transaction_depends_on_all_values_as_far_as_it_has_read(bool counts, string added, int age, int expectedRuns)
    {
        await using var t = await IndexedTenant.StartAsync(4, records: 4);
        var (runs, read, changed, range) = (0, new TaskCompletionSource(), new TaskCompletionSource(), IndexRange.AnyOf(1, 3, 7));
        var slow = t.Tenant.TransactAsync(async tx =>
        {
            runs++;
            tx.Put("seen", counts ? $"{await t.People.In(tx).CountAsync("age", range)}" : (await t.People.In(tx).FindAsync("age", range))!.Key);
            read.TrySetResult();
            await changed.Task;
        });
        await read.Task;
        await t.People.PutAsync(added, new Person(null, age));
        changed.SetResult();
        await slow;
        Assert.Equal(expectedRuns, runs);
    }

    [Theory]
    [InlineData(1, false, false)]
    [InlineData(1, true, true)]
    [InlineData(4, true, false)]
    [InlineData(4, true, true)]
    public async Task A_count_and_a_page_of_one_transaction_agree(int partitions, bool expires, bool writes)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 2);
        await t.People.PutAsync("gone", new Person(null, 2), new() { ExpiresAfter = expires ? TimeSpan.FromDays(30) : null });
        var (counted, deleted) = (new TaskCompletionSource(), new TaskCompletionSource());
        var screen = t.Tenant.TransactAsync(async tx =>
        {
            var count = await t.People.In(tx).CountAsync("age", IndexRange.All);
            counted.TrySetResult();
            await deleted.Task;
            if (writes)
                tx.Put("total", $"{count}");
            return $"{(await t.People.In(tx).GetPageAsync("age", IndexRange.All)).Items.Count} of {count}";
        });
        await counted.Task;
        await t.People.DeleteAsync("gone");
        deleted.SetResult();
        Assert.Equal("2 of 2", await screen);
    }

    [Fact]
    public async Task One_of_many_values_fills_a_page_in_one_read()
    {
        await using var t = await IndexedTenant.StartAsync();
        for (var i = 0; i < 40; i++)
            await t.People.PutAsync($"{i}", new Person(null, 7));
        var query = new IndexQuery("age", IndexRange.AnyOf(Enumerable.Range(0, 1_000)), PersonJson.Default.Person);
        var parts = new IndexParts(new RecordStore(t.Tenant.Client, "p/"), query, t.Tenant.Client);
        Assert.Equal(40, (await parts.ReadAsync(new() { Limit = 100 }, null, default)).Owners.Length);
    }

    [Fact]
    public async Task A_set_is_read_by_its_keys()
    {
        await using var t = await IndexedTenant.StartAsync(4, records: 5);
        await t.Tenant.Hash("p/002h").PutAsync("a", "b");
        var middle = KeyRange.Between("001", "004");
        Assert.Equal((5, 3), (await t.People.CountAsync(KeyRange.All), await t.Remote.CountAsync(middle)));
        Assert.Equal("003 002 001", await JoinAsync(PagesAsync(o => t.Remote.GetPageAsync(middle, o), new() { Limit = 2, Reverse = true })));
        Assert.Throws<ArgumentException>(() => t.People.ScanAsync(middle, new() { KeysOnly = true }));
        await t.Tenant.TransactAsync(async tx =>
        {
            var people = t.People.In(tx);
            await people.DeleteAsync("002");
            Assert.Equal((2, "001 003"), (await people.CountAsync(middle), await JoinAsync(people.ScanAsync(middle))));
            Assert.Equal("001 003", await JoinAsync(PagesAsync(o => people.GetPageAsync(middle, o), new() { Limit = 1 })));
        });
    }

    [Fact]
    public async Task Null_finds_no_stranger_in_a_unique_index()
    {
        await using var t = await IndexedTenant.StartAsync();
        await t.People.AddIndexAsync("seen", ["Seen"]);
        await t.People.PutAsync("a", new Person(null));
        Assert.Null(await t.People.FindAsync("email", null));
        Assert.Null(await t.Remote.FindAsync("email", null));
        Assert.Null(await t.Tenant.TransactAsync(async tx => await t.People.In(tx).FindAsync("email", null)));
        Assert.Equal("a", (await t.People.FindAsync("seen", null))?.Key);
    }

    [Fact]
    public async Task A_count_notices_that_its_index_was_dropped()
    {
        await using var t = await IndexedTenant.StartAsync(records: 2);
        Assert.Equal(2, await t.Remote.CountAsync("age", IndexRange.All));
        await t.People.DropIndexAsync("age");
        await Assert.ThrowsAsync<IndexNotReadyException>(async () => await t.Remote.CountAsync("age", IndexRange.All));
    }

    /// <summary>Compares pages, scans and counts in both directions, inside and outside a transaction.</summary>
    private static async Task AssertListsAsync(IndexedTenant t, string index, IndexRange range, string forward, string? reversed = null)
    {
        var keys = forward.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        Assert.Equal(keys.Length, await t.CountAsync(index, range));
        foreach (var (isReverse, expected) in new[] { (false, forward), (true, reversed ?? string.Join(' ', keys.Reverse())) })
        {
            var single = new ScanOptions { Reverse = isReverse, Limit = 1 };
            var stale = single with { Limit = 3, Consistency = ReadConsistency.Stale };
            Assert.Equal(expected, await JoinAsync(PagesAsync(o => t.Remote.GetPageAsync(index, range, o), single)));
            Assert.Equal(expected, await JoinAsync(PagesAsync(o => t.People.GetPageAsync(index, range, o), stale)));
            Assert.Equal(expected, await JoinAsync(
                PagesAsync(o => new(t.Tenant.TransactAsync(tx => t.People.In(tx).GetPageAsync(index, range, o).AsTask())), single)));
            Assert.Equal(expected, await t.Tenant.TransactAsync(tx => JoinAsync(t.People.In(tx).ScanAsync(index, range, single with { Limit = 0 }))));
        }
    }

    private static async IAsyncEnumerable<RecordEntry<Person>> PagesAsync(
        Func<ScanOptions, ValueTask<RangePage<RecordEntry<Person>>>> read, ScanOptions options)
    {
        do
        {
            var page = await read(options);
            foreach (var record in page.Items)
                yield return record;
            options = options with { Continuation = page.Continuation };
        }
        while (options.Continuation is not null);
    }

    private static async Task<string> JoinAsync(IAsyncEnumerable<RecordEntry<Person>> records) =>
        string.Join(' ', await records.Select(record => record.Key).ToListAsync());
}
