using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Elements;

/// <summary>
/// Returns random elements of a collection, like Redis HRANDFIELD. The sender draws the seed, because all replicas must get the same result.
/// Result: <see cref="CollectionResult"/> with an <see cref="ElementList"/>.
/// Body: kind (1), count (8; positive: up to so many different elements, negative: exactly so many, which may repeat), seed (8),
/// whether only names are read (1), key (the rest).
/// </summary>
public readonly ref struct ElementRandomCommand : IRecordCommand<ElementRandomCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<ElementRandomCommand>(
            CommandKind.ElementRandom, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
        {
            EstimateCost = static (records, body) => TryRead(body, out var command) ? command.EstimateCost(records) : 0,
        };

    public ValueKind Kind { get; private init; }

    public ReadOnlySpan<byte> Key { get; private init; }

    public long Count { get; private init; }

    public long Seed { get; private init; }

    public bool NamesOnly { get; private init; }

    public static void Encode(PooledBuffer into, ValueKind kind, ReadOnlySpan<byte> key, long count, long seed, bool namesOnly)
    {
        into.WriteEnvelope(CommandKind.ElementRandom);
        into.WriteByte((byte)kind);
        into.WriteInt64(count);
        into.WriteInt64(seed);
        into.WriteByte(namesOnly ? (byte)1 : (byte)0);
        into.Write(key);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out ElementRandomCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!CollectionKinds.TryReadPlainKind(ref reader, out var kind))
            return false;
        if (!reader.TryReadInt64(out var count) || !reader.TryReadInt64(out var seed) || !reader.TryReadByte(out var namesOnly) || namesOnly > 1)
            return false;
        command = new ElementRandomCommand { Kind = kind, Count = count, Seed = seed, NamesOnly = namesOnly == 1, Key = reader.Rest };
        return true;
    }

    void ICommand<ElementRandomCommand>.Apply(CommandContext context)
    {
        var (collection, result) = (context.Collection, context.Reply.Buffer);
        if (!collection.TryOpen(Key, Kind))
            return;
        collection.WriteResult();
        var size = collection.Count;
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
            collection.WritePage(ElementPage.All with { NamesOnly = NamesOnly }, result);
            return;
        }

        var drawn = context.Staged.Fetched?.Drawn;
        if (drawn is null || !drawn.Remove(Seed, out var names) || names.Count != Math.Abs(Count) || names.Exists(n => collection.GetLength(n) < 0))
            names = DrawNames(collection);
        foreach (var name in names)
        {
            var value = ReadOnlySpan<byte>.Empty;
            if (NamesOnly || collection.TryGet(name, out value))
                ElementList.Write(result, name, value);
        }

        if (context.Staged.Fetched is { HasMissing: true } && collection.Head is not null)
            drawn![Seed] = names;
    }

    private long EstimateCost(StoredRecords records) => Count < 0 ? records.GetAverageLength(Key, -Math.Max(Count, -CommandLimits.AccessCeiling))
        : records.GetAverageLength(Key, Math.Min(Count, records.FindHead(Key)?.Count ?? 1));

    /// <summary>Returns no names if a ceiling would be exceeded.</summary>
    private List<byte[]> DrawNames(CollectionReader collection)
    {
        var names = new List<byte[]>();
        foreach (var position in RandomPositions.Draw(Count, collection.Count, Seed))
        {
            if (!collection.TryGetNameAt(position, out var name))
                return [];
            names.Add(name.ToArray());
        }

        return names;
    }
}
