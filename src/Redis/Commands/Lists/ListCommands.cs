using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for lists, except <see cref="ListPops"/>. Each is one command of the state machine.</summary>
internal static class ListCommands
{
    private static readonly ReplyFormat Count = Replies.OfCollection(static (s, in _, list) => s.Writer.Integer(list.Count));

    private static readonly ReplyFormat ValueOrNull = Replies.OfCollection(static (s, in _, list) =>
    {
        var elements = new ElementList(list.Items);
        if (elements.MoveNext())
            s.Writer.Bulk(elements.Value);
        else
            s.Writer.Null();
    });

    private static readonly ReplyFormat Values = Replies.OfCollection(static (s, in _, list) =>
    {
        s.Writer.Array(ElementList.TryCount(list.Items, out var count) ? count : throw new InvalidDataException("A result has a malformed list."));
        for (var elements = new ElementList(list.Items); elements.MoveNext();)
            s.Writer.Bulk(elements.Value);
    });

    private static readonly ReplyFormat IndexOrNull = Replies.OfCollection(static (s, in _, list) =>
    {
        if (new ByteReader(list.Items).TryReadInt64(out var index))
            s.Writer.Integer(index);
        else
            s.Writer.Null();
    });

    private static readonly ReplyFormat Indexes = Replies.OfCollection(static (s, in _, list) =>
    {
        s.Writer.Array(list.Items.Length / sizeof(long));
        for (var indexes = new ByteReader(list.Items); indexes.TryReadInt64(out var index);)
            s.Writer.Integer(index);
    });

    private static readonly ReplyFormat OkIfInRange = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.ConditionFailed)
            s.Writer.Error("ERR index out of range");
        else if (!Replies.TryWriteError(s, result))
            s.Writer.Ok();
        return true;
    };

    // LINDEX and LSET check the key before the index.
    private static readonly ReplyFormat BadIndexOrNull = Replies.OfCollection(static (s, in _, list) =>
    {
        if (list.Count == 0)
            s.Writer.Null();
        else
            s.Writer.Error(Replies.NotAnInteger);
    });

    private static readonly ReplyFormat BadIndexOrKey =
        Replies.OfCollection(static (s, in _, list) => s.Writer.Error(list.Count == 0 ? Replies.NoSuchKey : Replies.NotAnInteger));

    public static CommandEncoder Push(ListEnd end, bool onlyIfPresent = false) => (_, a, sink) =>
    {
        var into = sink.BeginCommand();
        ListPushCommand.Encode(into, a[1], end, a[2], onlyIfPresent);
        for (var i = 3; i < a.Count; i++)
            ListPushCommand.AddValue(into, a[i]);
        return ReplyPlan.Of(Replies.Number);
    };

    public static ReplyPlan LLen(RespSession session, RespArguments a, CommandSink sink) => Describe(a, sink, Count);

    public static ReplyPlan LIndex(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!RespNumbers.TryParse(a[2], out var index))
            return Describe(a, sink, BadIndexOrNull);
        ListRangeCommand.Encode(sink.BeginCommand(), a[1], index, index);
        return ReplyPlan.Of(ValueOrNull);
    }

    public static ReplyPlan LSet(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!RespNumbers.TryParse(a[2], out var index))
            return Describe(a, sink, BadIndexOrKey);
        ListSetCommand.Encode(sink.BeginCommand(), a[1], index, a[3]);
        return ReplyPlan.Of(OkIfInRange);
    }

    public static ReplyPlan LRange(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!RespNumbers.TryParse(a[2], out var start) || !RespNumbers.TryParse(a[3], out var stop))
            return ReplyPlan.Fail(Replies.NotAnInteger);
        ListRangeCommand.Encode(sink.BeginCommand(), a[1], start, stop);
        return ReplyPlan.Of(Values);
    }

    public static ReplyPlan LTrim(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!RespNumbers.TryParse(a[2], out var start) || !RespNumbers.TryParse(a[3], out var stop))
            return ReplyPlan.Fail(Replies.NotAnInteger);
        ListTrimCommand.Encode(sink.BeginCommand(), a[1], start, stop);
        return ReplyPlan.Of(Replies.Ok);
    }

    /// <summary>LINSERT key BEFORE|AFTER pivot element</summary>
    public static ReplyPlan LInsert(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!a.Is(2, "BEFORE"u8) && !a.Is(2, "AFTER"u8))
            return ReplyPlan.Fail(Replies.Syntax);
        ListInsertCommand.Encode(sink.BeginCommand(), a[1], a.Is(2, "BEFORE"u8) ? ListEnd.First : ListEnd.Last, a[3], a[4]);
        return ReplyPlan.Of(Replies.Number);
    }

    /// <summary>LREM key count element: a negative count begins at the last element, and 0 removes all.</summary>
    public static ReplyPlan LRem(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!RespNumbers.TryParse(a[2], out var count))
            return ReplyPlan.Fail(Replies.NotAnInteger);
        var maxCount = count is 0 or long.MinValue ? long.MaxValue : Math.Abs(count);
        ListRemoveCommand.Encode(sink.BeginCommand(), a[1], count < 0 ? ListEnd.Last : ListEnd.First, maxCount, a[3]);
        return ReplyPlan.Of(Replies.Number);
    }

    /// <summary>LPOS key element [RANK rank] [COUNT count] [MAXLEN length]</summary>
    public static ReplyPlan LPos(RespSession session, RespArguments a, CommandSink sink)
    {
        var (rank, count, compared) = (1L, -1L, 0L);
        for (var i = 3; i < a.Count; i += 2)
        {
            var error = i + 1 == a.Count ? Replies.Syntax
                : a.Is(i, "RANK"u8) ? ReadRank(a[i + 1], out rank)
                : a.Is(i, "COUNT"u8) ? ReadLimit(a[i + 1], "COUNT", out count)
                : a.Is(i, "MAXLEN"u8) ? ReadLimit(a[i + 1], "MAXLEN", out compared) : Replies.Syntax;
            if (error is not null)
                return ReplyPlan.Fail(error);
        }

        // The lowest rank has no opposite number. Redis skips no match then.
        ListFindCommand.Encode(sink.BeginCommand(), a[1], rank < 0 ? ListEnd.Last : ListEnd.First, rank == long.MinValue ? 0 : Math.Abs(rank) - 1,
            count == 0 ? long.MaxValue : Math.Max(count, 1), compared == 0 ? long.MaxValue : compared, a[2]);
        return ReplyPlan.Of(count < 0 ? IndexOrNull : Indexes);
    }

    private static string? ReadRank(ReadOnlySpan<byte> argument, out long rank) => !RespNumbers.TryParse(argument, out rank) ? Replies.NotAnInteger
        : rank != 0 ? null
        : "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list";

    private static string? ReadLimit(ReadOnlySpan<byte> argument, string name, out long limit) =>
        RespNumbers.TryParse(argument, out limit) && limit >= 0 ? null : $"ERR {name} can't be negative";

    private static ReplyPlan Describe(RespArguments a, CommandSink sink, ReplyFormat reply)
    {
        ElementGetCommand.Encode(sink.BeginCommand(), ValueKind.List, a[1]);
        return ReplyPlan.Of(reply);
    }
}
