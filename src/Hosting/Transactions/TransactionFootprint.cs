using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Transactions;
using Interval = (System.ReadOnlyMemory<byte> First, System.ReadOnlyMemory<byte> Last);

namespace RaftKv.Hosting.Transactions;

/// <summary>The keys and ranges that an attempt of a transaction has used. The next attempt will probably use the same.</summary>
internal sealed class TransactionFootprint
{
    public List<ReadOnlyMemory<byte>> Reads { get; init; } = [];

    /// <summary>Ranges that were scanned. The next attempt may stop at another key, so they are whole.</summary>
    public List<KeyRange> Ranges { get; init; } = [];

    public List<ReadOnlyMemory<byte>> Writes { get; init; } = [];

    /// <summary>The footprints in several databases, each with its router. If there are any, they replace the other properties.</summary>
    public List<(IKeyRouter Router, TransactionFootprint Footprint)> Databases { get; init; } = [];

    /// <summary>
    /// Returns the keys of each partition, by its index. The order is that in which transactions wait for their votes, which prevents deadlocks.
    /// </summary>
    public List<(int Partition, KeyCover Reads, KeyCover Writes)> Divide(IKeyRouter router)
    {
        var byTag = Ranges.ToLookup(RangeRead.HasOneTag, static range => (range.From, range.End.IsEmpty ? KeyCover.NoEnd : range.End));
        var reads = ByRoute(Reads.Select(static key => (key, key)).Concat(byTag[true]));
        var writes = ByRoute(Writes.Select(static key => (key, key)));
        var ranges = byTag[false].ToList();
        return
        [
            .. Enumerable.Range(0, router.Partitions).Select(index => (Index: index, Route: router.RouteOfPartition(index)))
                .Where(p => ranges.Count > 0 || reads.Contains(p.Route) || writes.Contains(p.Route))
                .OrderBy(static p => (p.Route.Group, p.Route.Partition))
                .Select(p => (p.Index, KeyCover.Of(reads[p.Route].Concat(ranges)), KeyCover.Of(writes[p.Route]))),
        ];

        ILookup<PartitionRoute, Interval> ByRoute(IEnumerable<Interval> intervals) =>
            intervals.ToLookup(interval => router.RouteOf(router.HashOf(interval.First.Span)));
    }
}
