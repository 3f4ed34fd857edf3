using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Streams;

namespace RaftKv.Engine.State.Commands.Streams;

/// <summary>
/// Reads entries of a stream, like Redis XRANGE and XREAD. With <see cref="StreamRange.None"/> it only describes the stream.
/// Result: <see cref="StreamPage"/>, or NotFound if it was skipped (<see cref="OpenStream.TrySkip"/>).
/// Body: <see cref="StreamRange"/> (16, 16, 8), whether the last entry comes first (1), maximum bytes (4), whether it may be skipped (1),
/// key (the rest).
/// </summary>
public readonly ref struct StreamRangeCommand : IRecordCommand<StreamRangeCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<StreamRangeCommand>(
        CommandKind.StreamRange, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
    {
        ForClients = CommandDefinition.IsWellFormed<StreamRangeCommand>,
        EstimateCost = static (records, body) => TryRead(body, out var command)
            ? records.OfRead(command.Key, records.Count(command.Key, StreamNames.Entries, command.Range), command.MaxBytes) : 0,
    };

    /// <summary>Maximum bytes of a command that returns its whole range, or ends as LimitExceeded.</summary>
    public const uint Whole = uint.MaxValue;

    public ReadOnlySpan<byte> Key { get; private init; }

    private StreamRange Range { get; init; }

    private bool IsDescending { get; init; }

    private uint MaxBytes { get; init; }

    private bool CanSkip { get; init; }

    /// <summary>
    /// Appends the command to <paramref name="into"/>. Unless <paramref name="maxBytes"/> is <see cref="Whole"/>, the page ends after so many
    /// bytes, or outside scripts before it would exceed a ceiling. It has at least one entry.
    /// </summary>
    public static void Encode(
        PooledBuffer into, ReadOnlySpan<byte> key, StreamRange range, uint maxBytes = Whole, bool isDescending = false, bool canSkip = false)
    {
        into.WriteEnvelope(CommandKind.StreamRange);
        into.WriteRange(range);
        into.WriteFlag(isDescending);
        into.WriteUInt32(maxBytes);
        into.WriteFlag(canSkip);
        into.Write(key);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out StreamRangeCommand command)
    {
        var reader = new ByteReader(body);
        var isRead = reader.TryReadRange(out var range) & reader.TryReadFlag(out var isDescending) & reader.TryReadUInt32(out var maxBytes)
            & reader.TryReadFlag(out var canSkip);
        command = new StreamRangeCommand { Range = range, IsDescending = isDescending, MaxBytes = maxBytes, CanSkip = canSkip, Key = reader.Rest };
        return isRead;
    }

    void ICommand<StreamRangeCommand>.Apply(CommandContext context)
    {
        if (!OpenStream.TryOpen(context, Key, out var stream) || (CanSkip && stream.TrySkip()))
            return;
        var (body, result) = (context.Collection.WriteResult(stream.Entries.Count), context.Reply.Buffer);
        stream.WriteHead();
        var (entries, start, read) = (stream.Find(StreamNames.Entries, Range), result.Length, 0L);
        var count = entries.Take(Range.MaxCount).Count;
        if (MaxBytes == Whole)
            stream.Expect(count);
        while (read < count && (MaxBytes == Whole || stream.HasRoom(start, MaxBytes))
            && stream.TryWriteEntryAt(IsDescending ? entries.End - 1 - read : entries.Start + read, out _))
            read++;
        if (read < entries.Count)
            CollectionResult.SetHasMore(result.WritableSpan[body..]);
    }
}
