using RaftKv.Consensus.Groups;

namespace RaftKv.Redis.Execution;

/// <summary>
/// The chains of a connection that has only writes in flight. A write with a limit for its result, or in a shared request, may be undone
/// and repeated, so all later writes to its partition are chained behind it. Other partitions have other keys, and need no order with it. Used by its
/// connection only.
/// </summary>
/// <remarks>Invariant: all chains belong to one layout of partitions, so two writes on a key are never in different chains.</remarks>
internal sealed class PartitionChains(ResultLimits limits)
{
    private readonly Dictionary<uint, OperationChain> _chains = [];
    private readonly List<OperationChain> _reused = [];

    // Null if no further write can join the chains.
    private KeyLayout? _layout;

    public bool IsEmpty => _chains.Count == 0;

    /// <summary>Ends all chains. No operation may be in flight.</summary>
    public void Clear() => _chains.Clear();

    /// <summary>Records the chain of the first write that may be repeated.</summary>
    public void AddFirst(RespOperation write)
    {
        _layout = write.Router?.Layout;
        if (!TryFindPartition(write, out var partition))
            _layout = null;
        _chains.Add(partition, write.Place.Chain!);
    }

    /// <summary>Gives a write behind others its place. False if it has to wait for them.</summary>
    /// <param name="needsChain">True if the write may share a request.</param>
    public bool TryAdd(RespOperation write, bool needsChain)
    {
        var partition = 0u;
        if ((!IsEmpty && !TryFindPartition(write, out partition)) || !limits.TryChoose(write, isRead: false, out var limit))
            return false;
        if (_chains.TryGetValue(partition, out var chain))
        {
            write.Place = chain.Append(limit, isRead: false);
        }
        else if (limit > 0 || needsChain)
        {
            while (_reused.Count <= _chains.Count)
                _reused.Add(new OperationChain());
            write.Place = _reused[_chains.Count].Begin(limit);
            if (IsEmpty)
                AddFirst(write);
            else
                _chains.Add(partition, write.Place.Chain!);
        }

        return true;
    }

    /// <summary>False if the write cannot be chained, or a split may have separated its keys or changed the layout.</summary>
    private bool TryFindPartition(RespOperation write, out uint partition)
    {
        partition = 0;
        if (_layout is null || !write.CanBeChained || write.IsTransaction || write.Router is not { } router)
            return false;
        partition = router.RouteOf(write.KeyHash).Partition;
        // The layout is read after the route, because another thread can publish a split at any time.
        return ReferenceEquals(router.Layout, _layout) && (write.HasSingleHash || partition == write.Route.Partition);
    }
}
