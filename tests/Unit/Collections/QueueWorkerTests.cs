using System.Text;
using System.Threading.Channels;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Requests;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>
/// A worker whose requests the test can hold. It has a clock of its own, whose advance renews no message and ends no lease in the group.
/// </summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class QueueWorkerTests : IAsyncLifetime, IDisposable
{
    private static readonly TimeSpan Lease = TimeSpan.FromHours(3);
    private static readonly QueueOptions Options = new() { MaxAttempts = 2, RetryDelay = TimeSpan.Zero, LeaseTime = Lease };

    private readonly TimeLimit _patience = new(TimeSpan.FromMinutes(2));
    private readonly CancellationTokenSource _stop = new();
    private readonly CancellationTokenSource _nodeStop = new();
    private readonly TestClock _clock = new(_ => Task.CompletedTask);
    private readonly EventLog _log = new();
    private readonly Channel<int> _attempts = Ambient.CreateChannel<int>();
    private TestCluster _cluster = null!;
    private HoldingExecutor _executor = null!;
    private Tenant _worker = null!;

    private TenantQueue<string> Queue => _worker.Queue("q", Options);

    /// <summary>The same queue for another worker.</summary>
    private TenantQueue<string> Direct => _cluster.Api().Tenant.Queue("q", Options);

    private CancellationToken Patience => _patience.Token;

    public async Task InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        var client = _cluster.Api().Tenant.Client;
        _executor = new HoldingExecutor(client.Executor);
        var context = new ClientContext(new ClientClock(_clock)) { Level = client.Level, Stopping = _nodeStop.Token, Logger = _log };
        _worker = new Tenant(_executor, new FixedRoute(PartitionRoute.Default), CommandLimits.Default, TimeSpan.FromMinutes(1), context: context);
        await Direct.EnqueueAsync("secret");
    }

    public async Task DisposeAsync()
    {
        await _nodeStop.CancelAsync();
        await _cluster.DisposeAsync();
    }

    public void Dispose()
    {
        _patience.Dispose();
        _stop.Dispose();
        _nodeStop.Dispose();
    }

    [ApiTheory]
    [InlineData(false, 1)]
    [InlineData(true, null)]
    public async Task A_handler_that_returns_at_a_stop_does_not_complete_its_message_unless_it_says_so(bool completes, int? nextAttempt)
    {
        await Queue.ProcessAsync(
            async (message, _) =>
            {
                await _stop.CancelAsync();
                if (completes)
                    await message.CompleteAsync(Patience);
            },
            1,
            _stop.Token).WaitAsync(Patience);
        Assert.Equal(nextAttempt, (await Direct.TryDequeueAsync())?.Attempt);
    }

    [ApiTheory]
    [InlineData(ConfigureAwaitOptions.None)]
    [InlineData(ConfigureAwaitOptions.SuppressThrowing)]
    public async Task A_message_that_is_lost_in_an_outage_comes_again_as_the_next_attempt(ConfigureAwaitOptions cancellation)
    {
        var processing = Queue.ProcessAsync(async (message, stop) => await BeginAsync(message, stop).ConfigureAwait(cancellation), 1, _stop.Token);
        await _attempts.Reader.ReadAsync(Patience);
        _executor.Holds = Is(CommandKind.QueueSettle);
        await _clock.AdvanceAsync(Lease);
        var release = await NextHeldAsync();
        _executor.Holds = null;
        Fail(release);
        Assert.Equal(2, await _attempts.Reader.ReadAsync(Patience));
        await StopAsync(processing);
        Assert.DoesNotContain(_log.Drain(), e => e.Number == 40);
    }

    [ApiFact]
    public async Task A_message_that_is_lost_in_its_second_attempt_keeps_the_spread_of_its_lease()
    {
        await (await Direct.DequeueAsync(Patience)).DisposeAsync();
        var processing = _worker.Queue("q", new QueueOptions { LeaseTime = Lease }).ProcessAsync(BeginAsync, 1, _stop.Token);
        Assert.Equal(2, await _attempts.Reader.ReadAsync(Patience));
        var number = (await Direct.PeekAsync().SingleAsync(Patience)).Id.Split('-')[0];
        var spread = QueueLease.SpreadOf((long)Lease.TotalMilliseconds, Encoding.UTF8.GetBytes(number), 2);
        _executor.Holds = Is(CommandKind.QueueSettle);
        await _clock.AdvanceAsync(Lease);
        var retry = await NextHeldAsync();
        _executor.Holds = null;
        var body = new ByteReader(retry.Command.Span[CommandEnvelope.Size..]);
        Assert.True(body.TryReadBytes(out _) & body.TryReadByte(out var settlement) & body.TryReadInt64(out var delay));
        Assert.Equal((Settlement.Retry, spread), ((Settlement)settlement, delay));
        _executor.Inner.Submit(retry);
        await StopAsync(processing);
    }

    [ApiFact]
    public async Task A_timer_renews_a_message_and_a_failed_renewal_is_logged()
    {
        var message = await Queue.DequeueAsync(Patience);
        _executor.Holds = Is(CommandKind.QueueSettle);
        // Each renewal shows that the one before it has ended.
        for (var i = 0; i < 4; i++)
        {
            await _clock.AdvanceAsync(Lease / 3);
            _executor.Inner.Submit(await NextHeldAsync());
        }

        await _clock.AdvanceAsync(Lease / 3);
        Fail(await NextHeldAsync());
        Assert.Contains("no leader", (await NextEventAsync(42)).Text, StringComparison.Ordinal);
        Assert.False(message.Lost.IsCancellationRequested);
        await _clock.AdvanceAsync(Lease);
        Assert.True(message.Lost.IsCancellationRequested);
        Assert.Contains("lease has ended", (await NextEventAsync(42)).Text, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Exceptions_of_cancellation_callbacks_are_logged()
    {
        var node = _cluster.Nodes[0].Node;
        Assert.All([node.Renewer.Logger, node.DefaultTenant.Client.Context.Logger], l => Assert.Equal("ForgivingLogger", l.GetType().Name));
        node.Renewer.Logger = _log;
        await using var held = await _cluster.Tenant.LockAsync("job");
        held.Lost.Register(() => throw new IOException("lock"));
        held.MarkLost();
        Assert.Equal("lock", (await NextEventAsync(32)).Exception?.InnerException?.Message);

        (await Queue.DequeueAsync(Patience)).Lost.Register(() => throw new IOException("message"));
        await _clock.AdvanceAsync(Lease);
        Assert.Equal("message", (await NextEventAsync(32)).Exception?.InnerException?.Message);

        await Direct.EnqueueAsync("b");
        var processing = Queue.ProcessAsync((message, stop) =>
        {
            stop.Register(() => throw new IOException("handler"));
            return BeginAsync(message, stop);
        });
        await _attempts.Reader.ReadAsync(Patience);
        await _nodeStop.CancelAsync();
        Assert.Equal("handler", (await NextEventAsync(32)).Exception?.InnerException?.Message);
        await Assert.ThrowsAsync<UnavailableException>(() => processing.WaitAsync(Patience));
    }

    [ApiFact]
    public async Task An_id_belongs_to_one_message_for_all_its_attempts()
    {
        var (tenant, same) = (_cluster.Api().Tenant, new EnqueueOptions { Id = "7" });
        var (a, b) = (tenant.Queue("a", Options), tenant.Queue("b", Options));
        await tenant.TransactAsync(async tx =>
        {
            await a.In(tx).EnqueueAsync("", same);
            await b.In(tx).EnqueueAsync("");
        });
        var (first, other) = (await a.DequeueAsync(Patience), await b.DequeueAsync(Patience));
        await a.EnqueueAsync("", same);
        var twin = await a.DequeueAsync(Patience);
        Assert.Distinct([first.Id, other.Id, twin.Id]);
        Assert.Equal(("7", null, "7", 36), (first.EnqueueId, other.EnqueueId, twin.EnqueueId, first.Id.Length));
        await first.DisposeAsync();
        foreach (var queue in new[] { a, a.DeadLetters })
        {
            await using var again = await queue.DequeueAsync(Patience);
            Assert.Equal((first.Id, "7"), (again.Id, again.EnqueueId));
        }

        Assert.Equal(1, await a.RetryDeadLettersAsync());
        Assert.Equal(first.Id, (await a.DequeueAsync(Patience)).Id);
    }

    [ApiFact]
    public async Task Workers_wait_for_a_tenant_that_is_being_created()
    {
        var tenants = _cluster.Api().Tenants;
        var queue = tenants.OpenOrCreate("shop", null).Queue("q", Options);
        var processing = queue.ProcessAsync(BeginAsync, 2, _stop.Token);
        await queue.EnqueueAsync("a");
        await _attempts.Reader.ReadAsync(Patience);
        await StopAsync(processing);
    }

    [ApiFact]
    public async Task Refusals_by_the_store_cost_no_attempt_and_are_logged_once()
    {
        var failures = new Queue<Exception>(
        [
            new QuotaExceededException("slow") { Quota = TenantQuota.Operations },
            new IOException("wrapped", new UnavailableException("no leader")),
            new QuotaExceededException("too long") { Quota = TenantQuota.ValueBytes },
        ]);
        var processing = Queue.ProcessAsync((message, _) =>
        {
            _attempts.Writer.TryWrite(message.Attempt);
            return failures.TryDequeue(out var failure) ? throw failure : Task.CompletedTask;
        }, 1, _stop.Token);
        Assert.Equal([1, 1, 1, 2], await _attempts.Reader.ReadAllAsync(Patience).Take(4).ToListAsync());
        await StopAsync(processing);
        Assert.Equal([300, 40], _log.Drain().Select(e => e.Number));
    }

    [ApiFact]
    public async Task Workers_that_get_no_answer_log_it_once_a_minute()
    {
        _executor.Holds = operation => CommandEnvelope.Kind(operation.Command.Span) is CommandKind.QueuePeek or CommandKind.QueuePoll;
        var (processing, start) = (Queue.ProcessAsync(BeginAsync, 1, _stop.Token), _clock.GetTimestamp());
        // Each round reads the pause and the queue together.
        Fail(await NextHeldAsync());
        Fail(await NextHeldAsync());
        Assert.Contains("no leader", (await NextEventAsync(44)).Text, StringComparison.Ordinal);
        Fail(await NextHeldAsync());
        Fail(await NextHeldAsync());
        var (pause, queue) = (await NextHeldAsync(), await NextHeldAsync());
        Assert.True(_log.Drain().Count == 0 || _clock.GetElapsedTime(start) >= TimeSpan.FromMinutes(1));
        await _clock.AdvanceAsync(TimeSpan.FromMinutes(1));
        _executor.Holds = null;
        Fail(pause);
        Fail(queue);
        await NextEventAsync(44);
        await StopAsync(processing);
    }

    [ApiFact]
    public async Task Failed_handlers_and_dead_letters_are_logged_without_the_value()
    {
        var thrown = new IOException("secret");
        var processing = Queue.ProcessAsync((_, _) => throw thrown, 1, _stop.Token);
        LogEvent[] events = [await NextEventAsync(40), await NextEventAsync(40), await NextEventAsync(41)];
        await StopAsync(processing);
        Assert.Equal([thrown, thrown, null], events.Select(e => e.Exception));
        Assert.All(events, e => Assert.Matches(@"^queue \{q\} .* message \w{21}-\w{14} ", e.Text));
        Assert.DoesNotContain(events, e => e.Text.Contains("secret", StringComparison.Ordinal));

        // A take moves the message whose last worker has died.
        await Direct.RetryDeadLettersAsync();
        await (await Direct.DequeueAsync(Patience)).DisposeAsync();
        await Direct.DequeueAsync(Patience);
        await _cluster.Clock.AdvanceAsync(2 * Lease);
        Assert.Null(await Queue.TryDequeueAsync());
        await NextEventAsync(41);
    }

    [ApiTheory]
    [InlineData(true, "no leader")]
    [InlineData(false, "Another worker")]
    public async Task A_completion_that_is_given_up_or_late_is_logged(bool isStopped, string reason)
    {
        _executor.Holds = o => Is(CommandKind.QueueWork)(o) || Is(CommandKind.QueueSettle)(o);
        var processing = Queue.ProcessAsync((_, _) => Task.CompletedTask, 1, _stop.Token);
        var completion = await NextHeldAsync();
        if (isStopped)
        {
            await _stop.CancelAsync();
            Fail(completion);
            Fail(await NextHeldAsync());
        }
        else
        {
            await _cluster.Clock.AdvanceAsync(Lease);
            await Direct.DequeueAsync(Patience);
            _executor.Holds = null;
            _executor.Inner.Submit(completion);
        }

        Assert.Contains(reason, (await NextEventAsync(43)).Text, StringComparison.Ordinal);
        await StopAsync(processing);
    }

    [ApiFact]
    public async Task A_transaction_that_is_repeated_completes_its_message_with_the_last_run()
    {
        var (message, runs) = (await Queue.DequeueAsync(Patience), 0);
        await _worker.TransactAsync(async tx =>
        {
            Assert.Equal(1, await Direct.CountAsync());
            await tx.GetAsync("booked");
            tx.Put("booked", $"{++runs}");
            message.Complete(tx);
            if (runs == 1)
                await _worker.PutAsync("booked", "conflict");
        });
        Assert.Equal(("2", 0), ((await _worker.GetAsync("booked"))?.Text, await Direct.CountAsync()));
        Assert.True(await message.CompleteAsync());
    }

    [ApiTheory]
    [InlineData(true, new[] { 1 })]
    [InlineData(false, new[] { 1, 2 })]
    public async Task A_commit_with_an_unknown_outcome_takes_effect_once(bool isApplied, int[] attempts)
    {
        var booked = Ambient.CreateChannel<string>();
        _executor.Holds = o => o.Kind == OperationKind.Write && !Is(CommandKind.QueueTake)(o);
        var processing = Queue.ProcessAsync(BookAsync, 1, _stop.Token);
        var commit = await NextHeldAsync();
        _executor.Holds = null;
        if (isApplied)
        {
            var copy = new Copy(() => Fail(commit, OperationStatus.OutcomeUnknown)) { Kind = commit.Kind, Route = commit.Route };
            copy.Command.Write(commit.Command.Span);
            _executor.Inner.Submit(copy);
        }
        else
        {
            Fail(commit, OperationStatus.OutcomeUnknown);
            await booked.Reader.ReadAsync(Patience);
        }

        // The only worker has ended the first message when it handles another.
        await Direct.EnqueueAsync("probe");
        Assert.Equal("probe", await booked.Reader.ReadAsync(Patience));
        await StopAsync(processing);
        _attempts.Writer.Complete();
        Assert.Equal([.. attempts, 1], await _attempts.Reader.ReadAllAsync().ToListAsync());
        Assert.Equal(("1", 0), ((await _worker.Hash("ledger").GetAsync("secret"))?.Value, await Direct.CountAsync()));

        async Task BookAsync(QueueMessage<string> message, CancellationToken stop)
        {
            _attempts.Writer.TryWrite(message.Attempt);
            await _worker.TransactAsync(
                async tx =>
                {
                    await _worker.Hash("ledger").In(tx).IncrementAsync(message.Value, cancellationToken: stop);
                    message.Complete(tx);
                },
                cancellationToken: stop);
            booked.Writer.TryWrite(message.Value);
        }
    }

    private static Func<Operation, bool> Is(CommandKind kind) => operation => CommandEnvelope.Kind(operation.Command.Span) == kind;

    private static void Fail(Operation operation, OperationStatus status = OperationStatus.Unavailable)
    {
        operation.Begin();
        operation.Complete(status, new(RefusalKind.Other, "no leader"));
    }

    /// <summary>A handler that reports its attempt, and waits until it is cancelled.</summary>
    private Task BeginAsync(QueueMessage<string> message, CancellationToken stop)
    {
        _attempts.Writer.TryWrite(message.Attempt);
        return new TaskCompletionSource().Task.WaitAsync(stop);
    }

    private async Task StopAsync(Task processing)
    {
        await _stop.CancelAsync();
        await processing.WaitAsync(Patience);
    }

    private ValueTask<Operation> NextHeldAsync() => _executor.Held.Reader.ReadAsync(Patience);

    private ValueTask<LogEvent> NextEventAsync(int number) => _log.Events.Reader.ReadAllAsync(Patience).FirstAsync(e => e.Number == number, Patience);

    private sealed record LogEvent(int Number, string Text, Exception? Exception);

    private sealed class EventLog : ILogger
    {
        public Channel<LogEvent> Events { get; } = Ambient.CreateChannel<LogEvent>();

        public List<LogEvent> Drain()
        {
            List<LogEvent> events = [];
            while (Events.Reader.TryRead(out var next))
                events.Add(next);
            return events;
        }

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
            Events.Writer.TryWrite(new(eventId.Id, formatter(state, exception), exception));
    }

    private sealed class Copy(Action then) : Operation
    {
        protected internal override void OnCompleted() => then();
    }

    private sealed class HoldingExecutor(IOperationExecutor inner) : IOperationExecutor
    {
        public IOperationExecutor Inner => inner;

        public Func<Operation, bool>? Holds { get; set; }

        public Channel<Operation> Held { get; } = Ambient.CreateChannel<Operation>();

        public long Now => inner.Now;

        public int FeatureLevel => inner.FeatureLevel;

        public void Submit(Operation operation)
        {
            if (Holds?.Invoke(operation) == true)
                Held.Writer.TryWrite(operation);
            else
                inner.Submit(operation);
        }

        public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header) =>
            inner.TryReadLocal(route, key, value, out found, out header);

        public bool IsLeaderReachable(uint group) => inner.IsLeaderReachable(group);

        public GroupTime TimeOf(uint group) => inner.TimeOf(group);
    }
}
