namespace RaftKv.Consensus.Groups;

/// <summary>
/// Slows the writes of a partition that changes faster than its mover sends the changes. In each round the mover sends a page of changed
/// keys. If it keeps losing rounds, clients may add only half as many keys as it has sent. Each replica decides by the entries that it
/// applies, so most writes wait on the node of their caller. Used by the shard's thread only.
/// </summary>
/// <param name="longestStop">Nanoseconds for which all writes may wait without a break, unless the mover gains on elements.</param>
/// <remarks>
/// Invariant: the limit of changed keys falls with each round that sends a key, so the partition arrives. It rises only after a stop of
/// <see cref="MaxStops"/> times <paramref name="longestStop"/>, which the next round ends (MoveThrottleTests).
/// Invariant: writes wait for a mover that has stopped for at most <paramref name="longestStop"/> (MoveThrottleTests).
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

    /// <summary>Usual stops for which writes may wait for elements. One write can change the elements of a hundred pages.</summary>
    private const long MaxStops = 4;

    // Lost rounds after which the throttle becomes active. Doubles each time: a stop does not help if keys expire faster than they are sent.
    private long _toleratedRounds = 4;
    private long _lostRounds;

    // Changed keys after the previous round, and twice the number at which writes wait: a page of one element allows half a key.
    private long _left;
    private long _limit;
    private long _activeUntil = long.MinValue;

    // Time at which the present stop has lasted too long.
    private long _stopEnd = long.MaxValue;

    // Time of the first round that has left elements beyond the limit, and the half keys beyond it that the mover has to get below.
    private long _excessSince = long.MaxValue;
    private long _excess = long.MaxValue;

    /// <summary>During the first copy, the lowest key of an element that is not copied. The elements from there on count as changed.</summary>
    public byte[]? CopyPosition { get; set; }

    /// <summary>True if a write has to wait.</summary>
    /// <param name="changed">Number of changed keys that are not sent yet.</param>
    /// <param name="underWay">Cost of the partition's unfinished writes.</param>
    /// <param name="now">Monotonic nanoseconds.</param>
    public bool MustWait(long changed, long underWay, long now)
    {
        if (!IsActive(now))
            return false;
        _stopEnd = 2 * changed < _limit ? long.MaxValue : Math.Min(_stopEnd, now + longestStop);
        return 2 * changed >= _limit || underWay >= MaxUnderWay;
    }

    /// <summary>The mover has sent a page, which has reduced the number of changed keys.</summary>
    /// <param name="hasElements">True if elements of collections remain to be sent.</param>
    public void OnRound(long before, long after, bool hasElements, long now)
    {
        var (added, sent) = (before - _left, before - after);
        _left = after;
        if (!hasElements || !IsActive(now))
            (_excessSince, _excess) = (long.MaxValue, long.MaxValue);
        if (IsActive(now))
        {
            // Keys beyond the previous limit count against the next one.
            var rounding = hasElements ? 0 : sent % 2;
            (_limit, _activeUntil) = (Math.Min(_limit - sent, (2 * after) + sent) - rounding, now + LongestRound);
            if (hasElements)
                ProlongOrEndStop((2 * after) - _limit, sent, now);
        }
        else if (2 * added >= sent && ++_lostRounds == _toleratedRounds)
        {
            // The first limit is set after the next round, when the many writes that are under way now have ended.
            (_lostRounds, _toleratedRounds) = (0, 2 * _toleratedRounds);
            (_limit, _activeUntil, _stopEnd) = (long.MaxValue, now + LongestRound, long.MaxValue);
        }
    }

    /// <summary>Prolongs a stop while the mover gains. After <see cref="MaxStops"/> it raises the limit, and writes go on slowly.</summary>
    /// <param name="excess">Half keys beyond the limit. Negative if writes may go on.</param>
    private void ProlongOrEndStop(long excess, long sent, long now)
    {
        _excessSince = Math.Min(_excessSince, now);
        if (excess < 0 || now - _excessSince >= MaxStops * longestStop)
        {
            _limit += excess < 0 ? 0 : excess + Math.Max(1, sent);
            (_excessSince, _excess, _stopEnd) = (long.MaxValue, long.MaxValue, long.MaxValue);
        }
        else if (excess < _excess)
        {
            (_excess, _stopEnd) = (excess, long.MaxValue);
        }
        else if (now - _excessSince < longestStop)
        {
            // Writes that were under way have ended. Later changes, such as expiries, do not wait, so a stop does not help against them.
            _excess = excess;
        }
    }

    private bool IsActive(long now) => now < _activeUntil && now < _stopEnd;
}
