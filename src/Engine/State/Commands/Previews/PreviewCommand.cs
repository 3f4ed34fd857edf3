using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Previews;

/// <summary>
/// A query that runs commands of one collection on the staged state, and forgets their changes. A client's transaction reads its own writes with
/// it. Guards and the quota are left to the commit.
/// Result: that of the last command, or of the first one that ends as neither Ok nor NotFound. Its revision is that of the stored key, or 0.
/// Body: key (length, bytes), at least one command on this key alone (length, then kind (1) and body).
/// </summary>
/// <remarks>Invariant: the state, its hash and the change history stay as they are (<c>PreviewCommandTests</c>).</remarks>
public readonly ref struct PreviewCommand
{
    /// <summary>The commands that can be previewed. None of them changes anything outside of the staged state, unless its key is a lock.</summary>
    private static readonly Dictionary<CommandKind, CommandDefinition> Allowed = new[]
    {
        DeleteCommand.Definition, ExpireCommand.Definition, ElementGetCommand.Definition, ElementScanCommand.Definition,
        ListPushCommand.Definition, ListPopCommand.Definition, ListRangeCommand.Definition,
        SortedSetAddCommand.Definition, SortedSetRemoveCommand.Definition, SortedSetRemoveRangeCommand.Definition,
        SortedSetGetCommand.Definition, SortedSetRangeCommand.Definition, StreamAddCommand.Definition, StreamRangeCommand.Definition,
    }.ToDictionary(definition => definition.Kind);

    internal static CommandDefinition Definition { get; } = new(CommandKind.Preview, CommandTraits.ReadOnly | CommandTraits.Query, TryApply)
    {
        ForClients = CheckOperands,
        ReadKeys = static body => TryRead(body, out var command) ? new CommandKeys(command.Key) : default,
        EstimateCost = static (records, body) => TryRead(body, out var command) ? command.EstimateCost(records) : 0,
    };

    private ReadOnlySpan<byte> Key { get; init; }

    private ByteReader Commands { get; init; }

    /// <summary>Appends a preview without commands to <paramref name="into"/>. <see cref="Add"/> must add at least one.</summary>
    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key)
    {
        into.WriteEnvelope(CommandKind.Preview);
        into.WriteBytes(key);
    }

    /// <summary>Adds an encoded command to the preview at the end of <paramref name="into"/>.</summary>
    public static void Add(PooledBuffer into, ReadOnlySpan<byte> command)
    {
        into.WriteLength(1 + command.Length - CommandEnvelope.Size);
        into.WriteByte((byte)CommandEnvelope.Kind(command));
        into.Write(command[CommandEnvelope.Size..]);
    }

    private static bool TryRead(ReadOnlySpan<byte> body, out PreviewCommand command)
    {
        var reader = new ByteReader(body);
        var isValid = reader.TryReadBytes(out var key) && !reader.AtEnd;
        command = new PreviewCommand { Key = key, Commands = reader };
        while (isValid && !reader.AtEnd)
            isValid = reader.TryReadBytes(out var part) && IsAllowed(part, key);
        return isValid;
    }

    private static bool IsAllowed(ReadOnlySpan<byte> part, ReadOnlySpan<byte> key)
    {
        if (part.IsEmpty || !Allowed.TryGetValue((CommandKind)part[0], out var definition))
            return false;
        var keys = definition.ReadKeys!(part[1..]).GetEnumerator();
        return keys.MoveNext() && keys.Current.SequenceEqual(key) && !keys.MoveNext();
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        if (context.MayWrite || !TryRead(body, out var command))
            return false;
        if (context.Reply.RefusesSize(command.Key.Length, 0))
            return true;
        if (context.Locks.IsLock(command.Key))
            return context.Reply.Write(ResultStatus.WrongKind);
        context.BeginPreview(context.Time);
        try
        {
            command.Run(context);
        }
        finally
        {
            context.EndPreview();
        }

        return true;
    }

    private void Run(CommandContext context)
    {
        context.Keys.TryGetHeader(Key, out var stored);
        var (result, start) = (context.Reply.Buffer, context.Reply.Buffer.Length);
        for (var commands = Commands; commands.TryReadBytes(out var part);)
        {
            result.SetLength(start);
            context.Reply.BeginCommand();
            Allowed[(CommandKind)part[0]].Apply!(context, part[1..]);
            context.Reply.EndCommand(start);
            if (!context.Reply.CheckLength() || (ResultStatus)result.Span[start] is not (ResultStatus.Ok or ResultStatus.NotFound))
                return;
        }

        BinaryPrimitives.WriteUInt64LittleEndian(result.WritableSpan[(start + 1)..], stored.Revision);
    }

    private long EstimateCost(StoredRecords records)
    {
        var cost = 0L;
        for (var commands = Commands; cost < CommandLimits.ReadCeiling && commands.TryReadBytes(out var part);)
            cost += Allowed[(CommandKind)part[0]].EstimateCost?.Invoke(records, part[1..]) ?? 0;
        return cost;
    }

    private static bool CheckOperands(ref OperandCheck check, ReadOnlySpan<byte> body)
    {
        var isValid = TryRead(body, out var command);
        for (var commands = command.Commands; isValid && commands.TryReadBytes(out var part);)
            isValid = check.Count(1) && Allowed[(CommandKind)part[0]].ForClients?.Invoke(ref check, part[1..]) is true;
        return isValid;
    }
}
