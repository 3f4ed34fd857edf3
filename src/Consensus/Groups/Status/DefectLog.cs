using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.State;

namespace RaftKv.Consensus.Groups.Status;

/// <summary>Logs entries and reads that failed because of a defect. Thread-safe.</summary>
internal sealed partial class DefectLog(ILogger logger)
{
    /// <summary>Logs that a group has halted at an entry.</summary>
    public void OnHalted(uint group, ApplyHalt halt, Exception defect)
    {
        if (defect is UnknownCommandException)
        {
            LogUnknownCommand(defect.Message);
            return;
        }

        LogHalted(defect, group, halt.Index, halt.Term, halt.Kind);
        if (halt.IsTainted)
            LogTainted(group);
    }

    /// <summary>Logs that the history of a replica differs from the others.</summary>
    public void OnDiverged(DivergenceException divergence) => LogDiverged(divergence.Message);

    /// <summary>Logs that a replica needs the state of its leader.</summary>
    public void OnStateRequested(DivergenceException cause) => LogStateRequested(cause.Message);

    /// <summary>Logs that a group has passed the entry at which it had halted, or has a sound state again.</summary>
    public void OnResumed(uint group, ApplyHalt halt)
    {
        if (halt.StateRequest == StateRequest.None)
            LogResumed(group, halt.Index);
        else
            LogStateReplaced(group);
    }

    /// <summary>Logs a read that failed because of a defect.</summary>
    public void OnQuery(uint group, Exception defect) => LogQueryDefect(defect, group);

    /// <summary>Logs a peer's snapshot that cannot be read.</summary>
    public void OnSnapshot(uint group, ulong peer, string problem) => LogSnapshot(group, peer, problem);

    [LoggerMessage(50, LogLevel.Error, "group {group}: node {peer} sends a snapshot that cannot be used: {problem}")]
    private partial void LogSnapshot(uint group, ulong peer, string problem);

    [LoggerMessage(51, LogLevel.Error,
        "group {group} halts at entry {index} of term {term} ({kind}): a defect prevents the entry from being applied. "
            + "Other groups continue. If all replicas have halted, 'raftkv group skip' skips the entry")]
    private partial void LogHalted(Exception defect, uint group, ulong index, ulong term, string kind);

    [LoggerMessage(52, LogLevel.Error, "{sentence}. Other groups continue")]
    private partial void LogDiverged(string sentence);

    [LoggerMessage(53, LogLevel.Error,
        "group {group}: the halted entry could not be rolled back; until this node is restarted, its shard takes no checkpoints "
            + "and the group serves no requests here")]
    private partial void LogTainted(uint group);

    [LoggerMessage(54, LogLevel.Error, "group {group}: a read failed because of a defect")]
    private partial void LogQueryDefect(Exception defect, uint group);

    [LoggerMessage(55, LogLevel.Warning, "group {group} continues behind entry {index}, at which it had halted")]
    private partial void LogResumed(uint group, ulong index);

    [LoggerMessage(56, LogLevel.Error, "{sentence}. Other groups continue")]
    private partial void LogUnknownCommand(string sentence);

    [LoggerMessage(57, LogLevel.Error, "{sentence}. Other nodes serve the group meanwhile, if their data is sound")]
    private partial void LogStateRequested(string sentence);

    [LoggerMessage(58, LogLevel.Information, "group {group} has a sound state on this node again: the leader has sent it")]
    private partial void LogStateReplaced(uint group);
}
