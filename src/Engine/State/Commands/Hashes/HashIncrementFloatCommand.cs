using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Hashes;

/// <summary>
/// Adds to a field with a decimal number, like Redis HINCRBYFLOAT. An absent field counts as 0.
/// Result: Ok and the text of the new value, NotAFloat (value or delta) or Overflow.
/// Body: key (length, bytes), field (length, bytes), delta as text (the rest).
/// </summary>
public readonly ref struct HashIncrementFloatCommand : IRecordCommand<HashIncrementFloatCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<HashIncrementFloatCommand>(
            CommandKind.HashIncrementFloat, CommandTraits.InBatch | CommandTraits.ChangesSeveral) with
        {
            EstimateCost = static (records, body) => TryRead(body, out var command) ? records.GetChangeCost(command.Key, 1) : 0,
        };

    /// <summary>Longest value that is read as a number, as in Redis.</summary>
    private const int MaxLength = 5 << 10;

    public ReadOnlySpan<byte> Key { get; private init; }

    public ReadOnlySpan<byte> Field { get; private init; }

    /// <summary>Number to add, as decimal text.</summary>
    public ReadOnlySpan<byte> Delta { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> field, ReadOnlySpan<byte> delta)
    {
        into.WriteEnvelope(CommandKind.HashIncrementFloat);
        into.WriteBytes(key);
        into.WriteBytes(field);
        into.Write(delta);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out HashIncrementFloatCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadBytes(out var key) || !reader.TryReadBytes(out var field))
            return false;
        command = new HashIncrementFloatCommand { Key = key, Field = field, Delta = reader.Rest };
        return true;
    }

    void ICommand<HashIncrementFloatCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.HIncrByFloat);
        var hash = context.CollectionWriter;
        if (!hash.TryOpen(Key, ValueKind.Hash))
            return;
        Span<byte> text = stackalloc byte[Numbers.MaxFloatLength];
        var written = 0;
        var status = context.Collection.GetLength(Field) >= MaxLength
            ? ResultStatus.NotAFloat
            : Numbers.Add(context.Collection.TryGet(Field, out var old) ? old : "0"u8, Delta, text, out written);
        if (status == ResultStatus.Ok)
        {
            hash.Put(Field, text[..written]);
            if (!hash.Save(Key))
                return;
        }

        context.Reply.Write(status);
        context.Reply.Buffer.Write(text[..written]);
    }
}
