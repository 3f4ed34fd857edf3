using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.Store;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>The commands that take the lowest or highest members of a sorted set, with and without waiting.</summary>
internal static class SortedSetPops
{
    /// <summary>ZPOPMIN key [count]</summary>
    public static CommandEncoder Pop(bool highest) => (_, a, sink) =>
    {
        var count = 1L;
        if (a.Count > 3)
            return ReplyPlan.Fail(Replies.Syntax);
        if (a.Count == 3 && (!RespNumbers.TryParse(a[2], out count) || count < 0))
            return ReplyPlan.Fail("ERR value is out of range, must be positive");
        Encode(sink.BeginCommand(), a[1], highest, count);
        return PlanOf(SortedSetReplies.Popped, a.Count == 3 ? MemberForm.WithScores : MemberForm.Flat);
    };

    /// <summary>BZPOPMIN key [key ...] timeout</summary>
    public static CommandEncoder BlockingPop(bool highest) => (session, a, sink) =>
    {
        if (BlockingCommand.ReadSeconds(a[a.Count - 1], out var timeout) is { } error)
            return ReplyPlan.Fail(error);
        var keys = new KeyPositions(1, a.Count - 2, 1);
        Encode(sink.BeginCommand(), a, keys, highest, 1);
        return new WaitingPop(highest, 1).Begin(session, sink, PlanOf(SortedSetReplies.PoppedWithKey, MemberForm.Flat), a, keys, timeout);
    };

    /// <summary>ZMPOP numkeys key [key ...] MIN|MAX [COUNT count]. BZMPOP has a timeout before them.</summary>
    public static CommandEncoder MultiPop(bool waits) => (session, a, sink) =>
    {
        var timeout = 0L;
        if ((MultiPopArguments.Read(a, waits ? 2 : 1, "MIN"u8, "MAX"u8, out var read)
            ?? (waits ? BlockingCommand.ReadSeconds(a[1], out timeout) : null)) is { } error)
            return ReplyPlan.Fail(error);
        Encode(sink.BeginCommand(), a, read.Keys, !read.IsFirstWord, read.Count);
        var reply = PlanOf(SortedSetReplies.PoppedWithKey, MemberForm.Pairs);
        return waits ? new WaitingPop(!read.IsFirstWord, read.Count).Begin(session, sink, reply, a, read.Keys, timeout) : reply;
    };

    private static ReplyPlan PlanOf(MemberFormats formats, MemberForm form) => ReplyPlan.Of(formats.Of(form)) with { ReturnsValue = true };

    private static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, bool highest, long count) =>
        SortedSetRemoveRangeCommand.Encode(into, key, MemberRange.All.Limit(0, count) with { Descending = highest }, returnsMembers: true);

    private static void Encode(PooledBuffer into, RespArguments a, KeyPositions keys, bool highest, long count)
    {
        Encode(into, a[keys.First], highest, count);
        for (var i = keys.First + 1; i <= keys.Last; i++)
            SortedSetRemoveRangeCommand.AddKey(into, a[i]);
    }

    private sealed class WaitingPop(bool highest, long count) : BlockingCommand(WaitRule.ForPop(ValueKind.SortedSet))
    {
        protected override void EncodeAttempt(PooledBuffer into, ReadOnlySpan<byte> key) => Encode(into, key, highest, count);

        protected override bool HasFoundNothing(ResultCursor results) => IsAbsent(results.Next().Status);
    }
}
