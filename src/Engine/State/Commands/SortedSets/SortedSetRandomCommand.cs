using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.SortedSets;

/// <summary>
/// Returns random members, like Redis ZRANDMEMBER. The sender draws the seed, because all replicas must get the same result.
/// Result: <see cref="CollectionResult"/> with a <see cref="MemberList"/>.
/// Body: count (8; positive: up to so many different members, negative: exactly so many, which may repeat), seed (8), key (the rest).
/// </summary>
public readonly ref struct SortedSetRandomCommand : IRecordCommand<SortedSetRandomCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<SortedSetRandomCommand>(
        CommandKind.SortedSetRandom, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
    {
        EstimateCost = static (records, body) => TryRead(body, out var command)
            ? records.GetAverageLength(command.Key, command.CountDraws(records.FindHead(command.Key)?.Count ?? 1)) : 0,
    };

    public ReadOnlySpan<byte> Key { get; private init; }

    public long Count { get; private init; }

    public long Seed { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, long count, long seed)
    {
        into.WriteEnvelope(CommandKind.SortedSetRandom);
        into.WriteInt64(count);
        into.WriteInt64(seed);
        into.Write(key);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out SortedSetRandomCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadInt64(out var count) || !reader.TryReadInt64(out var seed))
            return false;
        command = new SortedSetRandomCommand { Count = count, Seed = seed, Key = reader.Rest };
        return true;
    }

    void ICommand<SortedSetRandomCommand>.Apply(CommandContext context)
    {
        if (!QueueMembers.TryOpen(context, Key))
            return;
        var set = new SortedSetReader(context);
        var draws = set.Count == 0 ? 0 : CountDraws(set.Count);
        if (SortedSetCost.Refuses(context, draws))
            return;
        context.Collection.WriteResult(set.Count);
        foreach (var index in RandomPositions.Draw(Count < 0 ? -draws : draws, set.Count, Seed))
        {
            if (!set.TryGetAt(set.Count + index, out var member, out var score))
                return;
            MemberList.Write(context.Reply.Buffer, member, score);
        }
    }

    private long CountDraws(long size) => Count < 0 ? -Math.Max(Count, -CommandLimits.AccessCeiling) : Math.Min(Count, size);
}
