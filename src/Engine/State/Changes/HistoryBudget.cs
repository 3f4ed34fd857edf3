namespace RaftKv.Engine.State.Changes;

/// <summary>
/// Memory budget for the change histories of a shard. A single partition may use all of it until others claim their equal share. Used by
/// the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: the histories never use more than the limit (<c>WatchCommandTests</c>).
/// Invariant: a history within its equal share never loses changes because of the other histories (<c>WatchCommandTests</c>).
/// </remarks>
/// <param name="bytes">The first limit, in bytes.</param>
public sealed class HistoryBudget(long bytes)
{
    private readonly List<PartitionHistory> _histories = [];
    private long _limit = bytes;

    /// <summary>Bytes in use.</summary>
    public long Used { get; private set; }

    /// <summary>True once a watch has read one of the histories.</summary>
    public bool IsWatched { get; internal set; }

    /// <summary>True if a watch has read one of the histories in the node's previous run. It may come back for them.</summary>
    public bool WasWatched { get; internal set; }

    internal bool IsHalfFree => Used <= _limit / 2;

    /// <summary>Changes the limit. If more is in use, the histories above their equal share lose their oldest changes.</summary>
    public void SetLimit(long limit)
    {
        _limit = limit;
        for (var i = 0; i < _histories.Count && Used > limit; i++)
        {
            while (Used > limit && _histories[i].Bytes > limit / _histories.Count)
                _histories[i].DropOldest();
        }
    }

    internal void Add(PartitionHistory history)
    {
        history.Place = _histories.Count;
        _histories.Add(history);
    }

    // Fills the gap with the last history, so that removing all histories of a group is quick.
    internal void Remove(PartitionHistory history)
    {
        var last = _histories[^1];
        _histories[history.Place] = last;
        last.Place = history.Place;
        _histories.RemoveAt(_histories.Count - 1);
    }

    /// <summary>
    /// Reserves memory for a history, and drops the oldest changes of the largest history if necessary, first of this one. Returns false if
    /// the others do not exceed their share.
    /// </summary>
    internal bool TryReserve(PartitionHistory history, long more)
    {
        while (Used + more > _limit)
        {
            var share = _limit / _histories.Count;
            var isGreedy = history.Bytes > 0 && history.Bytes + more > share;
            var largest = isGreedy ? history : _histories.MaxBy(h => h.Bytes)!;
            if (!isGreedy && largest.Bytes <= share)
                return false;
            largest.DropOldest();
        }

        Used += more;
        return true;
    }

    internal void Release(long less) => Used -= less;
}
