using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>What the two bounds of a range in a sorted set are.</summary>
internal enum RangeBy
{
    Index,
    Score,
    Member,
}

/// <summary>The commands that list, count, copy and remove ranges of sorted sets.</summary>
internal static class SortedSetRanges
{
    /// <summary>ZRANGE key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]</summary>
    public static ReplyPlan ZRange(RespSession session, RespArguments a, CommandSink sink) => List(a, sink, null, null);

    /// <summary>Returns the encoder of an older command, whose name implies two options of ZRANGE.</summary>
    public static CommandEncoder Lister(RangeBy by, bool descending) => (_, a, sink) => List(a, sink, by, descending);

    public static CommandEncoder Counter(RangeBy by) => (_, a, sink) =>
    {
        if (ReadBounds(a[2], a[3], by, out var range) is { } error)
            return ReplyPlan.Fail(error);
        SortedSetRangeCommand.Encode(sink.BeginCommand(), a[1], range, maxCount: 0);
        return ReplyPlan.Of(SortedSetReplies.Matches);
    };

    public static CommandEncoder Remover(RangeBy by) => (_, a, sink) =>
    {
        if (ReadBounds(a[2], a[3], by, out var range) is { } error)
            return ReplyPlan.Fail(error);
        SortedSetRemoveRangeCommand.Encode(sink.BeginCommand(), a[1], range);
        return ReplyPlan.Of(SortedSetReplies.Removed);
    };

    /// <summary>ZRANGESTORE target source start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count]</summary>
    public static ReplyPlan ZRangeStore(RespSession session, RespArguments a, CommandSink sink)
    {
        if (ReadRange(a.From(3), null, null, allowsScores: false, out var range, out _) is { } error)
            return ReplyPlan.Fail(error);
        SortedSetStoreRangeCommand.Encode(sink.BeginCommand(), a[2], a[1], range);
        return ReplyPlan.Of(Replies.Number);
    }

    private static ReplyPlan List(RespArguments a, CommandSink sink, RangeBy? by, bool? descending)
    {
        if (ReadRange(a.From(2), by, descending, allowsScores: true, out var range, out var withScores) is { } error)
            return ReplyPlan.Fail(error);
        SortedSetRangeCommand.Encode(sink.BeginCommand(), a[1], range, needsScores: withScores);
        return SortedSetReplies.Listing(SortedSetReplies.Range, withScores);
    }

    /// <summary>Reads two bounds and the options behind them. Returns an error text, or null.</summary>
    private static string? ReadRange(RespArguments a, RangeBy? by, bool? descending, bool allowsScores, out MemberRange range, out bool withScores)
    {
        range = default;
        withScores = false;
        var (offset, count) = (0L, -1L);
        for (var i = 2; i < a.Count; i++)
        {
            if (allowsScores && a.Is(i, "WITHSCORES"u8))
                withScores = true;
            else if (descending is null && a.Is(i, "REV"u8))
                descending = true;
            else if (by is null && a.Is(i, "BYSCORE"u8))
                by = RangeBy.Score;
            else if (by is null && a.Is(i, "BYLEX"u8))
                by = RangeBy.Member;
            else if (!a.Is(i, "LIMIT"u8) || i + 2 >= a.Count)
                return Replies.Syntax;
            else if (!RespNumbers.TryParse(a[++i], out offset) || !RespNumbers.TryParse(a[++i], out count))
                return Replies.NotAnInteger;
        }

        by ??= RangeBy.Index;
        if (by == RangeBy.Index && count != -1)
            return "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX";
        if (by == RangeBy.Member && withScores)
            return "ERR syntax error, WITHSCORES not supported in combination with BYLEX";
        var lower = descending == true && by != RangeBy.Index ? 1 : 0;
        var error = ReadBounds(a[lower], a[1 - lower], by.Value, out range);
        range = (by == RangeBy.Index ? range : range.Limit(offset, count)) with { Descending = descending == true };
        return error;
    }

    /// <summary>Returns an error text, or null.</summary>
    private static string? ReadBounds(scoped ReadOnlySpan<byte> lower, scoped ReadOnlySpan<byte> upper, RangeBy by, out MemberRange range)
    {
        range = MemberRange.AllByMember;
        if (by == RangeBy.Index)
        {
            if (!RespNumbers.TryParse(lower, out var start) || !RespNumbers.TryParse(upper, out var stop))
                return Replies.NotAnInteger;
            range = MemberRange.All with { Start = start, Stop = stop };
        }
        else if (by == RangeBy.Score)
        {
            if (!Scores.TryParseBound(lower, out var min, out var excludesMin) || !Scores.TryParseBound(upper, out var max, out var excludesMax))
                return "ERR min or max is not a float";
            range = MemberRange.ByScore(min, max, excludesMin, excludesMax);
        }
        else if (!IsMemberBound(lower) || !IsMemberBound(upper))
        {
            return "ERR min or max not valid string range item";
        }
        else if (lower[0] == '+' || upper[0] == '-')
        {
            // No member comes before the empty one.
            range = range.ToMember([], isExcluded: true);
        }
        else
        {
            range = lower[0] == '-' ? range : range.FromMember(lower[1..], isExcluded: lower[0] == '(');
            range = upper[0] == '+' ? range : range.ToMember(upper[1..], isExcluded: upper[0] == '(');
        }

        return null;
    }

    private static bool IsMemberBound(ReadOnlySpan<byte> text) => text is [(byte)'-' or (byte)'+'] or [(byte)'(' or (byte)'[', ..];
}
