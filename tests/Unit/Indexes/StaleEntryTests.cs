using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>Pages that skip entries without a record.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class StaleEntryTests
{
    [Fact]
    public async Task A_page_passes_more_stale_entries_than_one_read_takes()
    {
        await using var t = await IndexedTenant.StartAsync(records: 1_100);
        await t.Tenant.DeleteRangeAsync(KeyRange.Between("p/001", "p/1098"));
        await t.Tenant.DeleteRangeAsync(KeyRange.Between("p/110", "p0"));
        var page = await t.People.GetPageAsync("age", IndexRange.All, new() { Limit = 2 });
        Assert.Equal("000 1098", string.Join(' ', page.Items.Select(record => record.Key)));
        page = await t.People.GetPageAsync("age", IndexRange.All, new() { Continuation = page.Continuation });
        Assert.Equal("1099", Assert.Single(page.Items).Key);
    }

    [Fact]
    public async Task A_deletion_spares_an_entry_that_was_written_again()
    {
        await using var t = await IndexedTenant.StartAsync(4, records: 3);
        var entries = await t.Tenant.ScanAsync("~index/").Where(key => key.Entry.Value.Length == sizeof(ulong) + 3).ToListAsync();
        await t.People.PutAsync("001", new Person("1@x", 1));
        Assert.True(await new StaleEntries().TryDeleteAsync(t.RemoteTenant.Client, entries, Wait.Patience, default));
        Assert.Equal("001", await t.KeysAsync("age", IndexRange.All));
    }

    [Fact]
    public async Task A_transaction_that_has_missed_a_new_record_leaves_its_entry()
    {
        await using var t = await IndexedTenant.StartAsync();
        var (read, written) = (new TaskCompletionSource(), new TaskCompletionSource());
        var slow = t.Tenant.TransactAsync(async tx =>
        {
            await t.People.In(tx).GetAsync("new");
            read.TrySetResult();
            await written.Task;
            return (await t.People.In(tx).FindAsync("age", IndexRange.All))?.Key;
        });
        await read.Task;
        await t.People.PutAsync("new", new Person(null), new() { ExpiresAfter = TimeSpan.FromHours(1) });
        written.SetResult();
        Assert.Equal("new", await slow);
    }
}
