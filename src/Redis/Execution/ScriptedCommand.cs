namespace RaftKv.Redis.Execution;

/// <summary>
/// A script, or an EXEC with scripts. It sends its own requests. Its <see cref="RespOperation"/> reaches no group: like a read, it keeps the
/// place and the memory of the reply, and can be deferred.
/// </summary>
internal abstract class ScriptedCommand : SteppedCommand
{
    /// <summary>Memory of the copied arguments, bytes.</summary>
    public abstract long ArgumentBytes { get; }

    protected sealed override bool IsExclusive => false;

    /// <summary>Starts the command, which ends with <see cref="PendingOperations.OnCompleted"/>.</summary>
    public abstract void Submit(RespOperation operation, PendingOperations pending);

    /// <summary>Charges the tenant for the work, and publishes the messages. Called once, also if the client is gone.</summary>
    public abstract void Finish(RespSession session);
}
