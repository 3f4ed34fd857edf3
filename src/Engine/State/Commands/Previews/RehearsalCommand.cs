using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Previews;

/// <summary>
/// A query that predicts a result for a script: it runs commands on the staged state at a given time, and forgets their changes. Guards and the
/// quota are left to the commit. Without commands it returns the records of its keys, so that the caller can run commands on these itself.
/// Result: Ok, the result of the last command, its <see cref="Prediction"/>. Without commands: Ok, a <see cref="KeyCopy"/> for each key.
/// Body: log time (8), most records of a copy (4), all keys (length, then length and bytes of each), commands (length, then kind (1) and body).
/// </summary>
/// <remarks>Invariant: the state, its hash and the change history stay as they are (<c>RehearsalTests</c>).</remarks>
public readonly ref struct RehearsalCommand
{
    private long Time { get; init; }

    private uint MaxRecords { get; init; }

    private ByteReader Keys { get; init; }

    private ByteReader Commands { get; init; }

    /// <summary>Appends a rehearsal without commands to <paramref name="into"/>. <see cref="PreviewCommand.Add"/> adds them.</summary>
    public static void Encode(PooledBuffer into, long time, IEnumerable<byte[]> keys, uint maxRecords = 0)
    {
        using var list = new PooledBuffer();
        foreach (var key in keys)
            list.WriteBytes(key);
        into.WriteEnvelope(CommandKind.Rehearsal);
        into.WriteInt64(time);
        into.WriteUInt32(maxRecords);
        into.WriteBytes(list.Span);
    }

    /// <param name="find">Returns the definition of a kind.</param>
    internal static CommandDefinition Define(Func<CommandKind, CommandDefinition?> find) => new(
        CommandKind.Rehearsal, CommandTraits.ReadOnly | CommandTraits.Query,
        (context, body) => !context.MayWrite && TryRead(body, out var command) && command.Apply(context, find))
    {
        ReadKeys = static body => TryRead(body, out var command) ? new CommandKeys(command.Keys) : default,
        EstimateCost = (records, body) => TryRead(body, out var command) ? command.EstimateCost(records, find) : 0,
    };

    private static bool TryRead(ReadOnlySpan<byte> body, out RehearsalCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadInt64(out var time) || time <= 0 || !reader.TryReadUInt32(out var maxRecords) || !reader.TryReadBytes(out var keys))
            return false;
        command = new RehearsalCommand { Time = time, MaxRecords = maxRecords, Keys = new ByteReader(keys), Commands = reader };
        var isValid = command.Keys.TryCountBytes(out _);
        while (isValid && !reader.AtEnd)
            isValid = reader.TryReadBytes(out var part) && !part.IsEmpty && ExpectedCommand.Allows((CommandKind)part[0]);
        return isValid;
    }

    private bool Apply(CommandContext context, Func<CommandKind, CommandDefinition?> find)
    {
        context.Reply.Write(ResultStatus.Ok);
        if (Commands.AtEnd)
        {
            for (var keys = Keys; keys.TryReadBytes(out var key);)
                KeyCopy.Write(context, key, MaxRecords);
            return true;
        }

        var (result, start) = (context.Reply.Buffer, context.Reply.Buffer.Length);
        context.BeginPreview(Time);
        context.ScriptTime = Time;
        try
        {
            for (var commands = Commands; context.Reply.CheckLength() && commands.TryReadBytes(out var part);)
            {
                result.SetLength(start);
                ExpectedCommand.Run(context, find((CommandKind)part[0])!, part[1..]);
            }

            if (context.Reply.CheckLength())
                Prediction.Of(context, start).Write(result);
        }
        finally
        {
            context.EndPreview();
        }

        return true;
    }

    private long EstimateCost(StoredRecords records, Func<CommandKind, CommandDefinition?> find)
    {
        var cost = KeyCopy.MaxBytesOf(MaxRecords);
        for (var commands = Commands; cost < CommandLimits.ReadCeiling && commands.TryReadBytes(out var part);)
            cost += find((CommandKind)part[0])!.EstimateCost?.Invoke(records, part[1..]) ?? 0;
        return cost;
    }
}
