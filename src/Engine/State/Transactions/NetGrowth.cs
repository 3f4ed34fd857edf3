using System.Runtime.CompilerServices;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Transactions;

/// <summary>
/// The change that a transaction makes to the usage of some partitions, or a limit for it. It has two numbers for each of the
/// <see cref="Quotas"/>: the growth, and the growth of the excess, which is the usage of each partition above twice its share. Encoded with 8
/// bytes for each number.
/// </summary>
[InlineArray(Count)]
public struct NetGrowth
{
    public const int Count = 3;

    /// <summary>A limit that any growth keeps. It lets no partition exceed its share.</summary>
    public const long NoLimit = long.MaxValue;

    private (long Usage, long Excess) _first;

    public static ReadOnlySpan<QuotaKind> Quotas => [QuotaKind.Bytes, QuotaKind.Keys, QuotaKind.Elements];

    /// <summary>A limit that no vote keeps, so that its group only reports the growth.</summary>
    public static NetGrowth Measurement
    {
        get
        {
            var limit = default(NetGrowth);
            limit[0] = (long.MinValue, long.MinValue);
            return limit;
        }
    }

    /// <summary>Reads the result of a vote that has exceeded its limit; null for any other result.</summary>
    public static NetGrowth? FromResult(ReadOnlySpan<byte> result)
    {
        if (result is not [(byte)ResultStatus.QuotaExceeded, ..])
            return null;
        var reader = new ByteReader(new CommandResult(result).Body);
        return reader.TryReadUInt32(out var batch) && batch == uint.MaxValue && TryRead(ref reader, out var growth) ? growth : null;
    }

    /// <summary>True if both numbers of a quota are at most those of a limit.</summary>
    public readonly bool Keeps(in NetGrowth limit, int quota) => this[quota].Usage <= limit[quota].Usage && this[quota].Excess <= limit[quota].Excess;

    internal static bool TryRead(scoped ref ByteReader reader, out NetGrowth growth)
    {
        growth = default;
        var isWhole = true;
        for (var i = 0; i < Count; i++)
            isWhole &= reader.TryReadInt64(out growth[i].Usage) & reader.TryReadInt64(out growth[i].Excess);
        return isWhole;
    }

    internal readonly void Write(PooledBuffer into)
    {
        foreach (var (usage, excess) in this)
        {
            into.WriteInt64(usage);
            into.WriteInt64(excess);
        }
    }
}
