using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Lets coordinators and movers use the groups of a <see cref="ShardFixture"/>.</summary>
internal sealed class ShardExecutor(ShardFixture node) : IOperationExecutor
{
    /// <summary>Returns true for an operation that gets lost. The test may complete it.</summary>
    public Func<Operation, bool>? IsLost { get; set; }

    public long Now => node.Now;

    private NodeTransactions Transactions => field ??= new NodeTransactions(this);

    public void Submit(Operation operation)
    {
        if (operation.TryPassToRouter())
            return;
        if (operation.IsTransaction)
        {
            Transactions.Run(operation);
            return;
        }

        // Timers are reads of the meta group, which the shard does not have.
        if (operation.Group == NodeConfiguration.MetaGroup)
            operation.Route = new PartitionRoute(1, 0);
        operation.Begin(this);
        if (IsLost?.Invoke(operation) != true)
            node.Shard.Inbox.Post(operation);
    }

    public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
    {
        (found, header) = (false, default);
        return false;
    }

    public GroupTime TimeOf(uint group) => default;

    public bool IsLeaderReachable(uint group) => true;
}
