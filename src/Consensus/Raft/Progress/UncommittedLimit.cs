namespace RaftKv.Consensus.Raft;

/// <summary>
/// Limits the payload bytes of uncommitted entries on a leader (<see cref="RaftOptions.MaxUncommittedBytes"/>).
/// Invariant: a large proposal that was refused succeeds eventually, however many small ones arrive (LeaderTests).
/// For a while after the refusal, smaller proposals are accepted only if the large one would fit beside them.
/// </summary>
internal sealed class UncommittedLimit(RaftOptions options)
{
    /// <summary>Time in nanoseconds for which space is reserved for a refused proposal. Clients retry sooner.</summary>
    private const long PriorityTime = 100_000_000;

    private long _uncommitted;
    private long _refusedBytes;
    private long _refusedUntil;

    /// <summary>Reserves space for a proposal. A single proposal always fits.</summary>
    public bool TryReserve(long bytes, long now)
    {
        var reserved = bytes < _refusedBytes && now < _refusedUntil ? _refusedBytes : 0;
        if (_uncommitted > 0 && _uncommitted + bytes + reserved > options.MaxUncommittedBytes)
        {
            if (reserved == 0)
                (_refusedBytes, _refusedUntil) = (bytes, now + PriorityTime);
            return false;
        }

        if (reserved == 0)
            _refusedBytes = 0;
        _uncommitted += bytes;
        return true;
    }

    /// <summary>Reserves space for an entry that the leader appends by itself.</summary>
    public void Reserve(long bytes) => _uncommitted += bytes;

    /// <summary>Releases the space of committed entries.</summary>
    public void Release(long bytes) => _uncommitted -= bytes;
}
