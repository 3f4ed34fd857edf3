using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for the entries of a stream, except <see cref="StreamRead"/>. Each is one command of the state machine.</summary>
internal static class StreamCommands
{
    private static readonly ReplyFormat AddedId = StreamReplies.Of(static (w, refusal) =>
    {
        if (refusal.Problem == StreamProblem.NoStream)
            w.Null();
        else if (refusal.Problem == StreamProblem.IdsExhausted)
            w.Error("ERR The stream has exhausted the last possible ID, unable to add more items");
        else
            w.Error("ERR The ID specified in XADD is equal or smaller than the target stream top item");
    }, static (w, in _, result) => w.Id(StreamId.Read(result.Body)));

    private static readonly ReplyFormat IdSet = StreamReplies.Of(static (w, refusal) => w.Error(refusal.Problem switch
    {
        StreamProblem.IdTooSmall => "ERR The ID specified in XSETID is smaller than the target stream top item",
        StreamProblem.TooFewAdded => "ERR The entries_added specified in XSETID is smaller than the target stream length",
        _ => Replies.NoSuchKey,
    }), static (w, in _, _) => w.Ok());

    private static readonly ReplyFormat Length = Replies.OfCollection(static (s, in _, stream) => s.Writer.Integer(stream.Count));

    private static readonly ReplyFormat Entries =
        StreamReplies.Of(StreamReplies.NoKeyOrGroup, static (w, in _, result) => w.Entries(new StreamPage(result).Entries));

    /// <summary>The reply for COUNT 0.</summary>
    private static readonly ReplyFormat NoEntries = StreamReplies.Of(StreamReplies.NoKeyOrGroup, static (w, in _, result) =>
    {
        var page = new StreamPage(result);
        if (page.Collection.Kind == ValueKind.Stream)
            w.NullArray();
        else
            w.Entries(page.Entries);
    });

    /// <summary>XADD key [NOMKSTREAM] [MAXLEN|MINID [=|~] threshold [LIMIT count]] id field value ...</summary>
    public static ReplyPlan XAdd(RespSession session, RespArguments a, CommandSink sink)
    {
        if (StreamArguments.ReadTrim(a, isAdd: true, out var trim, out var mustExist, out var at) is { } error)
            return ReplyPlan.Fail(error);
        if (a.Count - at < 3 || (a.Count - at) % 2 == 0 || !StreamArguments.TryReadNewId(a[at], out var source, out var id))
            return ReplyPlan.Fail("ERR wrong number of arguments for 'xadd' command");
        if (source == IdSource.Given && id == default)
            return ReplyPlan.Fail("ERR The ID specified in XADD must be greater than 0-0");
        var into = sink.BeginCommand();
        StreamAddCommand.Encode(into, a[1], source, id, trim, mustExist);
        sink.HasDates |= source == IdSource.Clock;
        for (var i = at + 1; i < a.Count; i += 2)
            StreamAddCommand.AddField(into, a[i], a[i + 1]);
        return ReplyPlan.Of(AddedId);
    }

    /// <summary>XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count]</summary>
    public static ReplyPlan XTrim(RespSession session, RespArguments a, CommandSink sink)
    {
        if (StreamArguments.ReadTrim(a, isAdd: false, out var trim, out _, out _) is { } error)
            return ReplyPlan.Fail(error);
        StreamTrimCommand.Encode(sink.BeginCommand(), a[1], trim);
        return ReplyPlan.Of(Replies.Number);
    }

    public static ReplyPlan XDel(RespSession session, RespArguments a, CommandSink sink)
    {
        var ids = StreamArguments.ReadIds(a, 2);
        if (2 + ids.Length < a.Count)
            return StreamReplies.FailIfStreamExists(sink, a[1], StreamArguments.InvalidId, StreamReplies.Zero);
        StreamRemoveCommand.EncodeDelete(sink.BeginCommand(), a[1], ids);
        return ReplyPlan.Of(Replies.Number);
    }

    /// <summary>XSETID key id [ENTRIESADDED count] [MAXDELETEDID id]</summary>
    public static ReplyPlan XSetId(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!StreamArguments.TryReadId(a[2], out var lastId))
            return ReplyPlan.Fail(StreamArguments.InvalidId);
        var (added, deleted) = (-1L, default(StreamId));
        for (var i = 3; i < a.Count; i += 2)
        {
            var error = i + 1 == a.Count ? Replies.Syntax
                : a.Is(i, "ENTRIESADDED"u8)
                    ? !RespNumbers.TryParse(a[i + 1], out added) ? Replies.NotAnInteger : added < 0 ? "ERR entries_added must be positive" : null
                : !a.Is(i, "MAXDELETEDID"u8) ? Replies.Syntax
                : !StreamArguments.TryReadId(a[i + 1], out deleted) ? StreamArguments.InvalidId
                : lastId < deleted ? "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id" : null;
            if (error is not null)
                return ReplyPlan.Fail(error);
        }

        StreamSetIdCommand.Encode(sink.BeginCommand(), a[1], lastId, deleted, added);
        return ReplyPlan.Of(IdSet);
    }

    public static ReplyPlan XLen(RespSession session, RespArguments a, CommandSink sink)
    {
        StreamRangeCommand.Encode(sink.BeginCommand(), a[1], StreamRange.None);
        return ReplyPlan.Of(Length);
    }

    public static ReplyPlan XRange(RespSession session, RespArguments a, CommandSink sink) => Range(a, sink, isDescending: false);

    public static ReplyPlan XRevRange(RespSession session, RespArguments a, CommandSink sink) => Range(a, sink, isDescending: true);

    private static ReplyPlan Range(RespArguments a, CommandSink sink, bool isDescending)
    {
        if (StreamArguments.ReadRange(a[isDescending ? 3 : 2], a[isDescending ? 2 : 3], out var range) is { } error)
            return ReplyPlan.Fail(error);
        for (var i = 4; i < a.Count; i += 2)
        {
            if (i + 1 == a.Count || !a.Is(i, "COUNT"u8))
                return ReplyPlan.Fail(Replies.Syntax);
            if (!RespNumbers.TryParse(a[i + 1], out var count))
                return ReplyPlan.Fail(Replies.NotAnInteger);
            range = range with { MaxCount = Math.Max(count, 0) };
        }

        StreamRangeCommand.Encode(sink.BeginCommand(), a[1], range, isDescending: isDescending);
        return ReplyPlan.Of(range.MaxCount == 0 ? NoEntries : Entries);
    }
}
