using System.Threading.RateLimiting;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.RateLimits;

/// <summary>The limiter that <see cref="Tenant.RateLimiter"/> returns. Thread-safe.</summary>
/// <remarks>
/// A flood of requests can overload the cluster, so a missing answer must not turn the limit off. A local bucket decides instead.
/// Invariant: only time fills the local bucket. Answers of the cluster can lower it, and never raise it (<c>RateLimiterTests</c>).
/// Invariant: a new call overtakes the queue only if the local bucket has permits for it and for all older calls (<c>RateLimiterTests</c>).
/// </remarks>
internal sealed partial class SharedRateLimiter : RateLimiter
{
    private readonly TenantClient _client;
    private readonly GroupOutages _outages;
    private readonly byte[] _key;
    private readonly int _limit;
    private readonly RefillRate _rate;
    private readonly bool _allowWhenUnavailable;
    private readonly Lock _gate = new();
    private readonly PermitQueue _queue;
    private volatile bool _isDisposed;
    private TokenBucket _local;
    private uint? _tenantId;
    private long _localTime;
    private long _busyUntil;
    private int _calls;
    private long _pendingPermits;
    private long _granted;
    private long _refused;

    // The last refusal of the cluster: its permits, the time until which it is trusted, and the time at which the permits are due.
    private (int Permits, long Until, long Due) _refusal = (0, long.MinValue, 0);

    public SharedRateLimiter(TenantClient client, byte[] key, TokenBucketRateLimiterOptions options, bool allowWhenUnavailable)
    {
        ArgumentNullException.ThrowIfNull(options);
        if (FindProblem(options) is { } problem)
            throw new ArgumentException(problem, nameof(options));
        (_client, _key, _allowWhenUnavailable) = (client, key, allowWhenUnavailable);
        _limit = options.TokenLimit;
        _outages = GroupOutages.Of(client);
        _queue = new PermitQueue(options.QueueLimit, client.Clock.Application, CountAvailable, permits => AskAsync(permits, CancellationToken.None));
        _rate = new RefillRate(options.TokensPerPeriod, options.ReplenishmentPeriod.Ticks);
        _local = new TokenBucket(_rate);
        _busyUntil = _localTime = Now;
    }

    /// <summary>
    /// Time since the last call. A partitioned limiter disposes idle limiters, which loses nothing that the cluster stores. So permits that only
    /// the local bucket has counted keep the limiter busy until they have returned. A limiter that is pinned to a dropped tenant is
    /// idle at once, so that the next tenant of the name gets its own.
    /// </summary>
    public override TimeSpan? IdleDuration
    {
        get
        {
            if (_client.Dropped.IsCancellationRequested)
                return TimeSpan.MaxValue;
            lock (_gate)
                return _calls == 0 && Now - _busyUntil is >= 0 and var idle ? TimeSpan.FromMilliseconds(idle) : null;
        }
    }

    /// <summary>Milliseconds on the clock of the local bucket.</summary>
    private long Now => _client.Clock.Application.GetElapsedTime(0).Ticks / TimeSpan.TicksPerMillisecond;

