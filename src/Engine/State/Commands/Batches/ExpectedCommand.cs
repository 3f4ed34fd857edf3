using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Batches;

/// <summary>
/// A command of a script, with the result that the script has seen. An all-or-nothing batch of these takes effect only if the script would have
/// seen the same at this place in the log.
/// Result: Ok if the prediction is met. The inner command's result if a quota or a guard refuses it. Otherwise ConditionFailed.
/// Body: <see cref="Prediction"/>, then kind (1) and body of the inner command.
/// </summary>
public static class ExpectedCommand
{
    /// <summary>The records that a batch of such commands may access, unless it is a vote. Its number of commands is limited as usual.</summary>
    public const int AccessCeiling = 4 * CommandLimits.AccessCeiling;

    /// <summary>First feature level with that ceiling, <see cref="OrderTimeCommand"/> and <see cref="NumberMessagesCommand"/>.</summary>
    public const int OrderLevel = 6;

    /// <summary>Appends a command to <paramref name="into"/> that wraps an encoded one.</summary>
    public static void Encode(PooledBuffer into, Prediction prediction, ReadOnlySpan<byte> command)
    {
        into.WriteEnvelope(CommandKind.Expected);
        prediction.Write(into);
        into.WriteByte((byte)CommandEnvelope.Kind(command));
        into.Write(command[CommandEnvelope.Size..]);
    }

    /// <summary>True for the commands of Redis' data types. Unless its key is a lock, such a command changes only state that can be staged.</summary>
    public static bool Allows(CommandKind kind) => kind
        is CommandKind.Get or CommandKind.GetAny or CommandKind.GetDelete or CommandKind.GetExpire or CommandKind.Put or CommandKind.Append
        or CommandKind.SetRange or CommandKind.Increment or CommandKind.IncrementFloat or CommandKind.HyperLogLogAdd or CommandKind.HyperLogLogMerge
        or CommandKind.Delete or CommandKind.Expire or CommandKind.Rename or CommandKind.Scan or CommandKind.Count or CommandKind.KeyAt
        or CommandKind.ElementPut or CommandKind.ElementRemove or CommandKind.ElementGet or CommandKind.ElementScan or CommandKind.ElementRandom
        or CommandKind.HashIncrement or CommandKind.HashIncrementFloat
        or CommandKind.SetPop or CommandKind.SetMove or CommandKind.SetCombine or CommandKind.SetStore
        or (>= CommandKind.ListPush and <= CommandKind.ListFind) or (>= CommandKind.SortedSetAdd and <= CommandKind.SortedSetCombine)
        or (>= CommandKind.StreamAdd and < CommandKind.StreamImport);

    /// <summary>True for an encoded batch whose first command is of this kind.</summary>
    internal static bool BeginsBatch(ReadOnlySpan<byte> command) =>
        CommandEnvelope.Kind(command) == CommandKind.Batch && BatchCommand.TryRead(command[CommandEnvelope.Size..], out var batch)
        && batch.Commands is var commands && BatchCommand.TryReadCommand(ref commands, out var kind, out _) && kind == CommandKind.Expected;

    /// <param name="find">Returns the definition of a kind.</param>
    internal static CommandDefinition Define(Func<CommandKind, CommandDefinition?> find) => new(
        CommandKind.Expected, CommandTraits.InBatch | CommandTraits.Query | CommandTraits.ChangesSeveral,
        (context, body) => body.Length > Prediction.Size && (CommandKind)body[Prediction.Size] is var kind && Allows(kind)
            && TryApply(context, Prediction.Read(body), find(kind)!, body[(Prediction.Size + 1)..]));

    /// <summary>Runs a command of a script, in a rehearsal or in its commit. A write to a lock ends as WrongKind.</summary>
    internal static void Run(CommandContext context, CommandDefinition command, ReadOnlySpan<byte> body)
    {
        var start = context.Reply.BeginCommand();
        context.Reply.ShowsExpiry = false;
        foreach (var key in command.Traits.HasFlag(CommandTraits.ReadOnly) ? default : command.ReadKeys!(body))
        {
            // The second lookup makes a vote hold the key.
            if (key.Length <= CommandLimits.KeyCeiling && context.Locks.IsLock(key) && context.Keys.TryGetListed(key, out _))
                context.Reply.Refuse(ResultStatus.WrongKind);
        }

        if (!context.Reply.IsRefused && !command.Apply!(context, body))
            context.Reply.Write(ResultStatus.Malformed);
        context.Reply.EndCommand(start);
    }

    private static bool TryApply(CommandContext context, Prediction expected, CommandDefinition command, ReadOnlySpan<byte> body)
    {
        if (expected.Time <= 0 || !(context.MayWrite || command.Traits.HasFlag(CommandTraits.ReadOnly)))
            return false;
        var (result, start) = (context.Reply.Buffer, context.Reply.Buffer.Length);
        if (context.Level >= OrderLevel && !context.Staged.IsActive)
            context.Meter.MaxAccesses = AccessCeiling;
        context.ScriptTime = expected.Time;
        Run(context, command, body);
        context.ScriptTime = 0;
        if (context.Reply.CheckLength() && (ResultStatus)result.Span[start] is ResultStatus.QuotaExceeded or ResultStatus.StaleToken)
            return true;
        var isMet = !context.Meter.IsExceeded && expected.IsMet(context, start);
        result.SetLength(start);
        return context.Reply.Write(isMet ? ResultStatus.Ok : ResultStatus.ConditionFailed);
    }
}
