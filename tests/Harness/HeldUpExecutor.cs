using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Tests.Harness;

/// <summary>Delays some operations until an action has completed.</summary>
/// <param name="inner">Executes the operations.</param>
public sealed class HeldUpExecutor(IOperationExecutor inner) : IOperationExecutor
{
    /// <summary>Returns the action that must complete before an operation; null for none.</summary>
    public Func<Operation, Func<Task>?>? Before { get; set; }

    public long Now => inner.Now;

    public int FeatureLevel => inner.FeatureLevel;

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

        if (Before?.Invoke(operation) is not { } before)
        {
            inner.Submit(operation);
            return;
        }

        _ = Task.Run(async () =>
        {
            await before();
            inner.Submit(operation);
        });
    }

    public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header) =>
        inner.TryReadLocal(route, key, value, out found, out header);

    public bool IsLeaderReachable(uint group) => inner.IsLeaderReachable(group);

    public GroupTime TimeOf(uint group) => inner.TimeOf(group);
}
