using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>The commands that add, remove, find and draw members of sorted sets. Each is one command of the state machine.</summary>
internal static class SortedSetCommands
{
    public static CollectionScan Scan { get; } =
        new(ValueKind.SortedSet, [SortedSetFormat.ByMember], static (writer, value) => Scores.WriteText(writer, SortedSetFormat.ReadScore(value)));

    /// <summary>Like <see cref="CollectionLevel.Check"/>, for a command that can add members.</summary>
    public static string? CheckLevelAndMembers(RespSession session, RespArguments a) => CheckLevelAndMembers(session, a, step: 2);

    /// <param name="step">Number of arguments for each member, which is the last of them.</param>
    public static string? CheckLevelAndMembers(RespSession session, RespArguments a, int step)
    {
        var limit = Math.Min(session.Server.Limits.MaxKeyBytes, SortedSetFormat.MemberCeiling);
        for (var i = a.Count - 1; i > 2; i -= step)
        {
            if (a[i].Length > limit)
                return $"ERR the member has {a[i].Length} bytes; the limit is {limit} bytes";
        }

        return CollectionLevel.Check(session, a);
    }

    /// <summary>ZADD key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]</summary>
    public static ReplyPlan ZAdd(RespSession session, RespArguments a, CommandSink sink) => Add(a, sink, isIncrement: false);

    public static ReplyPlan ZIncrBy(RespSession session, RespArguments a, CommandSink sink) => Add(a, sink, isIncrement: true);

    public static ReplyPlan ZRem(RespSession session, RespArguments a, CommandSink sink)
    {
        var into = sink.BeginCommand();
        SortedSetRemoveCommand.Encode(into, a[1], a[2]);
        for (var i = 3; i < a.Count; i++)
            SortedSetRemoveCommand.AddMember(into, a[i]);
        return ReplyPlan.Of(Replies.Number);
    }

    public static ReplyPlan ZCard(RespSession session, RespArguments a, CommandSink sink) => Get(a, sink, SortedSetReplies.Count);

    public static ReplyPlan ZScore(RespSession session, RespArguments a, CommandSink sink) => Get(a, sink, SortedSetReplies.ScoreOrNull);

    public static ReplyPlan ZMScore(RespSession session, RespArguments a, CommandSink sink) => Get(a, sink, SortedSetReplies.ScoresOrNulls);

    public static ReplyPlan ZRank(RespSession session, RespArguments a, CommandSink sink) =>
        Get(a, sink, SortedSetReplies.IndexOrNull, PlaceOrder.Ascending);

    public static ReplyPlan ZRevRank(RespSession session, RespArguments a, CommandSink sink) =>
        Get(a, sink, SortedSetReplies.IndexOrNull, PlaceOrder.Descending);

    /// <summary>ZRANDMEMBER key [count [WITHSCORES]]</summary>
    public static ReplyPlan ZRandMember(RespSession session, RespArguments a, CommandSink sink)
    {
        if (HashCommands.ReadRandomCount(a, "WITHSCORES"u8, out var count) is { } error)
            return ReplyPlan.Fail(error);
        SortedSetRandomCommand.Encode(sink.BeginCommand(), a[1], count, Random.Shared.NextInt64(long.MaxValue));
        return a.Count > 2 ? SortedSetReplies.Listing(SortedSetReplies.Drawn, withScores: a.Count > 3) : ReplyPlan.Of(SortedSetReplies.MemberOrNull);
    }

    private static ReplyPlan Add(RespArguments a, CommandSink sink, bool isIncrement)
    {
        var (nx, xx, gt, lt, countsChanges, first) = (false, false, false, false, false, 2);
        while (first < a.Count && (Note(a, "NX"u8, ref nx) || Note(a, "XX"u8, ref xx) || Note(a, "GT"u8, ref gt) || Note(a, "LT"u8, ref lt)
            || Note(a, "CH"u8, ref countsChanges) || Note(a, "INCR"u8, ref isIncrement)))
            first++;
        var error = first == a.Count || (a.Count - first) % 2 == 1 ? Replies.Syntax
            : nx && xx ? "ERR XX and NX options at the same time are not compatible"
            : (nx && (gt || lt)) || (gt && lt) ? "ERR GT, LT, and/or NX options at the same time are not compatible"
            : isIncrement && a.Count - first > 2 ? "ERR INCR option supports a single increment-element pair" : null;
        if (error is not null)
            return ReplyPlan.Fail(error);
        var count = (a.Count - first) / 2;
        var scores = count <= 16 ? stackalloc double[16] : new double[count];
        for (var i = 0; i < count; i++)
        {
            if (!Scores.TryParse(a[first + (2 * i)], out scores[i]))
                return ReplyPlan.Fail(Replies.NotAFloat);
        }

        var into = sink.BeginCommand();
        SortedSetAddCommand.Encode(into, a[1], a[first + 1], scores[0],
            (xx ? SortedSetAddOptions.NeverAdd : default) | (nx || lt ? SortedSetAddOptions.NeverRaise : default)
            | (nx || gt ? SortedSetAddOptions.NeverLower : default) | (isIncrement ? SortedSetAddOptions.Increment : default));
        for (var i = 1; i < count; i++)
            MemberList.Write(into, a[first + (2 * i) + 1], scores[i]);
        return ReplyPlan.Of(isIncrement ? SortedSetReplies.Sum : countsChanges ? SortedSetReplies.AddedOrChanged : Replies.Number);

        bool Note(RespArguments words, ReadOnlySpan<byte> option, ref bool isGiven) => words.Is(first, option) && (isGiven = true);
    }

    /// <summary>Reads the members behind the key.</summary>
    public static ReplyPlan Get(RespArguments a, CommandSink sink, ReplyFormat reply, PlaceOrder order = PlaceOrder.None)
    {
        var into = sink.BeginCommand();
        SortedSetGetCommand.Encode(into, a[1], order);
        for (var i = 2; i < a.Count; i++)
            SortedSetGetCommand.AddMember(into, a[i]);
        return ReplyPlan.Of(reply);
    }
}
