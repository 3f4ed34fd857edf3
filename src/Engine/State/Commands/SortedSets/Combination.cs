using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.SortedSets;

/// <summary>The members that a <see cref="Combination"/> has. Persisted in logs: numbers never change.</summary>
public enum CombineOperation : byte
{
    /// <summary>Those of any source.</summary>
    Union = 0,

    /// <summary>Those of all sources.</summary>
    Intersection = 1,

    /// <summary>Those of the first source that no other has, with their scores unchanged.</summary>
    Difference = 2,
}

/// <summary>The score of a member that several sources have. Persisted in logs: numbers never change.</summary>
public enum ScoreAggregate : byte
{
    Sum = 0,
    Min = 1,
    Max = 2,
}

/// <summary>
/// Describes a sorted set that is computed from sorted sets and sets. The members of a set have the score 1.
/// Encoded: operation (1), aggregate (1), weights (length, bytes; none, or 8 for each source), keys (length, bytes each) to the end.
/// </summary>
internal readonly ref struct Combination
{
    public CombineOperation Operation { get; private init; }

    public ScoreAggregate Aggregate { get; private init; }

    /// <summary>The target if there is one, then at least one source.</summary>
    public ByteReader Keys { get; private init; }

    public ByteReader Sources { get; private init; }

    private ReadOnlySpan<byte> Weights { get; init; }

    /// <summary>Appends all but the keys.</summary>
    public static void Write(PooledBuffer into, CombineOperation operation, ScoreAggregate aggregate, ReadOnlySpan<double> weights)
    {
        into.WriteByte((byte)operation);
        into.WriteByte((byte)aggregate);
        into.WriteLength(weights.Length * sizeof(double));
        foreach (var weight in weights)
            into.WriteInt64(BitConverter.DoubleToInt64Bits(weight));
    }

    public static bool TryRead(ByteReader reader, bool hasTarget, out Combination combination)
    {
        combination = default;
        if (!reader.TryReadByte(out var operation) || operation > (byte)CombineOperation.Difference || !reader.TryReadByte(out var aggregate)
            || aggregate > (byte)ScoreAggregate.Max || !reader.TryReadBytes(out var weights))
            return false;
        var sources = reader;
        if ((hasTarget && !sources.TryReadBytes(out _)) || !sources.TryCountBytes(out var count) || count == 0)
            return false;
        combination = new Combination
        {
            Operation = (CombineOperation)operation, Aggregate = (ScoreAggregate)aggregate, Weights = weights, Keys = reader, Sources = sources,
        };
        return weights.IsEmpty || weights.Length == (long)count * sizeof(double);
    }

    /// <summary>Returns the factor for the scores of a source.</summary>
    public double WeightOf(int source) => Weights.IsEmpty ? 1 : BinaryPrimitives.ReadDoubleLittleEndian(Weights[(source * sizeof(double))..]);

    public long EstimateCost(StoredRecords records, bool isStored)
    {
        // An intersection looks up the members of its smallest source in the others, and a difference those of its first source.
        var (bound, cost) = (long.MaxValue, 0L);
        for (var first = new KeyWalk(Sources); Operation != CombineOperation.Union && first.MoveNext();)
        {
            bound = Math.Min(bound, CountElements(records, first.Key));
            if (Operation == CombineOperation.Difference)
                break;
        }

        var sources = new KeyWalk(Sources);
        while (cost < CommandLimits.ReadCeiling && sources.MoveNext())
        {
            var key = sources.Key;
            var members = Math.Min(bound, CountElements(records, key));
            cost += isStored ? SortedSetCost.OfChanging(records, key, members) : SortedSetCost.OfReading(records, key, members);
            // The other operations read names only.
            cost += Operation == CombineOperation.Intersection ? records.GetDiskCost(key, members) : 0;
        }

        return cost + sources.Cost;
    }

    private static long CountElements(StoredRecords records, ReadOnlySpan<byte> key) =>
        records.FindHead(key)?.Count ?? Math.Min(records.GetLength(key), CollectionWriter.MaxSmallCount);
}
