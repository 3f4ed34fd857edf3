namespace RaftKv.Redis.Execution;

/// <summary>
/// Base class of commands that may need several operations, one after the other. An object holds the state of one command. Each step reuses the
/// <see cref="RespOperation"/> of the first: the command encodes and addresses it anew, and the connection submits it.
/// Invariant: no later command of the connection changes the keys that a step reads, or misses the step's writes (RespSplitTests).
/// </summary>
internal abstract class SteppedCommand
{
    private static readonly ReplyFormat OnStepEnded = static (RespSession s, RespOperation operation, in ReplyPlan plan, ref ResultCursor results) =>
        plan.Steps!.Continue(s, operation, ref results);

    /// <summary>Memory that the command keeps between its steps, bytes.</summary>
    public virtual long Bytes => 0;

    /// <summary>The plan of a step.</summary>
    protected ReplyPlan Plan => new() { Write = OnStepEnded, Steps = this, IsExclusive = IsExclusive };

    /// <summary>False if later commands of the same kind, reads or writes, may begin before the last step has ended.</summary>
    protected virtual bool IsExclusive => true;

    /// <summary>Like <see cref="Continue"/>, for a step that had no effect because its partition was split.</summary>
    public virtual bool ContinueAfterSplit(RespSession session, RespOperation operation) => SeparatedKeys.Refuse(session, operation);

    /// <summary>Handles the results of a step. Returns true if it has written the reply, false if the operation holds the next step.</summary>
    protected abstract bool Continue(RespSession session, RespOperation operation, ref ResultCursor results);
}
