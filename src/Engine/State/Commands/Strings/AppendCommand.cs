using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Strings;

/// <summary>
/// Appends bytes to a value, or creates it. The key keeps its expiry time.
/// Result: Ok and the new length, or TooLarge.
/// Body: key (length, bytes), suffix (the rest).
/// </summary>
public readonly ref struct AppendCommand : IRecordCommand<AppendCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<AppendCommand>(CommandKind.Append, CommandTraits.InBatch) with
    {
        EstimateMinimum = static body => TryRead(body, out var command) ? (command.Key.Length + (long)command.Suffix.Length, 0) : default,
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    public ReadOnlySpan<byte> Suffix { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> suffix)
    {
        into.WriteEnvelope(CommandKind.Append);
        into.WriteBytes(key);
        into.Write(suffix);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out AppendCommand command)
    {
        var reader = new ByteReader(body);
        var read = reader.TryReadBytes(out var key);
        command = new AppendCommand { Key = key, Suffix = reader.Rest };
        return read;
    }

    void ICommand<AppendCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.Append);
        var value = context.Scratch;
        value.Clear();
        if (context.Reply.RefusesSize(Key.Length, 0))
            return;
        context.Keys.TryRead(Key, ValueKind.Bytes, value, out var before);
        if (context.Reply.RefusesSize(0, (long)value.Length + Suffix.Length))
            return;
        value.Write(Suffix);
        context.Keys.Write(Key, ValueKind.Bytes, Expiry.Keep, before, value.Span);
        context.Reply.WriteNumber(value.Length);
    }
}
