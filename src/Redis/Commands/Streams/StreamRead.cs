using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// An XREAD or XREADGROUP: one command of the state machine for each key. It keeps its arguments, so it can be encoded again while it
/// finds nothing.
/// </summary>
internal sealed class StreamRead
{
    /// <summary>Bytes of entries after which a reply ends, for all keys together. The client gets the others with its next command.</summary>
    private const uint MaxBytes = 8 << 20;

    // The id is null for $ until the first result has resolved it, and for >.
    private List<(byte[] Key, StreamId? After)> _streams = [];
    private byte[]? _group;
    private byte[] _consumer = [];
    private long _count;
    private bool _needsAcknowledgement = true;

    // Error in the id of the last stream. Redis looks at the keys up to that one first.
    private string? _idError;

    // Number of commands before the deliveries, which only check that the consumer group exists.
    private int _checks;

    // Milliseconds of BLOCK, 0 for no limit; null without BLOCK.
    private long? _timeout;
    private bool _hasWaited;

    /// <summary>XREAD [COUNT count] [BLOCK milliseconds] STREAMS key ... id ...</summary>
    public static ReplyPlan XRead(RespSession session, RespArguments a, CommandSink sink) => Begin(session, a, sink, hasGroup: false);

    /// <summary>XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key ... id ...</summary>
    public static ReplyPlan XReadGroup(RespSession session, RespArguments a, CommandSink sink) => Begin(session, a, sink, hasGroup: true);

    /// <summary>Finds the keys. A command without them is routed by its first argument, so that a MULTI answers with its syntax error.</summary>
    public static KeyPositions FindKeys(RespArguments a) =>
        FindOption(a, "STREAMS"u8) is var at && at + 2 < a.Count ? new(at + 1, at + ((a.Count - at - 1) / 2), 1) : new(1, 1, 1);

    public static bool HasBlock(RespArguments a) => FindOption(a, "BLOCK"u8) < FindOption(a, "STREAMS"u8);

    /// <summary>Returns the index of an option, or one behind the arguments. The values of options are skipped.</summary>
    private static int FindOption(RespArguments a, ReadOnlySpan<byte> option)
    {
        var at = 1;
        while (at < a.Count && !a.Is(at, option))
            at += a.Is(at, "GROUP"u8) ? 3 : a.Is(at, "COUNT"u8) || a.Is(at, "BLOCK"u8) ? 2 : 1;
        return at;
    }

    private static ReplyPlan Begin(RespSession session, RespArguments a, CommandSink sink, bool hasGroup)
    {
        var read = new StreamRead();
        if (read.ReadOptions(a, hasGroup, out var first) is { } error)
            return ReplyPlan.Fail(error);
        if (hasGroup && read._group is null)
            return ReplyPlan.Fail("ERR Missing GROUP option for XREADGROUP");
        var count = (a.Count - first) / 2;
        for (var i = 0; i < count && read._idError is null; i++)
            read.AddStream(a[first + i], a[first + count + i]);
        sink.HasDates |= hasGroup;
        read._checks = hasGroup && !sink.CanUndo && read._streams.Count > 1 ? read._streams.Count : 0;
        for (var i = 0; i < read._checks; i++)
            StreamPendingCommand.Encode(sink.BeginCommand(), read._streams[i].Key, read._group, StreamRange.None);
        // Long entries leave no room for later streams. In an EXEC other commands could take the room, and all streams would seem empty.
        for (var i = 0; i < read._streams.Count; i++)
            read.Encode(sink.BeginCommand(), i, MaxBytes / (uint)read._streams.Count, canSkip: !sink.IsExec);
        // If one stream refuses, the entries of the others must not count as delivered.
        sink.IsAllOrNothing = hasGroup;
        var reply = ReplyPlan.Of(read.Reply, read._checks + read._streams.Count) with { ReturnsValue = true };
        return read is { _timeout: { } timeout, _idError: null }
            ? new WaitingRead(read).Begin(session, sink, reply, a, new(first, first + count - 1, 1), timeout) : reply;
    }

    private void Encode(PooledBuffer into, int stream, uint bytes, bool canSkip = false)
    {
        var ((key, after), count) = (_streams[stream], _count > 0 ? _count : long.MaxValue);
        var range = after is { } id && _idError is null ? StreamRange.After(id, count) : StreamRange.None;
        if (_group is null)
            StreamRangeCommand.Encode(into, key, range, bytes, canSkip: canSkip);
        else if (_idError is null)
            StreamDeliverCommand.Encode(into, key, _group, _consumer, count, bytes, after, _needsAcknowledgement, canSkip);
        else
            StreamPendingCommand.Encode(into, key, _group, StreamRange.None);
    }

    private bool Reply(RespSession s, RespOperation operation, in ReplyPlan plan, ref ResultCursor results)
    {
        WriteReply(s.Writer, ref results);
        return true;
    }

    private void WriteReply(RespWriter writer, ref ResultCursor results)
    {
        if (results.Overall.Status != ResultStatus.Ok)
        {
            writer.Error(Describe(results.Failure));
            return;
        }

        for (var i = 0; i < _checks; i++)
            results.Next();
        var again = results;
        var (found, error) = (0, (string?)null);
        for (var i = 0; i < _streams.Count; i++)
        {
            var result = results.Next();
            if (result.Status is not (ResultStatus.Ok or ResultStatus.NotFound))
                error ??= Describe(result);
            else if (IsListed(i, result))
                found++;
        }

        if ((error ?? _idError) is { } text)
            writer.Error(text);
        else if (found > 0)
            Write(writer, found, again);
        else
            writer.NullArray();
    }

