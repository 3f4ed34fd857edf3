namespace RaftKv.Redis.Execution;

/// <summary>Progress of a <see cref="RespOperation"/>. A command with several steps passes the stages once for each step.</summary>
internal enum OperationStage
{
    /// <summary>Waits for <see cref="PendingOperations.Submit"/>.</summary>
    Prepared,

    /// <summary>Waits for a shard, which owns its buffers, or for other nodes.</summary>
    InFlight,

    /// <summary>Waits until its reply is written.</summary>
    Done,
}
