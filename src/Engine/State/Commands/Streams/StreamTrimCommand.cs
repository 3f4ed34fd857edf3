using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Streams;

namespace RaftKv.Engine.State.Commands.Streams;

/// <summary>
/// Removes the oldest entries of a stream, like Redis XTRIM.
/// Result: Ok and the number of removed entries.
/// Body: <see cref="StreamTrim"/>, key (the rest).
/// </summary>
public readonly ref struct StreamTrimCommand : IRecordCommand<StreamTrimCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<StreamTrimCommand>(
        CommandKind.StreamTrim, CommandTraits.InBatch | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace) with
    {
        EstimateCost = static (records, body) => TryRead(body, out var command) ? records.OfTrim(command.Key, command.Trim) : 0,
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    private StreamTrim Trim { get; init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, StreamTrim trim)
    {
        into.WriteEnvelope(CommandKind.StreamTrim);
        trim.Write(into);
        into.Write(key);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out StreamTrimCommand command)
    {
        var reader = new ByteReader(body);
        var isRead = StreamTrim.TryRead(ref reader, out var trim);
        command = new StreamTrimCommand { Trim = trim, Key = reader.Rest };
        return isRead;
    }

    void ICommand<StreamTrimCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.XTrim);
        if (!OpenStream.TryOpen(context, Key, out var stream))
            return;
        var changes = new StreamChanges(context, stream);
        var head = stream.ReadHead();
        var removed = changes.Trim(Trim, ref head);
        if (removed > 0)
            changes.PutHead(head);
        if (changes.Save(CeilingKind.TrimmedEntries))
            context.Reply.WriteNumber(removed);
    }
}
