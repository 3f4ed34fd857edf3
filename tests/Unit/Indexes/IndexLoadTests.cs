using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>Indexes under concurrent writes.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class IndexLoadTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Two_builders_a_drop_and_a_verification_end_under_writes(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 150, hasIndexes: false);
        await UnderWritesAsync(
            (writer, n) => t.People.PutAsync($"{(writer == 0 ? 5 : n * 7 * writer % 150):D3}", new Person($"{writer}.{n}", n)).AsTask(),
            async () =>
            {
                await Task.WhenAll(t.People.AddIndexAsync("age", ["Age"]), t.Remote.AddIndexAsync("age", ["Age"]), t.AddEmailAsync());
                Assert.True((await t.Remote.VerifyIndexesAsync()).IsConsistent);
                await t.Remote.DropIndexAsync("age");
            });
        await t.AssertConsistentAsync(150);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Pages_and_lookups_show_one_moment(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 6);
        await UnderWritesAsync(
            (writer, _) => t.Tenant.TransactAsync(async tx =>
            {
                var people = t.People.In(tx);
                var (one, other) = ((await people.GetAsync($"00{writer}"))!, (await people.GetAsync($"00{5 - writer}"))!);
                await people.DeleteAsync(one.Key);
                await people.PutAsync(other.Key, one.Value);
                await people.PutAsync(one.Key, other.Value);
            }),
            async () =>
            {
                for (var i = 0; i < 40; i++)
                {
                    var people = i % 2 == 0 ? t.People : t.Remote;
                    var page = (await people.GetPageAsync("age", IndexRange.All)).Items;
                    Assert.Equal(Enumerable.Range(0, 6), page.Select(r => r.Value.Age));
                    Assert.Distinct(page.Select(r => r.Key));
                    Assert.Equal(2, (await people.FindAsync("email", "2@x"))?.Value.Age);
                }
            });
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task The_newest_page_is_read_while_records_are_added(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 5);
        await UnderWritesAsync((writer, n) => t.People.PutAsync($"{writer}.{n}", new Person(null, n)).AsTask(), async () =>
        {
            for (var i = 0; i < 20; i++)
                Assert.Equal(5, (await t.Remote.GetPageAsync("age", IndexRange.All, new() { Reverse = true, Limit = 5 })).Items.Count);
        });
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task One_of_many_callers_gets_a_unique_value_or_a_free_range(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions);
        var errors = await Task.WhenAll(
            Enumerable.Range(0, 8).Select(i => Record.ExceptionAsync(() => t.Remote.PutAsync($"u{i}", new Person("same")).AsTask())));
        Assert.Equal(7, errors.Count(e => e is DuplicateValueException));
        await Task.WhenAll(Enumerable.Range(10, 8).Select(i => t.RemoteTenant.TransactAsync(async tx =>
        {
            if (await t.Remote.In(tx).FindAsync("age", IndexRange.All.From(10)) is null)
                await t.Remote.In(tx).PutAsync($"r{i}", new Person(null, i));
        })));
        await t.AssertConsistentAsync(2);
    }

    [Fact]
    public async Task A_page_whose_entries_need_two_answers_shows_one_moment()
    {
        await using var t = await IndexedTenant.StartAsync(4, hasIndexes: false);
        var people = t.RemoteTenant.Records("{long}/", PersonJson.Default.Person);
        await people.AddIndexAsync("age", ["Age"]);
        await t.RemoteTenant.TransactAsync(async tx =>
        {
            // One of four partitions returns 256 KiB at a time.
            for (var i = 0; i < 200; i++)
                await people.In(tx).PutAsync(i == 0 ? "mover" : $"{i}".PadRight(800), new Person(null, i));
        });
        await UnderWritesAsync((_, n) => people.PutAsync("mover", new Person(null, n % 2 * 999)).AsTask(), async () =>
        {
            for (var i = 0; i < 20; i++)
                Assert.Equal(200, (await people.GetPageAsync("age", IndexRange.All, new() { Limit = 300 })).Items.Count);
        });
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task A_moving_record_is_counted_once_and_listed_once_behind_a_stale_entry(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 4);
        await t.Tenant.DeleteAsync("p/001");
        await UnderWritesAsync((_, n) => t.People.PutAsync("000", new Person(null, n % 2 * 2)).AsTask(), async () =>
        {
            for (var i = 0; i < 40; i++)
            {
                Assert.Equal(3, await t.Remote.CountAsync("age", IndexRange.AnyOf(0, 3, 2)));
                var range = i % 4 == 0 ? IndexRange.AnyOf(0, 1, 2, 3) : IndexRange.All;
                Assert.Equal("000", (await t.Remote.FindAsync("age", range))?.Key);
                Assert.Equal(["000", "002"], (await t.Remote.GetPageAsync("age", range, new() { Limit = 2 })).Items.Select(r => r.Key));
            }
        });
    }

    private static async Task UnderWritesAsync(Func<int, int, Task> write, Func<Task> work)
    {
        var working = Task.Run(work);
        await Task.WhenAll(Enumerable.Range(0, 3).Select(async writer =>
        {
            for (var n = 0; !working.IsCompleted; n++)
                await write(writer, n);
        }).Append(working));
    }
}
