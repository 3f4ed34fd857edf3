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
using Xunit;

namespace RaftKv.Tests.Unit.RateLimits;

/// <summary>The contract of <see cref="RateLimiter"/>, on a group whose time and failures the test sets.</summary>
public sealed class RateLimiterTests : IDisposable
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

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
        await Assert.ThrowsAsync<WrongValueException>(async () => await limiter.AcquireAsync());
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
        using var limiter = _tenant.RateLimiter("k", Options());
        await limiter.AcquireAsync(3);
        var waiting = limiter.AcquireAsync(0).AsTask();
        Assert.False(waiting.IsCompleted);
        _group.Pass(Interval);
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

    private static TokenBucketRateLimiterOptions Options(int queueLimit = 0) =>
        new() { TokenLimit = 3, TokensPerPeriod = 2, ReplenishmentPeriod = 2 * Interval, QueueLimit = queueLimit };

    private static async Task<int> CountGrantsAsync(RateLimiter limiter) =>
        (await Task.WhenAll(Enumerable.Range(0, 10).Select(_ => limiter.AcquireAsync().AsTask())).WaitAsync(Patience)).Count(l => l.IsAcquired);

    private Tenant CreateTenant(uint partition = 0) =>
        new(_group, new FixedRoute(new PartitionRoute(1, partition)), CommandLimits.Default, TimeSpan.FromSeconds(5));

    /// <summary>Completes operations at once. Its clocks stand still until the test lets time pass.</summary>
    private sealed class OneGroup : ICallerTime, IDisposable
    {
        private readonly Lock _gate = new();

        public OneGroup() => Driver.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel));

        public CommandDriver Driver { get; } = new();

        public OperationStatus? Failure { get; set; }

        public int FeatureLevel { get; set; } = 3;

        public int Submitted { get; private set; }

        public TimeSpan LastTimeout { get; private set; }

        public long Now => Driver.Time * 1_000_000;

        public TimeProvider Clock => TimeProvider.System;

        public void Continue(IThreadPoolWorkItem caller) => caller.Execute();

        public void Pass(TimeSpan time)
        {
            lock (_gate)
                Driver.Time += (long)time.TotalMilliseconds;
        }

        public void Submit(Operation operation)
        {
            operation.Begin();
            lock (_gate)
            {
                (Submitted, LastTimeout) = (Submitted + 1, TimeSpan.FromTicks((operation.Deadline - Now) / 100));
                if (Failure is null)
                    operation.Result.Write(Driver.Apply(into => into.Write(operation.Command.Span)));
            }

            operation.Complete(Failure ?? OperationStatus.Completed, "the test says so");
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
