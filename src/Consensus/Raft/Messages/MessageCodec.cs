using System.Buffers.Binary;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;

namespace RaftKv.Consensus.Raft.Messages;

/// <summary>
/// Encodes messages, one after another in a frame. Numbers are little-endian:
///     length     4 bytes, of everything that follows
///     group      4 bytes
///     kind       1 byte, see MessageKind
///     from, to   8 bytes each
///     term       8 bytes
///     fields     of the kind, in the order of its type
/// A later version may add fields at the end, and kinds. Readers skip both.
/// Invariant: additions of a later version end neither the frame nor the connection (LaterMessageTests).
/// Invariant: reading returns what was written (MessageCodecTests).
/// Invariant: invalid bytes return false. They cause neither an exception nor a message that violates an invariant of
/// the core (MessageCodecTests).
/// </summary>
public static class MessageCodec
{
    private const int HeaderSize = 4 + 1 + 8 + 8 + 8;
    private const int EntryHeaderSize = 8 + 1 + 8 + 4;

    // No real log reaches this index, and arithmetic on it cannot overflow.
    private const ulong MaxIndex = 1UL << 62;

    // More than the addresses of a store.
    private const long MaxStateBytes = 1L << 48;

    public static void Write(PooledBuffer into, uint group, Message message)
    {
        var start = into.Length;
        U32(into, 0);
        U32(into, group);
        U8(into, (byte)KindOf(message));
        U64(into, message.From);
        U64(into, message.To);
        U64(into, message.Term);
        WriteBody(into, message);
        BinaryPrimitives.WriteUInt32LittleEndian(into.WritableSpan[start..], (uint)(into.Length - start - 4));
    }

    /// <summary>
    /// Reads the message at <paramref name="position"/> and advances the position. Payloads are slices of the frame.
    /// </summary>
    /// <param name="position">Start of the message; afterwards its end.</param>
    /// <param name="message">The message; null if this program does not know its kind.</param>
    /// <param name="reused">Messages to reuse, for callers that process each message before they read the next; null
    /// for new ones.</param>
    /// <returns>False if there is no valid message at this position. The rest of the frame cannot be read then.</returns>
    public static bool TryRead(ReadOnlyMemory<byte> frame, ref int position, out uint group, out Message? message, ReusedMessages? reused = null)
    {
        group = 0;
        message = null;
        if (position < 0 || frame.Length - position < 4)
            return false;
        var length = BinaryPrimitives.ReadUInt32LittleEndian(frame.Span[position..]);
        if (length < HeaderSize || length > (uint)(frame.Length - position - 4))
            return false;
        var reader = new MessageReader(frame.Slice(position + 4, (int)length));
        group = reader.UInt32();
        var kind = (MessageKind)reader.Byte();
        var route = new Head(reader.UInt64(), reader.UInt64(), reader.UInt64());
        var read = ReadBody(ref reader, kind, route, reused ?? new());
        if (read is null ? Enum.IsDefined(kind) : !reader.IsValid)
            return false;
        message = read;
        position += 4 + (int)length;
        return true;
    }

    /// <summary>Returns the kind of a message that <see cref="TryRead"/> has accepted, known or not.</summary>
    public static int KindAt(ReadOnlyMemory<byte> frame, int position) => frame.Span[position + 8];

    private static MessageKind KindOf(Message message) => message switch
    {
        AppendEntries => MessageKind.AppendEntries,
        AppendAccepted => MessageKind.AppendAccepted,
        AppendRejected => MessageKind.AppendRejected,
        Heartbeat => MessageKind.Heartbeat,
        HeartbeatAcknowledged => MessageKind.HeartbeatAcknowledged,
        PreVoteRequest => MessageKind.PreVoteRequest,
        PreVoteResponse => MessageKind.PreVoteResponse,
        VoteRequest => MessageKind.VoteRequest,
        VoteResponse => MessageKind.VoteResponse,
        TimeoutNow => MessageKind.TimeoutNow,
        ReadIndexRequest => MessageKind.ReadIndexRequest,
        ReadIndexResponse => MessageKind.ReadIndexResponse,
        ReadIndexRefused => MessageKind.ReadIndexRefused,
        SnapshotChunk => MessageKind.SnapshotChunk,
        SnapshotAcknowledged => MessageKind.SnapshotAcknowledged,
        SnapshotRefused => MessageKind.SnapshotRefused,
        _ => throw new InvariantViolationException($"{message.GetType().Name} has no encoding"),
    };

