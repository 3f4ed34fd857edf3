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
    [Theory]
    [InlineData(1, "002", -1, "p/002")]
    [InlineData(2, "002", -1, "p/002 p/001")]
    [InlineData(2, "001", 2, "p/001 p/002")]
    public async Task A_record_that_moves_between_two_reads_is_listed_once(int limit, string moved, int age, string expected)
    {
        await using var t = await IndexedTenant.StartAsync(records: 3);
        await t.Tenant.DeleteAsync("p/000");
        var reader = new InterruptedReader(t.Tenant, () => t.People.PutAsync(moved, new Person(null, age)).AsTask());
        var page = await reader.GetPageAsync(new() { Limit = limit }, default);
        Assert.Equal(expected, string.Join(' ', page.Items.Select(record => record.Name)));
    }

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

    /// <summary>A reader of the index of ages that lets a write follow each read.</summary>
    private sealed class InterruptedReader(Tenant tenant, Func<Task> write)
        : IndexReader(new RecordStore(tenant.Client, "p/"), new IndexQuery("age", IndexRange.All, null))
    {
        protected override async ValueTask<IndexPart> ReadAsync(ScanOptions options, CancellationToken cancellationToken)
        {
            var part = await tenant.TransactAsync(async tx =>
            {
                var (index, entries) = await new TransactionIndexReader(Store, Query, tx).ReadEntriesAsync(options);
                var owners = OwnersOf(entries);
                return new IndexPart(index, entries, owners, await tx.GetPlainAsync(owners));
            }, cancellationToken: cancellationToken);
            await write();
            return part;
        }
    }
}
