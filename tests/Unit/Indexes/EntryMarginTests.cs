using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>Entries that end with their records get a margin when they leave the log time of those records.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class EntryMarginTests
{
    private const int Records = 10, MarginSeconds = 130;

    private static readonly WriteOptions Expiring = new() { ExpiresAfter = TimeSpan.FromSeconds(4_000) };

    [Theory]
    [InlineData(true, false)]
    [InlineData(false, true)]
    [InlineData(true, true)]
    public async Task Moves_and_splits_add_the_margin_once(bool moves, bool splits)
    {
        await using var t = await StartAsync();
        if (moves)
            await t.Node.Tenants.MoveAsync(IndexedTenant.Name, 0, t.Tenant.Client.RouteOf("k"u8).Group == 1 ? 2u : 1u);
        if (splits)
            await SplitAsync(t);
        await AssertMarginAsync(t, MarginSeconds);
        await t.Cluster.Clock.AdvanceAsync(TimeSpan.FromSeconds(4_010));
        Assert.Equal(0, await t.CountAsync("age", default));
    }

    [Fact]
    public async Task A_rollback_adds_the_margin_only_in_several_partitions_and_reports_the_same_digest()
    {
        await using var t = await StartAsync();
        using var backup = new MemoryStream();
        await t.Node.BackupAsync(backup);
        var digest = await RollBackAsync();
        await AssertMarginAsync(t, 0);
        await SplitAsync(t);
        Assert.Equal(digest, await RollBackAsync());
        await AssertMarginAsync(t, MarginSeconds);

        async Task<string> RollBackAsync()
        {
            backup.Position = 0;
            return (await t.Node.RestoreAsync(backup, new() { Tenants = [IndexedTenant.Name], Replace = true })).Tenants[0].Digest;
        }
    }

    [Fact]
    public async Task A_commit_that_crosses_a_split_gets_the_margin()
    {
        await using var t = await StartAsync();
        var runs = 0;
        await t.RemoteTenant.TransactAsync(async tx =>
        {
            runs++;
            for (var i = 0; i < Records; i++)
                await t.Remote.In(tx).PutAsync($"{i}", new Person($"{i}@y", i), Expiring);
            await SplitAsync(t);
        });
        Assert.Equal(1, runs);
        await AssertMarginAsync(t, MarginSeconds);
    }

    [Fact]
    public async Task An_entry_under_a_tag_is_exact_in_several_partitions()
    {
        await using var t = await IndexedTenant.StartAsync(4, hasIndexes: false);
        var workers = t.Tenant.Records("{w}/", PersonJson.Default.Person);
        await workers.AddIndexAsync("age", ["Age"]);
        await workers.PutAsync("a", new Person(null), Expiring);
        var entry = await t.Tenant.ScanAsync("~index/").SingleAsync(key => key.Entry.ExpiresAt is not null);
        Assert.Equal(0, EntryMargin.ExcessSecondsOf(entry.Entry.Value.Span));
    }

    private static async Task<IndexedTenant> StartAsync()
    {
        var t = await IndexedTenant.StartAsync();
        for (var i = 0; i < Records; i++)
            await t.People.PutAsync($"{i}", new Person($"{i}@x", i), Expiring);
        await AssertMarginAsync(t, 0);
        return t;
    }

    private static async Task SplitAsync(IndexedTenant t)
    {
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, settings => settings with { Partitions = 2 });
        await Wait.UntilAsync(() => t.Tenant.Client.Keys.Partitions == 2);
    }

    private static async Task AssertMarginAsync(IndexedTenant t, int seconds)
    {
        await t.AssertConsistentAsync(Records);
        var end = (await t.Tenant.GetAsync("p/0"))!.Value.ExpiresAt!.Value;
        var ends = await t.Tenant.ScanAsync("~index/").Select(key => key.Entry.ExpiresAt).Where(time => time is not null).ToListAsync();
        Assert.Equal(2 * Records, ends.Count);
        Assert.All(ends, time => Assert.InRange((time!.Value - end).TotalSeconds, seconds - 3, seconds + 3));
    }
}
