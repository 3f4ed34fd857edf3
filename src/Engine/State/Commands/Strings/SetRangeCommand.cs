using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Strings;

/// <summary>
/// Overwrites part of a value and fills a gap with zeros, like Redis SETRANGE. The key keeps its expiry time. An empty range
/// changes nothing and creates no key.
/// Result: Ok and the length, or TooLarge.
/// Body: offset (8), key (length, bytes), bytes (the rest).
/// </summary>
public readonly ref struct SetRangeCommand : IRecordCommand<SetRangeCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<SetRangeCommand>(CommandKind.SetRange, CommandTraits.InBatch) with
        {
            EstimateCost = static (records, body) => TryRead(body, out var command)
                ? Math.Max(records.GetLength(command.Key), (long)Math.Min(command.Offset, (ulong)CommandLimits.ValueCeiling)) : 0,
            EstimateMinimum = static body => TryRead(body, out var command) ? (command.WrittenBytes, 0) : default,
        };

    public ReadOnlySpan<byte> Key { get; private init; }

    public ulong Offset { get; private init; }

    public ReadOnlySpan<byte> Bytes { get; private init; }

    /// <summary>
    /// Bytes that the command writes at least. A command that would make the value too long is refused, and writes nothing.
    /// </summary>
    private long WrittenBytes
    {
        get
        {
            var length = Math.Min(Offset, uint.MaxValue) + (ulong)Bytes.Length;
            return Bytes.IsEmpty || length > CommandLimits.ValueCeiling ? 0 : Key.Length + (long)length;
        }
    }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, ulong offset, ReadOnlySpan<byte> bytes)
    {
        into.WriteEnvelope(CommandKind.SetRange);
        into.WriteUInt64(offset);
        into.WriteBytes(key);
        into.Write(bytes);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out SetRangeCommand command)
    {
        var reader = new ByteReader(body);
        ReadOnlySpan<byte> key = default;
        var read = reader.TryReadUInt64(out var offset) && reader.TryReadBytes(out key);
        command = new SetRangeCommand { Key = key, Offset = offset, Bytes = reader.Rest };
        return read;
    }

    void ICommand<SetRangeCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.SetRange);
        var value = context.Scratch;
        value.Clear();
        if (context.Reply.RefusesSize(Key.Length, 0))
            return;
        context.Keys.TryRead(Key, ValueKind.Bytes, value, out var before);
        if (Bytes.IsEmpty)
        {
            context.Reply.WriteNumber(value.Length);
            return;
        }
        // Limits the offset first, so that the sum cannot overflow.
        if (context.Reply.RefusesSize(0, (long)Math.Min(Offset, uint.MaxValue) + Bytes.Length))
            return;
        var (length, offset) = (value.Length, (int)Offset);
        if (offset + Bytes.Length > length)
        {
            value.SetLength(offset + Bytes.Length);
            value.WritableSpan[length..].Clear();
        }
        Bytes.CopyTo(value.WritableSpan[offset..]);
        context.Keys.Write(Key, ValueKind.Bytes, Expiry.Keep, before, value.Span);
        context.Reply.WriteNumber(value.Length);
    }
}
