namespace RaftKv.Redis.Execution;

/// <summary>Result of <see cref="CommandExecutor.Execute"/>. A command that awaits something is executed again afterwards.</summary>
internal enum CommandProgress
{
    /// <summary>The command is prepared for its group, or is answered after the read of one key.</summary>
    Executed,

    /// <summary>The command has run on this thread, which may have taken any time.</summary>
    ExecutedLocally,

    /// <summary>Earlier commands must be answered first.</summary>
    AwaitsReplies,

    /// <summary><see cref="RespSession.PauseTask"/> must end first.</summary>
    AwaitsPause,

    /// <summary>The command may take too long for a thread that serves sockets.</summary>
    AwaitsPoolThread,
}
