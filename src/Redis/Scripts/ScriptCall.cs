using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Scripts;

/// <summary>An encoded command of the state machine that a script has run, and that its commit repeats.</summary>
internal sealed class ScriptCall(int job, byte[] command, int database, RequestKeys address)
{
    /// <summary>The place of its job in the attempt.</summary>
    public int Job => job;

    public byte[] Command { get; set; } = command;

    /// <summary>The command with its dates in the log time of its group.</summary>
    public byte[] Rehearsed { get; set; } = command;

    public int Database => database;

    public RequestKeys Address => address;

    public bool IsWrite { get; } = !CommandEnvelope.Kind(command).IsReadOnly();

    public CommandKeys Keys => CommandTable.ReadKeys(CommandEnvelope.Kind(Command), Command.AsSpan(CommandEnvelope.Size));

    /// <summary>False for a read of all keys, such as SCAN.</summary>
    public bool HasKeys => !Keys.IsEmpty;

    /// <summary>True if a split has separated its keys since the call was made.</summary>
    public bool AreKeysApart => new RequestKeys(address.Router) is var keys && !CommandSink.TryAddKeys(Command, ref keys);

    /// <summary>True if the result may depend on an earlier write of the attempt.</summary>
    public bool FollowsWrite { get; set; }

    /// <summary>True for a listing that needs the positions or the revisions of written keys. Only the commit knows these.</summary>
    public bool IsUnpredictable =>
        FollowsWrite && (CommandEnvelope.Kind(Command) == CommandKind.KeyAt || (TryReadScan(out var scan) && !scan.NamesOnly));

    /// <summary>True if the script or a later step of its command may use the key's expiry time.</summary>
    public bool ShowsExpiry { get; init; }

    /// <summary>True if the script sees the key's expiry time as a date, as with PEXPIRETIME.</summary>
    public bool ShowsDate { get; init; }

    public Prediction Prediction { get; set; }

    /// <summary>False for a command that the script has not called, and that gives its TIME or its messages a place among the commits.</summary>
    public bool IsPredicted => CommandEnvelope.Kind(Command) is not (CommandKind.OrderTime or CommandKind.NumberMessages);

    /// <summary>True if the script has not seen the result, and only relies on it being no error.</summary>
    public bool IsAssumed => IsPredicted && Prediction.Digest == 0;

    /// <summary>The earlier read that this one repeats without a write between them; null if there is none.</summary>
    public ScriptCall? Original { get; set; }

    /// <summary>The latest batch that has this call or a repetition of it.</summary>
    public ScriptBatch? CheckedBy { get; set; }

    /// <summary>False if a key is in another partition or database than the given ones.</summary>
    public bool TryAddKeys(ref RequestKeys keys) => address.Router == keys.Router
        && (address.HaveSingleHash ? keys.TryAdd(address.Hash!.Value) : HasKeys ? CommandSink.TryAddKeys(Command, ref keys) : keys.TryAddAll());

    /// <summary>Returns the call that numbers messages in the partition of this write.</summary>
    public ScriptCall NumberMessages(int count) => new(job, MessageNumbers.Encode(count, Command)!, database, address);

    public bool TryReadScan(out ScanCommand scan)
    {
        scan = default;
        return CommandEnvelope.Kind(Command) == CommandKind.Scan && ScanCommand.TryRead(Command.AsSpan(CommandEnvelope.Size), out scan);
    }
}
