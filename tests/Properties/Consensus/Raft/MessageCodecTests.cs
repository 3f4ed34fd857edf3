using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Properties.Consensus.Raft;

/// <summary>
/// Encodes and decodes random messages, and decodes damaged bytes. The simulated network also encodes each message
/// that it delivers.
/// </summary>
public class MessageCodecTests
{
    [SeededProperty(300)]
    public void Encoded_messages_are_decoded_unchanged(Seed seed)
    {
        var random = new SeededRandom(seed);
        var group = random.Below(uint.MaxValue);
        using var frame = new PooledBuffer();
        var messages = Enumerable.Range(0, 5).Select(_ => Any(random)).ToList();
        foreach (var message in messages)
            MessageCodec.Write(frame, group, message);
        var position = 0;
        foreach (var message in messages)
        {
            Assert.True(MessageCodec.TryRead(frame.Memory, ref position, out var readGroup, out var read), $"{message} cannot be read back");
            Assert.Equal(group, readGroup);
            using var again = new PooledBuffer();
            MessageCodec.Write(again, group, read!);
            using var original = new PooledBuffer();
            MessageCodec.Write(original, group, message);
            Assert.True(original.Span.SequenceEqual(again.Span), $"{message} came back as {read}");
        }

        Assert.Equal(frame.Length, position);
    }

    [SeededProperty(3_000)]
    public void Damaged_bytes_never_cause_an_exception(Seed seed)
    {
        var random = new SeededRandom(seed);
        using var frame = new PooledBuffer();
        MessageCodec.Write(frame, 1, Any(random));
        var bytes = frame.Span.ToArray();
        for (var damage = random.Below(4); damage >= 0; damage--)
            bytes[random.Below(bytes.Length)] = (byte)random.Below(256);
        var length = random.Below(bytes.Length + 1);
        var position = 0;
        while (MessageCodec.TryRead(bytes.AsMemory(0, length), ref position, out _, out _))
            continue;
        Assert.InRange(position, 0, length);
    }

    private static Message Any(SeededRandom random)
    {
        ulong Number() => random.Below(1UL << random.Below(50));
        long Time() => random.Below(5) == 0 ? long.MinValue : (long)Number();
        bool Coin() => random.Below(2) == 0;
        byte[] Bytes() => [.. Enumerable.Range(0, random.Below(40)).Select(_ => (byte)random.Below(256))];
        var (from, to, term) = (Number() + 1, Number() + 1, Number() + 10);
        return random.Below(16) switch
        {
            0 or 1 => new AppendEntries
            {
                From = from, To = to, Term = term, PreviousIndex = 7, PreviousTerm = 3, CommitIndex = Number(), ReadRound = Number(),
                Entries = [.. Enumerable.Range(0, random.Below(5))
                    .Select(i => new LogEntry(8 + (ulong)i, 3 + (ulong)i, Coin() ? EntryKind.NoOp : EntryKind.Command, Time(), Bytes()))],
            },
            2 => new AppendAccepted { From = from, To = to, Term = term, MatchIndex = Number(), ReadRound = Number() },
            3 => new AppendRejected { From = from, To = to, Term = term, RejectedIndex = Number(), HintIndex = Number(), HintTerm = Number() },
            4 => new Heartbeat
            {
                From = from, To = to, Term = term, CommitIndex = Number(), SentAt = Time(), ReadRound = Number(),
                Quiesce = Coin(), LastIndex = Number(), LogTime = Time()
            },
            5 => new HeartbeatAcknowledged
            {
                From = from, To = to, Term = term, SentAtEcho = Time(), ReadRound = Number(), IsQuiesced = Coin(),
                LostVoters = Coin() ? (byte)Number() : (byte)0,
                IsShortOfSpace = Coin(),
            },
            6 => new PreVoteRequest { From = from, To = to, Term = term, LastIndex = Number(), LastTerm = Number() },
            7 => new PreVoteResponse { From = from, To = to, Term = term, IsGranted = Coin() },
            8 => new VoteRequest { From = from, To = to, Term = term, LastIndex = Number(), LastTerm = Number(), IsLeadershipTransfer = Coin() },
            9 => new VoteResponse { From = from, To = to, Term = term, IsGranted = Coin() },
            10 => new TimeoutNow { From = from, To = to, Term = term },
            11 => new ReadIndexRequest { From = from, To = to, Term = term, Context = Number() },
            12 => new ReadIndexResponse { From = from, To = to, Term = term, Context = Number(), Index = Number() },
            13 => new ReadIndexRefused { From = from, To = to, Term = term, Context = Number() },
            14 => new SnapshotAcknowledged { From = from, To = to, Term = term, SnapshotId = Number(), NextOffset = (long)Number() },
            _ => new SnapshotChunk
            {
                From = from, To = to, Term = term, SnapshotId = Number(), SnapshotIndex = Number(), SnapshotTerm = 2, SnapshotTime = Time(),
                Configuration = new Configuration { Voters = [1, 2, 5], Outgoing = [2, 3], Learners = [9], LearnersNext = [3], AutoLeave = Coin() },
                Offset = (long)Number(), Checksum = (uint)Number(), IsLast = Coin(), Data = Bytes(),
                DiskBytes = Coin() ? 0 : 1L << 40,
            },
        };
    }
}
