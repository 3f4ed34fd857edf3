namespace RaftKv.Consensus.Groups.Transactions;

/// <summary>
/// Runs the transactions that this node coordinates, and holds the state that they share. That state need not survive
/// the node. Thread-safe.
/// </summary>
/// <param name="executor">The node's entry point for operations.</param>
public sealed class NodeTransactions(IOperationExecutor executor)
{
    /// <summary>Reserves the ids of votes.</summary>
    internal TransactionSessions Sessions { get; init; } = new(executor);

    /// <summary>In a client without data: hands a batch that needs votes to a node. Null in a node.</summary>
    internal Action<Operation>? Forward { get; init; }

    /// <summary>Sends the outcomes of transactions to their groups.</summary>
    internal TransactionEndings Endings { get; } = new(executor);

    /// <summary>Runs a batch that was addressed by <see cref="Operation.AddressTransaction(IKeyRouter)"/>, and completes it once.</summary>
    public void Run(Operation batch)
    {
        if (!batch.Place.HasPredecessor)
        {
            new TransactionCoordinator(executor, this, batch).Start();
            return;
        }

        // A split has separated the keys of a chained operation, and a transaction cannot depend on a predecessor.
        batch.Begin();
        batch.Complete(OperationStatus.Deferred, null);
    }
}
