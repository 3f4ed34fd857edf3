using System.Collections.Concurrent;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Faster;

/// <summary>Estimates the memory of the indexes that only open snapshots and frozen states still need. Thread-safe.</summary>
internal sealed class FrozenIndexes
{
    private readonly ConcurrentDictionary<long, List<(LogUsage Usage, long CopiedBefore, long Bytes)>> _open = new(concurrencyLevel: 1, capacity: 1);

    public long Bytes =>
        _open.IsEmpty ? 0 : _open.Sum(open => open.Value.Sum(index => Math.Min(index.Bytes, index.Usage.CopiedIndexBytes - index.CopiedBefore)));

    public void Add(long ticket, List<StoreSpace> spaces) =>
        _open[ticket] = spaces.ConvertAll(space => (space.Usage, space.Usage.CopiedIndexBytes, space.Usage.IndexBytes));

    public void Remove(long ticket) => _open.TryRemove(ticket, out _);
}
