using System.Globalization;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Streams;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for the pending entries of a consumer group. Each is one command of the state machine.</summary>
internal static class StreamPendingCommands
{
    private static readonly ReplyFormat Summary = StreamReplies.Of(StreamReplies.NoKeyOrGroup, static (w, in _, result) =>
    {
        var group = new StreamInfo(result).Groups;
        group.MoveNext();
        w.Array(4);
        w.Integer(group.PendingCount);
        if (group.PendingCount == 0)
        {
            w.Null();
            w.Null();
            w.NullArray();
            return;
        }

        w.Id(group.FirstPending);
        w.Id(group.LastPending);
        var owners = 0;
        for (var consumers = group.Consumers; consumers.MoveNext();)
            owners += consumers.PendingCount > 0 ? 1 : 0;
        w.Array(owners);
        for (var consumers = group.Consumers; consumers.MoveNext();)
        {
            if (consumers.PendingCount == 0)
                continue;
            w.Array(2);
            w.Bulk(consumers.Name);
            w.Bulk(consumers.PendingCount.ToString(CultureInfo.InvariantCulture));
        }
    });

    private static readonly ReplyFormat List = StreamReplies.Of(StreamReplies.NoKeyOrGroup, static (w, in clock, result) =>
    {
        var entries = new StreamEntries(result.Body);
        w.Array(entries.Count());
        while (entries.MoveNext())
        {
            var pending = PendingEntry.Read(entries.Value);
            w.Array(4);
            w.Id(entries.Id);
            w.Bulk(pending.Consumer);
            w.Integer(pending.IdleAt(clock.Date));
            w.Integer(pending.Deliveries);
        }
    });

    private static readonly ReplyFormat ClaimedEntries = Claimed(idsOnly: false), ClaimedIds = Claimed(idsOnly: true);
    private static readonly ReplyFormat FoundEntries = Found(idsOnly: false), FoundIds = Found(idsOnly: true);

    public static ReplyPlan XAck(RespSession session, RespArguments a, CommandSink sink)
    {
        var ids = StreamArguments.ReadIds(a, 3);
        if (3 + ids.Length < a.Count)
            return StreamReplies.FailIfGroupExists(sink, a[1], a[2], StreamArguments.InvalidId, StreamReplies.Zero);
        StreamRemoveCommand.EncodeAcknowledge(sink.BeginCommand(), a[1], a[2], ids);
        return ReplyPlan.Of(Replies.Number);
    }

    /// <summary>XPENDING key group [[IDLE milliseconds] start end count [consumer]]</summary>
    public static ReplyPlan XPending(RespSession session, RespArguments a, CommandSink sink)
    {
        if (a.Count == 3)
        {
            StreamInfoCommand.Encode(sink.BeginCommand(), a[1], StreamDetail.Consumers, a[2]);
            return ReplyPlan.Of(Summary);
        }

        if (a.Count is < 6 or > 9)
            return ReplyPlan.Fail(Replies.Syntax);
        var (at, minIdle, now) = (a.Is(3, "IDLE"u8) ? 5 : 3, 0L, StreamArguments.DateOf(session, a[1]));
        if (at == 5 && !RespNumbers.TryParse(a[4], out minIdle))
            return ReplyPlan.Fail(Replies.NotAnInteger);
        if (at + 3 > a.Count)
            return ReplyPlan.Fail(Replies.Syntax);
        if (!RespNumbers.TryParse(a[at + 2], out var count))
            return ReplyPlan.Fail(Replies.NotAnInteger);
        if (StreamArguments.ReadRange(a[at], a[at + 1], out var range) is { } error)
            return ReplyPlan.Fail(error);
        var hasConsumer = at + 3 < a.Count;
        StreamPendingCommand.Encode(
            sink.BeginCommand(), a[1], a[2], range with { MaxCount = Math.Max(count, 0) }, minIdle, now, hasConsumer, hasConsumer ? a[at + 3] : []);
        return ReplyPlan.Of(List);
    }

    /// <summary>XCLAIM key group consumer min-idle id ... [IDLE ms] [TIME date] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]</summary>
    public static ReplyPlan XClaim(RespSession session, RespArguments a, CommandSink sink)
    {
        var ids = StreamArguments.ReadIds(a, 5);
        if (ReadClaim(a, 5 + ids.Length, out var claim) is { } error)
            return StreamReplies.FailIfGroupExists(sink, a[1], a[2], error, StreamReplies.NoKeyOrGroup);
        sink.HasDates = true;
        StreamClaimCommand.Encode(sink.BeginCommand(), a[1], a[2], a[3], claim, ids);
        return ReplyPlan.Of(claim.IdsOnly ? ClaimedIds : ClaimedEntries) with { ReturnsValue = true };
    }

