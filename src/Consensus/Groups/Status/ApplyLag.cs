namespace RaftKv.Consensus.Groups.Status;

/// <summary>
/// Measures for how long a replica has been behind its leader's log. The number of entries says little: under load a
/// replica is always some entries behind, but never for long.
/// </summary>
/// <remarks>
/// It marks the end of the log. When the replica has applied everything up to the mark, it marks the new end.
/// Invariant: <see cref="BehindSince"/> is not earlier than the arrival of the oldest entry that is not applied, minus
/// the time that the previous mark took (ApplyLagTests).
/// </remarks>
internal sealed class ApplyLag
{
    /// <summary>A replica that is behind for at most this many nanoseconds counts as up to date.</summary>
    private const long AllowedLag = 100_000_000;

    private ulong _mark;
    private long _markedAt;

    // Nanoseconds since the mark that long commands have taken.
    private long _excused;
    private ulong _leader, _leadersLast;

    /// <summary>Monotonic nanoseconds; <see cref="long.MaxValue"/> if the replica is not behind.</summary>
    public long BehindSince { get; private set; } = long.MaxValue;

    /// <summary>True if the replica has applied everything that the log contained a moment ago.</summary>
    public bool IsInStep { get; private set; }

    /// <summary>True if the replica has once applied everything that its leader's log contained.</summary>
    public bool HasCaughtUp { get; private set; }

    /// <summary>A leader has reported its last log index.</summary>
    public void OnLeaderProgress(ulong leader, ulong last)
    {
        // The mark may refer to this node's own log or to that of an earlier leader.
        if (leader != _leader)
            _mark = 0;
        (_leader, _leadersLast) = (leader, last);
    }

    /// <summary>Updates the mark with the ends of this node's log and of the leader's, and with the applied index.</summary>
    public void Update(ulong ownLast, ulong applied, bool leads, long now)
    {
        var last = Math.Max(ownLast, _leadersLast);
        // A new leader may have truncated the log before the mark.
        _mark = Math.Min(_mark, last);
        if (applied >= _mark)
        {
            var isKnown = leads || _leadersLast > 0;
            IsInStep = isKnown && (applied >= last || (_mark > 0 && now - _markedAt <= AllowedLag));
            HasCaughtUp |= isKnown && (_mark > 0 || applied >= last);
            (_mark, _markedAt) = (last, now);
            _excused = 0;
        }

        BehindSince = applied < _mark ? _markedAt + _excused : long.MaxValue;
    }

    /// <summary>Leaves out a period in which a long command has advanced. Otherwise one tenant's command would make every node unready.</summary>
    public void Excuse(long from, long now)
    {
        if (BehindSince == long.MaxValue)
            return;
        _excused += now - Math.Max(from, _markedAt);
        BehindSince = _markedAt + _excused;
    }

    /// <summary>
    /// Resets the mark. An index that the new leader has reported already still counts, because an idle group's leader
    /// does not repeat it.
    /// </summary>
    public void OnLeaderChanged(ulong leader)
    {
        if (leader == 0 || leader != _leader)
            (_mark, _leader, _leadersLast) = (0, 0, 0);
        IsInStep = false;
    }
}
