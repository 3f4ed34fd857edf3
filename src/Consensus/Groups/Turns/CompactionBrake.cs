using RaftKv.Consensus.Groups.Clock;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Turns;

/// <summary>
/// Slows down long writes at their leader while compaction is overdue. After such a write, the next one of its partition waits for a time in
/// proportion to it. In the log, a waiting write would hold up the other tenants of its group. Used by the shard's thread.
/// </summary>
/// <remarks>The shard has a turn for each step of compaction, so the end of a wait needs no timer.</remarks>
internal sealed class CompactionBrake(IStateStore store, ShardTime time, Func<uint, bool> leads)
{
    /// <summary>Bytes of a write whose copies the step of compaction after it can pay for.</summary>
    private const int PaidBytes = 32 << 10;

    /// <summary>Nanoseconds that compaction needs for the copies that a written byte causes, if the copied records are short.</summary>
    private const long ByteTime = 64;

    private const long LongestWait = 1_000_000_000;

    // The partitions share the time of compaction.
    private readonly Dictionary<PartitionFlow, long> _waitsUntil = [];

    public bool MustWait(PartitionFlow flow, int length) => Applies(flow, length) && time.Now < _waitsUntil.GetValueOrDefault(flow, long.MinValue);

    public void OnBeginning(PartitionFlow flow, int length)
    {
        if (!Applies(flow, length))
            return;
        foreach (var (other, until) in _waitsUntil)
        {
            if (until <= time.Now)
                _waitsUntil.Remove(other);
        }

        _waitsUntil[flow] = time.Now + Math.Min(LongestWait, length * ByteTime * (_waitsUntil.Count + 1));
    }

    private bool Applies(PartitionFlow flow, int length) => length > PaidBytes && store.IsCompactionOverdue && leads(flow.Group);
}
