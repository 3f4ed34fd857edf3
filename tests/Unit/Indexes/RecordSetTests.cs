using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>Reads and writes of records with ready indexes.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class RecordSetTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Ranges_and_pages_follow_the_values(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 12);
        Assert.Equal("009 010", await t.KeysAsync("age", IndexRange.All.From(9).Before(11L)));
        Assert.Equal("010 011", await t.KeysAsync("age", IndexRange.All.After(9).Through(11.0)));
        Assert.Equal("", await t.KeysAsync("age", IndexRange.All.After(9).Before(3)));
        Assert.Equal("010 011 001", await t.KeysAsync("email", IndexRange.All.StartingWith("1")));
        Assert.Equal("007", await t.KeysAsync("email", IndexRange.Of("7@X")));
        var options = new ScanOptions { Reverse = true, Limit = 7 };
        var first = await t.People.GetPageAsync("age", IndexRange.All, options);
        options = options with { Continuation = first.Continuation };
        var second = await t.Remote.GetPageAsync("age", IndexRange.All, options);
        Assert.Equal(Enumerable.Range(0, 12).Reverse(), first.Items.Concat(second.Items).Select(r => r.Value.Age));
        Assert.Null(second.Continuation);
        Assert.Single((await t.People.GetPageAsync("age", IndexRange.Of(2), options)).Items);
        await Assert.ThrowsAsync<ArgumentException>(async () => await t.People.GetPageAsync("email", IndexRange.All, options));
        Assert.Equal(11, await t.People.ScanAsync("age", IndexRange.All, new() { Limit = 11 }).CountAsync());
        Assert.Equal("003", await t.Tenant.TransactAsync(async _ => (await t.People.FindAsync("age", 3))?.Key));
    }

    [Fact]
    public async Task Properties_are_indexed_as_the_serializer_writes_them()
    {
        await using var t = await IndexedTenant.StartAsync();
        var noon = new DateTimeOffset(2027, 1, 1, 12, 0, 0, TimeSpan.FromHours(2));
        await t.Tenant.PutAsync("p/c", """{"Home":{"CITY":"Oslo"},"Age":"5"}""");
        await t.People.AddIndexAsync("place", ["Home.City", "Seen"]);
        await t.People.AddIndexAsync("rest", ["Named", "Numbered", "isActive", "Balance"]);
        await t.People.PutAsync("a", new Person(null) { Home = new("Oslo"), Seen = noon, Named = Shade.Green, Balance = 1.50m });
        await t.People.PutAsync("b", new Person(null));
        Assert.Equal("b c a", await t.KeysAsync("place", IndexRange.All));
        Assert.Equal("a", await t.KeysAsync("place", IndexRange.Of("Oslo").Through(noon.UtcDateTime)));
        Assert.Equal("", await t.KeysAsync("place", IndexRange.Of("Oslo").Before(noon.ToUniversalTime())));
        Assert.Equal("a b", await t.KeysAsync("email", IndexRange.Of(null)));
        Assert.Equal("a", await t.KeysAsync("rest", IndexRange.Of(Shade.Green, Shade.Red, false, 1.5)));
        Assert.Equal("home.city seen_at", string.Join(' ', (await t.Tenant.Client.ListIndexesAsync(default))[2].Properties));
        var byText = await t.Tenant.Client.LookUpAsync("p/", "rest", ["Green", "0", "false", "1.5"], default, default);
        Assert.Equal("p/a", Assert.Single(byText.Items).Name);
    }

    [Fact]
    public async Task A_bound_never_bypasses_the_converter_of_its_property()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await t.People.AddIndexAsync("price", ["Price"]);
        await t.People.PutAsync("cheap", new Person(null) { Price = 1 });
        await t.People.PutAsync("dear", new Person(null) { Price = 9 });
        Assert.Equal("dear", await t.KeysAsync("price", IndexRange.All.From(5m)));
        await Assert.ThrowsAsync<ArgumentException>(async () => await t.People.FindAsync("price", IndexRange.All.From(5)));
    }

    [Fact]
    public async Task Wrong_arguments_are_refused()
    {
        await using var t = await IndexedTenant.StartAsync();
        foreach (var property in new[] { "", "Nothing", "Tags", "Home", "Age.Value", "Home." })
            await Assert.ThrowsAsync<ArgumentException>(() => t.People.AddIndexAsync("x", [property]));
        IndexRange[] ranges =
            [IndexRange.Of("old"), IndexRange.Of(Guid.Empty), IndexRange.Of(1, 2), IndexRange.Of(1).After(2), IndexRange.All.StartingWith("1")];
        foreach (var range in ranges)
            await Assert.ThrowsAsync<ArgumentException>(async () => await t.People.FindAsync("age", range));
        await Assert.ThrowsAsync<ArgumentException>(async () => await t.People.FindAsync("email", IndexRange.All.From(new string('a', 513))));
        await Assert.ThrowsAsync<InvalidOperationException>(() => t.People.AddIndexAsync("email", ["Email"]));
        await Assert.ThrowsAsync<IndexNotReadyException>(async () => await t.People.FindAsync("x", 1));
        await Assert.ThrowsAsync<ArgumentException>(() => t.Cluster.Tenant.TransactAsync(async tx => await t.People.In(tx).GetAsync("a")));
        Assert.Throws<ArgumentException>(() => t.Tenant.Records("", PersonJson.Default.Person));
        Assert.Throws<ArgumentException>(() => t.Tenant.Records("~index/", PersonJson.Default.Person));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task A_unique_value_has_one_record_and_can_be_swapped(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 2);
        var error = await Assert.ThrowsAsync<DuplicateValueException>(async () => await t.Remote.PutAsync("new", new Person("1@X")));
        Assert.Equal(("email", "1@X", "new", "001"), (error.Index, error.Value, error.Key, error.OtherKey));
        await t.Tenant.TransactAsync(async tx =>
        {
            var people = t.People.In(tx);
            await Assert.ThrowsAsync<DuplicateValueException>(async () => await people.PutAsync("000", new Person("1@x", 99)));
            await people.DeleteAsync("000");
            await people.PutAsync("001", new Person("0@x"));
            await people.PutAsync("000", new Person("1@x"));
            Assert.Equal("000", (await people.FindAsync("email", "1@x"))?.Key);
            Assert.Equal(2, (await people.GetPageAsync("age", IndexRange.Of(0))).Items.Count);
        });
        Assert.Equal("001 000", await t.KeysAsync("email", IndexRange.All));
        Assert.False(await t.People.PutAsync("000", new Person("z"), new() { Condition = WriteCondition.IfAbsent }));
        Assert.True(await t.People.DeleteAsync("000"));
        Assert.False(await t.People.DeleteAsync("000"));
        await t.AssertConsistentAsync(1);
    }

    [Fact]
    public async Task A_lookup_in_a_transaction_does_not_depend_on_the_records_behind_its_hit()
    {
        await using var t = await IndexedTenant.StartAsync(records: 3);
        var (runs, read, changed) = (0, new TaskCompletionSource(), new TaskCompletionSource());
        var slow = t.Tenant.TransactAsync(async tx =>
        {
            runs++;
            tx.Put("first", (await t.People.In(tx).FindAsync("age", IndexRange.All))!.Key);
            read.TrySetResult();
            await changed.Task;
        });
        await read.Task;
        await t.People.DeleteAsync("001");
        changed.SetResult();
        await slow;
        Assert.Equal(1, runs);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Of_several_puts_that_require_one_revision_one_succeeds(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions);
        Assert.True(await t.People.CompareAndSetAsync("a", 0, new Person("a")));
        Assert.False(await t.People.CompareAndSetAsync("a", 0, new Person("b")));
        var revision = (await t.People.FindAsync("email", "a"))!.Revision;
        var puts = Enumerable.Range(0, 4).Select(i => t.Remote.CompareAndSetAsync("a", revision, new Person($"{i}")).AsTask());
        Assert.Single(await Task.WhenAll(puts), true);
        await t.Tenant.TransactAsync(async tx =>
        {
            Assert.True(await t.People.In(tx).CompareAndSetAsync("b", 0, new Person("b")));
            Assert.False(await t.People.In(tx).CompareAndSetAsync("b", 0, new Person("c")));
        });
        await t.AssertConsistentAsync(2);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Each_element_of_a_list_has_an_entry(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 2, hasIndexes: false);
        await t.People.PutAsync("a", new Person("a") { Tags = ["x", "X", "y"] });
        await t.Remote.AddIndexAsync("tag", ["Tags[]"], new() { Unique = true, IgnoreCase = true });
        var other = new Person("b") { Tags = ["w", "Y"] };
        Assert.Equal("Y", (await Assert.ThrowsAsync<DuplicateValueException>(async () => await t.People.PutAsync("b", other))).Value);
        await t.People.PutAsync("a", new Person("a") { Tags = ["x", "z"] });
        await t.People.PutAsync("b", other);
        Assert.Equal(("a", "b"), (await t.KeysAsync("tag", IndexRange.Of("X")), await t.KeysAsync("tag", IndexRange.Of("y"))));
        Assert.Equal(5, await t.Tenant.CountAsync(KeyRange.Prefix("~index/")));

        using var file = new MemoryStream();
        await t.Node.ExportAsync(file, new() { Tenant = IndexedTenant.Name });
        file.Position = 0;
        var copy = (await t.Node.Tenants.CreateAsync("copy")).Records("p/", PersonJson.Default.Person);
        await t.Node.ImportAsync(file, new() { Tenant = "copy" });
        Assert.Equal("a", (await copy.FindAsync("tag", "z"))?.Key);

        // Version 0.5 refuses every version of the definitions but the first.
        Assert.StartsWith("""{"version":2""", (await t.Tenant.GetAsync("~indexes/p/"))?.Text, StringComparison.Ordinal);
        await t.People.DropIndexAsync("tag");
        Assert.StartsWith("""{"version":1""", (await t.Tenant.GetAsync("~indexes/p/"))?.Text, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_write_is_one_log_entry()
    {
        await using var t = await IndexedTenant.StartAsync();
        await t.People.PutAsync("a", new Person("a"));
        var revision = (await t.People.GetAsync("a"))!.Revision;
        Assert.Equal(3, await t.Tenant.ScanAsync("").CountAsync(key => key.Entry.Revision == revision));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Entries_follow_the_expiry_of_their_record(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, hasIndexes: false);
        var (soon, keep) = (new WriteOptions { ExpiresAfter = TimeSpan.FromHours(10) }, new WriteOptions { KeepExpiry = true });
        await t.People.PutAsync("built", new Person("a"), soon);
        await t.AddEmailAsync();
        await t.People.PutAsync("kept", new Person("x"), soon);
        await t.Remote.PutAsync("kept", new Person("b"), keep);
        await t.People.PutAsync("stays", new Person("c"), soon);
        await t.People.PutAsync("stays", new Person("c"));
        await t.Tenant.TransactAsync(async tx =>
        {
            await t.People.In(tx).PutAsync("twice", new Person("y"), soon);
            await t.People.In(tx).PutAsync("twice", new Person("d"), keep);
        });
        await t.AssertConsistentAsync(4);
        await t.Cluster.Clock.AdvanceAsync(TimeSpan.FromHours(9.9));
        Assert.Equal("built kept stays twice", await t.KeysAsync("email", IndexRange.All));
        await t.Cluster.Clock.AdvanceAsync(TimeSpan.FromHours(0.11));
        await t.People.PutAsync("heir", new Person("d"));
        Assert.Equal("stays heir", await t.KeysAsync("email", IndexRange.All));
        Assert.True((await t.People.VerifyIndexesAsync()).IsConsistent);
        await t.Cluster.Clock.AdvanceAsync(TimeSpan.FromHours(0.5));
        await t.AssertConsistentAsync(2);
    }

    [Fact]
    public async Task A_repair_extends_the_entries_of_a_record_that_has_lost_its_expiry()
    {
        await using var t = await IndexedTenant.StartAsync();
        await t.People.PutAsync("a", new Person("a"), new() { ExpiresAfter = TimeSpan.FromHours(1) });
        await t.Tenant.View("p/", PersonJson.Default.Person).PutAsync("a", new Person("a"));
        Assert.Equal(2, (await t.People.VerifyIndexesAsync(repair: true)).MissingEntries);
        await t.Cluster.Clock.AdvanceAsync(TimeSpan.FromHours(2));
        await t.AssertConsistentAsync(1);
    }

    [Fact]
    public async Task Entries_end_with_the_lease_of_their_record()
    {
        await using var t = await IndexedTenant.StartAsync(4, hasIndexes: false);
        var workers = t.Tenant.Records("{w}/", PersonJson.Default.Person);
        await workers.AddIndexAsync("age", ["Age"]);
        await using (var lease = await t.Tenant.CreateLeaseAsync(TimeSpan.FromMinutes(10), near: "{w}"))
        {
            await Assert.ThrowsAsync<ArgumentException>(async () => await t.People.PutAsync("a", new Person("a"), new() { Lease = lease }));
            await workers.PutAsync("a", new Person("a"), new() { Lease = lease });
            Assert.True((await workers.VerifyIndexesAsync(repair: true)).IsConsistent);
            Assert.NotNull(await workers.FindAsync("age", 0));
        }

        Assert.Equal(1, await t.Tenant.CountAsync(KeyRange.Prefix("~index/")));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Bypassing_writes_cause_no_wrong_hit_and_are_repaired(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 7);
        var view = t.Tenant.View("p/", PersonJson.Default.Person);
        await view.DeleteAsync("000");
        await view.PutAsync("001", new Person("other", 1));
        await t.Tenant.PutAsync("p/002", "no JSON");
        await t.Tenant.PutAsync("p/003", """{"email":"\ud800"}""");
        await view.DeleteAsync("004");
        await t.Tenant.Hash("p/004").PutAsync("a", "b");
        await view.PutAsync("005", new Person("6@x", 5));
        Assert.Equal("006", await t.KeysAsync("email", IndexRange.All));
        Assert.Equal("001 005 006", await t.KeysAsync("age", IndexRange.All));
        Assert.Equal("", await t.KeysAsync("email", IndexRange.Of("1@x")));
        await t.People.PutAsync("heir", new Person("1@x"));
        foreach (var repair in new[] { false, true })
        {
            var report = await t.Remote.VerifyIndexesAsync(repair);
            Assert.Equal((1L, 9L, "005"), (report.MissingEntries, report.StaleEntries, Assert.Single(report.Duplicates).Key));
        }

        foreach (var key in new[] { "002", "003", "005" })
            await t.People.DeleteAsync(key);
        Assert.Equal("heir 006 001", await t.KeysAsync("email", IndexRange.All));
        await t.AssertConsistentAsync(3);
    }
}
