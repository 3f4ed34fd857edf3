namespace RaftKv.Engine.State.Commands;

/// <summary>Properties that all commands of a kind have, whatever their operands.</summary>
[Flags]
internal enum CommandTraits
{
    /// <summary>The command changes at most one record. It runs for a log entry only, and not in a batch.</summary>
    None = 0,

    /// <summary>Changes nothing.</summary>
    ReadOnly = 1,

    /// <summary>May run as a query: it changes nothing, or it consists of commands that are checked one by one.</summary>
    Query = 2,

    /// <summary>May be part of a batch.</summary>
    InBatch = 4,

    /// <summary>
    /// May change more than one record. The state machine keeps an undo log for it, and readers on other threads retry until it
    /// has ended.
    /// </summary>
    ChangesSeveral = 8,

    /// <summary>Is applied even if the disk is almost full: it frees space, or a client needs it in order to free some.</summary>
    NeedsNoSpace = 16,

    /// <summary>May be sent to a group that does not serve the partition in the envelope.</summary>
    ForAnyPartition = 32,

    /// <summary>
    /// Never waits for a prepared transaction: it uses no user keys, or it skips keys that a transaction holds. Without this
    /// trait a command waits for its declared keys, or for all keys of its partition if it declares none.
    /// </summary>
    IgnoresTransactions = 64,

    /// <summary>May prepare or end transactions, so that requests that wait for a transaction are checked again.</summary>
    ChangesTransactions = 128,

    /// <summary>
    /// Sent by nodes, not by clients. It belongs to no session, does no harm when it is repeated, and is not ordered among a
    /// client's writes.
    /// </summary>
    Internal = 256,

    /// <summary>Not ordered among a client's writes: its caller waits for the result before it sends the next one.</summary>
    Unordered = 512,

    /// <summary>
    /// Not delayed by the fair queue: nodes send it seldom, and locks, transactions or the waiting writes of a moving partition depend on it.
    /// </summary>
    Urgent = 1024,

    /// <summary>
    /// Changes no keys of clients and no transaction; at most it removes expired keys. So a cut before the entry is still the group's state.
    /// Commands without this trait wait during a cut.
    /// </summary>
    KeepsData = 2048,

    /// <summary>
    /// Can enlarge the indexes, but clients need it to get rid of data. Is accepted until a shortage of memory is severe.
    /// </summary>
    LeadsToRemoval = 1 << 13,

    /// <summary>
    /// Is accepted even if memory is short: the number of records stays about the same, or the library bounds it. Commands with
    /// <see cref="NeedsNoSpace"/> or <see cref="Internal"/> are accepted without this trait.
    /// </summary>
    NeedsNoMemory = 1 << 14,

    /// <summary>
    /// Never runs in slices. It accesses few records, and uses memory that the shard's thread shares or that no undo log restores.
    /// </summary>
    RunsAtOnce = 1 << 15,
}