    private static void WriteBody(PooledBuffer into, Message message)
    {
        switch (message)
        {
            case AppendEntries m:
                Fields(into, m.PreviousIndex, m.PreviousTerm, m.CommitIndex, m.ReadRound);
                WriteEntries(into, m.Entries);
                break;
            case AppendAccepted m:
                Fields(into, m.MatchIndex, m.ReadRound);
                break;
            case AppendRejected m:
                Fields(into, m.RejectedIndex, m.HintIndex, m.HintTerm, m.ReadRound);
                break;
            case Heartbeat m:
                Fields(into, m.CommitIndex, (ulong)m.SentAt, (ulong)m.LeaseDuration, m.ReadRound);
                Flag(into, m.Quiesce);
                Fields(into, m.LastIndex, (ulong)m.LogTime);
                break;
            case HeartbeatAcknowledged m:
                Fields(into, (ulong)m.SentAtEcho, m.ReadRound);
                Flag(into, m.IsQuiesced);
                Flag(into, m.CanLead);
                var hasLostVoters = m.LostVoters != 0 || m.IsShortOfSpace;
                if (m.StateMark.Index != 0 || m.StateRequest != StateRequest.None || hasLostVoters)
                    Fields(into, m.StateMark.Index, m.StateMark.Hash);
                if (m.StateRequest != StateRequest.None || hasLostVoters)
                    U8(into, (byte)m.StateRequest);
                if (hasLostVoters)
                    U8(into, m.LostVoters);
                if (m.IsShortOfSpace)
                    Flag(into, true);
                break;
            case PreVoteRequest m:
                Fields(into, m.LastIndex, m.LastTerm);
                break;
            case PreVoteResponse m:
                Flag(into, m.IsGranted);
                break;
            case VoteRequest m:
                Fields(into, m.LastIndex, m.LastTerm);
                Flag(into, m.IsLeadershipTransfer);
                break;
            case VoteResponse m:
                Flag(into, m.IsGranted);
                Fields(into, (ulong)m.LeaseRemaining, (ulong)m.LogTime, m.LogTimeTerm);
                break;
            case ReadIndexRequest m:
                U64(into, m.Context);
                break;
            case ReadIndexResponse m:
                Fields(into, m.Context, m.Index);
                break;
            case ReadIndexRefused m:
                U64(into, m.Context);
                break;
            case SnapshotChunk m:
                WriteChunk(into, m);
                break;
            case SnapshotAcknowledged m:
                Fields(into, m.SnapshotId, (ulong)m.NextOffset);
                break;
            case SnapshotRefused m:
                U64(into, m.SnapshotId);
                if (m.IsTooLarge)
                    Flag(into, true);
                break;
        }
    }

    private static void WriteEntries(PooledBuffer into, IReadOnlyList<LogEntry> entries)
    {
        U32(into, (uint)entries.Count);
        for (var i = 0; i < entries.Count; i++)
        {
            var entry = entries[i];
            U64(into, entry.Term);
            U8(into, (byte)entry.Kind);
            U64(into, (ulong)entry.Timestamp);
            U32(into, (uint)entry.Payload.Length);
            into.Write(entry.Payload.Span);
        }
    }

    private static void WriteChunk(PooledBuffer into, SnapshotChunk chunk)
    {
        Fields(into, chunk.SnapshotId, chunk.SnapshotIndex, chunk.SnapshotTerm, (ulong)chunk.SnapshotTime);
        var lengthAt = into.Length;
        U32(into, 0);
        ConfigurationCodec.Write(into, chunk.Configuration);
        BinaryPrimitives.WriteUInt32LittleEndian(into.WritableSpan[lengthAt..], (uint)(into.Length - lengthAt - 4));
        U64(into, (ulong)chunk.Offset);
        U32(into, chunk.Checksum);
        Flag(into, chunk.IsLast);
        U32(into, (uint)chunk.Data.Length);
        into.Write(chunk.Data.Span);
        if (chunk.DiskBytes != 0)
            Fields(into, (ulong)chunk.DiskBytes, (ulong)chunk.IndexBytes);
    }

