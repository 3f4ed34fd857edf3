using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Sets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for sets. Each is one command of the state machine. A member is an element with an empty value.</summary>
internal static class SetCommands
{
    private static readonly ReplyFormat Count = Replies.OfCollection(static (s, in _, set) => s.Writer.Integer(set.Count));

    private static readonly ReplyFormat OneIfMember = Replies.OfCollection(static (s, in _, set) => WriteMemberships(s.Writer, set));

    private static readonly ReplyFormat OnesIfMembers = Replies.OfCollection(static (s, in _, set) =>
    {
        s.Writer.Array(CountMemberships(set));
        WriteMemberships(s.Writer, set);
    });

    private static readonly ReplyFormat Members = Replies.OfCollection(static (s, in _, set) => WriteSet(s.Writer, set.Items));

    private static readonly ReplyFormat DrawnMember = Replies.OfCollection(static (s, in _, set) => WriteFirst(s.Writer, set.Items));

    // Members can repeat, so RESP3 has an array here instead of a set.
    private static readonly ReplyFormat DrawnMembers = Replies.OfCollection(static (s, in _, set) =>
    {
        s.Writer.Array(CountMembers(set.Items));
        WriteMembers(s.Writer, set.Items);
    });

    private static readonly ReplyFormat ListedMember = OfList(WriteFirst), ListedMembers = OfList(WriteSet);

    public static CollectionScan Scan { get; } = new(ValueKind.Set, [], writeValue: null);

    /// <summary>Like <see cref="CollectionLevel.Check"/>, for SADD.</summary>
    public static string? CheckLevelAndMembers(RespSession session, RespArguments a)
    {
        var limit = Math.Min(session.Server.Limits.MaxKeyBytes, CommandLimits.NameCeiling);
        for (var i = 2; i < a.Count; i++)
        {
            if (a[i].Length > limit)
                return $"ERR the member has {a[i].Length} bytes; the limit is {limit} bytes";
        }

        return CollectionLevel.Check(session, a);
    }

    public static ReplyPlan SAdd(RespSession session, RespArguments a, CommandSink sink)
    {
        var into = sink.BeginCommand();
        ElementPutCommand.Encode(into, ValueKind.Set, a[1], a[2], []);
        for (var i = 3; i < a.Count; i++)
            ElementPutCommand.AddElement(into, a[i], []);
        return ReplyPlan.Of(Replies.Number);
    }

    public static ReplyPlan SRem(RespSession session, RespArguments a, CommandSink sink)
    {
        var into = sink.BeginCommand();
        ElementRemoveCommand.Encode(into, ValueKind.Set, a[1], a[2]);
        for (var i = 3; i < a.Count; i++)
            ElementRemoveCommand.AddElement(into, a[i]);
        return ReplyPlan.Of(Replies.Number);
    }

    public static ReplyPlan SCard(RespSession session, RespArguments a, CommandSink sink) => Find(a, sink, Count);

    public static ReplyPlan SIsMember(RespSession session, RespArguments a, CommandSink sink) => Find(a, sink, OneIfMember);

    public static ReplyPlan SMIsMember(RespSession session, RespArguments a, CommandSink sink) => Find(a, sink, OnesIfMembers);

    public static ReplyPlan SMembers(RespSession session, RespArguments a, CommandSink sink)
    {
        ElementScanCommand.Encode(sink.BeginCommand(), ValueKind.Set, a[1], ElementPage.All with { NamesOnly = true });
        return ReplyPlan.Of(Members);
    }

    /// <summary>SRANDMEMBER key [count]</summary>
    public static ReplyPlan SRandMember(RespSession session, RespArguments a, CommandSink sink)
    {
        var count = 1L;
        if (a.Count > 3)
            return ReplyPlan.Fail(Replies.Syntax);
        if (a.Count == 3 && !RespNumbers.TryParse(a[2], out count))
            return ReplyPlan.Fail(Replies.NotAnInteger);
        if (count == long.MinValue)
            return ReplyPlan.Fail($"ERR value is out of range, value must between {-long.MaxValue} and {long.MaxValue}");
        ElementRandomCommand.Encode(sink.BeginCommand(), ValueKind.Set, a[1], count, Random.Shared.NextInt64(long.MaxValue), namesOnly: true);
        return ReplyPlan.Of(a.Count == 3 ? DrawnMembers : DrawnMember);
    }

    /// <summary>SPOP key [count]</summary>
    public static ReplyPlan SPop(RespSession session, RespArguments a, CommandSink sink)
    {
        var count = 1L;
        if (a.Count > 3)
            return ReplyPlan.Fail(Replies.Syntax);
        if (a.Count == 3 && (!RespNumbers.TryParse(a[2], out count) || count < 0))
            return ReplyPlan.Fail("ERR value is out of range, must be positive");
        SetPopCommand.Encode(sink.BeginCommand(), a[1], count, Random.Shared.NextInt64(long.MaxValue));
        return ReplyPlan.Of(a.Count == 3 ? ListedMembers : ListedMember) with { ReturnsValue = true };
    }