    private string Describe(CommandResult result) =>
        !_hasWaited || result.Status is not (ResultStatus.StreamRefused or ResultStatus.WrongKind) ? Replies.Describe(result)
        : result.Status == ResultStatus.StreamRefused && new StreamRefusal(result).Problem == StreamProblem.NoGroup
            ? "NOGROUP the consumer group this client was blocked on no longer exists" : "UNBLOCKED the stream key no longer exists";

    private string? ReadOptions(RespArguments a, bool hasGroup, out int first)
    {
        first = 0;
        for (var i = 1; i < a.Count; i++)
        {
            var rest = a.Count - i - 1;
            if (rest > 0 && a.Is(i, "STREAMS"u8))
            {
                first = i + 1;
                return rest % 2 == 0 ? null : "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.";
            }

            if (rest > 0 && a.Is(i, "BLOCK"u8))
            {
                if (!RespNumbers.TryParse(a[++i], out var timeout))
                    return "ERR timeout is not an integer or out of range";
                if (timeout < 0)
                    return "ERR timeout is negative";
                _timeout = timeout;
            }
            else if (rest > 0 && a.Is(i, "COUNT"u8))
            {
                if (!RespNumbers.TryParse(a[++i], out _count))
                    return Replies.NotAnInteger;
            }
            else if (!(rest > 1 && a.Is(i, "GROUP"u8)) && !a.Is(i, "NOACK"u8))
                return Replies.Syntax;
            else if (!hasGroup)
                return $"ERR The {(a.Is(i, "GROUP"u8) ? "GROUP" : "NOACK")} option is only supported by XREADGROUP. You called XREAD instead.";
            else if (a.Is(i, "NOACK"u8))
                _needsAcknowledgement = false;
            else
                (_group, _consumer) = (a[++i].ToArray(), a[++i].ToArray());
        }

        return Replies.Syntax;
    }

    private void AddStream(ReadOnlySpan<byte> key, ReadOnlySpan<byte> text)
    {
        var isId = StreamArguments.TryReadId(text, out var id);
        // Redis uses the greatest id for >.
        _streams.Add((key.ToArray(), isId && (_group is null || id != StreamId.Max) ? id : null));
        _idError = text switch
        {
            [(byte)'$'] => _group is null ? null
                : "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper "
                    + "ID, or use the > ID to get new messages. The $ ID would just return an empty result set.",
            [(byte)'>'] => _group is not null ? null
                : "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
            _ => isId ? null : StreamArguments.InvalidId,
        };
    }

    private StreamEntries EntriesOf(CommandResult result) => _group is null ? new StreamPage(result).Entries : new(result.Body);

    /// <summary>The reply names a stream that has entries, and one whose pending entries are read, unless it was skipped.</summary>
    private bool IsListed(int stream, CommandResult result) =>
        result.Status == ResultStatus.Ok && ((_group is not null && _streams[stream].After is not null) || EntriesOf(result).MoveNext());

    private void Write(RespWriter writer, int found, ResultCursor results)
    {
        if (writer.Protocol >= 3)
            writer.Map(found);
        else
            writer.Array(found);
        for (var i = 0; i < _streams.Count; i++)
        {
            var result = results.Next();
            if (!IsListed(i, result))
                continue;
            if (writer.Protocol < 3)
                writer.Array(2);
            writer.Bulk(_streams[i].Key);
            writer.Entries(EntriesOf(result));
        }
    }

    /// <summary>The consumers of a group take turns, and the removal of their stream ends their wait. Other readers wait for a new stream.</summary>
    private sealed class WaitingRead(StreamRead read)
        : BlockingCommand(read._group is null ? new(ValueKind.Stream, Rivals: null) : new(Kind: null, Encoding.Latin1.GetString(read._group)))
    {
        protected override void EncodeAttempt(PooledBuffer into, ReadOnlySpan<byte> key) =>
            read.Encode(into, AttemptedKey!.Value, MaxBytes);

        protected override bool HasFoundNothing(ResultCursor results)
        {
            if (AttemptedKey is not { } stream)
                return AreAllEmpty(results);
            var result = results.Next();
            if (result.Status == ResultStatus.Ok ? !read.IsListed(stream, result) : read._group is null && IsAbsent(result.Status))
                return true;
            // The reply is that of a command for this stream only.
            (read._streams, read._hasWaited) = ([read._streams[stream]], true);
            return false;
        }

        /// <summary>Also replaces each $ by the last id of its stream.</summary>
        private bool AreAllEmpty(ResultCursor results)
        {
            for (var i = 0; i < read._streams.Count; i++)
            {
                var result = results.Next();
                if (result.Status != ResultStatus.Ok || read.IsListed(i, result))
                    return false;
                if (read._group is null && read._streams[i].After is null)
                    read._streams[i] = (read._streams[i].Key, new StreamPage(result).Head.LastId);
            }

            return true;
        }
    }
}
