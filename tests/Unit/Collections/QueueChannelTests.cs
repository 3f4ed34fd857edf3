using System.Collections.Concurrent;
using System.Diagnostics;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Calls of a queue that share commands. Their first command waits until the test has made all of them.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class QueueChannelTests : IAsyncLifetime
{
    private readonly ConcurrentQueue<CommandKind> _sent = new();
    private readonly TaskCompletionSource _first = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _release = new();
    private TestCluster _cluster = null!;

    public async Task InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = Patience);
        await Wait.UntilAsync(() => _cluster.Tenant.Queue("q").Stored.CanExchange);
    }

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Theory]
    [InlineData(0, 3)]
    [InlineData(20_000, 6)]
    [InlineData(2_000_000, 6)]
    public async Task Messages_that_are_not_awaited_share_entries_and_keep_their_order(int longest, int entries)
    {
        var queue = await OpenAsync(new TenantSettings());
        string[] values = [.. Enumerable.Range(0, 300).Select(i => $"{i}".PadRight(i == 200 ? longest : 0))];
        Assert.DoesNotContain(false, await Task.WhenAll(await EnqueueAsync(queue, values)));
        Assert.InRange(_sent.Count, 2, entries);
        // The executor of the test lets later commands pass the one that it holds.
        Assert.Equal(values, await queue.PeekAsync().Select(m => m.Value).Where(value => value != "first").ToListAsync());
    }

    [Theory]
    [InlineData(500, true)]
    [InlineData(3_000, false)]
    public async Task A_traced_or_large_burst_shares_entries(int count, bool isTraced)
    {
        var queue = await OpenAsync(new TenantSettings());
        using var request = isTraced ? new Activity("request") { ActivityTraceFlags = ActivityTraceFlags.Recorded }.Start() : null;
        await Task.WhenAll(await EnqueueAsync(queue, [.. Enumerable.Repeat(new string('v', 800), count)]));
        Assert.InRange(_sent.Count, 2, 2 + (count / 200));
        Assert.Equal(count + 1, await queue.CountAsync());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task No_later_write_passes_a_call_that_is_not_awaited(bool isRemote)
    {
        await _cluster.Nodes[0].Node.Tenants.CreateAsync("shop");
        using var client = _cluster.CreateClient(o => o.RequestTimeout = Patience);
        var (shop, other) = (Open(), Open());
        await shop.PutAsync("ready", "");
        for (var round = 0; round < 10; round++)
        {
            var queue = shop.Queue($"q{round}");
            var calls = Enumerable.Range(0, 50).Select(_ => queue.EnqueueAsync("v").AsTask()).ToList();
            var later = round % 2 == 0 ? (Task)other.PutAsync("{put}:due", "").AsTask() : other.Queue("next").EnqueueAsync("v").AsTask();
            await Task.WhenAll([.. calls, later]);
            var revisions = await shop.ScanAsync("{", new ScanOptions { IncludeCollections = true })
                .ToDictionaryAsync(e => e.Name, e => e.Entry.Revision);
            Assert.True(revisions[$"{{q{round}}}:due"] < revisions[round % 2 == 0 ? "{put}:due" : "{next}:due"]);
            var message = await queue.DequeueAsync();
            var completion = message.CompleteAsync();
            await message.DisposeAsync();
            Assert.True(await completion);
        }

        Tenant Open() => isRemote ? client.Tenants.Open("shop") : _cluster.Nodes[0].Node.Tenants.Open("shop");
    }

    [Theory]
    [InlineData(9_000, 0, false)]
    [InlineData(9_000, 0, true)]
    [InlineData(0, 9_000, false)]
    public async Task A_quota_refuses_only_its_message_also_before_a_later_write_and_beside_workers(long maxBytes, int maxValue, bool isRemote)
    {
        var shop = await _cluster.Nodes[0].Node.Tenants.CreateAsync("shop", new TenantSettings { MaxBytes = maxBytes, MaxValueBytes = maxValue });
        using var client = _cluster.CreateClient(o => o.RequestTimeout = Patience);
        shop = isRemote ? client.Tenants.Open("shop") : shop;
        var (queue, handled) = (shop.Queue("q"), new ConcurrentQueue<(string, int)>());
        using var stop = new TimeLimit(Patience);
        var workers = queue.ProcessAsync((m, token) => Task.Run(() => handled.Enqueue((m.Value, m.Attempt)), token), 1, stop.Token);
        for (var i = 0; i < 40; i += 2)
        {
            Task[] calls = [.. new[] { $"{i}", new string('v', 10_000), $"{i + 1}" }.Select(value => queue.EnqueueAsync(value).AsTask())];
            await shop.PutAsync("later", "");
            await Assert.ThrowsAsync<QuotaExceededException>(() => calls[1]);
            await Task.WhenAll(calls[0], calls[2]);
        }

        while (await queue.CountAsync(stop.Token) > 0)
            Assert.False(workers.IsCompleted);
        await stop.CancelAsync();
        await workers;
        Assert.Equal(Enumerable.Range(0, 40).Select(i => ($"{i}", 1)), handled);
    }

    [Fact]
    public async Task Messages_that_wait_for_the_first_answer_count_in_the_memory_budget()
    {
        var memory = _cluster.Tenant.Client.Keys.Account.Memory!;
        _cluster.Nodes[0].Pause();
        var calls = Enumerable.Range(0, 300).Select(_ => _cluster.Tenant.Queue("q").EnqueueAsync(new string('v', 10_000)).AsTask()).ToList();
        var used = memory.Used;
        _cluster.Nodes[0].Resume();
        await Task.WhenAll(calls);
        Assert.InRange(used, 3_000_000, 4_000_000);
        await Wait.UntilAsync(() => memory.Used == 0);
    }

    [Fact]
    public async Task Messages_of_a_command_without_effect_are_sent_again_in_their_order()
    {
        var queue = await OpenAsync(new TenantSettings(), failed: 2, OperationStatus.Unavailable);
        await Task.WhenAll(await EnqueueAsync(queue, ["a", "b"]));
        Assert.Equal(["first", "a", "b"], await queue.PeekAsync().Select(m => m.Value).ToListAsync());
    }

    [Fact]
    public async Task A_refused_message_fails_no_other_of_its_command()
    {
        var queue = await OpenAsync(new TenantSettings { MaxBytes = 4_000 });
        var calls = await EnqueueAsync(queue, ["a", new string('v', 5_000), "b"]);
        await Assert.ThrowsAsync<QuotaExceededException>(() => calls[1]);
        await Task.WhenAll(calls[0], calls[2]);
        Assert.Equal(["first", "a", "b"], await queue.PeekAsync().Select(m => m.Value).ToListAsync());
    }

    [Fact]
    public async Task Messages_of_an_unanswered_command_are_not_sent_again()
    {
        var queue = await OpenAsync(new TenantSettings(), failed: 2);
        foreach (var call in await EnqueueAsync(queue, ["a", "b"]))
            await Assert.ThrowsAsync<OutcomeUnknownException>(() => call);
        Assert.Equal(1, await queue.CountAsync());
    }

    [Theory]
    [InlineData(1, 1.5)]
    [InlineData(64, 0.3)]
    public async Task Busy_workers_take_without_a_read_in_the_entries_of_their_completions(int workers, double entriesPerMessage)
    {
        const int Count = 640;
        var (queue, handled) = (await OpenAsync(new TenantSettings()), 0);
        await Task.WhenAll(await EnqueueAsync(queue, [.. Enumerable.Repeat("v", 2 * Count)]));
        _sent.Clear();
        using var stop = new TimeLimit(Patience);
        await queue.ProcessAsync(
            (_, _) => Interlocked.Increment(ref handled) == Count ? stop.CancelAsync() : Task.CompletedTask, workers, stop.Token);
        // The workers read the pause and the queue before their first take.
        Assert.Equal(2, _sent.Count(kind => kind is CommandKind.QueuePeek or CommandKind.QueuePoll));
        Assert.InRange(_sent.Count, Count / workers, (Count * entriesPerMessage) + workers);
    }

    [Fact]
    public async Task A_loop_of_single_messages_does_not_read_the_pause_for_each()
    {
        const int Count = 20;
        var queue = await OpenAsync(new TenantSettings());
        await Task.WhenAll(await EnqueueAsync(queue, [.. Enumerable.Repeat("v", Count)]));
        _sent.Clear();
        for (var i = 0; i < Count; i++)
            await (await queue.DequeueAsync()).CompleteAsync();
        Assert.InRange(_sent.Count(kind => kind is CommandKind.QueuePeek or CommandKind.QueuePoll), 2, Count + 2);
    }

    [Fact]
    public async Task A_completion_over_several_groups_is_counted_at_once_makes_room_and_shows_no_receipt()
    {
        var shop = await _cluster.Nodes[0].Node.Tenants.CreateAsync("shop", new TenantSettings { Partitions = 2, MaxBytes = 20_000 });
        foreach (var partition in new[] { 0, 1 })
            await _cluster.Nodes[0].Node.Tenants.MoveAsync("shop", partition, (uint)partition + 1);
        await Task.WhenAll(Enumerable.Range(0, 99).Select(i => shop.GetAsync($"{i}").AsTask()));
        var (queue, value, count) = (shop.Queue("q"), new string('v', 2_000), 0);
        var far = Enumerable.Range(0, 99).Select(i => $"{i}")
            .First(key => shop.Client.RouteOf(System.Text.Encoding.UTF8.GetBytes(key)).Group != shop.Client.RouteOf("{q}"u8).Group);
        await Assert.ThrowsAsync<QuotaExceededException>(async () =>
        {
            while (count < 99 && await queue.EnqueueAsync(value))
                count++;
        });
        await using var watch = shop.WatchAsync("{q}:due:").GetAsyncEnumerator();
        await watch.MoveNextAsync();
        while (await queue.TryDequeueAsync() is { } message)
        {
            await shop.TransactAsync(tx =>
            {
                tx.Put(far, "");
                tx.Put("{q}:result", value);
                message.Complete(tx);
                return Task.CompletedTask;
            });
            Assert.Equal(--count, await queue.CountAsync());
        }

        Assert.Equal(0, count);
        await shop.PutAsync("{q}:due:end", "");
        while (watch.Current.Changes.Count == 0)
            Assert.True(await watch.MoveNextAsync());
        Assert.Equal("{q}:due:end", watch.Current.Changes[0].Name);
    }

    private async Task<TenantQueue<string>> OpenAsync(
        TenantSettings settings, int failed = 0, OperationStatus status = OperationStatus.OutcomeUnknown)
    {
        var shop = await _cluster.Nodes[0].Node.Tenants.CreateAsync("shop", settings);
        await shop.PutAsync("ready", "");
        var client = shop.Client;
        var executor = new HeldUpExecutor(client.Executor) { Before = Hold };
        return new Tenant(executor, new FixedRoute(client.RouteOf("{q}"u8)), CommandLimits.Default, Patience, context: client.Context).Queue("q");

        Func<Task>? Hold(Operation operation)
        {
            _sent.Enqueue(CommandEnvelope.Kind(operation.Command.Span));
            if (_sent.Count != failed)
                return _first.TrySetResult() ? () => _release.Task : null;
            operation.Begin();
            operation.Complete(status, new(RefusalKind.Other, "no answer"));
            return static () => new TaskCompletionSource().Task;
        }
    }

    private async Task<Task<bool>[]> EnqueueAsync(TenantQueue<string> queue, string[] values)
    {
        var first = queue.EnqueueAsync("first");
        await _first.Task.WithPatience();
        var calls = Array.ConvertAll(values, value => queue.EnqueueAsync(value).AsTask());
        _release.SetResult();
        await first;
        return calls;
    }
}
