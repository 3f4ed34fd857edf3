using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>Records that exceed the limits of one request together, or have many entries.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class LargeRecordTests
{
    [Fact]
    public async Task A_changed_long_list_keeps_exactly_the_entries_of_its_elements()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await t.People.AddIndexAsync("tags", ["Tags[]"]);
        foreach (var first in new[] { 0, 50 })
            await t.People.PutAsync("a", new Person(null) { Tags = [.. Enumerable.Range(first, 100).Select(i => $"{i}")] });
        Assert.Equal(("", "a"), (await t.KeysAsync("tags", IndexRange.Of("49")), await t.KeysAsync("tags", IndexRange.Of("50"))));
        Assert.Equal(101, await t.Tenant.CountAsync(KeyRange.Prefix("~index/")));
    }

    [Fact]
    public async Task A_page_and_a_count_read_long_records_in_parts()
    {
        const int Length = 1 << 20, Count = (Engine.State.CommandLimits.ResultCeiling / Length) + 2;
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        var people = t.Tenant.Records("{w}/", PersonJson.Default.Person);
        // A count must read the records whose entries lack their lease.
        await using var lease = await t.Tenant.CreateLeaseAsync(TimeSpan.FromHours(1), near: "{w}");
        for (var i = 0; i < Count; i++)
            await people.PutAsync($"{i}", new Person(new string('x', Length - 100), i), new() { Lease = lease });
        await people.AddIndexAsync("age", ["Age"]);
        Assert.Equal(Enumerable.Range(0, Count), (await people.GetPageAsync("age", IndexRange.All)).Items.Select(record => record.Value.Age));
        Assert.Equal(Count, await people.CountAsync("age", IndexRange.All));
    }
}
