using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Transactions;

/// <summary>
/// Measures the timeout of a transaction, and decides when its next attempt begins: when its keys are reserved, or else after a random pause
/// whose bound doubles. Disposing it frees the keys.
/// </summary>
internal sealed class TransactionRetry(TenantClient client, long nanoseconds) : IDisposable
{
    private static readonly TimeSpan Shortest = TimeSpan.FromMilliseconds(1), Longest = TimeSpan.FromMilliseconds(500);

    /// <summary>A reservation lasts so long, and twice the time for which the previous attempt needed its keys.</summary>
    private static readonly TimeSpan ShortestReservation = TimeSpan.FromMilliseconds(100);

    /// <summary>No timer runs for longer than 49 days.</summary>
    private static readonly TimeSpan LongestTimer = TimeSpan.FromDays(49);

    private readonly long _began = client.Executor.Now;
    private readonly Backoff _bounds = new(Shortest, Longest);
    private TransactionReservation? _reservation;
    private ReadOnlyMemory<byte> _changedKey;
    private int _conflicts;

    // Values of Elapsed in the current attempt.
    private TimeSpan _runBegan;
    private TimeSpan? _commitBegan;

    private TimeSpan? _quickestCommit;

    public ClientClock Clock => ClientClock.Of(client.Executor);

    public TimeSpan Elapsed => TimeSpan.FromTicks((client.Executor.Now - _began) / TimeSpan.NanosecondsPerTick);

    /// <summary>Remaining time, at least one tick, as options need it.</summary>
    public TimeSpan Left => TimeSpan.FromTicks(Math.Max(1, (Timeout - Elapsed).Ticks));

    /// <summary>
    /// Time within which a commit must begin, because a later one could end as unknown. The commit gets a twentieth of the timeout, at most
    /// 250 ms, and the time of the quickest earlier commit.
    /// </summary>
    public TimeSpan LeftUntilCommit => Timeout - Elapsed - _quickestCommit.GetValueOrDefault()
        - TimeSpan.FromTicks(Math.Min(Timeout.Ticks / 20, 250 * TimeSpan.TicksPerMillisecond));

    /// <summary>
    /// Maximum time of all runs of a delegate: the timeout of the transaction, but at least 1 s, because the first run
    /// includes the compilation of the code.
    /// </summary>
    public TimeSpan LongestRun => TimeSpan.FromTicks(Math.Clamp(Timeout.Ticks, TimeSpan.TicksPerSecond, LongestTimer.Ticks));

    /// <summary>The rest of <see cref="LongestRun"/>; zero if it is over.</summary>
    public TimeSpan LeftForRun => TimeSpan.FromTicks(Math.Max(0, (LongestRun - Elapsed).Ticks));

    /// <summary>True after the first failed attempt.</summary>
    public bool HasConflicted => _conflicts > 0;

    /// <summary>True if a quota of keys or bytes has refused an attempt.</summary>
    public bool IsTenantFull { get; set; }

    private TimeSpan Timeout => TimeSpan.FromTicks(nanoseconds / TimeSpan.NanosecondsPerTick);

    /// <summary>Ends a delegate that goes on after its time. No timer can do that if its reads never have to wait.</summary>
    public void ThrowIfRunIsOver()
    {
        if (LeftForRun == TimeSpan.Zero)
            throw DescribeTimeout();
    }

    /// <summary>Returns the exception for a delegate that has not ended in time. It may wait for a request that has a later deadline.</summary>
    public Exception DescribeTimeout()
    {
        foreach (var route in Enumerable.Range(0, client.Keys.Partitions).Select(client.Keys.RouteOfPartition))
        {
            var group = (route == PartitionRoute.Unknown ? PartitionRoute.Catalogue : route).Group;
            if (!client.Executor.IsLeaderReachable(group) && !client.Executor.IsGivenUp(group) && client.Executor.DescribeSilence(group) is var why)
                return why.ToException($"Group {group} could not serve the transaction, which had no effect: {why}.");
        }

        return HasConflicted ? new TransactionConflictException(_changedKey, _conflicts + 1, Elapsed) : new UnavailableException(
            UnavailableCause.Other, "The delegate of the transaction did not end within the timeout of the transaction. Nothing was changed.");
    }

    /// <summary>Completes the batch of an attempt, which must be sent at once.</summary>
    /// <exception cref="TransactionConflictException">Earlier attempts have left no time for the commit.</exception>
    /// <exception cref="UnavailableException">The first attempt has left no time for it.</exception>
    public void BeginCommit(TenantBatch batch)
    {
        if (BeginCommit() is { } id)
            batch.EndReservation(id);
    }

    /// <summary>For a caller that encodes its own batch. Returns the reservation that the last command must end; null if there is none.</summary>
    public ulong? BeginCommit()
    {
        if (LeftUntilCommit <= TimeSpan.Zero && (HasConflicted || LongestRun <= Timeout))
        {
            throw HasConflicted ? new TransactionConflictException(_changedKey, _conflicts + 1, Elapsed) : new UnavailableException(
                UnavailableCause.Other, "The delegate and its reads have left too little of the timeout for the commit. Nothing was changed.");
        }

        _commitBegan = Elapsed;
        return _reservation?.Id;
    }

    /// <summary>Waits after a failed attempt until the next one may begin.</summary>
    /// <param name="key">The key that has changed.</param>
    /// <param name="footprint">The keys to reserve; null for none.</param>
    /// <param name="cancellation">Ends the wait.</param>
    /// <exception cref="TransactionConflictException">There is no time for another attempt.</exception>
    public async Task WaitAsync(ReadOnlyMemory<byte> key, TransactionFootprint? footprint, CancellationToken cancellation)
    {
        (_changedKey, _conflicts) = (key, _conflicts + 1);
        if (Elapsed - _commitBegan is { } commit && (_quickestCommit is null || commit < _quickestCommit))
            _quickestCommit = commit;
        if (footprint is null || !await TryReserveAsync(footprint, (_commitBegan ?? Elapsed) - _runBegan, cancellation).ConfigureAwait(false))
        {
            Release();
            var pause = ClientClock.Jitter(_bounds.Next());
            if (LeftUntilCommit <= pause)
                throw new TransactionConflictException(key, _conflicts, Elapsed);
            await Clock.DelayAsync(pause, cancellation).ConfigureAwait(false);
        }

        Restart();
    }

    /// <summary>The next attempt begins now.</summary>
    public void Restart() => (_runBegan, _commitBegan) = (Elapsed, null);

    /// <summary>Frees the reserved keys.</summary>
    public void Release()
    {
        _reservation?.Release();
        _reservation = null;
    }

    public void Dispose() => Release();

    private async Task<bool> TryReserveAsync(TransactionFootprint footprint, TimeSpan lastRun, CancellationToken cancellation)
    {
        // A run that outlasts its reservation would delay other writers in vain.
        if (client.Executor.FeatureLevel < FeatureLevel.Of(CommandKind.ReserveKeys) || lastRun.TotalMilliseconds >= ReserveKeysCommand.MaxDuration)
            return false;
        // The reservation in the first partition must also outlast the wait for the other partitions.
        var needed = lastRun + (_reservation?.GrantSpread ?? TimeSpan.Zero);
        Release();
        _reservation = new TransactionReservation(client, this, lastRun);
        return await _reservation.TryAcquireAsync(footprint, ShortestReservation + (2 * needed), cancellation).ConfigureAwait(false)
            && LeftUntilCommit > lastRun;
    }
}
