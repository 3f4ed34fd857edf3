using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Keys;

/// <summary>
/// Writes a value that <see cref="GetAnyCommand"/> has read, with its kind.
/// Result: Ok; WrongKind if the kind does not allow commands for any key at the group's feature level.
/// Body: kind of the value (1), expiry (not Keep), key (length, bytes), value (the rest).
/// </summary>
public readonly ref struct PutAnyCommand : IRecordCommand<PutAnyCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<PutAnyCommand>(CommandKind.PutAny, CommandTraits.InBatch | CommandTraits.ChangesSeveral) with
        {
            EstimateCost = static (records, body) =>
                TryRead(body, out var command) && command.Kind.HasElements() && command.Value is [_, .. var elements]
                && ElementList.TryCount(elements, out var count) ? records.GetChangeCost(command.Key, count) : 0,
            FindExpiry = static _ => 1,
        };

    public ReadOnlySpan<byte> Key { get; private init; }

    public ValueKind Kind { get; private init; }

    public ReadOnlySpan<byte> Value { get; private init; }

    public Expiry Expiry { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, ValueKind kind, ReadOnlySpan<byte> value, Expiry expiry = default)
    {
        into.WriteEnvelope(CommandKind.PutAny);
        into.WriteByte((byte)kind);
        expiry.Write(into);
        into.WriteBytes(key);
        into.Write(value);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out PutAnyCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadByte(out var kind) || !Expiry.TryRead(ref reader, out var expiry) || expiry.Mode == ExpiryMode.Keep
            || !reader.TryReadBytes(out var key))
            return false;
        command = new PutAnyCommand { Key = key, Kind = (ValueKind)kind, Value = reader.Rest, Expiry = expiry };
        return true;
    }

    void ICommand<PutAnyCommand>.Apply(CommandContext context)
    {
        context.Cause.SetWithExpiry(KeyEvent.Write, Expiry);
        if (context.Reply.RefusesSize(Key.Length, Value.Length))
            return;
        if (!Kind.AllowsKeyCommands(context.Level))
            context.Reply.Refuse(ResultStatus.WrongKind);
        else if (!Kind.HasElements())
            context.Keys.Write(Key, Kind, Expiry, default, Value);
        else if (!context.CollectionWriter.Replace(Key, Kind, Expiry, default, Value))
            return;
        context.Reply.Write(ResultStatus.Ok);
    }
}
