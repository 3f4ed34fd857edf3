using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Lists;

/// <summary>
/// Moves the element at one end of a list to an end of another list, or of the same, like Redis LMOVE.
/// Result: NotFound if the source is absent. Otherwise Ok and the value.
/// Body: end of the source (1), end of the target (1), source (length, bytes), target (the rest).
/// </summary>
public readonly ref struct ListMoveCommand : ICommand<ListMoveCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.For<ListMoveCommand>(CommandKind.ListMove,
            CommandTraits.LeadsToRemoval | CommandTraits.InBatch | CommandTraits.ChangesSeveral) with
        {
            ReadKeys = static body => TryRead(body, out var command) ? new CommandKeys(command.From, command.To) : default,
            EstimateCost = static (records, body) => TryRead(body, out var command) ? command.EstimateCost(records) : 0,
        };

    public ReadOnlySpan<byte> From { get; private init; }

    public ReadOnlySpan<byte> To { get; private init; }

    public ListEnd FromEnd { get; private init; }

    public ListEnd ToEnd { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> from, ListEnd fromEnd, ReadOnlySpan<byte> to, ListEnd toEnd)
    {
        into.WriteEnvelope(CommandKind.ListMove);
        into.WriteByte((byte)fromEnd);
        into.WriteByte((byte)toEnd);
        into.WriteBytes(from);
        into.Write(to);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out ListMoveCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!ListOperands.TryReadEnd(ref reader, out var fromEnd) || !ListOperands.TryReadEnd(ref reader, out var toEnd)
            || !reader.TryReadBytes(out var from))
            return false;
        command = new ListMoveCommand { From = from, To = reader.Rest, FromEnd = fromEnd, ToEnd = toEnd };
        return true;
    }

    void ICommand<ListMoveCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(ToEnd.PushEvent(), From.SequenceEqual(To) ? FromEnd.PopEvent() : null);
        if (!ListEditor.TryOpen(context, From, out var list))
            return;
        if (!context.Collection.TryGetAt(FromEnd.IndexFrom(0, list.Count), out _, out var found))
        {
            context.Reply.Write(ResultStatus.NotFound);
            return;
        }

        var value = context.Scratch;
        value.Clear();
        value.Write(found);
        var removedBytes = list.Count == 1 ? From.Length + context.Collection.Bytes : 0;
        if ((From.SequenceEqual(To) ? TryRotate(list, value.Span) : TryMove(context, removedBytes, value.Span))
            && context.Reply.Write(ResultStatus.Ok))
            context.Reply.Buffer.Write(value.Span);
    }

    private bool TryRotate(ListEditor list, ReadOnlySpan<byte> value)
    {
        list.Drop(FromEnd, 1);
        return TryPush(list, value);
    }

    /// <summary>The target is written first. Nothing refuses the removal afterwards but a ceiling, which undoes the entry.</summary>
    private bool TryMove(CommandContext context, long removedBytes, ReadOnlySpan<byte> value)
    {
        context.Quota.WillMoveRecords(context.Collection.Head is null ? 0 : 1);
        if (!ListEditor.TryOpen(context, To, out var target) || !context.Keys.GuardsAllow(From))
            return false;
        context.Quota.WillMoveElement(sizeof(ulong) + value.Length, removedBytes, hasTarget: target.Count > 0);
        if (!TryPush(target, value) || !ListEditor.TryOpen(context, From, out var source))
            return false;
        context.Cause.Set(FromEnd.PopEvent());
        source.Drop(FromEnd, 1);
        return source.Save(From);
    }

    private bool TryPush(ListEditor target, ReadOnlySpan<byte> value)
    {
        target.MakeRoom(ToEnd, 1);
        target.Put(0, value, isCopy: true);
        return target.Save(To);
    }

    private long EstimateCost(StoredRecords records) =>
        records.GetListCost(From, 1) + records.GetWrittenLength(From, 1, CommandLimits.ValueCeiling) + records.GetChangeCost(To, 1);
}