    private static Message? ReadBody(ref MessageReader r, MessageKind kind, Head route, ReusedMessages reused)
    {
        var (from, to, term) = route;
        return kind switch
        {
            MessageKind.AppendEntries => ReadAppendEntries(ref r, route, reused),
            MessageKind.AppendAccepted => ReadAppendAccepted(ref r, route, reused.Accepted),
            MessageKind.AppendRejected => new AppendRejected
            {
                From = from, To = to, Term = term, RejectedIndex = r.UInt64(), HintIndex = r.UInt64(), HintTerm = r.UInt64(), ReadRound = r.UInt64(),
            },
            MessageKind.Heartbeat => ReadHeartbeat(ref r, route, reused.Heartbeat),
            MessageKind.HeartbeatAcknowledged => ReadHeartbeatAcknowledged(ref r, route, reused.Acknowledged),
            MessageKind.PreVoteRequest => new PreVoteRequest { From = from, To = to, Term = term, LastIndex = r.UInt64(), LastTerm = r.UInt64() },
            MessageKind.PreVoteResponse => new PreVoteResponse { From = from, To = to, Term = term, IsGranted = r.Flag() },
            MessageKind.VoteRequest => new VoteRequest
            {
                From = from, To = to, Term = term, LastIndex = r.UInt64(), LastTerm = r.UInt64(), IsLeadershipTransfer = r.Flag(),
            },
            MessageKind.VoteResponse => new VoteResponse
            {
                From = from, To = to, Term = term, IsGranted = r.Flag(), LeaseRemaining = r.Int64(), LogTime = r.Int64(), LogTimeTerm = r.UInt64(),
            },
            MessageKind.TimeoutNow => new TimeoutNow { From = from, To = to, Term = term },
            MessageKind.ReadIndexRequest => new ReadIndexRequest { From = from, To = to, Term = term, Context = r.UInt64() },
            MessageKind.ReadIndexResponse => new ReadIndexResponse { From = from, To = to, Term = term, Context = r.UInt64(), Index = r.UInt64() },
            MessageKind.ReadIndexRefused => new ReadIndexRefused { From = from, To = to, Term = term, Context = r.UInt64() },
            MessageKind.SnapshotChunk => ReadChunk(ref r, route),
            MessageKind.SnapshotAcknowledged => new SnapshotAcknowledged
            {
                From = from, To = to, Term = term, SnapshotId = r.UInt64(), NextOffset = r.Int64(),
            },
            MessageKind.SnapshotRefused => new SnapshotRefused
            {
                From = from, To = to, Term = term, SnapshotId = r.UInt64(), IsTooLarge = r.Remaining > 0 && r.Flag(),
            },
            _ => null,
        };
    }

    private static Heartbeat ReadHeartbeat(ref MessageReader r, Head route, Heartbeat message)
    {
        (message.From, message.To, message.Term) = route;
        (message.CommitIndex, message.SentAt, message.LeaseDuration) = (r.UInt64(), r.Int64(), r.Int64());
        (message.ReadRound, message.Quiesce, message.LastIndex, message.LogTime) = (r.UInt64(), r.Flag(), r.UInt64(), r.Int64());
        return message;
    }

    private static HeartbeatAcknowledged ReadHeartbeatAcknowledged(ref MessageReader r, Head route, HeartbeatAcknowledged message)
    {
        (message.From, message.To, message.Term) = route;
        (message.SentAtEcho, message.ReadRound, message.IsQuiesced, message.CanLead) = (r.Int64(), r.UInt64(), r.Flag(), r.Flag());
        // Earlier versions and feature levels end here, or before one of the later fields.
        var hasMark = r.Remaining >= 2 * sizeof(ulong);
        message.StateMark = hasMark ? new StateMark(r.UInt64(), r.UInt64()) : default;
        message.StateRequest = hasMark && r.Remaining > 0 ? (StateRequest)r.Byte() : StateRequest.None;
        message.LostVoters = hasMark && r.Remaining > 0 ? r.Byte() : (byte)0;
        message.IsShortOfSpace = hasMark && r.Remaining > 0 && r.Flag();
        return message;
    }

