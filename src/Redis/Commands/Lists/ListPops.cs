using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>The commands that take elements from an end of a list, with and without waiting.</summary>
internal static class ListPops
{
    private static readonly ReplyPlan OneValue = OfPop(hasKey: false, hasArray: false), Values = OfPop(hasKey: false, hasArray: true);
    private static readonly ReplyPlan KeyAndValue = OfPop(hasKey: true, hasArray: false), KeyAndValues = OfPop(hasKey: true, hasArray: true);

    private static readonly ReplyPlan Moved = ReplyPlan.Of(static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.NotFound)
            s.Writer.Null();
        else if (!Replies.TryWriteError(s, result))
            s.Writer.Bulk(result.Body);
        return true;
    });

    /// <summary>LPOP key [count]</summary>
    public static CommandEncoder Pop(ListEnd end, string name) => (_, a, sink) =>
    {
        var count = 1L;
        if (a.Count > 3)
            return ReplyPlan.Fail($"ERR wrong number of arguments for '{name}' command");
        if (a.Count == 3 && (!RespNumbers.TryParse(a[2], out count) || count < 0))
            return ReplyPlan.Fail("ERR value is out of range, must be positive");
        ListPopCommand.Encode(sink.BeginCommand(), a[1], end, count);
        return a.Count == 3 ? Values : OneValue;
    };

    /// <summary>BLPOP key [key ...] timeout</summary>
    public static CommandEncoder BlockingPop(ListEnd end) => (session, a, sink) =>
    {
        if (BlockingCommand.ReadSeconds(a[a.Count - 1], out var timeout) is { } error)
            return ReplyPlan.Fail(error);
        var keys = new KeyPositions(1, a.Count - 2, 1);
        EncodePop(sink, a, keys, end, 1);
        return new WaitingPop(end, 1).Begin(session, sink, KeyAndValue, a, keys, timeout);
    };

    /// <summary>LMPOP numkeys key [key ...] LEFT|RIGHT [COUNT count]. BLMPOP has a timeout before them.</summary>
    public static CommandEncoder MultiPop(bool waits) => (session, a, sink) =>
    {
        var timeout = 0L;
        if ((MultiPopArguments.Read(a, waits ? 2 : 1, "LEFT"u8, "RIGHT"u8, out var read)
            ?? (waits ? BlockingCommand.ReadSeconds(a[1], out timeout) : null)) is { } error)
            return ReplyPlan.Fail(error);
        var end = read.IsFirstWord ? ListEnd.First : ListEnd.Last;
        EncodePop(sink, a, read.Keys, end, read.Count);
        return waits ? new WaitingPop(end, read.Count).Begin(session, sink, KeyAndValues, a, read.Keys, timeout) : KeyAndValues;
    };

    /// <summary>LMOVE source target LEFT|RIGHT LEFT|RIGHT, or RPOPLPUSH source target. BLMOVE and BRPOPLPUSH have a timeout behind them.</summary>
    public static CommandEncoder Move(bool waits) => (session, a, sink) =>
    {
        var timeout = 0L;
        if ((a.Count < 5 ? (ListEnd.Last, ListEnd.First) : (ReadEnd(a, 3), ReadEnd(a, 4))) is not ({ } from, { } to))
            return ReplyPlan.Fail(Replies.Syntax);
        if (waits && BlockingCommand.ReadSeconds(a[a.Count - 1], out timeout) is { } error)
            return ReplyPlan.Fail(error);
        ListMoveCommand.Encode(sink.BeginCommand(), a[1], from, a[2], to);
        var reply = Moved with { ReturnsValue = true };
        return waits ? new WaitingMove(from, a[2].ToArray(), to).Begin(session, sink, reply, a, new(1, 1, 1), timeout) : reply;
    };

    private static ListEnd? ReadEnd(RespArguments a, int at) => a.Is(at, "LEFT"u8) ? ListEnd.First : a.Is(at, "RIGHT"u8) ? ListEnd.Last : null;

    private static void EncodePop(CommandSink sink, RespArguments a, KeyPositions keys, ListEnd end, long count)
    {
        var into = sink.BeginCommand();
        ListPopCommand.Encode(into, a[keys.First], end, count);
        for (var i = keys.First + 1; i <= keys.Last; i++)
            ListPopCommand.AddKey(into, a[i]);
    }

    private static ReplyPlan OfPop(bool hasKey, bool hasArray)
    {
        return ReplyPlan.Of(Write) with { ReturnsValue = true };

        bool Write(RespSession s, RespOperation operation, in ReplyPlan plan, ref ResultCursor results)
        {
            var result = results.Next();
            if (result.Status == ResultStatus.NotFound && (hasKey || hasArray))
                s.Writer.NullArray();
            else if (result.Status == ResultStatus.NotFound)
                s.Writer.Null();
            else if (!Replies.TryWriteError(s, result))
                WritePopped(s.Writer, result, hasKey, hasArray);
            return true;
        }
    }

    private static void WritePopped(RespWriter writer, CommandResult result, bool hasKey, bool hasArray)
    {
        var values = ListPopCommand.ReadResult(result, out var key, out var count);
        if (hasKey)
        {
            writer.Array(2);
            writer.Bulk(key);
        }

        if (hasArray)
            writer.Array(count);
        while (values.TryReadBytes(out var value))
            writer.Bulk(value);
    }

    private sealed class WaitingPop(ListEnd end, long count) : BlockingCommand(WaitRule.ForPop(ValueKind.List))
    {
        protected override void EncodeAttempt(PooledBuffer into, ReadOnlySpan<byte> key) => ListPopCommand.Encode(into, key, end, count);

        protected override bool HasFoundNothing(ResultCursor results) => IsAbsent(results.Next().Status);
    }

    private sealed class WaitingMove(ListEnd from, byte[] target, ListEnd to) : BlockingCommand(WaitRule.ForPop(ValueKind.List))
    {
        protected override void EncodeAttempt(PooledBuffer into, ReadOnlySpan<byte> key) => ListMoveCommand.Encode(into, key, from, target, to);

        protected override bool HasFoundNothing(ResultCursor results) => results.Next().Status == ResultStatus.NotFound;
    }
}
