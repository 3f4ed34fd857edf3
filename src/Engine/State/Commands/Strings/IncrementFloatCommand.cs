using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Strings;

/// <summary>
/// Adds to a decimal number, like Redis INCRBYFLOAT. An absent key counts as 0. The key keeps its expiry time.
/// Result: Ok and the text of the new value, NotAFloat (value or delta) or Overflow.
/// Body: key (length, bytes), delta as text (the rest).
/// </summary>
public readonly ref struct IncrementFloatCommand : IRecordCommand<IncrementFloatCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<IncrementFloatCommand>(CommandKind.IncrementFloat, CommandTraits.InBatch);

    public ReadOnlySpan<byte> Key { get; private init; }

    /// <summary>Number to add, as decimal text.</summary>
    public ReadOnlySpan<byte> Delta { get; private init; }

    /// <summary>
    /// Appends the command to <paramref name="into"/>. The delta stays text, so that 0.1 means one tenth and not the nearest
    /// double.
    /// </summary>
    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> delta)
    {
        into.WriteEnvelope(CommandKind.IncrementFloat);
        into.WriteBytes(key);
        into.Write(delta);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out IncrementFloatCommand command)
    {
        var reader = new ByteReader(body);
        var read = reader.TryReadBytes(out var key);
        command = new IncrementFloatCommand { Key = key, Delta = reader.Rest };
        return read;
    }

    void ICommand<IncrementFloatCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.IncrByFloat);
        if (context.Reply.RefusesSize(Key.Length, 0))
            return;
        context.Scratch.Clear();
        var existed = context.Keys.TryRead(Key, ValueKind.Bytes, context.Scratch, out var before);
        Span<byte> text = stackalloc byte[Numbers.MaxFloatLength];
        var status = Numbers.Add(existed ? context.Scratch.Span : "0"u8, Delta, text, out var written);
        if (status == ResultStatus.Ok)
            context.Keys.Write(Key, ValueKind.Bytes, Expiry.Keep, before, text[..written]);
        context.Reply.Write(status);
        context.Reply.Buffer.Write(text[..written]);
    }
}
