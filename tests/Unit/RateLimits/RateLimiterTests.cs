using System.Diagnostics.Metrics;
using System.Threading.Channels;
using System.Threading.RateLimiting;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Unit.Server.Http;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.RateLimits;

/// <summary>The contract of <see cref="RateLimiter"/>, on a group whose time and failures the test sets.</summary>
public sealed class RateLimiterTests : IDisposable
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(10);

    private readonly OneGroup _group = new();
    private readonly Tenant _tenant;

    public RateLimiterTests() => _tenant = CreateTenant();

    public void Dispose() => _group.Dispose();

    [Fact]
    public async Task Permits_return_one_by_one_and_a_refusal_says_when()
    {
        using var limiter = _tenant.RateLimiter("k", Options());
        Assert.False(limiter.AttemptAcquire().IsAcquired);
        Assert.True(limiter.AttemptAcquire(0).IsAcquired);
        Assert.Equal(0, _group.Submitted);
        Assert.True((await limiter.AcquireAsync(0)).IsAcquired);
        Assert.Empty((await limiter.AcquireAsync(3)).GetAllMetadata());
        Assert.False(limiter.AttemptAcquire(0).IsAcquired);
        Assert.Equal([new(MetadataName.RetryAfter.Name, 2 * Interval)], (await limiter.AcquireAsync(2)).GetAllMetadata());
        _group.Pass(2 * Interval);
        Assert.True((await limiter.AcquireAsync()).IsAcquired);
        var statistics = limiter.GetStatistics()!;
        Assert.Equal((1, 3, 1), (statistics.CurrentAvailablePermits, statistics.TotalSuccessfulLeases, statistics.TotalFailedLeases));
        Assert.Equal(TimeSpan.FromSeconds(1), _group.LastTimeout);
    }

    [Fact]
    public async Task Wrong_arguments_and_other_data_are_errors()
    {
        Action<TokenBucketRateLimiterOptions>[] mistakes =
        [
            o => o.TokenLimit = 0, o => o.TokensPerPeriod = 0, o => o.ReplenishmentPeriod = TimeSpan.Zero, o => o.QueueLimit = -1,
            o => o.AutoReplenishment = false, o => o.QueueProcessingOrder = QueueProcessingOrder.NewestFirst,
        ];
        foreach (var mistake in mistakes)
        {
            var options = Options();
            mistake(options);
            Assert.Throws<ArgumentException>("options", () => _tenant.RateLimiter("k", options));
        }

        using var limiter = _tenant.RateLimiter("k", Options());
        Assert.Throws<ArgumentOutOfRangeException>("permitCount", () => limiter.AttemptAcquire(4));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>("permitCount", async () => await limiter.AcquireAsync(4));
        await _tenant.PutAsync("k", "precious");
        using var strict = _tenant.RateLimiter("k", Options(), allowWhenUnavailable: false);
        await Assert.ThrowsAsync<WrongValueException>(async () => await strict.AcquireAsync());
        Assert.Equal(3, await CountGrantsAsync(limiter));
        Assert.Equal("precious", (await _tenant.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task Queued_calls_keep_their_order_and_a_cancelled_one_frees_its_place()
    {
        using var limiter = _tenant.RateLimiter("k", Options(queueLimit: 4));
        using var cancellation = new CancellationTokenSource();
        await limiter.AcquireAsync(2);
        var first = limiter.AcquireAsync(2).AsTask();
        var cancelled = limiter.AcquireAsync(1, cancellation.Token).AsTask();
        var last = limiter.AcquireAsync().AsTask();
        Assert.Equal(4, limiter.GetStatistics()!.CurrentQueuedCount);
        // The bucket has a permit, but the queue is ahead, and full.
        Assert.Equal([new(MetadataName.RetryAfter.Name, 4 * Interval)], (await limiter.AcquireAsync()).GetAllMetadata());
        await cancellation.CancelAsync();
        var thrown = await Assert.ThrowsAnyAsync<OperationCanceledException>(() => cancelled.WaitAsync(Patience));
        Assert.Equal((cancellation.Token, 3), (thrown.CancellationToken, limiter.GetStatistics()!.CurrentQueuedCount));

        _group.Pass(Interval);
        Assert.True((await first.WaitAsync(Patience)).IsAcquired);
        Assert.False(last.IsCompleted);
        Assert.Null(limiter.IdleDuration);
        _group.Pass(Interval);
        Assert.True((await last.WaitAsync(Patience)).IsAcquired);
        _group.Pass(Interval);
        Assert.Equal(Interval, limiter.IdleDuration);
    }

    [Fact]
    public async Task A_call_for_no_permits_waits_for_one_and_leaves_it()
    {
        var clock = new ManualClock();
        using var limiter = CreateTenant(time: clock).RateLimiter("k", Options());
        await limiter.AcquireAsync(3);
        var waiting = limiter.AcquireAsync(0).AsTask();
        Assert.False(waiting.IsCompleted);
        _group.Pass(Interval);
        clock.Tick();
        Assert.True((await waiting.WaitAsync(Patience)).IsAcquired);
        Assert.Equal(1, await CountGrantsAsync(limiter));
    }

    [Fact]
    public async Task Disposal_refuses_the_queued_calls()
    {
        var limiter = _tenant.RateLimiter("k", Options(queueLimit: 2));
        await limiter.AcquireAsync(3);
        var queued = Task.WhenAll(limiter.AcquireAsync().AsTask(), limiter.AcquireAsync().AsTask());
        await limiter.DisposeAsync();
        Assert.All(await queued.WaitAsync(Patience), lease => Assert.False(lease.IsAcquired));
        await Assert.ThrowsAsync<ObjectDisposedException>(async () => await limiter.AcquireAsync());
        limiter.Dispose();
    }

    [Theory]
    [InlineData(OperationStatus.Unavailable, 3)]
    [InlineData(OperationStatus.OutcomeUnknown, 3)]
    [InlineData(null, 2)]
    public async Task Without_an_answer_an_instance_applies_the_limit_alone_or_refuses(OperationStatus? failure, int level)
    {
        using var lenient = _tenant.RateLimiter("k", Options());
        using var strict = _tenant.RateLimiter("k", Options(queueLimit: 5), allowWhenUnavailable: false);
        await lenient.AcquireAsync();
        (_group.Failure, _group.FeatureLevel) = (failure, level);
        Assert.Equal([MetadataName.ReasonPhrase.Name], (await strict.AcquireAsync()).MetadataNames);
        Assert.Equal((0, 2), (await CountGrantsAsync(strict), await CountGrantsAsync(lenient)));

        // An answer in between does not return the permits that the cluster has not counted.
        (_group.Failure, _group.FeatureLevel) = (null, 3);
        Assert.True((await lenient.AcquireAsync()).IsAcquired);
        (_group.Failure, _group.FeatureLevel) = (failure, level);
        _group.Pass(Interval);
        Assert.Equal(1, await CountGrantsAsync(lenient));
        _group.Pass(2 * Interval);
        Assert.Null(lenient.IdleDuration);
        _group.Pass(2 * Interval);
        Assert.Equal(Interval, lenient.IdleDuration);
    }

    [Fact]
    public async Task A_full_tenant_refuses_new_buckets_and_serves_the_others()
    {
        _group.Driver.Partition = 5;
        _group.Driver.Apply(into => SetPartitionCommand.Encode(into, new PartitionQuota(MaxBytes: 0, MaxKeys: 1)));
        var tenant = CreateTenant(partition: 5);
        using var first = tenant.RateLimiter("first", Options());
        using var second = tenant.RateLimiter("second", Options());
        Assert.Equal((3, 0), (await CountGrantsAsync(first), await CountGrantsAsync(second)));
    }

    [Fact]
    public async Task The_middleware_answers_429_for_the_user_who_exceeds_the_limit()
    {
        await using var services = new ServiceCollection().AddLogging().AddMetrics().AddRateLimiter(o =>
        {
            o.RejectionStatusCode = 429;
            o.GlobalLimiter = PartitionedRateLimiter.Create(
                (HttpContext http) => RateLimitPartition.Get(http.Request.Path.Value!, key => _tenant.RateLimiter(key, Options())));
        }).BuildServiceProvider();
        var app = new ApplicationBuilder(services);
        app.UseRateLimiter().Run(_ => Task.CompletedTask);
        var (pipeline, statuses) = (app.Build(), new List<int>());
        foreach (var path in (string[])["/ada", "/ada", "/ada", "/ada", "/bob"])
        {
            var http = new DefaultHttpContext { RequestServices = services, Request = { Path = path } };
            await pipeline(http);
            statuses.Add(http.Response.StatusCode);
        }

        Assert.Equal([200, 200, 200, 429, 200], statuses);
        Assert.Equal(5, _group.Submitted);
    }

    [Theory]
    [InlineData(10, 10)]
    [InlineData(60_000, 1_000)]
    public async Task A_refusal_is_repeated_without_a_write_until_the_permits_are_due_or_for_a_second(int period, int remembered)
    {
        var options = new TokenBucketRateLimiterOptions { TokenLimit = 3, TokensPerPeriod = 1, ReplenishmentPeriod = Milliseconds(period) };
        using var limiter = _tenant.RateLimiter("k", options);
        await limiter.AcquireAsync(2);
        Assert.False((await limiter.AcquireAsync(2)).IsAcquired);
        Assert.Equal((1, 4), (await CountGrantsAsync(limiter), _group.Submitted));
        await _tenant.DeleteAsync("k");
        _group.Pass(Milliseconds(remembered - 1));
        Assert.Equal([new(MetadataName.RetryAfter.Name, Milliseconds(period - remembered + 1))], (await limiter.AcquireAsync()).GetAllMetadata());
        _group.Pass(Milliseconds(1));
        Assert.Equal(3, await CountGrantsAsync(limiter));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task One_request_serves_all_queued_calls_that_the_bucket_covers(int takenElsewhere)
    {
        using var limiter = _tenant.RateLimiter("k", Options(queueLimit: 4));
        var (queued, first) = await FillQueueAsync(limiter, 4);
        _group.Pass(3 * Interval);
        _group.Answer(first);
        var rest = await _group.NextHeldAsync();
        using var elsewhere = _tenant.RateLimiter("k", Options());
        var taken = elsewhere.AcquireAsync(takenElsewhere).AsTask();
        _group.Answer(await _group.NextHeldAsync());
        Assert.True((await taken.WaitAsync(Patience)).IsAcquired);
        _group.Answer(rest);
        if (takenElsewhere > 0)
            _group.Answer(await _group.NextHeldAsync());
        Assert.All(await Task.WhenAll(queued[..^(1 + takenElsewhere)]).WaitAsync(Patience), lease => Assert.True(lease.IsAcquired));
        Assert.Equal(1 + takenElsewhere, limiter.GetStatistics()!.CurrentQueuedCount);
    }

    [Fact]
    public async Task A_full_queue_does_not_refuse_calls_for_which_the_bucket_has_spare_permits()
    {
        using var limiter = _tenant.RateLimiter("k", Options(queueLimit: 1));
        var (queued, first) = await FillQueueAsync(limiter, 1);
        _group.Pass(3 * Interval);
        var counting = CountGrantsAsync(limiter);
        _group.Answer(await _group.NextHeldAsync());
        _group.Answer(await _group.NextHeldAsync());
        Assert.Equal(2, await counting);
        _group.Answer(first);
        Assert.True((await queued[0].WaitAsync(Patience)).IsAcquired);
    }

    [Theory]
    [InlineData(true, 3)]
    [InlineData(false, 0)]
    public async Task A_queue_waits_for_one_timeout_in_an_outage(bool allowWhenUnavailable, int granted)
    {
        using var limiter = _tenant.RateLimiter("k", Options(queueLimit: 3), allowWhenUnavailable);
        var (queued, first) = await FillQueueAsync(limiter, 3);
        _group.TimeOut(first);
        Assert.Equal(granted, (await Task.WhenAll(queued).WaitAsync(Patience)).Count(l => l.IsAcquired));
    }

    [Fact]
    public async Task Queued_calls_get_the_error_of_their_request()
    {
        using var limiter = _tenant.RateLimiter("k", Options(queueLimit: 2), allowWhenUnavailable: false);
        var (queued, first) = await FillQueueAsync(limiter, 2);
        _group.IsHolding = false;
        await _tenant.PutAsync("k", "precious");
        _group.Answer(first);
        foreach (var call in queued)
            await Assert.ThrowsAsync<WrongValueException>(() => call.WaitAsync(Patience));
    }

    [Fact]
    public async Task After_a_timeout_no_limiter_waits_until_a_probe_is_answered()
    {
        using var other = _tenant.RateLimiter("other", Options());
        using var strict = _tenant.RateLimiter("strict", Options(), allowWhenUnavailable: false);
        await BeginOutageAsync();
        for (var probes = 1; probes <= 20; probes++)
        {
            var probe = await _group.NextHeldAsync();
            Assert.Equal((3, 0, 1 + probes), (await CountGrantsAsync(other), await CountGrantsAsync(strict), _group.Submitted));
            _group.TimeOut(probe);
        }

        _group.IsHolding = false;
        _group.Answer(await _group.NextHeldAsync());
        Assert.Equal(3, await CountGrantsAsync(strict));
        Assert.Null(await _tenant.GetAsync("k"));
    }

    [Fact]
    public async Task A_queued_call_waits_by_the_clock_of_the_node()
    {
        var clock = new ManualClock();
        using var limiter = CreateTenant(time: clock).RateLimiter("k", Options(queueLimit: 1));
        await limiter.AcquireAsync(3);
        var queued = limiter.AcquireAsync().AsTask();
        Assert.True(clock.HasTimers);
        _group.Pass(Interval);
        clock.Tick();
        Assert.True((await queued.WaitAsync(Patience)).IsAcquired);
    }

    [Fact]
    public async Task An_advance_of_the_clock_during_a_request_is_no_outage()
    {
        var clock = new ManualClock();
        using var limiter = CreateTenant(time: clock).RateLimiter("k", Options());
        _group.IsHolding = true;
        var call = limiter.AcquireAsync().AsTask();
        clock.Tick();
        (await _group.NextHeldAsync()).Complete(OperationStatus.Unavailable, new(RefusalKind.Other, "overloaded"));
        await call.WaitAsync(Patience);
        _group.IsHolding = false;
        Assert.Empty((await limiter.AcquireAsync()).MetadataNames);
        Assert.Equal(2, _group.Submitted);
    }

    [Fact]
    public async Task Probes_end_if_no_calls_come()
    {
        await BeginOutageAsync();
        for (var probes = 1; probes <= 10; probes++)
            _group.TimeOut(await _group.NextHeldAsync());
        Assert.Equal(11, _group.Submitted);
    }

    [Fact]
    public async Task A_fallback_is_counted_and_names_its_reason()
    {
        using var meter = new Meter("test");
        using var listener = new MeterListener();
        var fallbacks = 0L;
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Meter == meter && instrument.Name == "raftkv.ratelimit.fallbacks")
                listener.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<long>((_, count, _, _) => fallbacks += count);
        listener.Start();
        using var limiter = CreateTenant(metrics: new RequestMetrics(meter)).RateLimiter("k", Options());
        await limiter.AcquireAsync();
        _group.FeatureLevel = 2;
        Assert.True((await limiter.AcquireAsync()).TryGetMetadata(MetadataName.ReasonPhrase, out var reason));
        Assert.StartsWith("Rate limiters need feature level 3", reason, StringComparison.Ordinal);
        Assert.Equal(1, fallbacks);
    }

    private static TimeSpan Milliseconds(int count) => TimeSpan.FromMilliseconds(count);

    private static TokenBucketRateLimiterOptions Options(int queueLimit = 0) =>
        new() { TokenLimit = 3, TokensPerPeriod = 2, ReplenishmentPeriod = 2 * Interval, QueueLimit = queueLimit };

    private static async Task<int> CountGrantsAsync(RateLimiter limiter) =>
        (await Task.WhenAll(Enumerable.Range(0, 10).Select(_ => limiter.AcquireAsync().AsTask())).WaitAsync(Patience)).Count(l => l.IsAcquired);

    /// <summary>Empties the bucket and queues calls for one permit each. Returns them, and the held request for the oldest one.</summary>
    private async Task<(Task<RateLimitLease>[] Queued, Operation First)> FillQueueAsync(RateLimiter limiter, int calls)
    {
        await limiter.AcquireAsync(3);
        _group.IsHolding = true;
        var refused = limiter.AcquireAsync().AsTask();
        _group.Answer(await _group.NextHeldAsync());
        var first = await _group.NextHeldAsync();
        return ([refused, .. Enumerable.Range(1, calls - 1).Select(_ => limiter.AcquireAsync().AsTask())], first);
    }

    private async Task BeginOutageAsync()
    {
        using var limiter = _tenant.RateLimiter("k", Options());
        _group.IsHolding = true;
        var call = limiter.AcquireAsync().AsTask();
        _group.TimeOut(await _group.NextHeldAsync());
        Assert.True((await call.WaitAsync(Patience)).IsAcquired);
    }

    private Tenant CreateTenant(uint partition = 0, RequestMetrics? metrics = null, TimeProvider? time = null) =>
        new(_group, new FixedRoute(new PartitionRoute(1, partition)), CommandLimits.Default, TimeSpan.FromSeconds(5),
            context: new ClientContext(new ClientClock(time ?? _group)) { Metrics = metrics });

    /// <summary>Completes operations at once, or holds them for the test. Its clocks stand still until the test lets time pass.</summary>
    private sealed class OneGroup : ClientClock, IOperationExecutor, IDisposable
    {
        private readonly Lock _gate = new();
        private readonly Channel<Operation> _held = Channel.CreateUnbounded<Operation>();

        public OneGroup() => Driver.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel));

        public CommandDriver Driver { get; } = new();

        public OperationStatus? Failure { get; set; }

        public bool IsHolding { get; set; }

        public int FeatureLevel { get; set; } = 3;

        public int Submitted { get; private set; }

        public TimeSpan LastTimeout { get; private set; }

        public long Now => Driver.Time * 1_000_000;

        public TimeProvider CallerClock => this;

        public override long TimestampFrequency => 1_000;

        public override long GetTimestamp() => Driver.Time;

        public override void Continue(IThreadPoolWorkItem caller) => caller.Execute();

        public void Pass(TimeSpan time)
        {
            lock (_gate)
                Driver.Time += (long)time.TotalMilliseconds;
        }

        public void Submit(Operation operation)
        {
            operation.Begin();
            lock (_gate)
                (Submitted, LastTimeout) = (Submitted + 1, TimeSpan.FromTicks((operation.Deadline - Now) / 100));
            if (IsHolding)
                _held.Writer.TryWrite(operation);
            else
                Answer(operation);
        }

        public Task<Operation> NextHeldAsync() => _held.Reader.ReadAsync().AsTask().WaitAsync(Patience);

        public void Answer(Operation operation)
        {
            lock (_gate)
            {
                if (Failure is null)
                    operation.Result.Write(Driver.Apply(into => into.Write(operation.Command.Span)));
            }

            operation.Complete(Failure ?? OperationStatus.Completed, new(RefusalKind.Other, "the test says so"));
        }

        public void TimeOut(Operation operation)
        {
            Pass(LastTimeout);
            operation.Complete(OperationStatus.Unavailable, new(RefusalKind.Other, "the time is up"));
        }

        public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
        {
            (found, header) = (false, default);
            return false;
        }

        public GroupTime TimeOf(uint group) => new(Driver.Time, 0);

        public bool IsLeaderReachable(uint group) => true;

        public void Dispose() => Driver.Dispose();
    }
}
