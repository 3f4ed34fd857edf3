using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Keys;

/// <summary>
/// Counts the live keys of a range, except locks, one page at a time. It reads only the index in memory.
/// Result: as of a scan, but without the items. A query can set bit 2 of the flags if no counted key has an expiry time.
/// Body: flags (1; bit 0: plain values only, bit 1: from is exclusive), from and exclusive end (each length, bytes; an empty end means none).
/// </summary>
public readonly ref struct CountRangeCommand : ICommand<CountRangeCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.For<CountRangeCommand>(CommandKind.CountRange, CommandTraits.ReadOnly | CommandTraits.Query) with
        {
            ForClients = CommandDefinition.IsWellFormed<CountRangeCommand>,
        };

    private const byte ValuesOnlyFlag = 1;
    private const byte ExclusiveFlag = 2;

    private byte Flags { get; init; }

    internal ReadOnlySpan<byte> From { get; private init; }

    internal ReadOnlySpan<byte> End { get; private init; }

    internal bool IsExclusive => (Flags & ExclusiveFlag) != 0;

    internal bool ValuesOnly => (Flags & ValuesOnlyFlag) != 0;

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> from, bool exclusive, ReadOnlySpan<byte> end, bool valuesOnly)
    {
        into.WriteEnvelope(CommandKind.CountRange);
        into.WriteByte((byte)((valuesOnly ? ValuesOnlyFlag : 0) | (exclusive ? ExclusiveFlag : 0)));
        into.WriteBytes(from);
        into.WriteBytes(end);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out CountRangeCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadByte(out var flags) || !reader.TryReadBytes(out var from) || !reader.TryReadBytes(out var end))
            return false;
        command = new CountRangeCommand { Flags = flags, From = from, End = end };
        return flags <= (ValuesOnlyFlag | ExclusiveFlag) && reader.AtEnd;
    }

    void ICommand<CountRangeCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(Math.Max(From.Length, End.Length), 0))
            return;
        var (key, next) = (context.KeyScratch, context.NextKey);
        key.Clear();
        key.Write(From);
        var (tally, visited, hasMore) = (new KeyTally(context.Time, ValuesOnly), 0, false);
        while (context.Keys.TryListNextKey(key.Span, visited > 0 || IsExclusive, next, out var listed)
            && (End.IsEmpty || next.Span.SequenceCompareTo(End) < 0))
        {
            hasMore = visited++ == ScanCommand.MaxVisited || context.Meter.ReadBytes >= ScanCommand.MaxVisitedBytes;
            if (hasMore || !context.Keys.CountListed(next.Span))
                break;
            tally.Add(listed);
            (key, next) = (next, key);
        }

        context.Reply.Write(ResultStatus.Ok);
        // Replicas of all versions must write the same result for an entry.
        WritePage(context.Reply.Buffer, tally.Count, !tally.HasExpiring && !context.MayWrite, hasMore ? key.Span : []);
    }

    /// <summary>Writes the body of a result. The last page has an empty cursor.</summary>
    internal static void WritePage(PooledBuffer result, uint count, bool isLasting, ReadOnlySpan<byte> cursor)
    {
        result.WriteByte((byte)((cursor.IsEmpty ? 0 : 1) | (isLasting ? 4 : 0)));
        result.WriteUInt32(count);
        result.WriteBytes(cursor);
    }
}
