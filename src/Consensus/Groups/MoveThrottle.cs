namespace RaftKv.Consensus.Groups;

/// <summary>
/// Slows the writes of a partition that changes faster than its mover sends the changes. In each round the mover sends a page of changed
/// keys. If it keeps losing rounds, clients may add only half as many keys as it has sent. Each replica decides by the entries that it
/// applies, so most writes wait on the node of their caller. Used by the shard's thread only.
/// </summary>
/// <param name="longestStop">Nanoseconds for which all writes may wait while the mover does not gain on the changes.</param>
/// <remarks>
/// Invariant: the limit of changed keys falls with each round that sends a key, so the partition arrives (MoveThrottleTests).
/// Invariant: writes wait for a mover that has stopped for at most <paramref name="longestStop"/> (MoveThrottleTests).
/// Invariant: while the mover gains, a stop lasts as long as the changes of the largest write need (MoveThrottleTests).
/// </remarks>
internal sealed class MoveThrottle(long longestStop)
{
    /// <summary>
    /// Bytes of writes under way while the throttle is active. They add their keys after the check of the limit, and the mover's commands
    /// wait behind them in the log.
    /// </summary>
    private const long MaxUnderWay = 64 << 10;

    /// <summary>Nanoseconds without a round after which the throttle ends. On overloaded nodes a round takes seconds.</summary>
    private const long LongestRound = 10_000_000_000;

    /// <summary>
    /// Changes that clients may add during the first copy beside their share. The throttle is active while less than half of this is left.
    /// </summary>
    private const long SpareChanges = 32_768;

    // Lost rounds after which the throttle becomes active. Doubles each time: a stop does not help if keys expire faster than they are sent.
    private long _toleratedRounds = 4;
    private long _lostRounds;

    // Changed keys after the previous round, and the number at which writes wait.
    private long _left;
    private long _limit;
    private long _activeUntil = long.MinValue;

    // True after the first page of the first copy.
    private bool _hasCopied;

    // Time at which the present stop has lasted too long.
    private long _stopEnd = long.MaxValue;

    /// <summary>True if a write has to wait.</summary>
    /// <param name="changed">Number of changed keys that are not sent yet.</param>
    /// <param name="underWay">Cost of the partition's unfinished writes.</param>
    /// <param name="now">Monotonic nanoseconds.</param>
    public bool MustWait(long changed, long underWay, long now)
    {
        if (!IsActive(now))
            return false;
        _stopEnd = changed < _limit ? long.MaxValue : Math.Min(_stopEnd, now + longestStop);
        return changed >= _limit || underWay >= MaxUnderWay;
    }

    /// <summary>
    /// The mover has sent a page of its first copy. Clients may add half as many changes. Otherwise the copy would never reach the end of a
    /// list or stream that grows faster.
    /// </summary>
    public void OnCopied(long records, long changed, long now)
    {
        if (!_hasCopied || now >= _stopEnd)
            (_hasCopied, _limit, _stopEnd) = (true, changed + SpareChanges, long.MaxValue);
        ProlongStop(changed - _left, records);
        (_left, _limit) = (changed, _limit + (records / 2));
        _activeUntil = _limit - changed < SpareChanges / 2 ? now + LongestRound : long.MinValue;
    }

    /// <summary>The mover has sent a page, which has reduced the number of changed keys.</summary>
    public void OnRound(long before, long after, long now)
    {
        var (added, sent) = (before - _left, before - after);
        _left = after;
        if (IsActive(now))
        {
            // Keys beyond the previous limit count against the next one.
            (_limit, _activeUntil) = (Math.Min(_limit - ((sent + 1) / 2), after + (sent / 2)), now + LongestRound);
            ProlongStop(added, sent);
        }
        else if (2 * added >= sent && ++_lostRounds == _toleratedRounds)
        {
            // The first limit is set after the next round, when the many writes that are under way now have ended.
            (_lostRounds, _toleratedRounds) = (0, 2 * _toleratedRounds);
            (_limit, _activeUntil, _stopEnd) = (long.MaxValue, now + LongestRound, long.MaxValue);
        }
    }

    /// <summary>Counts the time of a stop anew if the mover gains quickly. One write can change the elements of a hundred pages.</summary>
    private void ProlongStop(long added, long sent)
    {
        if (4 * added < sent)
            _stopEnd = long.MaxValue;
    }

    private bool IsActive(long now) => now < _activeUntil && now < _stopEnd;
}
