using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Tests.Harness;

/// <summary>
/// A node without consensus that has the meta group and some data groups in memory, each with its own log. Operations complete at once.
/// </summary>
/// <param name="groups">Number of data groups.</param>
/// <param name="historyBytes">Memory of each group for the latest changes.</param>
public sealed class SeparateGroups(int groups, long historyBytes = 1 << 20) : IOperationExecutor, IDisposable
{
    private readonly MemoryExecutor[] _groups =
        [.. Enumerable.Range(0, groups + 1).Select(group => new MemoryExecutor(group: (uint)group, historyBytes: historyBytes))];

    /// <summary>
    /// Number of operations after which the requesting node has stopped, so that further ones have no effect; null for never.
    /// </summary>
    public int? StopsAfter { get; set; }

    public long Now => _groups[0].Now;

    public int FeatureLevel => _groups[0].FeatureLevel;

    public bool SupportsChains => _groups[0].SupportsChains;

    private NodeTransactions Transactions => field ??= new NodeTransactions(this);

    /// <summary>Returns a group.</summary>
    public MemoryExecutor this[uint group] => _groups[group];

    public bool IsLeaderReachable(uint group) => StopsAfter is null;

    public GroupTime TimeOf(uint group) => group < _groups.Length ? _groups[group].TimeOf(group) : default;

    public void Submit(Operation operation)
    {
        if (operation.TryPassToRouter())
            return;
        if (operation.IsTransaction)
        {
            Transactions.Run(operation);
            return;
        }

        if (StopsAfter is { } left)
        {
            if (left == 0)
            {
                operation.Begin(this);
                operation.Complete(OperationStatus.Unavailable, new(RefusalKind.Other, "the node stops"));
                return;
            }

            StopsAfter = left - 1;
        }

        _groups[operation.Route == PartitionRoute.Unknown ? 0 : operation.Route.Group].Submit(operation);
    }

    public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
    {
        (found, header) = (false, default);
        return StopsAfter is null && route != PartitionRoute.Unknown && _groups[route.Group].TryReadLocal(route, key, value, out found, out header);
    }

    /// <summary>Appends entries to a group's log.</summary>
    public void Lengthen(uint group, int entries)
    {
        for (var i = 0; i < entries; i++)
            _groups[group].Expire(0);
    }

    /// <summary>Moves a partition. Returns null if it was not moved.</summary>
    public async Task<PartitionMoveRecord?> SendAsync(PartitionMoveRecord move, ulong order)
    {
        var ended = new TaskCompletionSource<MoveOutcome>(TaskCreationOptions.RunContinuationsAsynchronously);
        var mover = new PartitionMover(this, move, order, 64 << 20, (_, outcome) => ended.TrySetResult(outcome));
        mover.Start();
        return await ended.Task == MoveOutcome.Moved ? move with { To = mover.To, ReleasedTransfer = mover.TransferNumber } : null;
    }

    public void Dispose()
    {
        foreach (var group in _groups)
            group.Dispose();
    }
}