    public static ReplyPlan SMove(RespSession session, RespArguments a, CommandSink sink)
    {
        SetMoveCommand.Encode(sink.BeginCommand(), a[1], a[2], a[3]);
        return ReplyPlan.Of(Replies.Number);
    }

    /// <summary>SINTER, SUNION or SDIFF key ...</summary>
    public static CommandEncoder Combine(SetOperator operation) => (_, a, sink) =>
    {
        var into = sink.BeginCommand();
        SetCombineCommand.Encode(into, operation);
        for (var i = 1; i < a.Count; i++)
            SetCombineCommand.AddKey(into, a[i]);
        return ReplyPlan.Of(ListedMembers);
    };

    /// <summary>SINTERSTORE, SUNIONSTORE or SDIFFSTORE destination key ...</summary>
    public static CommandEncoder Store(SetOperator operation) => (_, a, sink) =>
    {
        var into = sink.BeginCommand();
        SetStoreCommand.Encode(into, operation, a[1]);
        for (var i = 2; i < a.Count; i++)
            SetStoreCommand.AddKey(into, a[i]);
        return ReplyPlan.Of(Replies.Number);
    };

    /// <summary>SINTERCARD numkeys key ... [LIMIT limit]</summary>
    public static ReplyPlan SInterCard(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!RespNumbers.TryParse(a[1], out var count) || count < 1)
            return ReplyPlan.Fail("ERR numkeys should be greater than 0");
        if (count > a.Count - 2)
            return ReplyPlan.Fail("ERR Number of keys can't be greater than number of args");
        var (end, limit) = (2 + (int)count, 0L);
        for (var i = end; i < a.Count; i += 2)
        {
            if (i + 1 == a.Count || !a.Is(i, "LIMIT"u8))
                return ReplyPlan.Fail(Replies.Syntax);
            if (!RespNumbers.TryParse(a[i + 1], out limit) || limit < 0)
                return ReplyPlan.Fail("ERR LIMIT can't be negative");
        }

        var into = sink.BeginCommand();
        SetCombineCommand.Encode(into, SetOperator.Intersection, countsUpTo: limit == 0 ? long.MaxValue : limit);
        for (var i = 2; i < end; i++)
            SetCombineCommand.AddKey(into, a[i]);
        return ReplyPlan.Of(Replies.Number);
    }

    private static ReplyPlan Find(RespArguments a, CommandSink sink, ReplyFormat reply)
    {
        var into = sink.BeginCommand();
        ElementGetCommand.Encode(into, ValueKind.Set, a[1], lengthsOnly: true);
        for (var i = 2; i < a.Count; i++)
            ElementGetCommand.AddElement(into, a[i]);
        return ReplyPlan.Of(reply);
    }

    /// <summary>Creates the format of a command whose result is an <see cref="ElementList"/>.</summary>
    private static ReplyFormat OfList(Action<RespWriter, ReadOnlySpan<byte>> write) =>
        (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
        {
            var result = results.Next();
            if (!Replies.TryWriteError(s, result))
                write(s.Writer, result.Body);
            return true;
        };

    private static void WriteMemberships(RespWriter writer, CollectionResult set)
    {
        for (var items = new ByteReader(set.Items); !items.AtEnd;)
            writer.Integer(ElementGetCommand.ReadLength(ref items) < 0 ? 0 : 1);
    }

    private static void WriteFirst(RespWriter writer, ReadOnlySpan<byte> list)
    {
        var members = new ElementList(list);
        if (members.MoveNext())
            writer.Bulk(members.Name);
        else
            writer.Null();
    }

    private static void WriteSet(RespWriter writer, ReadOnlySpan<byte> list)
    {
        writer.Set(CountMembers(list));
        WriteMembers(writer, list);
    }

    private static void WriteMembers(RespWriter writer, ReadOnlySpan<byte> list)
    {
        for (var members = new ElementList(list); members.MoveNext();)
            writer.Bulk(members.Name);
    }

    private static int CountMembers(ReadOnlySpan<byte> list) =>
        ElementList.TryCount(list, out var count) ? count : throw new InvalidDataException("A result has a malformed list of members.");

    private static int CountMemberships(CollectionResult collection)
    {
        var count = 0;
        for (var items = new ByteReader(collection.Items); !items.AtEnd; count++)
            _ = ElementGetCommand.ReadLength(ref items);
        return count;
    }
}
