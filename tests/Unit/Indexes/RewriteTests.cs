using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>Conversions of all records of a set.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class RewriteTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Two_rewriters_convert_each_record_once_and_lose_no_update(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 50);
        var rewrites = Task.WhenAll(t.People.RewriteAsync(1, Age), t.Remote.RewriteAsync(1, Age));
        var updates = 0;
        for (; !rewrites.IsCompleted; updates++)
        {
            await t.Tenant.TransactAsync(async tx =>
            {
                var found = (await t.People.In(tx).GetAsync($"{updates % 3 * 20:D3}"))!;
                await t.People.In(tx).PutAsync(found.Key, found.Value with { Balance = found.Value.Balance + 1 });
            });
        }

        Assert.All(await rewrites, report => Assert.Equal((50L, 50L, true), (report.Records, report.Changed, report.IsComplete)));
        var all = await t.People.ScanAsync("age", IndexRange.All).Select(record => record.Value).ToListAsync();
        Assert.Equal(Enumerable.Range(100, 50), all.Select(person => person.Age));
        Assert.Equal(updates, all.Sum(person => person.Balance));
        Assert.True((await t.People.VerifyIndexesAsync()).IsConsistent);
    }

    [Fact]
    public async Task A_rewrite_stops_at_a_duplicate_and_continues_after_a_kill()
    {
        await using var t = await IndexedTenant.StartAsync(records: 40);
        await t.People.PutAsync("000", new Person("0@x"), new() { ExpiresAfter = TimeSpan.FromDays(1) });
        var error = await Assert.ThrowsAsync<DuplicateValueException>(() => t.People.RewriteAsync(1, p => p.Age == 30 ? new("0@x") : Age(p)));
        Assert.DoesNotContain("Nothing was changed", error.Message, StringComparison.Ordinal);
        await t.Cluster.Nodes[0].KillAsync();
        await t.Cluster.Nodes[0].RestartAsync();
        await t.Remote.RewriteAsync(1, Age);
        await t.Remote.RewriteAsync(1, Age);
        Assert.Equal(Enumerable.Range(100, 40), await t.Remote.ScanAsync("age", IndexRange.All).Select(record => record.Value.Age).ToListAsync());
        Assert.NotNull((await t.Remote.GetAsync("000"))!.ExpiresAt);
        Assert.Equal(0, (await t.Remote.RewriteAsync(2, person => person)).Changed);
    }

    private static Person Age(Person person) => person with { Age = person.Age + 100 };
}
