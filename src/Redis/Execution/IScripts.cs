using RaftKv.Consensus.Groups;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>The scripts of a server, as connections use them. Thread-safe.</summary>
internal interface IScripts
{
    /// <summary>First byte of a question to other nodes about their scripts. No published message begins with it.</summary>
    const byte Mark = 1;

    /// <summary>True if a command can run behind the client's unanswered scripts, without waiting for their replies.</summary>
    bool CanFollow(RespSession session, RespCommand command);

    /// <summary>Returns the plan of a <see cref="ScriptedCommand"/> for a script or a command that follows one, or an error.</summary>
    ReplyPlan Plan(RespSession session, RespCommand command, RespArguments arguments);

    /// <summary>False while the connection must pause for the compilation of its queued scripts.</summary>
    bool TryPrepareExec(RespSession session);

    /// <summary>Like <see cref="Plan"/>, for the queue of an EXEC.</summary>
    ReplyPlan PlanExec(RespSession session, List<(RespCommand Command, byte[][] Arguments)> queued, WatchedRevision[] watched);

    /// <summary>Returns the number and the memory of the scripts that this node keeps for the client's tenant.</summary>
    (int Count, long Bytes) MeasureCache(RespSession session);

    /// <summary>Answers another node that loads, flushes or searches scripts.</summary>
    byte[] Answer(ReadOnlySpan<byte> question);
}

/// <summary>A key with the revision that WATCH has read.</summary>
internal readonly record struct WatchedRevision(IKeyRouter Keys, byte[] Key, ulong Revision);
