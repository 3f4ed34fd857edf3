namespace RaftKv.Engine.State.Transactions;

/// <summary>State of a transaction in one group. Persisted in results: numbers never change.</summary>
public enum TransactionOutcome : byte
{
    /// <summary>The group has voted for the transaction, which has not ended here.</summary>
    Prepared = 0,

    Committed = 1,

    /// <summary>
    /// The transaction is aborted and will never commit: the group has voted against it, its vote was cancelled, or it was ended.
    /// </summary>
    Aborted = 2,

    /// <summary>The session of the vote was evicted. The group cannot vote any more and holds no keys for the transaction.</summary>
    Forgotten = 3,

    /// <summary>The vote waits for its keys, or its sequence number is too far ahead to be cancelled yet. Ask again.</summary>
    NotSettled = 4,
}
