namespace RaftKv.Hosting.Requests;

/// <summary>
/// Lets the quota of operations refuse only the first request of a call. Otherwise a call that needs more than the operations of a second would
/// fail at every try. Later requests wait for the quota, and go on as debt when the time for waiting is over.
/// </summary>
/// <remarks>Invariant: the later requests count in the quota too (<c>QuotaPacingTests</c>).</remarks>
/// <param name="waitsUntil">The executor's time from which no request waits.</param>
internal sealed class QuotaAdmission(long waitsUntil)
{
    /// <summary>Nanoseconds of debt at which even an admitted call is refused, so that an endless loop does not lock its tenant out.</summary>
    public const long MaxDebt = 30_000_000_000;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(25);
    private static readonly AsyncLocal<QuotaAdmission?> s_overdue = new();

    private volatile bool _isAdmitted = Overdue is not null;
    private volatile bool _hasEnded;

    /// <summary>The admission of the requests within <see cref="OverdrawAsync"/>; otherwise null.</summary>
    public static QuotaAdmission? Overdue => s_overdue.Value is { _hasEnded: false } overdue ? overdue : null;

    /// <summary>True if the quota has accepted a request of the call.</summary>
    public bool IsAdmitted => _isAdmitted;

    /// <summary>False for an overdue page. A client without data cannot see its debt, so a long scan would pile it up to the limit.</summary>
    public bool IsOfTransaction => waitsUntil != long.MinValue;

    /// <summary>Sends requests that have waited long enough, as debt.</summary>
    public static async ValueTask<T> OverdrawAsync<T>(Func<ValueTask<T>> send)
    {
        var overdue = s_overdue.Value = new QuotaAdmission(long.MinValue) { _isAdmitted = true };
        try
        {
            return await send().ConfigureAwait(false);
        }
        finally
        {
            // Background work that the requests have started keeps their execution context.
            overdue._hasEnded = true;
        }
    }

    /// <summary>Returns false if the quota refuses a rented operation. One that must wait keeps its refusal, which prevents a local read.</summary>
    public bool TryAdmit<T>(PendingOperation<T> operation)
    {
        // Only its node knows the quota of a client without data.
        if (operation.Client.Context.IsRemote)
        {
            (operation.Admission, operation.IsFollowUp) = (this, _isAdmitted && TimeToWait(operation) == TimeSpan.Zero);
            return true;
        }

        if (operation.QuotaRefusal is null)
            return _isAdmitted = true;
        var debt = operation.Client.Limiter!.Debt;
        if (!_isAdmitted || debt > MaxDebt)
            return false;
        operation.QuotaWait = TimeSpan.FromTicks(Math.Clamp(debt / TimeSpan.NanosecondsPerTick, 0, TimeToWait(operation).Ticks));
        return true;
    }

    /// <summary>Takes a node's answer to a client without data. Returns the pause before the operation is sent again; null if it has ended.</summary>
    public TimeSpan? OnAnswer<T>(PendingOperation<T> operation)
    {
        var isRefused = operation.IsRefusedAs(Consensus.Groups.RefusalKind.Quota);
        _isAdmitted |= !isRefused;
        if (!isRefused || !_isAdmitted || operation.IsFollowUp || operation.Client.Executor.Now >= operation.Deadline)
            return null;
        var (pause, left) = (Pause + ClientClock.Jitter(Pause), TimeToWait(operation));
        operation.IsFollowUp = left <= pause;
        return left <= pause ? left : pause;
    }

    private TimeSpan TimeToWait<T>(PendingOperation<T> operation)
    {
        var now = operation.Client.Executor.Now;
        var until = Math.Min(waitsUntil, now + ((operation.Deadline - now) / 2));
        return TimeSpan.FromTicks(until <= now ? 0 : (until - now) / TimeSpan.NanosecondsPerTick);
    }
}
