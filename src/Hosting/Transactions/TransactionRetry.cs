using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Transactions;

/// <summary>
/// Measures the timeout of a transaction and pauses between its attempts. The random pause has a bound that doubles with
/// each attempt, so that competing transactions do not meet again.
/// </summary>
internal sealed class TransactionRetry(IOperationExecutor executor, long nanoseconds)
{
    private static readonly TimeSpan Shortest = TimeSpan.FromMilliseconds(1), Longest = TimeSpan.FromMilliseconds(500);

    /// <summary>No timer runs for longer than 49 days.</summary>
    private static readonly TimeSpan LongestTimer = TimeSpan.FromDays(49);

    private readonly long _began = executor.Now;
    private readonly Backoff _bounds = new(Shortest, Longest);
    private int _attempts;

    public ClientClock Clock => ClientClock.Of(executor);

    /// <summary>Remaining time, at least one tick, as options need it.</summary>
    public TimeSpan Left => TimeSpan.FromTicks(Math.Max(1, (_began + nanoseconds - executor.Now) / TimeSpan.NanosecondsPerTick));

    /// <summary>
    /// Maximum time of one run of a delegate: the timeout of the transaction, but at least 1 s, because the first run
    /// includes the compilation of the code.
    /// </summary>
    public TimeSpan LongestRun =>
        TimeSpan.FromTicks(Math.Clamp(nanoseconds / TimeSpan.NanosecondsPerTick, TimeSpan.TicksPerSecond, LongestTimer.Ticks));

    /// <summary>Pauses after a failed attempt.</summary>
    /// <exception cref="TransactionConflictException">There is no time for another attempt.</exception>
    public async Task PauseAsync(ReadOnlyMemory<byte> key, CancellationToken cancellation)
    {
        _attempts++;
        var pause = Clock.Jitter(_bounds.Next());
        if (Left <= pause)
            throw new TransactionConflictException(key, _attempts, TimeSpan.FromTicks((executor.Now - _began) / TimeSpan.NanosecondsPerTick));
        await Clock.DelayAsync(pause, cancellation).ConfigureAwait(false);
    }
}
