using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Streams;
using RaftKv.Server.Resp.Execution;
using RaftKv.Server.Resp.Protocol;

namespace RaftKv.Server.Resp.Commands;

/// <summary>
/// An XREAD or XREADGROUP: one command of the state machine for each key. It keeps its arguments, so it can be encoded again while it
/// finds nothing.
/// </summary>
internal sealed class StreamRead
{
    /// <summary>Bytes of entries after which a reply ends, for all keys together. The client gets the others with its next command.</summary>
    private const uint MaxBytes = 8 << 20;

    private static readonly ReplyFormat Reply = static (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor results) =>
    {
        if (!((StreamRead)plan.State!).TryWrite(s, ref results))
            s.Writer.NullArray();
        return true;
    };

    // The id is null for $ until the first result has resolved it, and for >.
    private readonly List<(byte[] Key, StreamId? After)> _streams = [];
    private byte[]? _group;
    private byte[] _consumer = [];
    private long _count;
    private bool _needsAcknowledgement = true;

    // Error in the id of the last stream. Redis looks at the keys up to that one first.
    private string? _idError;

    /// <summary>Milliseconds of BLOCK, 0 for no limit; null without BLOCK.</summary>
    public long? Timeout { get; private set; }

    /// <summary>XREAD [COUNT count] [BLOCK milliseconds] STREAMS key ... id ...</summary>
    public static ReplyPlan XRead(RespSession session, RespArguments a, CommandSink sink) => Begin(session, a, sink, hasGroup: false);

    /// <summary>XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key ... id ...</summary>
    public static ReplyPlan XReadGroup(RespSession session, RespArguments a, CommandSink sink) => Begin(session, a, sink, hasGroup: true);

    /// <summary>Finds the keys. A command without them is routed by its first argument, so that a MULTI answers with its syntax error.</summary>
    public static KeyPositions FindKeys(RespArguments a)
    {
        var at = 1;
        while (at < a.Count && !a.Is(at, "STREAMS"u8))
            at += a.Is(at, "GROUP"u8) ? 3 : a.Is(at, "COUNT"u8) || a.Is(at, "BLOCK"u8) ? 2 : 1;
        return at + 2 < a.Count ? new(at + 1, at + ((a.Count - at - 1) / 2), 1) : new(1, 1, 1);
    }

    /// <summary>Encodes an attempt.</summary>
    public ReplyPlan Encode(RespSession session, CommandSink sink)
    {
        var (count, bytes, now) = (_count > 0 ? _count : long.MaxValue, MaxBytes / (uint)_streams.Count, session.Server.WallTime);
        foreach (var (key, after) in _streams)
        {
            var into = sink.BeginCommand();
            if (_group is null)
                StreamRangeCommand.Encode(into, key, after is { } id && _idError is null ? StreamRange.After(id, count) : StreamRange.None, bytes);
            else if (_idError is null)
                StreamDeliverCommand.Encode(into, key, _group, _consumer, now, count, bytes, after, _needsAcknowledgement);
            else
                StreamPendingCommand.Encode(into, key, _group, StreamRange.None);
        }

        // If one stream refuses, the entries of the others must not count as delivered.
        sink.IsAllOrNothing = _group is not null;
        return ReplyPlan.Of(Reply, _streams.Count) with { State = this };
    }

    /// <summary>Writes the reply. Returns false, and writes nothing, if there are no entries yet. Then $ has become an id.</summary>
    public bool TryWrite(RespSession session, ref ResultCursor results)
    {
        if (results.Overall.Status != ResultStatus.Ok)
            return Replies.TryWriteError(session, results.Failure);
        var again = results;
        var (found, error) = (0, (string?)null);
        for (var i = 0; i < _streams.Count; i++)
        {
            var result = results.Next();
            if (result.Status != ResultStatus.Ok)
                error ??= Replies.Describe(result);
            else if (IsListed(i, result))
                found++;
            else if (_group is null && _streams[i].After is null)
                _streams[i] = (_streams[i].Key, new StreamPage(result).Head.LastId);
        }

        error ??= _idError;
        if (error is not null)
            session.Writer.Error(error);
        else if (found > 0)
            Write(session.Writer, found, again);
        return error is not null || found > 0;
    }

    private static ReplyPlan Begin(RespSession session, RespArguments a, CommandSink sink, bool hasGroup)
    {
        var read = new StreamRead();
        if (read.ReadOptions(a, hasGroup, out var first) is { } error)
            return ReplyPlan.Fail(error);
        if (hasGroup && read._group is null)
            return ReplyPlan.Fail("ERR Missing GROUP option for XREADGROUP");
        for (var (i, count) = (0, (a.Count - first) / 2); i < count && read._idError is null; i++)
            read.AddStream(a[first + i], a[first + count + i]);
        return read.Encode(session, sink);
    }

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
                Timeout = timeout;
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

    /// <summary>The reply names a stream that has entries, and one whose pending entries are read.</summary>
    private bool IsListed(int stream, CommandResult result) =>
        (_group is not null && _streams[stream].After is not null) || EntriesOf(result).MoveNext();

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
}
