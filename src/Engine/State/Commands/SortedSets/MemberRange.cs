using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Commands.SortedSets;

/// <summary>
/// Selects members of a sorted set: those between two bounds, and of these the indexes from <see cref="Start"/> to <see cref="Stop"/>. The bounds
/// are names of elements (<see cref="SortedSetFormat"/>), so ranges of indexes, of scores and of members are all found in logarithmic time.
/// Encoded: whether descending (1), start (8), stop (8), the included lower bound (length, bytes), the excluded upper one (length, bytes).
/// </summary>
public readonly ref struct MemberRange
{
    internal const int ScoreBoundSize = 1 + SortedSetFormat.ScoreSize;

    /// <summary>All members, in the order of their scores.</summary>
    public static MemberRange All => new() { From = [SortedSetFormat.ByScore], To = [SortedSetFormat.ByScore + 1], Stop = -1 };

    /// <summary>All members, in byte order.</summary>
    public static MemberRange AllByMember => new() { From = [SortedSetFormat.ByMember], To = [SortedSetFormat.ByMember + 1], Stop = -1 };

    /// <summary>True if the members are listed and counted from the upper bound.</summary>
    public bool Descending { get; init; }

    /// <summary>Index of the first member between the bounds. -1 is the last member.</summary>
    public long Start { get; init; }

    /// <summary>Index of the last member, which is included.</summary>
    public long Stop { get; init; }

    internal bool IsByScore => From is [SortedSetFormat.ByScore, ..];

    /// <summary>Event of the removal of these members. A range without a bound for scores selects by rank.</summary>
    internal KeyEvent RemovalEvent => !IsByScore ? KeyEvent.ZRemRangeByLex : From.Length > 1 ? KeyEvent.ZRemRangeByScore : KeyEvent.ZRemRangeByRank;

    private ReadOnlySpan<byte> From { get; init; }

    private ReadOnlySpan<byte> To { get; init; }

    /// <summary>Selects the members with scores from <paramref name="min"/> to <paramref name="max"/>. Neither may be NaN.</summary>
    public static MemberRange ByScore(double min, double max, bool excludesMin = false, bool excludesMax = false) =>
        All with { From = BoundOf(min, isBehind: excludesMin), To = BoundOf(max, isBehind: !excludesMax) };

    /// <summary>Sets the lower bound of <see cref="AllByMember"/>.</summary>
    public MemberRange FromMember(scoped ReadOnlySpan<byte> member, bool isExcluded) => this with { From = BoundOf(member, isBehind: isExcluded) };

    /// <summary>Sets the upper bound of <see cref="AllByMember"/>.</summary>
    public MemberRange ToMember(scoped ReadOnlySpan<byte> member, bool isExcluded) => this with { To = BoundOf(member, isBehind: !isExcluded) };

    /// <summary>Continues a range of scores behind the last member of a page, which need not exist. Set <see cref="Descending"/> first.</summary>
    public MemberRange After(double score, scoped ReadOnlySpan<byte> member)
    {
        byte[] bound = [.. BoundOf(score, isBehind: false), .. member, .. Descending ? ""u8 : "\0"u8];
        return Descending ? (To.SequenceCompareTo(bound) > 0 ? this with { To = bound } : this)
            : From.SequenceCompareTo(bound) < 0 ? this with { From = bound } : this;
    }

    /// <summary>Skips members, and selects so many of the rest; all for a negative count. A negative offset selects none.</summary>
    public MemberRange Limit(long offset, long count) => offset < 0 || count == 0 ? this with { Start = 1, Stop = 0 }
        : this with { Start = offset, Stop = count < 0 || count > long.MaxValue - offset ? -1 : offset + count - 1 };

    /// <summary>Writes the name that comes before all members with a score, or behind them.</summary>
    internal static void WriteBound(Span<byte> bound, double score, bool isBehind)
    {
        bound[0] = SortedSetFormat.ByScore;
        SortedSetFormat.WriteScore(bound[1..], score);
        // Adds 1 to the big-endian number. Infinity is not the greatest one.
        for (var i = SortedSetFormat.ScoreSize; isBehind && ++bound[i] == 0;)
            i--;
    }

    internal static bool TryRead(scoped ref ByteReader reader, out MemberRange range)
    {
        range = default;
        if (!reader.TryReadByte(out var descending) || descending > 1 || !reader.TryReadInt64(out var start) || !reader.TryReadInt64(out var stop)
            || !reader.TryReadBytes(out var from) || !reader.TryReadBytes(out var to))
            return false;
        range = new MemberRange { Descending = descending == 1, Start = start, Stop = stop, From = from, To = to };
        return from is [SortedSetFormat.ByMember or SortedSetFormat.ByScore, ..];
    }

    internal void Write(PooledBuffer into)
    {
        into.WriteByte(Descending ? (byte)1 : (byte)0);
        into.WriteInt64(Start);
        into.WriteInt64(Stop);
        into.WriteBytes(From);
        into.WriteBytes(To);
    }

    /// <summary>Returns the lowest position of the selected elements, and their number. They are all in one half of the collection.</summary>
    /// <param name="members">Number of all members.</param>
    /// <param name="countBelow">Returns the number of elements of the set before a name.</param>
    internal (long First, long Count) Find<TSet>(long members, TSet set, Func<TSet, ReadOnlySpan<byte>, long> countBelow)
    {
        var half = IsByScore ? members : 0;
        var low = Math.Clamp(countBelow(set, Shorten(From)), half, half + members);
        var size = Math.Clamp(countBelow(set, Shorten(To)), low, half + members) - low;
        var (start, stop) = (Start < 0 ? Math.Max(Start + size, 0) : Start, Stop < 0 ? Stop + size : Math.Min(Stop, size - 1));
        return start > stop ? (low, 0) : (low + (Descending ? size - 1 - stop : start), stop - start + 1);
    }

    /// <summary>Returns the most members that the indexes select in a set of up to <paramref name="members"/>.</summary>
    internal long CountAtMost(long members) =>
        Start < 0 ? -Math.Max(Start, -members) : Stop < 0 ? members : Math.Max(0, Math.Min(Stop, members - 1) + 1 - Start);

    private static byte[] BoundOf(double score, bool isBehind)
    {
        var bound = new byte[ScoreBoundSize];
        WriteBound(bound, score, isBehind);
        return bound;
    }

    private static byte[] BoundOf(ReadOnlySpan<byte> member, bool isBehind) => [SortedSetFormat.ByMember, .. member, .. isBehind ? "\0"u8 : ""u8];

    /// <summary>Further bytes do not change the order of a bound among the names.</summary>
    private static ReadOnlySpan<byte> Shorten(ReadOnlySpan<byte> bound) => bound[..Math.Min(bound.Length, CommandLimits.NameCeiling + 1)];
}
