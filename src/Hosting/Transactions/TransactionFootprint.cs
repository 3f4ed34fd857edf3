using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Hosting.Transactions;

/// <summary>The keys and ranges that an attempt of a transaction has used. The next attempt will probably use the same.</summary>
internal sealed class TransactionFootprint
{
    public List<ReadOnlyMemory<byte>> Reads { get; init; } = [];

    /// <summary>Ranges that were read.</summary>
    public List<KeyRange> Ranges { get; init; } = [];

    public List<ReadOnlyMemory<byte>> Writes { get; init; } = [];

    /// <summary>
    /// Returns the keys of each partition, by its index. The order is that in which transactions wait for their votes, which prevents deadlocks.
    /// </summary>
    public List<(int Partition, KeyCover Reads, KeyCover Writes)> Divide(IKeyRouter router)
    {
        var (reads, writes) = (ByRoute(Reads), ByRoute(Writes));
        var ranges = Ranges.ConvertAll(static range => (range.From, range.End.IsEmpty ? KeyCover.NoEnd : range.End));
        return
        [
            .. Enumerable.Range(0, router.Partitions).Select(index => (Index: index, Route: router.RouteOfPartition(index)))
                .Where(p => ranges.Count > 0 || reads.Contains(p.Route) || writes.Contains(p.Route))
                .OrderBy(static p => (p.Route.Group, p.Route.Partition))
                .Select(p => (p.Index, KeyCover.Of(reads[p.Route].Concat(ranges)), KeyCover.Of(writes[p.Route]))),
        ];

        ILookup<PartitionRoute, (ReadOnlyMemory<byte>, ReadOnlyMemory<byte>)> ByRoute(List<ReadOnlyMemory<byte>> keys) =>
            keys.ToLookup(key => router.RouteOf(router.HashOf(key.Span)), static key => (key, key));
    }
}
