using System.Buffers.Binary;
using System.IO.Hashing;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Hashes;

/// <summary>
/// Returns random fields of a hash, like Redis HRANDFIELD. The sender draws the seed, because all replicas must get the same result.
/// Result: <see cref="CollectionResult"/> with an <see cref="ElementList"/>.
/// Body: count (8; positive: up to so many different fields, negative: exactly so many, which may repeat), seed (8), whether only names are read (1),
/// key (the rest).
/// </summary>
public readonly ref struct HashRandomCommand : IRecordCommand<HashRandomCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<HashRandomCommand>(
            CommandKind.HashRandom, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
        {
            EstimateCost = static (records, body) => TryRead(body, out var command) ? command.EstimateCost(records) : 0,
        };

    public ReadOnlySpan<byte> Key { get; private init; }

    public long Count { get; private init; }

    public long Seed { get; private init; }

    public bool NamesOnly { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, long count, long seed, bool namesOnly)
    {
        into.WriteEnvelope(CommandKind.HashRandom);
        into.WriteInt64(count);
        into.WriteInt64(seed);
        into.WriteByte(namesOnly ? (byte)1 : (byte)0);
        into.Write(key);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out HashRandomCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadInt64(out var count) || !reader.TryReadInt64(out var seed) || !reader.TryReadByte(out var namesOnly) || namesOnly > 1)
            return false;
        command = new HashRandomCommand { Count = count, Seed = seed, NamesOnly = namesOnly == 1, Key = reader.Rest };
        return true;
    }

    void ICommand<HashRandomCommand>.Apply(CommandContext context)
    {
        var (hash, result) = (context.Collection, context.Reply.Buffer);
        if (!hash.TryOpen(Key, ValueKind.Hash))
            return;
        hash.WriteResult();
        var size = hash.Count;
        if (size <= 0)
            return;
        // An element is looked up twice: by its position, and by its name.
        if (Count <= -CommandLimits.AccessCeiling / 2 || Math.Min(Count, size) >= CommandLimits.AccessCeiling / 2)
        {
            context.Meter.Exceed(CeilingKind.Accesses);
            return;
        }

        if (Count >= size)
        {
            hash.WritePage(ElementPage.All with { NamesOnly = NamesOnly }, result);
            return;
        }

        var drawn = context.Staged.Fetched?.Drawn;
        if (drawn is null || !drawn.Remove(Seed, out var names) || names.Count != Math.Abs(Count) || names.Exists(n => hash.GetLength(n) < 0))
            names = hash.GetNamesAt(DrawPositions(size));
        foreach (var name in names)
        {
            var value = ReadOnlySpan<byte>.Empty;
            if (NamesOnly || hash.TryGet(name, out value))
                ElementList.Write(result, name, value);
        }

        if (context.Staged.Fetched is { HasMissing: true } && hash.Head is not null)
            drawn![Seed] = names;
    }

    private long EstimateCost(StoredRecords records) => Count < 0 ? records.GetAverageLength(Key, -Math.Max(Count, -CommandLimits.AccessCeiling))
        : records.GetAverageLength(Key, Math.Min(Count, records.FindHead(Key)?.Count ?? 1));

    private long[] DrawPositions(long size)
    {
        var (positions, taken) = (new long[Math.Abs(Count)], new HashSet<long>());
        for (var i = 0L; i < positions.Length; i++)
        {
            // Different fields by Floyd's sampling: one draw for each, and every choice is equally likely.
            var last = Count < 0 ? size - 1 : size - Count + i;
            var position = Draw(i, last + 1);
            if (Count > 0 && !taken.Add(position))
                taken.Add(position = last);
            positions[i] = position;
        }

        return positions;
    }

    private long Draw(long number, long below)
    {
        Span<byte> bytes = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(bytes, number);
        return (long)Math.BigMul(XxHash3.HashToUInt64(bytes, Seed), (ulong)below, out _);
    }
}
