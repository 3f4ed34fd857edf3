using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.HashDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>Commands on streams with the group "g", for a <see cref="CommandDriver"/>.</summary>
internal static class StreamDriver
{
    /// <summary>Adds an entry with the id of a date; for 0, with a generated id.</summary>
    public static Action<PooledBuffer> Add(string key, ulong date, StreamTrim trim = default, int bytes = 1) => into =>
    {
        StreamAddCommand.Encode(into, Bytes(key), date == 0 ? IdSource.Clock : IdSource.Given, new(date, 0), trim);
        StreamAddCommand.AddField(into, "f"u8, new byte[bytes]);
    };

    public static Action<PooledBuffer> Trim(string key, StreamTrim trim) => into => StreamTrimCommand.Encode(into, Bytes(key), trim);

    public static Action<PooledBuffer> Group(string key, GroupChange change) =>
        into => StreamGroupCommand.Encode(into, Bytes(key), "g"u8, change, default(StreamId), consumer: "c"u8);

    public static Action<PooledBuffer> Deliver(string key, long count = long.MaxValue, StreamId? pendingAfter = null) =>
        into => StreamDeliverCommand.Encode(into, Bytes(key), "g"u8, "c"u8, count, uint.MaxValue, pendingAfter);

    public static Action<PooledBuffer> Claim(string key) =>
        into => StreamClaimCommand.Encode(into, Bytes(key), "g"u8, "other"u8, new() { Search = StreamRange.All });

    /// <summary>Uses up accesses of a batch in little time.</summary>
    public static Action<PooledBuffer> Spend(int accesses) => into => StreamRemoveCommand.EncodeDelete(into, "absent"u8, new StreamId[accesses]);

    public static Action<PooledBuffer> Describe(string key) => into => StreamInfoCommand.Encode(into, Bytes(key), StreamDetail.Full, [], 1_000);

    public static Action<PooledBuffer> Batch(IEnumerable<Action<PooledBuffer>> commands) => into =>
    {
        var batch = new BatchBuilder(into, allOrNothing: true);
        using var command = new PooledBuffer();
        foreach (var encode in commands)
        {
            command.Clear();
            encode(command);
            batch.Add(command.Span);
        }
    };

    /// <summary>Creates "stream" with 200 entries, of which the first half is pending.</summary>
    public static void Fill(CommandDriver group)
    {
        group.AddEntries("stream", 200, bytes: 100);
        group.Apply(Group("stream", GroupChange.Create));
        group.Apply(Deliver("stream", 100));
    }

    /// <summary>Deletes entries. If they have 170 bytes, each one is in another run.</summary>
    public static Action<PooledBuffer> DeleteEveryFifth(int count, ulong first = 1, string key = "s") => into =>
        StreamRemoveCommand.EncodeDelete(into, Bytes(key), [.. Enumerable.Range(0, count).Select(i => new StreamId(first + (5 * (ulong)i), 0))]);

    public static void AddEntries(this CommandDriver group, string key, int count, int bytes = 1) =>
        Assert.Equal(ResultStatus.Ok, new CommandResult(group.Apply(Create(key, count, bytes))).Status);

    /// <summary>Creates a stream with the entries 1-0, 2-0 and so on, by one command.</summary>
    public static Action<PooledBuffer> Create(string key, int count, int bytes) => into =>
    {
        using PooledBuffer whole = new(), value = new();
        whole.WriteByte(CollectionHead.SmallForm);
        new StreamHead(new((ulong)count, 0), default, default, count).Write(value);
        ElementList.Write(whole, StreamNames.Head, value.Span);
        value.Clear();
        ElementList.Write(value, "f"u8, new byte[bytes]);
        for (var date = 1UL; date <= (ulong)count; date++)
            ElementList.Write(whole, StreamNames.Of(StreamNames.Entries, new(date, 0)), value.Span);
        PutAnyCommand.Encode(into, Bytes(key), ValueKind.Stream, whole.Span);
    };

    public static StreamPage ReadStream(this CommandDriver group, string key, StreamRange range, uint maxBytes = StreamRangeCommand.Whole) =>
        new(new CommandResult(group.Query(into => StreamRangeCommand.Encode(into, Bytes(key), range, maxBytes))));
}
