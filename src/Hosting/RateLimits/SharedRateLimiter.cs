using System.Threading.RateLimiting;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.RateLimits;

/// <summary>The limiter that <see cref="Tenant.RateLimiter"/> returns. Thread-safe.</summary>
/// <remarks>
/// A flood of requests can overload the cluster, so a missing answer must not turn the limit off. A local bucket decides instead.
/// Invariant: only time fills the local bucket. Answers of the cluster can lower it, and never raise it (<c>RateLimiterTests</c>).
/// Invariant: while calls are queued, only the oldest one asks the cluster, and new calls do not overtake it (<c>RateLimiterTests</c>).
/// </remarks>
internal sealed class SharedRateLimiter : RateLimiter
{
    /// <summary>Maximum pause of a queued call. Permits come early if a client deletes the key or a test advances the clock.</summary>
    private static readonly TimeSpan MaxPause = TimeSpan.FromSeconds(1);

    private readonly Tenant _tenant;
    private readonly byte[] _key;
    private readonly int _limit;
    private readonly int _queueLimit;
    private readonly RefillRate _rate;
    private readonly bool _allowWhenUnavailable;
    private readonly Lock _gate = new();
    private readonly SemaphoreSlim _turn = new(1);
    private readonly CancellationTokenSource _disposal = new();
    private TokenBucket _local;
    private long _localTime;
    private long _busyUntil;
    private int _calls;
    private int _queuedPermits;
    private long _granted;
    private long _refused;

    public SharedRateLimiter(Tenant tenant, byte[] key, TokenBucketRateLimiterOptions options, bool allowWhenUnavailable)
    {
        ArgumentNullException.ThrowIfNull(options);
        if (FindProblem(options) is { } problem)
            throw new ArgumentException(problem, nameof(options));
        (_tenant, _key, _allowWhenUnavailable) = (tenant, key, allowWhenUnavailable);
        (_limit, _queueLimit) = (options.TokenLimit, options.QueueLimit);
        _rate = new RefillRate(options.TokensPerPeriod, options.ReplenishmentPeriod.Ticks);
        _local = new TokenBucket(_rate);
        _busyUntil = _localTime = tenant.Milliseconds;
    }

    /// <summary>
    /// Time since the last call. A partitioned limiter disposes idle limiters, which loses nothing that the cluster stores. So permits that only
    /// the local bucket has counted keep the limiter busy until they have returned.
    /// </summary>
    public override TimeSpan? IdleDuration
    {
        get
        {
            lock (_gate)
                return _calls == 0 && _tenant.Milliseconds - _busyUntil is >= 0 and var idle ? TimeSpan.FromMilliseconds(idle) : null;
        }
    }

    public override RateLimiterStatistics GetStatistics()
    {
        ObjectDisposedException.ThrowIf(_disposal.IsCancellationRequested, this);
        lock (_gate)
        {
            return new RateLimiterStatistics
            {
                CurrentAvailablePermits = Refill().CountAvailable(_limit),
                CurrentQueuedCount = _queuedPermits,
                TotalSuccessfulLeases = _granted,
                TotalFailedLeases = _refused,
            };
        }
    }

    /// <summary>Not counted as a failure: ASP.NET Core calls it before each <see cref="RateLimiter.AcquireAsync"/>.</summary>
    protected override RateLimitLease AttemptAcquireCore(int permitCount)
    {
        CheckCall(permitCount);
        lock (_gate)
        {
            StayBusyUntil(_tenant.Milliseconds);
            return permitCount == 0 ? PermitLease.After(Refill().TimeUntil(1, _limit)) : PermitLease.Refused;
        }
    }

    protected override ValueTask<RateLimitLease> AcquireAsyncCore(int permitCount, CancellationToken cancellationToken)
    {
        CheckCall(permitCount);
        return AcquireAndCountAsync(permitCount, cancellationToken);
    }

    /// <summary>Refuses the queued calls. They still use the semaphore and the token, so those are not disposed.</summary>
    protected override void Dispose(bool disposing)
    {
        _disposal.Cancel();
        base.Dispose(disposing);
    }

