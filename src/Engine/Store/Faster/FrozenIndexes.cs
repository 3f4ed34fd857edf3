using System.Collections.Concurrent;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Faster;

/// <summary>Estimates the memory of the indexes that only open snapshots and frozen states still need. Thread-safe.</summary>
internal sealed class FrozenIndexes
{
    private readonly ConcurrentDictionary<long, List<(LogUsage Usage, long CopiedBefore, long Bytes)>> _open = new(concurrencyLevel: 1, capacity: 1);
    private readonly ConcurrentDictionary<long, List<FrozenAddresses>> _snapshots = new(concurrencyLevel: 1, capacity: 1);

    public long Bytes => StateBytes + (_snapshots.IsEmpty ? 0 : _snapshots.SelectMany(open => open.Value).Sum(addresses => addresses.Bytes));

    /// <summary>A node that several frozen states share counts once.</summary>
    private long StateBytes => _open.IsEmpty ? 0 : _open.SelectMany(open => open.Value)
        .Where(index => index.Usage.CopiedIndexBytes > index.CopiedBefore)
        .GroupBy(index => index.Usage)
        .Sum(space => Math.Min(space.Sum(index => index.Bytes), space.Key.CopiedIndexBytes - space.Min(index => index.CopiedBefore)));

    public void Add(long ticket, List<StoreSpace> spaces) =>
        _open[ticket] = spaces.ConvertAll(space => (space.Usage, space.Usage.CopiedIndexBytes, space.Usage.IndexBytes));

    public void Add(long ticket, List<FrozenAddresses> snapshot) => _snapshots[ticket] = snapshot;

    public void Remove(long ticket)
    {
        _open.TryRemove(ticket, out _);
        _snapshots.TryRemove(ticket, out _);
    }
}
