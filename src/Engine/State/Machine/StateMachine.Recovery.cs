using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Partitions;

namespace RaftKv.Engine.State.Machine;

/// <content>Jumps of revisions: a raise, and the recovery of a stopped group from its only replica.</content>
public sealed partial class StateMachine
{
    /// <summary>Upper bound of the revisions that the group has given, including those of dropped partitions.</summary>
    public ulong MaxRevision => Applied.Index + _partitions.MaxOffset;

    /// <summary>Revision that all partitions have reached; 0 if the group has never raised its revisions.</summary>
    public ulong RaisedRevision => Applied.Index + _partitions.LeastOffset ?? 0;

    /// <summary>
    /// Continues at a log index above <see cref="MaxRevision"/>. All partitions then have the index as their revision: with its earlier
    /// offset, the revisions of a restored partition would double. All locks, leases and deliveries end, because the lost replicas may have given
    /// them to others.
    /// </summary>
    public void SkipTo(ulong index)
    {
        Invariant.That(index > MaxRevision, $"group {State.Group}: index {index} is not above revision {MaxRevision}");
        _partitions.ClearOffsets(State, index);
        using var result = new PooledBuffer();
        _context.Begin(index, _time, mayWrite: true, result);
        _context.Locks.EndAll();
        foreach (var partition in Level >= RevisionClock.Level ? _partitions.All.Keys : [])
            _context.Guards.EndTokensBelow(partition, index, index);
        State.CompleteEntry(Applied with { Index = index });
    }

    private void ShowRaisedRevisions(ulong index)
    {
        var before = _partitions.All;
        _partitions.SetLeastOffset(_context.PartitionWriter.RaisedOffset);
        foreach (var partition in before.Values.OrderBy(p => p.Number))
            History.OnRaised(index, partition, _partitions.Raise(partition).Offset);
    }
}
