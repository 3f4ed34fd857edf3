using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.SortedSets;

/// <summary>
/// Lists or counts a range of members, like Redis ZRANGE and ZCOUNT.
/// Result: <see cref="CollectionResult"/> with a <see cref="MemberPage"/>.
/// Body: whether scores are needed (1), MaxCount (4), MaxBytes (4), <see cref="MemberRange"/>, key (the rest).
/// </summary>
public readonly ref struct SortedSetRangeCommand : IRecordCommand<SortedSetRangeCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<SortedSetRangeCommand>(
        CommandKind.SortedSetRange, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
    {
        ForClients = CommandDefinition.IsWellFormed<SortedSetRangeCommand>,
        EstimateCost = static (records, body) => TryRead(body, out var command) ? command.EstimateCost(records) : 0,
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    public MemberRange Range { get; private init; }

    /// <summary>Number of members after which the page ends. With 0 the command only counts.</summary>
    public uint MaxCount { get; internal init; }

    /// <summary>Bytes after which the page ends. They do not prevent the first member.</summary>
    public uint MaxBytes { get; private init; }

    /// <summary>False if the scores may be 0. A range in byte order then reads nothing from disk.</summary>
    public bool NeedsScores { get; private init; }

    public static void Encode(
        PooledBuffer into, ReadOnlySpan<byte> key, scoped in MemberRange range, uint maxCount = uint.MaxValue, uint maxBytes = uint.MaxValue,
        bool needsScores = true)
    {
        into.WriteEnvelope(CommandKind.SortedSetRange);
        into.WriteByte(needsScores ? (byte)1 : (byte)0);
        into.WriteUInt32(maxCount);
        into.WriteUInt32(maxBytes);
        range.Write(into);
        into.Write(key);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out SortedSetRangeCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadByte(out var needsScores) || needsScores > 1 || !reader.TryReadUInt32(out var maxCount)
            || !reader.TryReadUInt32(out var maxBytes) || !MemberRange.TryRead(ref reader, out var range))
            return false;
        command = new SortedSetRangeCommand
        {
            Key = reader.Rest, Range = range, MaxCount = maxCount, MaxBytes = maxBytes, NeedsScores = needsScores == 1,
        };
        return true;
    }

    void ICommand<SortedSetRangeCommand>.Apply(CommandContext context) => Apply(context);

    internal void Apply(CommandContext context)
    {
        if (!QueueMembers.TryOpen(context, Key))
            return;
        var (set, result) = (new SortedSetReader(context), context.Reply.Buffer);
        var (first, matches) = set.Find(Range);
        var count = Math.Min(matches, MaxCount);
        if (MaxBytes == uint.MaxValue && SortedSetCost.Refuses(context, count))
            return;
        var (position, step) = Range.Descending ? (first + matches - 1, -1) : (first, 1);
        var (index, rank) = count > 0 && Range.IsByScore && set.TryGetAt(position, out _, out var best)
            ? (set.IndexAt(position, Range.Descending), set.RankOf(best, Range.Descending)) : (0, 0);
        var body = context.Collection.WriteResult(set.Count);
        result.WriteInt64(matches);
        result.WriteInt64(index);
        result.WriteInt64(rank);
        var (start, listed) = (result.Length, 0L);
        for (; listed < count && (listed == 0 || result.Length - start < MaxBytes); listed++)
        {
            if (!set.TryGetAt(position + (listed * step), out var member, out var score, NeedsScores))
                return;
            MemberList.Write(result, member, score);
        }

        if (listed < matches)
            CollectionResult.SetHasMore(result.WritableSpan[body..]);
    }

    internal long EstimateCost(StoredRecords records) => Math.Min(
        SortedSetCost.OfReading(records, Key, Math.Min(SortedSetCost.CountMembers(records, Key, Range).Selected, MaxCount)),
        MaxBytes + SortedSetCost.OfReading(records, Key, 1));
}
