using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// OBJECT ENCODING and MEMORY USAGE. One batch reads the key's header, and the key as a string and as a collection; the header selects
/// the result. No element of a collection is read, so its size does not matter.
/// </summary>
internal static class KeyDescription
{
    private static readonly RecordFormat StringEncoding = static (RespSession s, in ReplyPlan _, RecordView record) =>
    {
        if (!record.Found)
            s.Writer.Null();
        else if (record.Kind != ValueKind.Bytes)
            s.Writer.Bulk("raw"u8);
        else
            s.Writer.Bulk(RespNumbers.TryParse(record.Value, out var _) ? "int"u8 : record.Value.Length <= 44 ? "embstr"u8 : "raw"u8);
    };

    private static readonly RecordFormat StringUsage = static (RespSession s, in ReplyPlan plan, RecordView record) =>
    {
        if (record.Found)
            s.Writer.Integer(plan.KeyLength + record.Value.Length);
        else
            s.Writer.Null();
    };

    private static readonly ReplyFormat EncodingReply = ByKind(static (s, in _, collection) => s.Writer.Bulk(collection.Kind switch
    {
        ValueKind.List => "quicklist"u8,
        ValueKind.Set => "hashtable"u8,
        ValueKind.Stream => "stream"u8,
        _ when !collection.IsLarge => "listpack"u8,
        ValueKind.SortedSet => "skiplist"u8,
        _ => "hashtable"u8,
    }));

    private static readonly ReplyFormat UsageReply = ByKind(static (s, in plan, collection) => s.Writer.Integer(plan.KeyLength + collection.Bytes));

    public static ReplyPlan ObjectEncoding(RespArguments a) => new() { Write = EncodingReply, Record = StringEncoding };

    /// <summary>MEMORY USAGE key [SAMPLES count]: the bytes that the key counts against a quota. They are exact, so SAMPLES has no effect.</summary>
    public static ReplyPlan MemoryUsage(RespArguments a)
    {
        for (var i = 3; i < a.Count; i += 2)
        {
            if (i + 1 == a.Count || !a.Is(i, "SAMPLES"u8))
                return ReplyPlan.Fail(Replies.Syntax);
            if (!RespNumbers.TryParse(a[i + 1], out var samples))
                return ReplyPlan.Fail(Replies.NotAnInteger);
            if (samples < 0)
                return ReplyPlan.Fail(Replies.Syntax);
        }

        return new() { Write = UsageReply, Record = StringUsage, KeyLength = a[2].Length };
    }

    /// <summary>Encodes the three reads. Below the level of collections the third is that of a string, which refuses a restored collection.</summary>
    public static void Read(RespSession session, CommandSink sink, ReadOnlySpan<byte> key)
    {
        KeyCommands.ReadHeader(session, sink, key);
        GetCommand.Encode(sink.BeginCommand(), key);
        // An EXEC may be a write.
        if (sink.IsExec ? session.Server.Executor.FeatureLevel >= CollectionLevel.Number : CollectionLevel.CanQuery(session.Server))
            ElementGetCommand.Encode(sink.BeginCommand(), null, key);
        else
            GetCommand.Encode(sink.BeginCommand(), key);
    }

    private static ReplyFormat ByKind(CollectionFormat write) => (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var header = results.Next();
        var text = results.Next();
        var collection = results.Next();
        if (header.Status != ResultStatus.NotFound && Replies.TryWriteError(s, header))
            return true;
        var kind = header.Status == ResultStatus.Ok ? header.ValueKind : ValueKind.Bytes;
        if (!kind.AllowsKeyCommands(FeatureLevel.Current))
            s.Writer.Error(Replies.WrongType);
        else if (!kind.HasElements())
            plan.Record!(s, plan, RecordView.Of(results.Group, kind == ValueKind.Bytes ? text : header));
        else if (!Replies.TryWriteError(s, collection))
            write(s, plan, new CollectionResult(collection));
        return true;
    };
}
