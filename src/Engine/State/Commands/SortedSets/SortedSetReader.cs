using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.SortedSets;

/// <summary>The members of the sorted set that a command has opened. Uses the context's scratch buffer.</summary>
internal readonly struct SortedSetReader(CommandContext context)
{
    public long Count { get; } = SortedSetFormat.CountMembers(context.Collection.Count);

    /// <summary>Returns the score of a member; null if it is absent.</summary>
    public double? GetScore(ReadOnlySpan<byte> member) =>
        context.Collection.TryGet(SortedSetFormat.NameOf(member, context.Scratch), out var value) ? SortedSetFormat.ReadScore(value) : null;

    /// <inheritdoc cref="MemberRange.Find"/>
    public (long First, long Count) Find(in MemberRange range) => range.Find(Count, context.Collection, static (set, name) => set.CountBelow(name));

    /// <summary>
    /// Reads the element at a position of the collection. The member is valid until the next call. Only the first half may have its scores on
    /// disk; they are 0 unless they are needed. False if a ceiling is exceeded.
    /// </summary>
    public bool TryGetAt(long position, out ReadOnlySpan<byte> member, out double score, bool needsScore = true)
    {
        ReadOnlySpan<byte> name, value = default;
        var found = needsScore && position < Count
            ? context.Collection.TryGetAt(position, out name, out value) : context.Collection.TryGetNameAt(position, out name);
        member = SortedSetFormat.MemberOf(name);
        score = SortedSetFormat.ScoreOf(name, value);
        return found;
    }

    /// <summary>Returns the index of a member that exists, from 0.</summary>
    public long IndexOf(double score, ReadOnlySpan<byte> member, bool descending) =>
        IndexAt(context.Collection.CountBelow(SortedSetFormat.NameOf(score, member, context.Scratch)), descending);

    /// <summary>Returns the index of the member at a position of the second half.</summary>
    public long IndexAt(long position, bool descending) => descending ? (2 * Count) - 1 - position : position - Count;

    /// <summary>Returns the rank that all members with a score share, from 1.</summary>
    public long RankOf(double score, bool descending)
    {
        Span<byte> bound = stackalloc byte[MemberRange.ScoreBoundSize];
        MemberRange.WriteBound(bound, score, isBehind: descending);
        var position = context.Collection.CountBelow(bound);
        return descending ? (2 * Count) - position + 1 : position - Count + 1;
    }
}
