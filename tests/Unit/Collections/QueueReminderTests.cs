using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Collections;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Due dates, cancellations and transactions that add messages, in a tenant of several groups.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class QueueReminderTests : IAsyncLifetime
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);

    private TestCluster _cluster = null!;
    private RaftKvClient _client = null!;

    private RaftKvNode Node => _cluster.Nodes[0].Node;

    public async Task InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(1, o => (o.RequestTimeout, o.Groups) = (Patience, 4));
        await Node.Tenants.CreateAsync("shop", new() { Partitions = 4 });
        _client = _cluster.CreateClient(o => o.RequestTimeout = Patience);
    }

    public async Task DisposeAsync()
    {
        _client.Dispose();
        await _cluster.DisposeAsync();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_rollback_keeps_dates_and_ids_and_shifts_delays(bool isRemote)
    {
        var (queue, now) = (Open(isRemote).Queue("q"), _cluster.Clock.GetUtcNow());
        await queue.EnqueueAsync("never", new() { DueAt = DateTimeOffset.MaxValue, Id = "never" });
        await queue.EnqueueAsync("delayed", new() { Delay = 19 * Hour });
        await queue.EnqueueAsync("dated", new() { DueAt = now + (20 * Hour) });
        await queue.EnqueueAsync("missed", new() { DueAt = now + (2 * Hour) });
        await queue.EnqueueAsync("past", new() { DueAt = DateTimeOffset.MinValue });
        Assert.Equal(["past"], await DrainAsync(queue));
        using var backup = new MemoryStream();
        await Node.BackupAsync(backup, new BackupOptions { Tenants = ["shop"] });
        await _cluster.Clock.AdvanceAsync(14 * Hour);
        backup.Position = 0;
        await Node.RestoreAsync(backup, new RestoreOptions { Tenants = ["shop"], Replace = true });
        foreach (var (hours, value) in new[] { (5, "missed"), (2, "dated"), (13, "delayed") })
        {
            await _cluster.Clock.AdvanceAsync(hours * Hour);
            Assert.Equal([value], await DrainAsync(queue));
        }

        Assert.Equal((true, false, 0), (await queue.CancelAsync("never"), await queue.CancelAsync("never"), await queue.CountAsync()));
        await Assert.ThrowsAsync<ArgumentException>(async () => await queue.EnqueueAsync("both", new() { DueAt = now, Delay = Hour }));
        await Assert.ThrowsAsync<ArgumentException>(async () => await queue.CancelAsync(""));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_transaction_sees_its_own_cancellations_and_is_repeated_if_its_id_changes(bool isRemote)
    {
        var (shop, id, runs) = (Open(isRemote), new EnqueueOptions { Id = "id" }, 0);
        var queue = shop.Queue("q");
        Assert.False(await TransactAsync(shop, async q =>
            await q.EnqueueAsync("lost", id) && (runs++ > 0 || await queue.EnqueueAsync("first", id))));
        Assert.True(await TransactAsync(shop, async q => await q.CancelAsync("id") && !await q.CancelAsync("id")
            && await q.EnqueueAsync("undone", id) && await q.CancelAsync("id")
            && await q.EnqueueAsync("moved", id) && !await q.EnqueueAsync("twin", id)));
        Assert.False(await TransactAsync(shop, async q => await q.CancelAsync("id") && await DrainAsync(queue) is ["moved"]));
        Assert.Equal((1, 0), (runs, await queue.CountAsync()));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_next_call_sees_the_message_of_a_transaction(bool isRemote)
    {
        var shop = Open(isRemote);
        var queue = shop.Queue("q");
        for (var round = 0; round < 20; round++)
        {
            Assert.True(await TransactAsync(shop, q => q.EnqueueAsync("a", new() { Id = "a" }).AsTask()));
            Assert.True((round % 5) switch
            {
                0 => await queue.CancelAsync("a"),
                1 => await TransactAsync(shop, q => q.CancelAsync("a").AsTask()),
                2 => await queue.EnqueueAsync("b") && await DrainAsync(queue) is ["a", "b"],
                3 => await queue.CountAsync() == 1 && await queue.CancelAsync("a"),
                _ => await DrainAsync(queue) is ["a"],
            });
        }

        Assert.True(queue.Stored.CanShare(1));
        var added = await Task.WhenAll(Enumerable.Range(0, 24).Select(i =>
            TransactAsync(shop, q => q.EnqueueAsync("m", new() { Id = $"{i / 3}" }).AsTask())));
        Assert.Equal((8, 8), (added.Count(isAdded => isAdded), await queue.CountAsync()));
    }

    [Fact]
    public async Task Rollbacks_keep_the_order_of_plain_messages_and_dates()
    {
        var (queue, now) = (Open(isRemote: false).Queue("q"), _cluster.Clock.GetUtcNow());
        await queue.EnqueueAsync("1");
        await queue.EnqueueAsync("2", new() { DueAt = now + Hour });
        await _cluster.Clock.AdvanceAsync(2 * Hour);
        await queue.EnqueueAsync("3");
        await queue.EnqueueAsync("4", new() { DueAt = now + (6 * Hour) });
        await queue.EnqueueAsync("6", new() { DueAt = now + (12 * Hour) });
        await queue.EnqueueAsync("cancelled", new() { DueAt = now + (5 * Hour), Id = "id" });
        for (var round = 0; round < 2; round++)
        {
            using var backup = new MemoryStream();
            await Node.BackupAsync(backup, new BackupOptions { Tenants = ["shop"] });
            await _cluster.Clock.AdvanceAsync(8 * Hour);
            backup.Position = 0;
            await Node.RestoreAsync(backup, new RestoreOptions { Tenants = ["shop"], Replace = true });
            await _cluster.Clock.AdvanceAsync(TimeSpan.FromSeconds(1));
            await queue.EnqueueAsync(round == 0 ? "5" : "7");
        }

        Assert.True(await queue.CancelAsync("id"));
        Assert.Equal("1234567", string.Concat(await DrainAsync(queue)));
    }

    [Fact]
    public async Task A_long_transaction_keeps_the_order_of_its_messages()
    {
        var shop = Open(isRemote: false);
        string[] values = [.. Enumerable.Range(0, 300).Select(i => $"{i}")];
        await TransactAsync(shop, async q =>
        {
            foreach (var value in values)
                await q.EnqueueAsync(value);
            return true;
        });
        Assert.Equal(values, await shop.Queue("q").PeekAsync().Select(m => m.Value).ToListAsync());
    }

    [Fact]
    public async Task Only_the_holder_of_its_lock_adds_to_a_guarded_queue()
    {
        var shop = Open(isRemote: false);
        await shop.GuardAsync("{q}:", "{q}");
        await using var held = await shop.LockAsync("{q}", new() { TimeToLive = Hour });
        await Assert.ThrowsAnyAsync<RaftKvException>(() => TransactAsync(shop, q => q.EnqueueAsync("refused").AsTask()));
        await TransactAsync(shop, q => q.EnqueueAsync("added").AsTask(), new() { Lock = held });
        Assert.Equal("added", (await shop.Queue("q").PeekAsync().SingleAsync()).Value);
    }

    /// <summary>Also writes keys, which lie in other groups.</summary>
    private static Task<bool> TransactAsync(Tenant shop, Func<TenantQueue<string>, Task<bool>> work, RequestOptions options = default) =>
        shop.TransactAsync(
            tx =>
            {
                for (var i = 0; i < 12; i++)
                    tx.Put($"key {i}", "");
                return work(shop.Queue("q").In(tx));
            },
            options);

    private static async Task<List<string>> DrainAsync(TenantQueue<string> queue)
    {
        var values = new List<string>();
        while (await queue.TryDequeueAsync() is { } message && await message.CompleteAsync())
            values.Add(message.Value);
        return values;
    }

    private Tenant Open(bool isRemote) => isRemote ? _client.Tenants.Open("shop") : Node.Tenants.Open("shop");
}
