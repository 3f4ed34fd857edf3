using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Commands.SortedSets;

/// <summary>The items in the result of a <see cref="SortedSetRangeCommand"/>: matches (8), first index (8), first rank (8), members.</summary>
public readonly ref struct MemberPage
{
    /// <exception cref="InvalidDataException">It is the result of another command.</exception>
    public MemberPage(CollectionResult result)
        : this(result.Items)
    {
    }

    /// <exception cref="InvalidDataException">They are the items of another command.</exception>
    public MemberPage(ReadOnlySpan<byte> items)
    {
        var reader = new ByteReader(items);
        if (!reader.TryReadInt64(out var matches) || !reader.TryReadInt64(out var index) || !reader.TryReadInt64(out var rank))
            throw CommandResult.InvalidResult();
        (Matches, FirstIndex, FirstRank) = (matches, index, rank);
        Members = new MemberList(reader.Rest);
    }

    /// <summary>Number of members in the range, including those behind the page.</summary>
    public long Matches { get; }

    /// <summary>The first member's <see cref="MemberPlace.Index"/> in the direction of the range. 0 for a range in byte order.</summary>
    public long FirstIndex { get; }

    /// <summary>Likewise its rank. A later member has the rank of the previous one if their scores are equal, else its index + 1.</summary>
    public long FirstRank { get; }

    public MemberList Members { get; }
}