    private static string? FindProblem(TokenBucketRateLimiterOptions options) => options switch
    {
        { TokenLimit: <= 0 } => "TokenLimit must be above 0.",
        { TokensPerPeriod: <= 0 } => "TokensPerPeriod must be above 0.",
        { ReplenishmentPeriod.Ticks: <= 0 } => "ReplenishmentPeriod must be above 0.",
        { QueueLimit: < 0 } => "QueueLimit must be 0 or more.",
        { AutoReplenishment: false } => "AutoReplenishment must be true: permits return by the cluster's clock.",
        { QueueProcessingOrder: not QueueProcessingOrder.OldestFirst } => "QueueProcessingOrder must be OldestFirst.",
        _ => null,
    };

    private void CheckCall(int permitCount)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(permitCount, _limit);
        ObjectDisposedException.ThrowIf(_disposal.IsCancellationRequested, this);
    }

    private async ValueTask<RateLimitLease> AcquireAndCountAsync(int permits, CancellationToken cancellationToken)
    {
        PermitLease? lease = null;
        lock (_gate)
        {
            _calls++;
            if (_queuedPermits > 0)
                lease = PermitLease.After(Math.Max(1, Refill().TimeUntil((long)_queuedPermits + permits, _limit)));
        }

        try
        {
            lease ??= await AskAsync(permits, cancellationToken).ConfigureAwait(false);
            if (lease.RetryAfter is not null && TryEnqueue(permits))
                lease = await WaitInQueueAsync(permits, cancellationToken).ConfigureAwait(false);
            lock (_gate)
                (lease.IsAcquired ? ref _granted : ref _refused)++;
            return lease;
        }
        finally
        {
            lock (_gate)
            {
                _calls--;
                StayBusyUntil(_tenant.Milliseconds);
            }
        }
    }

    private bool TryEnqueue(int permits)
    {
        lock (_gate)
        {
            if (permits > _queueLimit - _queuedPermits)
                return false;
            _queuedPermits += permits;
            return true;
        }
    }

    private async Task<PermitLease> WaitInQueueAsync(int permits, CancellationToken cancellationToken)
    {
        using var end = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, _disposal.Token);
        var hasTurn = false;
        try
        {
            await _turn.WaitAsync(end.Token).ConfigureAwait(false);
            hasTurn = true;
            while (true)
            {
                var lease = await AskAsync(permits, end.Token).ConfigureAwait(false);
                if (lease.RetryAfter is not { } wait)
                    return lease;
                await Task.Delay(wait < MaxPause ? wait : MaxPause, end.Token).ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException)
        {
            cancellationToken.ThrowIfCancellationRequested();
            return PermitLease.Refused;
        }
        finally
        {
            lock (_gate)
                _queuedPermits -= permits;
            if (hasTurn)
                _turn.Release();
        }
    }

    private async ValueTask<PermitLease> AskAsync(int permits, CancellationToken cancellationToken)
    {
        try
        {
            var (available, wait) = await _tenant.TakePermitsAsync(_key, permits, _limit, _rate, cancellationToken).ConfigureAwait(false);
            lock (_gate)
            {
                if (Refill().CountAvailable(_limit) - available is > 0 and var surplus)
                    _local = _local.Take(surplus, _rate);
            }

            return PermitLease.After(wait);
        }
        catch (RaftKvException e) when (e is UnavailableException or OutcomeUnknownException or QuotaExceededException)
        {
            return _allowWhenUnavailable && e is not QuotaExceededException ? TakeLocally(permits, e.Message) : new(false, null, e.Message);
        }
    }

    private PermitLease TakeLocally(int permits, string reason)
    {
        lock (_gate)
        {
            var wait = Refill().TimeUntil(Math.Max(permits, 1), _limit);
            if (wait == 0)
                _local = _local.Take(permits, _rate);
            StayBusyUntil(_localTime + _local.TimeToFill);
            return PermitLease.After(wait, reason);
        }
    }

    /// <summary>Brings the local bucket to the present time, and returns it.</summary>
    private TokenBucket Refill()
    {
        var now = _tenant.Milliseconds;
        (_local, _localTime) = (_local.After(now - _localTime), now);
        return _local;
    }

    private void StayBusyUntil(long time) => _busyUntil = Math.Max(_busyUntil, time);
}
