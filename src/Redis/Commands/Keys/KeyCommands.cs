using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

internal static class KeyCommands
{
    private static readonly ReplyFormat CopyReply = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.NotFound)
            s.Writer.Integer(0);
        else if (result.Status == ResultStatus.TooLarge)
            s.Writer.Error(KeyTransfer.TooLarge);
        else if (!Replies.TryWriteError(s, result))
            s.Writer.Integer(result.Number);
        return true;
    };

    private static readonly ReplyFormat Removed = static (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor results) =>
    {
        // In an EXEC at feature level 0, a refused key does not prevent the removal of the others.
        var removed = 0L;
        string? error = null;
        for (var i = 0; i < plan.ResultCount; i++)
        {
            var result = results.Next();
            if (result.Status == ResultStatus.Ok)
                removed += result.Number;
            else
                error ??= Replies.Describe(result);
        }

        if (error is null)
            s.Writer.Integer(removed);
        else
            s.Writer.Error(removed == 0 ? error : Replies.PartlyDone(error, $"{removed} of the command's keys are removed"));
        return true;
    };

    private static readonly RecordFormat OneIfFound =
        static (RespSession s, in ReplyPlan _, RecordView record) => s.Writer.Integer(record.Found ? 1 : 0);

    private static readonly RecordFormat TypeName = static (RespSession s, in ReplyPlan _, RecordView record) =>
        s.Writer.Simple(record.Found ? ValueKindTable.NameOf(record.Kind) : "none"u8);

    private static readonly RecordFormat Frequency = static (RespSession s, in ReplyPlan plan, RecordView record) =>
    {
        if (record.Found)
            s.Writer.Error("ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching "
                + "between policies at runtime LRU and LFU data will take some time to adjust.");
        else
            s.Writer.Null();
    };

    private static readonly RecordFormat RefCount = NumberIfFound(1), IdleTime = NumberIfFound(0);
    private static readonly RecordFormat SecondsLeft = ExpiryFormat(ExpiryUnit.Seconds), MillisecondsLeft = ExpiryFormat(ExpiryUnit.Milliseconds);
    private static readonly RecordFormat UnixSeconds = ExpiryFormat(ExpiryUnit.UnixSeconds);
    private static readonly RecordFormat UnixMilliseconds = ExpiryFormat(ExpiryUnit.UnixMilliseconds);

    /// <summary>Encodes a read of revision, kind and expiry of a key.</summary>
    public static void ReadHeader(RespSession session, CommandSink sink, ReadOnlySpan<byte> key) =>
        GetCommand.Encode(sink.BeginCommand(), key, headerOnly: true);

    public static ReplyPlan Del(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!sink.IsOnePartition)
        {
            for (var i = 1; i < a.Count; i++)
                DeleteCommand.Encode(sink.BeginCommand(), a[i]);
            sink.IsAllOrNothing = true;
            return ReplyPlan.Of(Removed, a.Count - 1);
        }

        var into = sink.BeginCommand();
        DeleteCommand.EncodeEmpty(into);
        for (var i = 1; i < a.Count; i++)
            DeleteCommand.AddKey(into, a[i]);
        return ReplyPlan.Of(Replies.Number);
    }

    /// <summary>EXISTS and TOUCH: the number of existing keys. A key that is named twice counts twice.</summary>
    public static ReplyPlan Exists(RespSession session, RespArguments a, CommandSink sink)
    {
        for (var i = 1; i < a.Count; i++)
            GetCommand.Encode(sink.BeginCommand(), a[i], headerOnly: true);
        return ReplyPlan.Of(Replies.CountFound, a.Count - 1);
    }

    public static ReplyPlan ExistsOne(RespArguments a) => new() { Write = Replies.Record, Record = OneIfFound };

    public static ReplyPlan Type(RespArguments a) => new() { Write = Replies.Record, Record = TypeName };

    public static ReplyPlan Ttl(RespArguments a) => new() { Write = Replies.Header, Record = SecondsLeft };

    public static ReplyPlan PTtl(RespArguments a) => new() { Write = Replies.Header, Record = MillisecondsLeft };

    public static ReplyPlan ExpireTime(RespArguments a) => new() { Write = Replies.Header, Record = UnixSeconds };

    public static ReplyPlan PExpireTime(RespArguments a) => new() { Write = Replies.Header, Record = UnixMilliseconds };

    public static ReplyPlan ObjectRefCount(RespArguments a) => new() { Write = Replies.Header, Record = RefCount };

    public static ReplyPlan ObjectIdleTime(RespArguments a) => new() { Write = Replies.Header, Record = IdleTime };

    public static ReplyPlan ObjectFreq(RespArguments a) => new() { Write = Replies.Header, Record = Frequency };

    public static ReplyPlan Rename(RespSession session, RespArguments a, CommandSink sink) =>
        RenameOrCopy(session, a, sink, replaces: true, isCopy: false);

    public static ReplyPlan RenameNx(RespSession session, RespArguments a, CommandSink sink) =>
        RenameOrCopy(session, a, sink, replaces: false, isCopy: false);

    /// <summary>COPY source destination [DB database] [REPLACE]</summary>
    public static ReplyPlan Copy(RespSession session, RespArguments a, CommandSink sink)
    {
        var (replace, database) = (false, session.Database);
        for (var i = 3; i < a.Count; i++)
        {
            if (a.Is(i, "REPLACE"u8))
                replace = true;
            else if (a.Is(i, "DB"u8) && i + 1 < a.Count)
            {
                if (Replies.ReadDatabase(a[++i], out database) is { } problem)
                    return ReplyPlan.Fail(problem);
            }
            else
                return ReplyPlan.Fail(Replies.Syntax);
        }
        if (database == session.Database && a[1].SequenceEqual(a[2]))
            return ReplyPlan.Fail(Replies.SameObjects);
        if (database != session.Database)
            return new KeyTransfer(session, a[1].ToArray(), database, a[2].ToArray()) { ReplacesTarget = replace }.Begin(sink);
        return RenameOrCopy(session, a, sink, replace, isCopy: true);
    }

    public static ReplyPlan Expire(RespSession session, RespArguments a, CommandSink sink) => Expire(session, a, sink, ExpiryUnit.Seconds, "expire");

    public static ReplyPlan PExpire(RespSession session, RespArguments a, CommandSink sink) =>
        Expire(session, a, sink, ExpiryUnit.Milliseconds, "pexpire");

    public static ReplyPlan ExpireAt(RespSession session, RespArguments a, CommandSink sink) =>
        Expire(session, a, sink, ExpiryUnit.UnixSeconds, "expireat");

    public static ReplyPlan PExpireAt(RespSession session, RespArguments a, CommandSink sink) =>
        Expire(session, a, sink, ExpiryUnit.UnixMilliseconds, "pexpireat");

    public static ReplyPlan Persist(RespSession session, RespArguments a, CommandSink sink)
    {
        ExpireCommand.Encode(sink.BeginCommand(), a[1], Expiry.None);
        return ReplyPlan.Of(Replies.Number);
    }

    private static ReplyPlan RenameOrCopy(RespSession session, RespArguments a, CommandSink sink, bool replaces, bool isCopy)
    {
        // Inside MULTI no command can read before it writes.
        var transfer = sink.IsExec || (sink.IsOnePartition && !session.CanSeparate(a[1], a[2])) ? null
            : new KeyTransfer(session, a[1].ToArray(), session.Database, a[2].ToArray())
            {
                ReplacesTarget = replaces,
                DeletesSource = !isCopy,
                RequiresSource = !isCopy,
                RepliesOk = replaces && !isCopy,
            };
        if (transfer is not null && !sink.IsOnePartition)
            return transfer.Begin(sink);
        RenameCommand.Encode(sink.BeginCommand(), a[1], a[2], onlyIfAbsent: !replaces, copy: isCopy);
        var inPlace = ReplyPlan.Of(isCopy ? CopyReply : replaces ? Replies.Ok : Replies.Number);
        if (transfer is null)
            return inPlace;
        session.RenamedKeys ??= new RenamedKeys();
        session.RenamedKeys.Add(session.Keys, a[1], a[2]);
        return new SeparableRename(inPlace, transfer).Begin();
    }

    private static ReplyPlan Expire(RespSession session, RespArguments a, CommandSink sink, ExpiryUnit unit, string name)
    {
        var (nx, xx, gt, lt) = (false, false, false, false);
        for (var i = 3; i < a.Count; i++)
        {
            if (a.Is(i, "NX"u8))
                nx = true;
            else if (a.Is(i, "XX"u8))
                xx = true;
            else if (a.Is(i, "GT"u8))
                gt = true;
            else if (a.Is(i, "LT"u8))
                lt = true;
            else
                return ReplyPlan.Fail($"ERR Unsupported option {CommandIndex.Quote(a[i])}");
        }
        if (nx && (xx || gt || lt))
            return ReplyPlan.Fail("ERR NX and XX, GT or LT options at the same time are not compatible");
        if (gt && lt)
            return ReplyPlan.Fail("ERR GT and LT options at the same time are not compatible");
        if (ExpiryArguments.Read(session, sink, a[1], a[2], unit, mustBePositive: false, name, out var expiry) is { } error)
            return ReplyPlan.Fail(error);
        // XX GT is the same as GT: a key without expiry counts as infinite, and no time is later.
        var condition = nx ? ExpireCondition.IfNone
            : gt ? ExpireCondition.IfLater
            : lt ? (xx ? ExpireCondition.IfSomeAndEarlier : ExpireCondition.IfEarlier)
            : xx ? ExpireCondition.IfSome : ExpireCondition.None;
        ExpireCommand.Encode(sink.BeginCommand(), a[1], expiry, condition);
        return ReplyPlan.Of(Replies.Number);
    }

    private static RecordFormat NumberIfFound(long number) => (s, in _, record) =>
    {
        if (record.Found)
            s.Writer.Integer(number);
        else
            s.Writer.Null();
    };

    private static RecordFormat ExpiryFormat(ExpiryUnit unit) => (s, in _, record) =>
    {
        if (!record.Found || record.ExpireAt == 0)
        {
            s.Writer.Integer(record.Found ? -1 : -2);
            return;
        }
        // Only the state machine removes keys, so an expired record may still be there. Its time to live is 0.
        var now = s.Server.Executor.TimeOf(record.Group);
        var isDate = unit is ExpiryUnit.UnixSeconds or ExpiryUnit.UnixMilliseconds;
        var time = isDate ? now.ToWall(record.ExpireAt) : Math.Max(record.ExpireAt - now.Now, 0);
        s.Writer.Integer(unit is ExpiryUnit.Milliseconds or ExpiryUnit.UnixMilliseconds ? time : time / 1000 + (time % 1000 >= 500 ? 1 : 0));
    };
}
