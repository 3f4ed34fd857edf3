using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Hashes;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for hashes. Each is one command of the state machine.</summary>
internal static class HashCommands
{
    private static readonly ReplyFormat IntegerSum = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.NotAnInteger)
            s.Writer.Error("ERR hash value is not an integer");
        else if (!Replies.TryWriteError(s, result))
            s.Writer.Integer(result.Number);
        return true;
    };

    private static readonly ReplyFormat FloatSum = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.NotAFloat)
            s.Writer.Error("ERR hash value is not a float");
        else if (result.Status == ResultStatus.Overflow)
            s.Writer.Error(Replies.NotFinite);
        else if (!Replies.TryWriteError(s, result))
            s.Writer.Bulk(result.Body);
        return true;
    };

    private static readonly ReplyFormat Count = Replies.OfCollection(static (s, in _, hash) => s.Writer.Integer(hash.Count));

    private static readonly ReplyFormat OneIfPresent = Replies.OfCollection(static (s, in _, hash) => s.Writer.Integer(LengthOf(hash) < 0 ? 0 : 1));

    private static readonly ReplyFormat Length = Replies.OfCollection(static (s, in _, hash) => s.Writer.Integer(Math.Max(LengthOf(hash), 0)));

    private static readonly ReplyFormat ValueOrNull = Replies.OfCollection(static (s, in _, hash) => WriteValues(s.Writer, hash));

    private static readonly ReplyFormat ValuesOrNulls = Replies.OfCollection(static (s, in _, hash) =>
    {
        s.Writer.Array(CountValues(hash));
        WriteValues(s.Writer, hash);
    });

    private static readonly ReplyFormat NameOrNull = Replies.OfCollection(static (s, in _, hash) =>
    {
        var fields = new ElementList(hash.Items);
        if (fields.MoveNext())
            s.Writer.Bulk(fields.Name);
        else
            s.Writer.Null();
    });

    private static readonly ReplyFormat Names = Replies.OfCollection(static (s, in _, hash) =>
    {
        s.Writer.Array(CountItems(hash));
        for (var fields = new ElementList(hash.Items); fields.MoveNext();)
            s.Writer.Bulk(fields.Name);
    });

    private static readonly ReplyFormat Values = Replies.OfCollection(static (s, in _, hash) =>
    {
        s.Writer.Array(CountItems(hash));
        for (var fields = new ElementList(hash.Items); fields.MoveNext();)
            s.Writer.Bulk(fields.Value);
    });

    private static readonly ReplyFormat Map = Replies.OfCollection(static (s, in _, hash) =>
    {
        s.Writer.Map(CountItems(hash));
        WritePairs(s.Writer, hash, nested: false);
    });

    // Names can repeat, so RESP3 has an array of pairs here instead of a map.
    private static readonly ReplyFormat Pairs = Replies.OfCollection(static (s, in _, hash) =>
    {
        var nested = s.Writer.Protocol >= 3;
        s.Writer.Array(CountItems(hash) * (nested ? 1 : 2));
        WritePairs(s.Writer, hash, nested);
    });

    public static CollectionScan Scan { get; } = new(ValueKind.Hash, [], static (writer, value) => writer.Bulk(value));

    /// <summary>Like <see cref="CollectionLevel.Check"/>, for a command that can add fields. Every second argument behind the key is one.</summary>
    public static string? CheckLevelAndFields(RespSession session, RespArguments a)
    {
        var limit = Math.Min(session.Server.Limits.MaxKeyBytes, CommandLimits.NameCeiling);
        for (var i = 2; i < a.Count; i += 2)
        {
            if (a[i].Length > limit)
                return $"ERR the field has {a[i].Length} bytes; the limit is {limit} bytes";
        }

        return CollectionLevel.Check(session, a);
    }

    public static ReplyPlan HSet(RespSession session, RespArguments a, CommandSink sink) => Put(a, sink, "hset", Replies.Number);

    public static ReplyPlan HMSet(RespSession session, RespArguments a, CommandSink sink) => Put(a, sink, "hmset", Replies.Ok);

    public static ReplyPlan HSetNx(RespSession session, RespArguments a, CommandSink sink)
    {
        ElementPutCommand.Encode(sink.BeginCommand(), ValueKind.Hash, a[1], a[2], a[3], ElementCondition.IfAbsent);
        return ReplyPlan.Of(Replies.OneOrZero);
    }

    public static ReplyPlan HDel(RespSession session, RespArguments a, CommandSink sink)
    {
        var into = sink.BeginCommand();
        ElementRemoveCommand.Encode(into, ValueKind.Hash, a[1], a[2]);
        for (var i = 3; i < a.Count; i++)
            ElementRemoveCommand.AddElement(into, a[i]);
        return ReplyPlan.Of(Replies.Number);
    }

    public static ReplyPlan HIncrBy(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!RespNumbers.TryParse(a[3], out var delta))
            return ReplyPlan.Fail(Replies.NotAnInteger);
        HashIncrementCommand.Encode(sink.BeginCommand(), a[1], a[2], delta);
        return ReplyPlan.Of(IntegerSum);
    }

    public static ReplyPlan HIncrByFloat(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!RespNumbers.TryParseFloat(a[3], out var delta))
            return ReplyPlan.Fail(Replies.NotAFloat);
        if (double.IsInfinity(delta))
            return ReplyPlan.Fail("ERR value is NaN or Infinity");
        HashIncrementFloatCommand.Encode(sink.BeginCommand(), a[1], a[2], a[3]);
        return ReplyPlan.Of(FloatSum);
    }

    public static ReplyPlan HGet(RespSession session, RespArguments a, CommandSink sink) => Get(a, sink, ValueOrNull);

    public static ReplyPlan HMGet(RespSession session, RespArguments a, CommandSink sink) => Get(a, sink, ValuesOrNulls);

    public static ReplyPlan HLen(RespSession session, RespArguments a, CommandSink sink) => Get(a, sink, Count);

    public static ReplyPlan HExists(RespSession session, RespArguments a, CommandSink sink) => Get(a, sink, OneIfPresent, lengthsOnly: true);

    public static ReplyPlan HStrLen(RespSession session, RespArguments a, CommandSink sink) => Get(a, sink, Length, lengthsOnly: true);

    public static ReplyPlan HGetAll(RespSession session, RespArguments a, CommandSink sink) => GetAll(a, sink, Map);

    public static ReplyPlan HKeys(RespSession session, RespArguments a, CommandSink sink) => GetAll(a, sink, Names, namesOnly: true);

    public static ReplyPlan HVals(RespSession session, RespArguments a, CommandSink sink) => GetAll(a, sink, Values);

    /// <summary>HRANDFIELD key [count [WITHVALUES]]</summary>
    public static ReplyPlan HRandField(RespSession session, RespArguments a, CommandSink sink)
    {
        var withValues = a.Count > 3;
        if (ReadRandomCount(a, "WITHVALUES"u8, out var count) is { } error)
            return ReplyPlan.Fail(error);
        ElementRandomCommand.Encode(sink.BeginCommand(), ValueKind.Hash, a[1], count, Random.Shared.NextInt64(long.MaxValue), namesOnly: !withValues);
        return ReplyPlan.Of(withValues ? Pairs : a.Count > 2 ? Names : NameOrNull);
    }

    /// <summary>Reads [count [option]] behind the key. Returns an error text, or null.</summary>
    public static string? ReadRandomCount(RespArguments a, ReadOnlySpan<byte> option, out long count)
    {
        count = 1;
        if (a.Count > 2 && !RespNumbers.TryParse(a[2], out count))
            return Replies.NotAnInteger;
        if (count == long.MinValue)
            return $"ERR value is out of range, value must between {-long.MaxValue} and {long.MaxValue}";
        if (a.Count > 3 && (a.Count > 4 || !a.Is(3, option)))
            return Replies.Syntax;
        return a.Count > 3 && Math.Abs(count) > long.MaxValue / 2 ? "ERR value is out of range" : null;
    }

    private static ReplyPlan Put(RespArguments a, CommandSink sink, string name, ReplyFormat reply)
    {
        if (a.Count % 2 == 1)
            return ReplyPlan.Fail($"ERR wrong number of arguments for '{name}' command");
        var into = sink.BeginCommand();
        ElementPutCommand.Encode(into, ValueKind.Hash, a[1], a[2], a[3]);
        for (var i = 4; i < a.Count; i += 2)
            ElementPutCommand.AddElement(into, a[i], a[i + 1]);
        return ReplyPlan.Of(reply);
    }

    private static ReplyPlan Get(RespArguments a, CommandSink sink, ReplyFormat reply, bool lengthsOnly = false)
    {
        var into = sink.BeginCommand();
        ElementGetCommand.Encode(into, ValueKind.Hash, a[1], lengthsOnly);
        for (var i = 2; i < a.Count; i++)
            ElementGetCommand.AddElement(into, a[i]);
        return ReplyPlan.Of(reply);
    }

    private static ReplyPlan GetAll(RespArguments a, CommandSink sink, ReplyFormat reply, bool namesOnly = false)
    {
        ElementScanCommand.Encode(sink.BeginCommand(), ValueKind.Hash, a[1], ElementPage.All with { NamesOnly = namesOnly });
        return ReplyPlan.Of(reply);
    }

    private static int LengthOf(CollectionResult hash)
    {
        var items = new ByteReader(hash.Items);
        return ElementGetCommand.ReadLength(ref items);
    }

    private static int CountItems(CollectionResult hash) =>
        ElementList.TryCount(hash.Items, out var count) ? count : throw new InvalidDataException("A result has a malformed list of fields.");

    private static void WriteValues(RespWriter writer, CollectionResult hash)
    {
        for (var items = new ByteReader(hash.Items); !items.AtEnd;)
        {
            if (ElementGetCommand.ReadValue(ref items, out var value))
                writer.Bulk(value);
            else
                writer.Null();
        }
    }

    private static void WritePairs(RespWriter writer, CollectionResult hash, bool nested)
    {
        for (var fields = new ElementList(hash.Items); fields.MoveNext();)
        {
            if (nested)
                writer.Array(2);
            writer.Bulk(fields.Name);
            writer.Bulk(fields.Value);
        }
    }

    private static int CountValues(CollectionResult collection)
    {
        var count = 0;
        for (var items = new ByteReader(collection.Items); !items.AtEnd; count++)
            _ = ElementGetCommand.ReadValue(ref items, out _);
        return count;
    }
}