    /// <summary>XAUTOCLAIM key group consumer min-idle start [COUNT count] [JUSTID]</summary>
    public static ReplyPlan XAutoClaim(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!RespNumbers.TryParse(a[4], out var minIdle))
            return ReplyPlan.Fail("ERR Invalid min-idle-time argument for XAUTOCLAIM");
        if (StreamArguments.ReadRange(a[5], "+"u8, out var range) is { } error)
            return ReplyPlan.Fail(error);
        var (count, idsOnly) = (100L, false);
        for (var i = 6; i < a.Count; i++)
        {
            if (a.Is(i, "JUSTID"u8))
                idsOnly = true;
            else if (i + 1 == a.Count || !a.Is(i, "COUNT"u8))
                return ReplyPlan.Fail(Replies.Syntax);
            else if (!RespNumbers.TryParse(a[++i], out count) || count is < 1 or > long.MaxValue / StreamId.Size)
                return ReplyPlan.Fail("ERR COUNT must be > 0");
        }

        sink.HasDates = true;
        var claim = new StreamClaim { MinIdle = minIdle, IdsOnly = idsOnly, Search = range with { MaxCount = count } };
        StreamClaimCommand.Encode(sink.BeginCommand(), a[1], a[2], a[3], claim);
        return ReplyPlan.Of(idsOnly ? FoundIds : FoundEntries) with { ReturnsValue = true };
    }

    /// <summary>Reads the options of XCLAIM from a position on. Returns an error, or null.</summary>
    private static string? ReadClaim(RespArguments a, int from, out StreamClaim claim)
    {
        claim = default;
        if (!RespNumbers.TryParse(a[4], out var minIdle))
            return "ERR Invalid min-idle-time argument for XCLAIM";
        claim = new() { MinIdle = minIdle };
        for (var i = from; i < a.Count; i++)
        {
            var option = i + 1 == a.Count ? null
                : a.Is(i, "IDLE"u8) ? "IDLE" : a.Is(i, "TIME"u8) ? "TIME" : a.Is(i, "RETRYCOUNT"u8) ? "RETRYCOUNT" : null;
            if (option is not null)
            {
                if (!RespNumbers.TryParse(a[++i], out var number))
                    return $"ERR Invalid {option} option argument for XCLAIM";
                claim = option == "RETRYCOUNT" ? claim with { Deliveries = number }
                    : option == "IDLE" ? claim with { Idle = number, DeliveredAt = -1 } : claim with { Idle = 0, DeliveredAt = number };
            }
            else if (a.Is(i, "FORCE"u8))
                claim = claim with { IsForced = true };
            else if (a.Is(i, "JUSTID"u8))
                claim = claim with { IdsOnly = true };
            else if (i + 1 == a.Count || !a.Is(i, "LASTID"u8))
                return $"ERR Unrecognized XCLAIM option '{StreamErrors.Quote(a[i])}'";
            else if (StreamArguments.TryReadId(a[++i], out var lastId))
                claim = claim with { LastId = lastId };
            else
                return StreamArguments.InvalidId;
        }

        return null;
    }

    private static void WriteClaimed(RespWriter writer, StreamEntries entries, bool areDeleted, bool idsOnly)
    {
        var count = 0;
        for (var all = entries; all.MoveNext();)
            count += all.IsDeleted == areDeleted ? 1 : 0;
        writer.Array(count);
        while (entries.MoveNext())
        {
            if (entries.IsDeleted != areDeleted)
                continue;
            if (idsOnly)
                writer.Id(entries.Id);
            else
                writer.Entry(entries);
        }
    }

    private static ReplyFormat Claimed(bool idsOnly) => StreamReplies.Of(StreamReplies.NoKeyOrGroup, (w, in _, result) =>
        WriteClaimed(w, StreamClaimCommand.ReadEntries(result), areDeleted: false, idsOnly));

    private static ReplyFormat Found(bool idsOnly) => StreamReplies.Of(StreamReplies.NoKeyOrGroup, (w, in _, result) =>
    {
        w.Array(3);
        w.Id(StreamId.Read(result.Body));
        WriteClaimed(w, StreamClaimCommand.ReadEntries(result), areDeleted: false, idsOnly);
        WriteClaimed(w, StreamClaimCommand.ReadEntries(result), areDeleted: true, idsOnly: true);
    });
}
