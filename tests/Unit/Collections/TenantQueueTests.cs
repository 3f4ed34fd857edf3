using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using System.Threading.Channels;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Work queues on one node. Delays and leases are so long that only the clock of the test ends them.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class TenantQueueTests : IAsyncLifetime, IDisposable
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);
    private static readonly QueueOptions Options = new() { MaxAttempts = 3, RetryDelay = Hour / 2, LeaseTime = 12 * Hour };

    private readonly TimeLimit _patience = new(TimeSpan.FromMinutes(2));
    private TestCluster _cluster = null!;

    private Tenant Tenant => _cluster.Api().Tenant;

    private TenantQueue<string> Mail => Tenant.Queue("mail", Options);

    private CancellationToken Patience => _patience.Token;

    public async Task InitializeAsync() => _cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    public void Dispose() => _patience.Dispose();

    [ApiFact]
    public async Task Messages_come_when_they_are_due_and_an_id_counts_until_the_first_attempt()
    {
        var waiting = Mail.DequeueAsync(Patience);
        Assert.True(await Mail.EnqueueAsync("late", new EnqueueOptions { Delay = Hour, Id = "7" }));
        Assert.False(await Mail.EnqueueAsync("twin", new EnqueueOptions { Id = "7" }));
        await Mail.EnqueueAsync("soon", new EnqueueOptions { Delay = TimeSpan.FromMilliseconds(30) });
        var soon = await waiting;
        Assert.Equal(("soon", 1, null), (soon.Value, soon.Attempt, soon.Error));
        Assert.InRange(soon.EnqueuedAt, _cluster.Clock.GetUtcNow() - Hour, _cluster.Clock.GetUtcNow() + Hour);
        Assert.Null(await Mail.TryDequeueAsync());
        waiting = Mail.DequeueAsync(Patience);
        await _cluster.Clock.AdvanceAsync(Hour);
        Assert.Equal(("late", "7"), ((await waiting).Value, (await waiting).EnqueueId));
        Assert.True(await Mail.EnqueueAsync("twin", new EnqueueOptions { Id = "7" }));
        Assert.True(await soon.CompleteAsync());
        Assert.Equal(2, await Mail.CountAsync());
    }

    [ApiFact]
    public async Task Many_waiters_of_a_node_cause_one_entry_for_a_message()
    {
        var waiters = Enumerable.Range(0, 50).Select(_ => Mail.DequeueAsync(Patience)).ToList();
        var before = (await Tenant.PutAsync("mark", "")).Revision;
        for (var i = 0; i < 3; i++)
        {
            await Mail.EnqueueAsync($"{i}");
            Assert.Equal($"{i}", (await waiters[i]).Value);
        }

        // A take can share the entry of its message. The group may add entries of its own.
        Assert.InRange((await Tenant.PutAsync("mark", "")).Revision - before, 4UL, 45UL);
        await _patience.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => waiters[^1]);
    }

    [ApiFact]
    public async Task A_failing_handler_is_repeated_with_growing_pauses_until_the_message_is_a_dead_letter()
    {
        var attempts = Ambient.CreateChannel<int>();
        await Mail.EnqueueAsync("a");
        var processing = Mail.ProcessAsync(
            (message, _) => attempts.Writer.TryWrite(message.Attempt) && message.Value == "a" ? throw new IOException("no") : Task.CompletedTask,
            cancellationToken: Patience);
        for (var attempt = 1; attempt < 3; attempt++)
        {
            Assert.Equal(attempt, await attempts.Reader.ReadAsync(Patience));
            foreach (var time in new[] { (attempt * Hour / 2) - (Hour / 6), Hour / 6 })
            {
                await AwaitIdleAsync(attempts);
                await _cluster.Clock.AdvanceAsync(time);
            }
        }

        await using (var dead = await Mail.DeadLetters.DequeueAsync(Patience))
            Assert.Equal(("a", "IOException: no", 3), (dead.Value, dead.Error, await attempts.Reader.ReadAsync()));
        await _patience.CancelAsync();
        await processing;
        Assert.Equal((1, 0), (await Mail.RetryDeadLettersAsync(), await Mail.DeadLetters.CountAsync()));
        Assert.Equal(1, (await Mail.TryDequeueAsync())!.Attempt);
    }

    [ApiFact]
    public async Task The_node_renews_a_message_for_many_leases_and_its_transaction_still_commits()
    {
        await Mail.EnqueueAsync("long");
        var message = await Mail.DequeueAsync(Patience);
        for (var i = 0; i < 3; i++)
            await _cluster.Clock.AdvanceAsync(8 * Hour);
        Assert.Null(await Mail.TryDequeueAsync());
        var runs = 0;
        await Tenant.TransactAsync(async tx =>
        {
            runs++;
            message.Complete(tx);
            message.Complete(tx);
            await Mail.EnqueueAsync("other");
            await NodeQueues.Of(Tenant.Client.Context).RefreshAsync(Tenant.Client.RouteOf("{mail}"u8).Group);
        });
        await _cluster.Clock.AdvanceAsync(24 * Hour);
        Assert.Equal((1, false, 1), (runs, message.Lost.IsCancellationRequested, await Mail.CountAsync()));
        await Assert.ThrowsAsync<MessageLostException>(() => Tenant.TransactAsync(tx => Task.Run(() => message.Complete(tx))));
    }

    [ApiFact]
    public async Task An_orderly_stop_returns_messages_without_an_attempt_and_a_disposal_with_one()
    {
        var begun = new TaskCompletionSource();
        await Mail.EnqueueAsync("a");
        var processing = Mail.ProcessAsync((_, stop) => AwaitStopAsync(begun, stop), 4, Patience);
        await begun.Task.WaitAsync(Patience);
        await _patience.CancelAsync();
        await processing;
        for (var attempt = 1; attempt <= 3; attempt++)
        {
            await using var message = await Mail.TryDequeueAsync();
            Assert.Equal(attempt, message!.Attempt);
        }

        Assert.Equal((0, 1), (await Mail.CountAsync(), await Mail.DeadLetters.CountAsync()));
    }

    [Fact]
    public async Task The_disposal_of_the_node_cancels_handlers_and_ends_all_waits()
    {
        var begun = new TaskCompletionSource();
        await Mail.EnqueueAsync("held");
        var held = await Mail.DequeueAsync(Patience);
        await Mail.EnqueueAsync("a");
        var processing = Mail.ProcessAsync((_, stop) => AwaitStopAsync(begun, stop), 2, Patience);
        await begun.Task.WaitAsync(Patience);
        // A waiter of the same queue could get the message that the handler releases.
        var waiting = Tenant.Queue("other").DequeueAsync(Patience);
        await _cluster.Nodes[0].Node.DisposeAsync();
        await Assert.ThrowsAsync<UnavailableException>(() => processing);
        await Assert.ThrowsAsync<UnavailableException>(() => waiting);
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => AwaitStopAsync(new(), held.Lost).WithPatience());
        await held.DisposeAsync();
    }

    [ApiFact]
    public async Task A_message_that_cannot_be_read_has_all_its_attempts_and_is_named_in_the_dead_letters()
    {
        var orders = Tenant.Queue("mail", Order.Json, Options);
        await Mail.EnqueueAsync("no JSON");
        await orders.EnqueueAsync(new Order("ada", []));
        Assert.Equal("ada", (await orders.DequeueAsync(Patience)).Value.User);
        for (var attempt = 2; attempt <= 3; attempt++)
        {
            Assert.Equal(0, await Mail.DeadLetters.CountAsync());
            await _cluster.Clock.AdvanceAsync(2 * Hour);
            Assert.Null(await orders.TryDequeueAsync());
        }

        var peeked = await orders.DeadLetters.PeekAsync().SingleAsync();
        Assert.Equal(3, peeked.Attempts);
        Assert.Contains(peeked.Id, Assert.Throws<JsonException>(() => peeked.Value).Message, StringComparison.Ordinal);
        await using (var dead = await orders.DeadLetters.DequeueAsync(Patience))
            Assert.Equal(dead.Error, Assert.Throws<WrongValueException>(() => dead.Value).Message);
        Assert.Equal("no JSON", (await Mail.DeadLetters.TryDequeueAsync())!.Value);
    }

    [ApiFact]
    public async Task The_name_of_the_dead_letters_opens_them_and_their_retry_and_discard_are_audited()
    {
        var once = new QueueOptions { MaxAttempts = 1, LeaseTime = Hour };
        await Mail.EnqueueAsync("a");
        var ids = new HashSet<string>();
        foreach (var name in new[] { "mail", "{mail}:dead" })
        {
            await using var message = await Tenant.Queue(name, once).DequeueAsync(Patience);
            ids.Add(message.Id);
        }

        Assert.Equal(1, await Mail.RetryDeadLettersAsync());
        Assert.Equal(0, (await Mail.PeekAsync().SingleAsync()).Attempts);
        await Mail.RemoveAsync(Assert.Single(ids));
        await Mail.DeadLetters.ClearAsync();
        var audit = _cluster.Nodes[0].Node.Audit;
        await Wait.UntilAsync(async () => (await audit.ListAsync(null, "discardDeadLetter", 9, Patience)).Entries.Count > 0);
        Assert.Equal(
            ["discardDeadLetter all of queue {mail}:dead of tenant default", "retryDeadLetters all of queue mail of tenant default"],
            (await audit.ListAsync(null, null, 9, Patience)).Entries.Select(e => $"{e.Action} {e.Detail}").Order(StringComparer.Ordinal));
    }

    [ApiFact]
    public async Task A_transaction_adds_its_messages_in_order_or_none_and_repeats_only_for_its_ids()
    {
        await Assert.ThrowsAsync<InvalidOperationException>(() => Tenant.TransactAsync(async tx =>
        {
            await Mail.In(tx).EnqueueAsync("never");
            await Mail.In(tx).TryDequeueAsync();
        }));
        var answers = new List<bool>();
        await Tenant.TransactAsync(async tx =>
        {
            foreach (var id in new[] { "a", "a", "b" })
                answers.Add(await Mail.In(tx).EnqueueAsync(id, new EnqueueOptions { Id = id }));
            await Mail.In(tx).EnqueueAsync("last");
            await Mail.EnqueueAsync("other", new EnqueueOptions { Id = answers.Count == 3 ? "b" : "c" });
        });
        Assert.Equal([true, false, true, true, false, false], answers);
        foreach (var value in new[] { "other", "other", "a", "last", null })
            Assert.Equal(value, (await Mail.TryDequeueAsync())?.Value);
    }

    [ApiFact]
    public async Task A_worker_completes_with_a_write_at_a_full_quota()
    {
        var shop = await _cluster.Api().Tenants.CreateAsync("shop", new TenantSettings { MaxBytes = 4_000 });
        var (queue, value) = (shop.Queue("mail", Options), new string('v', 1_500));
        await queue.EnqueueAsync(value);
        await queue.EnqueueAsync(value);
        await Assert.ThrowsAsync<QuotaExceededException>(async () => await queue.EnqueueAsync(value));
        var message = await queue.DequeueAsync(Patience);
        await shop.TransactAsync(async tx =>
        {
            await shop.Hash("sent").In(tx).PutAsync(message.Id, value);
            message.Complete(tx);
        });
        Assert.Equal(1, await queue.CountAsync());
        await Assert.ThrowsAsync<ArgumentException>(() => Tenant.TransactAsync(tx => Task.Run(() => message.Complete(tx))));
    }

    [ApiTheory]
    [InlineData("mail", "{mail}:due")]
    [InlineData("{shop}mail", "{shop}mail:due")]
    [InlineData("a{}b", "{a{}b}:due")]
    [InlineData("", null)]
    [InlineData("}a", null)]
    public async Task All_keys_of_a_queue_have_one_tag(string name, string? key)
    {
        if (key is null)
        {
            Assert.Throws<ArgumentException>(() => Tenant.Queue(name));
            return;
        }

        await Tenant.Queue(name).EnqueueAsync("a");
        Assert.Equal(1, await Tenant.SortedSet(key).CountAsync());
    }

    /// <summary>The program of the manual.</summary>
    [ApiFact]
    public async Task An_order_leaves_its_cart_and_is_shipped()
    {
        var (shop, shipped) = (Tenant, new TaskCompletionSource<string>());
        var processing = shop.Queue("orders", Order.Json).ProcessAsync(ShipAsync, concurrency: 8, Patience);
        await shop.Hash("cart:ada").PutAsync("tea", "2");
        await shop.TransactAsync(async tx =>
        {
            var cart = shop.Hash("cart:ada").In(tx);
            await shop.Queue("orders", Order.Json).In(tx).EnqueueAsync(new Order("ada", await cart.ScanAsync().ToDictionaryAsync()));
            await cart.ClearAsync();
        });
        Assert.Equal("2 tea for ada", (await shop.Hash("labels").GetAsync(await shipped.Task.WaitAsync(Patience)))?.Value);
        Assert.Equal((0, 0), (await shop.Hash("cart:ada").CountAsync(), await shop.Queue("orders").CountAsync()));
        await _patience.CancelAsync();
        await processing;

        async Task ShipAsync(QueueMessage<Order> order, CancellationToken stop)
        {
            await shop.TransactAsync(
                async tx =>
                {
                    await shop.Hash("labels").In(tx).PutAsync(order.Id, $"{order.Value.Pieces["tea"]} tea for {order.Value.User}", default, stop);
                    order.Complete(tx);
                },
                cancellationToken: stop);
            shipped.SetResult(order.Id);
        }
    }

    private static Task AwaitStopAsync(TaskCompletionSource begun, CancellationToken stop)
    {
        begun.TrySetResult();
        return new TaskCompletionSource().Task.WaitAsync(stop);
    }

    /// <summary>Passes a new message through the only worker. That shows that it has ended its earlier one, and that no other is due.</summary>
    private async Task AwaitIdleAsync(Channel<int> attempts)
    {
        await Mail.EnqueueAsync("probe");
        Assert.Equal(1, await attempts.Reader.ReadAsync(Patience));
    }

    private sealed record Order(string User, Dictionary<string, string> Pieces)
    {
        public static readonly JsonTypeInfo<Order> Json = JsonSerializerOptions.Web.GetTypeInfo<Order>();
    }
}