    public override RateLimiterStatistics GetStatistics()
    {
        ObjectDisposedException.ThrowIf(_isDisposed, this);
        lock (_gate)
        {
            return new RateLimiterStatistics
            {
                CurrentAvailablePermits = CountAvailable(),
                CurrentQueuedCount = _queue.Permits,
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
            StayBusyUntil(Now);
            return permitCount == 0 ? PermitLease.After(Refill().TimeUntil(1, _limit)) : PermitLease.Refused;
        }
    }

    protected override ValueTask<RateLimitLease> AcquireAsyncCore(int permitCount, CancellationToken cancellationToken)
    {
        CheckCall(permitCount);
        return AcquireAndCountAsync(permitCount, cancellationToken);
    }

    /// <summary>Refuses the queued calls.</summary>
    protected override void Dispose(bool disposing)
    {
        _isDisposed = true;
        _queue.Close();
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
        ObjectDisposedException.ThrowIf(_isDisposed, this);
    }

    private async ValueTask<RateLimitLease> AcquireAndCountAsync(int permits, CancellationToken cancellationToken)
    {
        long wait;
        lock (_gate)
        {
            wait = FindKnownWait(Math.Max(permits, 1));
            _calls++;
            _pendingPermits += permits;
        }

        try
        {
            var lease = wait > 0 ? PermitLease.After(wait) : await AskAsync(permits, cancellationToken).ConfigureAwait(false);
            if (!lease.IsAcquired)
                lease = await _queue.WaitAsync(permits, lease, cancellationToken).ConfigureAwait(false);
            lock (_gate)
                (lease.IsAcquired ? ref _granted : ref _refused)++;
            return lease;
        }
        finally
        {
            lock (_gate)
            {
                _calls--;
                _pendingPermits -= permits;
                StayBusyUntil(Now);
            }
        }
    }

    /// <summary>
    /// Returns the milliseconds that a new call must wait for queued calls, or because of the last refusal; 0 if it can ask. Each request is
    /// a write, so a refused client must not cause one with each call.
    /// </summary>
    private long FindKnownWait(int permits)
    {
        var local = Refill();
        var wait = _queue.Permits > 0 ? local.TimeUntil(_pendingPermits + permits, _limit) : 0;
        return permits >= _refusal.Permits && _localTime < _refusal.Until
            ? Math.Max(wait, Math.Max(_refusal.Due - _localTime, local.TimeUntil(permits, _limit)))
            : wait;
    }

    private async ValueTask<PermitLease> AskAsync(int permits, CancellationToken cancellationToken)
    {
        var (group, sentAt) = (_client.RouteOf(_key).Group, _outages.Milliseconds);
        if (_outages.FindReason(group) is { } reason)
            return FallBack(permits, reason);
        try
        {
            var (available, wait) = await TakePermitsAsync(permits, cancellationToken).ConfigureAwait(false);
            lock (_gate)
            {
                if (Refill().CountAvailable(_limit) - available is > 0 and var surplus)
                    _local = _local.Take(surplus, _rate);
                if (wait > 0)
                    _refusal = (permits, _localTime + Math.Min(wait, (long)PermitQueue.MaxPause.TotalMilliseconds), _localTime + wait);
            }

            return PermitLease.After(wait);
        }
        catch (QuotaExceededException e)
        {
            ReportProblem(e.Message);
            return new(false, null, e.Message);
        }
        catch (Exception e) when (_allowWhenUnavailable ? e.IsObstacle() : e.IsOutage())
        {
            _outages.NoteFailure(group, sentAt, e.Message, () => TakePermitsAsync(0, CancellationToken.None));
            return FallBack(permits, e.Message);
        }
    }

    [LoggerMessage(301, LogLevel.Warning, "rate limiters of tenant {tenant} decide without their shared buckets: {reason}")]
    private static partial void LogNotShared(ILogger logger, string? tenant, string reason);

    private static (int, long) ReadPermits(PendingOperation<(int, long)> operation) =>
        TakePermitsCommand.ReadResult(ReadResult(operation) is { Status: ResultStatus.ConditionFailed } refused ? refused : ReadOk(operation));

    private ValueTask<(int Available, long Wait)> TakePermitsAsync(int permits, CancellationToken cancellationToken)
    {
        var operation = _client.Rent<(int, long)>(_key, OperationKind.Write, _outages.Timeout);
        TakePermitsCommand.Encode(operation.Command, _key, permits, _limit, _rate);
        return _client.RunAtLevelAsync(operation, ReadPermits, cancellationToken);
    }

    private void ReportProblem(string reason)
    {
        if (_client.ReportProblem("rate limiters", reason, TimeSpan.Zero))
            LogNotShared(_client.Context.Logger, _client.Name, reason);
    }

    private PermitLease FallBack(int permits, string reason)
    {
        ReportProblem(reason);
        _client.Context.Metrics?.CountFallback(_client.Name);
        return _allowWhenUnavailable ? TakeLocally(permits, reason) : new(false, null, reason);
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

    private int CountAvailable()
    {
        lock (_gate)
            return Refill().CountAvailable(_limit);
    }

    /// <summary>Brings the local bucket to the present time, and returns it. A new tenant of the name begins with a full one.</summary>
    private TokenBucket Refill()
    {
        if (_client.Keys.Layout is { Tenant: var id } && (_tenantId ??= id) != id)
            (_tenantId, _local, _refusal) = (id, new TokenBucket(_rate), (0, long.MinValue, 0));
        var now = Now;
        (_local, _localTime) = (_local.After(now - _localTime), now);
        return _local;
    }

    private void StayBusyUntil(long time) => _busyUntil = Math.Max(_busyUntil, time);
}