    private static AppendEntries? ReadAppendEntries(ref MessageReader r, Head route, ReusedMessages reused)
    {
        var message = reused.Append;
        (message.From, message.To, message.Term) = route;
        message.PreviousIndex = r.UInt64();
        message.PreviousTerm = r.UInt64();
        message.CommitIndex = r.UInt64();
        message.ReadRound = r.UInt64();
        var entries = reused.BeginEntries();
        message.Entries = entries;
        return TryReadEntries(ref r, message.PreviousIndex, message.PreviousTerm, route.Term, entries) ? message : null;
    }

    private static AppendAccepted ReadAppendAccepted(ref MessageReader r, Head route, AppendAccepted message)
    {
        (message.From, message.To, message.Term) = route;
        message.MatchIndex = r.UInt64();
        message.ReadRound = r.UInt64();
        return message;
    }

    // The remaining bytes limit the count, so a wrong one cannot cause a large allocation.
    private static bool TryReadEntries(ref MessageReader r, ulong previousIndex, ulong previousTerm, ulong leaderTerm, List<LogEntry> entries)
    {
        var count = r.UInt32();
        if (!r.IsValid || previousIndex > MaxIndex || count > (uint)(r.Remaining / EntryHeaderSize))
            return false;
        var term = previousTerm;
        for (var i = 0U; i < count; i++)
        {
            var entryTerm = r.UInt64();
            var kind = (EntryKind)r.Byte();
            var timestamp = r.Int64();
            var payload = r.Bytes(r.UInt32());
            r.Require(entryTerm >= term && entryTerm <= leaderTerm && kind <= EntryKind.Configuration);
            r.Require(kind != EntryKind.Configuration || ConfigurationCodec.TryRead(payload.Span, out _));
            if (!r.IsValid)
                return false;
            term = entryTerm;
            entries.Add(new LogEntry(previousIndex + 1 + i, entryTerm, kind, timestamp, payload));
        }

        return true;
    }

    private static SnapshotChunk? ReadChunk(ref MessageReader r, Head route)
    {
        var id = r.UInt64();
        var index = r.UInt64();
        var term = r.UInt64();
        var time = r.Int64();
        if (!ConfigurationCodec.TryRead(r.Bytes(r.UInt32()).Span, out var configuration))
            return null;
        var offset = r.Int64();
        r.Require(index <= MaxIndex && term <= route.Term && offset >= 0);
        var chunk = new SnapshotChunk
        {
            From = route.From, To = route.To, Term = route.Term, SnapshotId = id, SnapshotIndex = index, SnapshotTerm = term,
            SnapshotTime = time, Configuration = configuration, Offset = offset, Checksum = r.UInt32(), IsLast = r.Flag(), Data = r.Bytes(r.UInt32()),
        };
        // Earlier versions and feature levels end here.
        if (r.Remaining < 2 * sizeof(long))
            return chunk;
        chunk = chunk with { DiskBytes = r.Int64(), IndexBytes = r.Int64() };
        r.Require(chunk is { DiskBytes: > 0 and <= MaxStateBytes, IndexBytes: >= 0 and <= MaxStateBytes });
        return chunk;
    }

    private static void Fields(PooledBuffer into, params ReadOnlySpan<ulong> values)
    {
        var span = into.GetSpan(values.Length * 8);
        for (var i = 0; i < values.Length; i++)
            BinaryPrimitives.WriteUInt64LittleEndian(span[(i * 8)..], values[i]);
        into.Advance(values.Length * 8);
    }

    private static void Flag(PooledBuffer into, bool value) => U8(into, value ? (byte)1 : (byte)0);

    private static void U8(PooledBuffer into, byte value)
    {
        into.GetSpan(1)[0] = value;
        into.Advance(1);
    }

    private static void U32(PooledBuffer into, uint value)
    {
        BinaryPrimitives.WriteUInt32LittleEndian(into.GetSpan(4), value);
        into.Advance(4);
    }

    private static void U64(PooledBuffer into, ulong value) => Fields(into, value);

    private readonly record struct Head(ulong From, ulong To, ulong Term);
}
