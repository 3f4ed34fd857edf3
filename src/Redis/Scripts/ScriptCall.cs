using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Redis.Scripts;

/// <summary>An encoded command of the state machine that a script has run, and that its commit repeats.</summary>
internal sealed class ScriptCall(ScriptJob job, byte[] command, int database, RequestKeys address)
{
    public ScriptJob Job => job;

    public byte[] Command { get; set; } = command;

    /// <summary>The command with its dates in the log time of its group.</summary>
    public byte[] Rehearsed { get; set; } = command;

    public int Database => database;

    public RequestKeys Address => address;

    public bool IsWrite { get; } = !CommandEnvelope.Kind(command).IsReadOnly();

    /// <summary>False for a read of all keys, such as SCAN.</summary>
    public bool HasKeys => !CommandTable.ReadKeys(CommandEnvelope.Kind(Command), Command.AsSpan(CommandEnvelope.Size)).IsEmpty;

    /// <summary>True if the result may depend on an earlier write of the attempt.</summary>
    public bool FollowsWrite { get; set; }

    /// <summary>True for a listing that needs the positions or the revisions of written keys. Only the commit knows these.</summary>
    public bool IsUnpredictable =>
        FollowsWrite && (CommandEnvelope.Kind(Command) == CommandKind.KeyAt || (TryReadScan(out var scan) && !scan.NamesOnly));

    /// <summary>True if the script sees the key's expiry time as a date, as with PEXPIRETIME.</summary>
    public bool ShowsDate { get; init; }

    public Prediction Prediction { get; set; }

    /// <summary>True if the script has not seen the result, and only relies on it being no error.</summary>
    public bool IsAssumed => Prediction.Digest == 0;

    public bool TryReadScan(out ScanCommand scan)
    {
        scan = default;
        return CommandEnvelope.Kind(Command) == CommandKind.Scan && ScanCommand.TryRead(Command.AsSpan(CommandEnvelope.Size), out scan);
    }
}

/// <summary>The outcome of a commit. The default value is a success.</summary>
/// <param name="IsRefused">True if the error had no effect, and may concern only one of the jobs.</param>
/// <param name="Mispredicted">A call that had another result than its script has seen. The commit had no effect.</param>
internal readonly record struct CommitOutcome(
    string? Error = null, bool IsRefused = false, ScriptCall? Mispredicted = null, bool HasWatchFailed = false);
