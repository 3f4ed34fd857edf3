using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Streams;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>The subcommands of XINFO.</summary>
internal static class StreamInfoCommands
{
    /// <summary>Length of the lists of FULL without COUNT.</summary>
    private const int DefaultCount = 10;

    private static readonly RefusalFormat Refusal = static (w, refusal) =>
        w.Error(refusal.Problem == StreamProblem.NoGroup ? StreamErrors.NoGroup(refusal) : Replies.NoSuchKey);

    private static readonly ReplyFormat Short = StreamReplies.Of(Refusal, static (w, in _, result) =>
    {
        var info = new StreamInfo(result);
        w.Map(10);
        WriteHead(w, info.Progress);
        w.Field("groups"u8).Integer(info.GroupCount);
        var entries = info.Entries;
        var exists = entries.MoveNext();
        WriteEnd(w.Field("first-entry"u8), exists, entries);
        // A single entry stays the current one.
        entries.MoveNext();
        WriteEnd(w.Field("last-entry"u8), exists, entries);
    });

    private static readonly ReplyFormat Full = StreamReplies.Of(Refusal, static (w, in _, result) =>
    {
        var info = new StreamInfo(result);
        w.Map(9);
        WriteHead(w, info.Progress);
        w.Field("entries"u8).Entries(info.Entries);
        w.Field("groups"u8).Array(CountGroups(info));
        for (var group = info.Groups; group.MoveNext();)
        {
            w.Map(7);
            w.Field("name"u8).Bulk(group.Name);
            WritePlace(w, info.Progress, group.Place);
            w.Field("pel-count"u8).Integer(group.PendingCount);
            WritePending(w, group.Pending, withConsumer: true);
            w.Field("consumers"u8).Array(CountConsumers(group));
            for (var consumer = group.Consumers; consumer.MoveNext();)
            {
                w.Map(4);
                w.Field("name"u8).Bulk(consumer.Name);
                w.Field("seen-time"u8).Integer(consumer.SeenAt);
                w.Field("pel-count"u8).Integer(consumer.PendingCount);
                WritePending(w, consumer.Pending, withConsumer: false);
            }
        }
    });

    private static readonly ReplyFormat AllGroups = StreamReplies.Of(Refusal, static (w, in _, result) =>
    {
        var info = new StreamInfo(result);
        w.Array(CountGroups(info));
        for (var group = info.Groups; group.MoveNext();)
        {
            w.Map(6);
            w.Field("name"u8).Bulk(group.Name);
            w.Field("consumers"u8).Integer(group.ConsumerCount);
            w.Field("pending"u8).Integer(group.PendingCount);
            WritePlace(w, info.Progress, group.Place);
        }
    });

    private static readonly ReplyFormat AllConsumers = StreamReplies.Of(Refusal, static (w, in clock, result) =>
    {
        var group = new StreamInfo(result).Groups;
        group.MoveNext();
        w.Array(CountConsumers(group));
        for (var consumer = group.Consumers; consumer.MoveNext();)
        {
            w.Map(3);
            w.Field("name"u8).Bulk(consumer.Name);
            w.Field("pending"u8).Integer(consumer.PendingCount);
            w.Field("idle"u8).Integer(Math.Max(clock.Date - consumer.SeenAt, 0));
        }
    });

    /// <summary>XINFO STREAM key [FULL [COUNT count]]</summary>
    public static ReplyPlan Stream(RespSession session, RespArguments a, CommandSink sink)
    {
        var count = (long)DefaultCount;
        var error = a.Count == 3 ? null
            : a.Count is not (4 or 6) || !a.Is(3, "FULL"u8) || (a.Count == 6 && !a.Is(4, "COUNT"u8)) ? CommandIndex.DescribeWrongSubcommand(a)
            : a.Count == 6 && !RespNumbers.TryParse(a[5], out count) ? Replies.NotAnInteger : null;
        if (error is not null)
            return StreamReplies.FailIfStreamExists(sink, a[2], error, Refusal);
        if (a.Count == 3)
            StreamInfoCommand.Encode(sink.BeginCommand(), a[2], StreamDetail.Ends);
        else
            StreamInfoCommand.Encode(sink.BeginCommand(), a[2], StreamDetail.Full, [], count < 0 ? DefaultCount : count == 0 ? long.MaxValue : count);
        return ReplyPlan.Of(a.Count == 3 ? Short : Full);
    }

    public static ReplyPlan Groups(RespSession session, RespArguments a, CommandSink sink)
    {
        StreamInfoCommand.Encode(sink.BeginCommand(), a[2], StreamDetail.Groups);
        return ReplyPlan.Of(AllGroups);
    }

    public static ReplyPlan Consumers(RespSession session, RespArguments a, CommandSink sink)
    {
        StreamInfoCommand.Encode(sink.BeginCommand(), a[2], StreamDetail.Consumers, a[3]);
        return ReplyPlan.Of(AllConsumers);
    }

    /// <summary>Writes a name in a map. Its value must follow.</summary>
    private static RespWriter Field(this RespWriter writer, ReadOnlySpan<byte> name)
    {
        writer.Bulk(name);
        return writer;
    }

    private static void WriteHead(RespWriter w, StreamProgress stream)
    {
        // There is no such tree. Clients expect the fields, so they have the values of a tree with 100 entries in a node.
        var nodes = (stream.Length + 99) / 100;
        w.Field("length"u8).Integer(stream.Length);
        w.Field("radix-tree-keys"u8).Integer(nodes);
        w.Field("radix-tree-nodes"u8).Integer(nodes + 1);
        w.Field("last-generated-id"u8).Id(stream.Head.LastId);
        w.Field("max-deleted-entry-id"u8).Id(stream.Head.MaxDeletedId);
        w.Field("entries-added"u8).Integer(stream.Head.EntriesAdded);
        w.Field("recorded-first-entry-id"u8).Id(stream.FirstId);
    }

    private static void WriteEnd(RespWriter w, bool exists, StreamEntries entry)
    {
        if (exists)
            w.Entry(entry);
        else
            w.Null();
    }

    private static void WritePlace(RespWriter w, StreamProgress stream, StreamGroup group)
    {
        w.Field("last-delivered-id"u8).Id(group.LastId);
        WriteNumber(w.Field("entries-read"u8), group.EntriesRead == StreamGroup.Unknown ? null : group.EntriesRead);
        WriteNumber(w.Field("lag"u8), stream.LagOf(group));
    }

    private static void WriteNumber(RespWriter w, long? number)
    {
        if (number is { } known)
            w.Integer(known);
        else
            w.Null();
    }

    private static void WritePending(RespWriter w, StreamEntries entries, bool withConsumer)
    {
        w.Field("pending"u8).Array(entries.Count());
        while (entries.MoveNext())
        {
            var pending = PendingEntry.Read(entries.Value);
            w.Array(withConsumer ? 4 : 3);
            w.Id(entries.Id);
            if (withConsumer)
                w.Bulk(pending.Consumer);
            w.Integer(pending.DeliveredAt);
            w.Integer(pending.Deliveries);
        }
    }

    private static int CountGroups(StreamInfo info)
    {
        var count = 0;
        for (var groups = info.Groups; groups.MoveNext();)
            count++;
        return count;
    }

    private static int CountConsumers(GroupList group)
    {
        var count = 0;
        for (var consumers = group.Consumers; consumers.MoveNext();)
            count++;
        return count;
    }
}
