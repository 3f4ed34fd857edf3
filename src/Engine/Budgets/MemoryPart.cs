namespace RaftKv.Engine.Budgets;

/// <summary>The uses of a node's memory. Their names appear in lower case in metrics and in the status of a node.</summary>
public enum MemoryPart
{
    /// <summary>Data: the indexes of all keys and elements.</summary>
    Indexes,

    /// <summary>Data: the outcomes of recent writes, for retries.</summary>
    Sessions,

    /// <summary>Work: the table and the buffers of the write-ahead log.</summary>
    Log,

    /// <summary>Work: buffers of connections, frames of peers, waiting writes, and results that callers have not acknowledged.</summary>
    Requests,

    /// <summary>Work: the changes since earlier backups, and the buffers of restores.</summary>
    Backups,

    /// <summary>Cache: the latest records of the stores.</summary>
    Pages,

    /// <summary>Cache: the latest log entries.</summary>
    Entries,

    /// <summary>Cache: the latest changes, for watches.</summary>
    History,

    /// <summary>Cache: large buffers that wait for their next use. All nodes of a process share them.</summary>
    Pools,
}
