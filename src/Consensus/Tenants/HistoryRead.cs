using RaftKv.Engine.State.Commands.Transfers;

namespace RaftKv.Consensus.Tenants;

/// <summary>
/// Limits how long and how much a <see cref="PartitionMover"/> reads of a partition's latest changes. With them,
/// watchers continue after the move without a gap. Requests to the partition wait meanwhile.
/// Invariant: the changes are left out only if the group has no leader for longer than an election takes, or does not
/// answer for longer than a request may take (PartitionMoverTests).
/// Invariant: all changes that the group still has are read, up to <see cref="MaxBytes"/>. If that takes too long, at least those since
/// the start of the transfer are read, and <see cref="ReducedBytes"/>, unless the new group cannot get them in time (PartitionMoverTests).
/// </summary>
/// <param name="longestCommand">Maximum length in bytes of a command between nodes.</param>
internal sealed class HistoryRead(int longestCommand)
{
    private const int MaxBytes = 4 << 20;

    /// <summary>Bytes to read after the first attempt has timed out.</summary>
    private const int ReducedBytes = 256 << 10;

    /// <summary>Time limits in nanoseconds: for a group without a leader, and for any group.</summary>
    private const long LimitWithoutLeader = 1_000_000_000, Limit = 5_000_000_000;

    private uint _maxBytes = (uint)Math.Clamp(longestCommand / 4, 1, MaxBytes);
    private long _startedAt;
    private bool _isReduced;

    /// <summary>Revision of the partition at the start of the transfer; 0 if it is not known.</summary>
    public ulong SinceRevision { get; set; }

    /// <summary>Maximum bytes to read.</summary>
    public uint Bytes { get; private set; }

    /// <summary>The partition was released: requests wait from now on.</summary>
    public void Begin(long now) => (_startedAt, Bytes) = (now, _maxBytes);

    /// <summary>Returns the deadline of an attempt. A later one may take as long as all previous ones together.</summary>
    public long DeadlineAt(long now) => now + Math.Max(LimitWithoutLeader, now - _startedAt);

    /// <summary>True if the changes should be left out.</summary>
    public bool ShouldGiveUp(long now, bool hasLeader) => now - _startedAt >= (hasLeader ? Limit : LimitWithoutLeader);

    /// <summary>Begins again with a quarter of the changes that could not be sent in time. Returns false if they are few already.</summary>
    public bool TryShorten(long now, int sentBytes)
    {
        var sent = Math.Min(_maxBytes, (uint)sentBytes);
        if (sent <= ReducedBytes)
            return false;
        _maxBytes = Math.Max(ReducedBytes, sent / 4);
        Begin(now);
        return true;
    }

    /// <summary>Lowers <see cref="Bytes"/> after the first timeout, because the link may be too slow. Returns false at any other failure.</summary>
    public bool TryReadLess(long now)
    {
        if (_isReduced || now - _startedAt < LimitWithoutLeader)
            return false;
        (_isReduced, Bytes) = (true, Math.Min(ReducedBytes, _maxBytes));
        return true;
    }

    /// <summary>Raises a lowered <see cref="Bytes"/> if a result lacks changes since <see cref="SinceRevision"/>. Returns true if it has.</summary>
    /// <param name="body">Body of a <see cref="ReadHistoryCommand"/> result.</param>
    public bool TryReadMore(ReadOnlySpan<byte> body)
    {
        if (Bytes == _maxBytes || ReadHistoryCommand.SinceOf(body) <= SinceRevision)
            return false;
        Bytes = Math.Min(4 * Bytes, _maxBytes);
        return true;
    }
}
