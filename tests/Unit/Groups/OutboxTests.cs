using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Sessions;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>No frame is longer than the transport allows, and the bytes that wait for a shard or a peer are bounded.</summary>
public class OutboxTests
{
    private const int MaxFrame = 4096;

    [Fact]
    public void Items_that_are_too_long_for_one_frame_are_sent_in_several_complete_frames()
    {
        var transport = new RecordingTransport();
        var outbox = new PeerOutbox(transport, NullLogger.Instance);
        for (ulong i = 1; i <= 40; i++)
        {
            outbox.AddForward(2, 1, i, new byte[i * 90]);
            outbox.AddAnswer(3, 1, i, ForwardAnswer.Done, new byte[i * 90]);
            outbox.Add(1, new SnapshotChunk
            {
                From = 1, To = 2, Term = 1, SnapshotId = i, SnapshotIndex = 1, SnapshotTerm = 1, SnapshotTime = 0,
                Offset = 0, Checksum = 0, IsLast = false, Configuration = new() { Voters = [1, 2, 3] }, Data = new byte[i * 90]
            });
        }

        outbox.Flush();
        Assert.All(transport.Sent, f => Assert.InRange(f.Frame.Length, 2, MaxFrame));
        List<ulong> forwards = [], answers = [], chunks = [];
        foreach (var (_, frame) in transport.Sent)
        {
            ReadOnlySpan<byte> items = frame.AsSpan(1);
            switch ((FrameKind)frame[0])
            {
                case FrameKind.Forward:
                    while (ForwardCodec.TryReadRequest(ref items, out _, out var request, out _, out var command))
                    {
                        Assert.Equal((int)request * 90, command.Length);
                        forwards.Add(request);
                    }

                    break;
                case FrameKind.ForwardAnswer:
                    while (ForwardCodec.TryReadAnswer(ref items, out _, out var request, out var answer, out var result))
                    {
                        Assert.Equal((ForwardAnswer.Done, (int)request * 90), (answer, result.Length));
                        answers.Add(request);
                    }

                    break;
                default:
                    for (var position = 1; position < frame.Length;)
                    {
                        Assert.True(MessageCodec.TryRead(frame, ref position, out _, out var message));
                        chunks.Add(((SnapshotChunk)message!).SnapshotId);
                    }

                    items = default;
                    break;
            }

            Assert.True(items.IsEmpty);
        }

        ulong[] all = [.. Enumerable.Range(1, 40).Select(i => (ulong)i)];
        Assert.Equal(all, forwards);
        Assert.Equal(all, answers);
        Assert.Equal(all, chunks);
    }

    [Fact]
    public void A_command_of_the_maximum_size_can_be_forwarded_and_replicated()
    {
        var transport = new RecordingTransport();
        var outbox = new PeerOutbox(transport, NullLogger.Instance);
        var command = new byte[outbox.LargestCommand];
        outbox.AddForward(2, 1, 1, command);
        outbox.Add(1, new AppendEntries
        {
            From = 1, To = 2, Term = 1, CommitIndex = 0, PreviousIndex = 0, PreviousTerm = 0,
            Entries = [new(1, 1, EntryKind.Command, 1, command)]
        });
        outbox.Flush();
        Assert.Equal(2, transport.Sent.Count);
        Assert.All(transport.Sent, f => Assert.InRange(f.Frame.Length, command.Length, MaxFrame));
    }

    [Fact]
    public void The_result_of_a_write_waits_for_room_with_the_answers_behind_it()
    {
        var transport = new RecordingTransport { Free = 5_000, Queued = 5_000, MaxFrameBytes = 1 << 20 };
        var outbox = new PeerOutbox(transport, NullLogger.Instance);
        outbox.AddWriteAnswer(2, 1, 1, ForwardAnswer.Done, new byte[6000]);
        outbox.AddWriteAnswer(2, 1, 2, ForwardAnswer.Declined, []);
        outbox.Flush();
        Assert.Empty(transport.Sent);
        Assert.Equal((true, false), (outbox.HasWaitingAnswersFor(2), outbox.HasWaitingAnswersFor(3)));
        transport.Free = 10_000;
        outbox.Flush();
        Assert.Equal([(1UL, ForwardAnswer.Done, 6000), (2UL, ForwardAnswer.Declined, 0)], Answers(transport));
        Assert.False(outbox.HasWaitingAnswers);
    }

    [Fact]
    public void A_short_answer_to_a_write_waits_for_room_and_keeps_its_place()
    {
        var transport = new RecordingTransport { Free = 0, Queued = 10_000, MaxFrameBytes = 1 << 20 };
        var outbox = new PeerOutbox(transport, NullLogger.Instance);
        // The peer repeats a read.
        outbox.AddAnswer(2, 1, 1, ForwardAnswer.Done, new byte[10]);
        outbox.Flush();
        Assert.False(outbox.HasWaitingAnswers);
        transport.Sent.Clear();

        outbox.AddWriteAnswer(2, 1, 2, ForwardAnswer.Done, new byte[10]);
        outbox.AddWriteAnswer(2, 1, 3, ForwardAnswer.Done, new byte[6000]);
        outbox.Flush();
        Assert.Empty(transport.Sent);
        transport.Free = 10_000;
        outbox.Flush();
        Assert.Equal([(2UL, ForwardAnswer.Done, 10), (3UL, ForwardAnswer.Done, 6000)], Answers(transport));
    }

    [Theory]
    [InlineData(20_000, false, true)]
    [InlineData(10_000, false, false)]
    [InlineData(20_000, true, true)]
    public void The_long_result_of_a_read_leaves_room_for_the_answers_to_writes(int free, bool doesWriteWait, bool isSent)
    {
        var transport = new RecordingTransport { Free = free, Queued = 40_000, MaxFrameBytes = 1 << 20 };
        var outbox = new PeerOutbox(transport, NullLogger.Instance);
        if (doesWriteWait)
            outbox.AddWriteAnswer(2, 1, 1, ForwardAnswer.Done, new byte[30_000]);
        outbox.AddAnswer(2, 1, 2, ForwardAnswer.Done, new byte[6000]);
        outbox.Flush();
        Assert.Equal([isSent ? (2UL, ForwardAnswer.Done, 6000) : (2UL, ForwardAnswer.ResultDropped, 0)], Answers(transport));
    }

    [Fact]
    public void A_result_without_room_is_dropped_and_its_caller_is_told()
    {
        var transport = new RecordingTransport { Free = 10_000 };
        var outbox = new PeerOutbox(transport, NullLogger.Instance);
        outbox.AddAnswer(2, 1, 1, ForwardAnswer.Done, new byte[MaxFrame]);
        outbox.Flush();
        Assert.Equal([(1UL, ForwardAnswer.ResultDropped, 0)], Answers(transport));
        transport.MaxFrameBytes = 1 << 20;
        outbox.AddAnswer(2, 1, 2, ForwardAnswer.Done, new byte[6000]);
        outbox.AddAnswer(2, 1, 3, ForwardAnswer.Done, new byte[6000]);
        outbox.AddAnswer(2, 1, 4, ForwardAnswer.Done, new byte[100]);
        outbox.Flush();
        Assert.Equal([(2UL, ForwardAnswer.Done, 6000), (3UL, ForwardAnswer.ResultDropped, 0), (4UL, ForwardAnswer.Done, 100)], Answers(transport));
    }

    [Fact]
    public void Only_an_item_that_fits_no_frame_is_dropped()
    {
        var transport = new RecordingTransport();
        var outbox = new PeerOutbox(transport, NullLogger.Instance);
        outbox.AddForward(2, 1, 1, new byte[MaxFrame]);
        outbox.Flush();
        Assert.Empty(transport.Sent);
        outbox.AddForward(2, 1, 2, new byte[100]);
        outbox.AddForward(2, 1, 3, new byte[MaxFrame]);
        outbox.AddForward(2, 1, 4, new byte[100]);
        outbox.Flush();
        ReadOnlySpan<byte> items = Assert.Single(transport.Sent).Frame.AsSpan(1);
        Assert.True(ForwardCodec.TryReadRequest(ref items, out _, out var first, out _, out _)
            && ForwardCodec.TryReadRequest(ref items, out _, out var second, out _, out _) && (first, second) == (2, 4) && items.IsEmpty);
    }

    /// <summary>Every valid item fits into a frame of the default size.</summary>
    [Fact]
    public void Frames_have_room_for_every_valid_item()
    {
        var options = new TransportOptions { Listen = new(System.Net.IPAddress.Loopback, 0) };
        var configuration = new NodeConfiguration
        {
            Self = 1, Founders = 1, Groups = 1, Shards = 1, Seed = 1, CheckpointBytes = long.MaxValue,
            RetainedLogBytes = 0, Raft = new() { Self = 1 }
        };
        const int Record = CommandLimits.KeyCeiling + CommandLimits.ValueCeiling + 1024;
        Assert.True(PeerOutbox.LargestCommandIn(options.MaxFrameBytes) >= CommandLimits.CommandCeiling, "a command");
        Assert.True(options.MaxFrameBytes > CommandLimits.ResultCeiling + ForwardCodec.Overhead, "a result");
        Assert.True(options.MaxFrameBytes >= configuration.SnapshotChunkBytes + SessionLimits.MaxRetainedBytes + Record,
            "a chunk of a snapshot and the record that it ends with");
        Assert.True(options.MaxQueuedBytes >= options.MaxFrameBytes + configuration.MaxForwardedBytes, "a frame behind those under way");
        Assert.True(configuration.MaxInboxBytes >= 2 * options.MaxFrameBytes);
    }

    [Fact]
    public void A_frame_for_one_shard_is_passed_on_and_a_frame_for_several_is_split()
    {
        List<(int Shard, PooledBuffer Part)> parts = [];
        var frame = Frame(4, 2, 2);
        FrameSplitter.Split(frame, 2, parts, static (parts, shard, part) => parts.Add((shard, part)));
        Assert.Same(frame, Assert.Single(parts).Part);
        Assert.Equal(0, parts[0].Shard);
        parts.Clear();
        FrameSplitter.Split(Frame(1, 2, 3), 2, parts, static (parts, shard, part) => parts.Add((shard, part)));
        Assert.Equal([0, 1], parts.Select(p => p.Shard));
        Assert.Equal(1 + 17 + 100, parts[0].Part.Length);
        Assert.Equal(1 + (2 * (17 + 100)), parts[1].Part.Length);
    }

    [Fact]
    public void The_frames_that_wait_for_a_stuck_shard_are_bounded_but_one_is_always_accepted()
    {
        var inbox = new ShardInbox(null, 1000);
        for (var i = 0; i < 30; i++)
            inbox.Post(2, Bytes(400));
        List<int> taken = [];
        while (inbox.TryTake(out var @event))
        {
            taken.Add(((PooledBuffer)@event.Subject!).Length);
            inbox.OnFrameTaken((PooledBuffer)@event.Subject!);
        }

        Assert.Equal([400, 400], taken);
        inbox.Post(2, Bytes(5000));
        Assert.False(inbox.IsEmpty);
    }

    [Fact]
    public void Raft_messages_leave_room_for_requests_that_wait_for_a_stuck_shard()
    {
        var inbox = new ShardInbox(null, 1000);
        inbox.Post(2, Bytes(400, FrameKind.Raft));
        inbox.Post(2, Bytes(400, FrameKind.Raft));
        inbox.Post(2, Bytes(500));
        List<byte> taken = [];
        while (inbox.TryTake(out var @event))
            taken.Add(((PooledBuffer)@event.Subject!).Span[0]);
        Assert.Equal([(byte)FrameKind.Raft, (byte)FrameKind.Forward], taken);
    }

    [Fact]
    public void Unanswered_forwarded_writes_are_bounded_and_the_others_follow_the_answers()
    {
        using var follower = new FollowerFixture();
        for (var i = 0; i < 5; i++)
            follower.Write(3 << 20);
        // Two of 3 MiB: a third would exceed 8 MiB.
        Assert.Equal(2, follower.Forwarded.Count);
        follower.Answer(follower.Forwarded[0], ForwardAnswer.Done);
        Assert.Equal(3, follower.Forwarded.Count);
        follower.Write(20 << 20);
        while (follower.Next < follower.Forwarded.Count)
            follower.Answer(follower.Forwarded[follower.Next], ForwardAnswer.Done);
        Assert.Equal(6, follower.Forwarded.Count);
        Assert.All(follower.Operations, o => Assert.Equal(OperationStatus.Completed, o.Status));
    }

    [Fact]
    public void A_command_too_long_for_a_frame_is_refused_and_a_dropped_result_means_an_unknown_outcome()
    {
        using var follower = new FollowerFixture { MaxFrameBytes = 1 << 20 };
        var tooLong = follower.Write(1 << 20);
        Assert.Equal(OperationStatus.Unavailable, tooLong.Status);
        Assert.Contains($"{(1 << 20) - 256} bytes at most", tooLong.Reason, StringComparison.Ordinal);
        var dropped = follower.Write(100);
        Assert.Equal(OperationStatus.Pending, dropped.Status);
        follower.Answer(follower.Forwarded[0], ForwardAnswer.ResultDropped);
        Assert.Equal(OperationStatus.OutcomeUnknown, dropped.Status);
        Assert.Contains("applied", dropped.Reason, StringComparison.Ordinal);
    }

    private static List<(ulong, ForwardAnswer, int)> Answers(RecordingTransport transport)
    {
        List<(ulong, ForwardAnswer, int)> answers = [];
        foreach (var (_, frame) in transport.Sent)
        {
            ReadOnlySpan<byte> items = frame.AsSpan(1);
            while (ForwardCodec.TryReadAnswer(ref items, out _, out var request, out var answer, out var result))
                answers.Add((request, answer, result.Length));
        }

        transport.Sent.Clear();
        return answers;
    }

    private static PooledBuffer Frame(params uint[] groups)
    {
        var frame = new PooledBuffer();
        frame.Write([(byte)FrameKind.Forward]);
        foreach (var group in groups)
            ForwardCodec.WriteRequest(frame, group, 1, isFirst: false, new byte[100]);
        return frame;
    }

    /// <summary>On a slow link a value of 16 MiB takes seconds.</summary>
    [Fact]
    public void Raft_messages_overtake_long_items()
    {
        var transport = new RecordingTransport { MaxFrameBytes = 1 << 20 };
        var outbox = new PeerOutbox(transport, NullLogger.Instance);
        outbox.AddForward(2, 4, 1, new byte[100]);
        outbox.Add(1, new AppendEntries { From = 1, To = 2, Term = 1, PreviousIndex = 0, PreviousTerm = 0, CommitIndex = 0, IsBulk = true });
        outbox.Add(2, new Heartbeat { From = 1, To = 2, Term = 1, CommitIndex = 1, SentAt = 1 });
        outbox.Add(3, new AppendEntries { From = 1, To = 2, Term = 1, PreviousIndex = 0, PreviousTerm = 0, CommitIndex = 0 });
        outbox.Flush();
        Assert.Equal([false, true, true], transport.Bulk);
        Assert.Equal([2u, 3u], Groups(transport.Sent[0].Frame));
        Assert.Equal([1u], Groups(transport.Sent[2].Frame));
    }

    /// <summary>Raft repeats its messages. An answer is sent once, and its caller would wait until the deadline.</summary>
    [Fact]
    public void Large_Raft_messages_leave_room_for_requests_and_answers()
    {
        var transport = new RecordingTransport { Free = 2_000, Queued = 6_000 };
        var outbox = new PeerOutbox(transport, NullLogger.Instance);
        outbox.Add(1, new AppendEntries { From = 1, To = 2, Term = 1, PreviousIndex = 0, PreviousTerm = 0, CommitIndex = 0, IsBulk = true });
        Assert.True(outbox.HasRoomForRequest(2, 800));
        Assert.False(outbox.HasRoomForRequest(2, 1_200));
        outbox.AddForward(2, 1, 1, new byte[800]);
        outbox.AddAnswer(2, 1, 1, ForwardAnswer.Done, new byte[100]);
        outbox.Flush();
        Assert.Equal([(byte)FrameKind.Forward, (byte)FrameKind.ForwardAnswer], transport.Sent.Select(s => s.Frame[0]));
    }

    private static List<uint> Groups(byte[] frame)
    {
        List<uint> groups = [];
        for (var position = 1; position < frame.Length;)
        {
            Assert.True(MessageCodec.TryRead(frame, ref position, out var group, out _));
            groups.Add(group);
        }

        return groups;
    }

    private static PooledBuffer Bytes(int length, FrameKind kind = FrameKind.Forward)
    {
        var buffer = new PooledBuffer();
        buffer.Write([(byte)kind]);
        buffer.SetLength(length);
        return buffer;
    }

    private sealed class RecordingTransport : ITransport
    {
        public List<(ulong Peer, byte[] Frame)> Sent { get; } = [];

        public List<bool> Bulk { get; } = [];

        public int MaxFrameBytes { get; set; } = MaxFrame;

        public long Free { get; set; } = long.MaxValue;

        public long Queued { get; init; }

        public long FreeBytes(ulong peer) => Free;

        public long QueuedBytes(ulong peer) => Queued;

        public bool Send(ulong peer, PooledBuffer frame, bool isBulk = false)
        {
            Sent.Add((peer, frame.Span.ToArray()));
            Bulk.Add(isBulk);
            frame.Dispose();
            return true;
        }

        public void SetPeer(PeerAddress address)
        {
            // Every addressed node is a peer.
        }

        public Task RemovePeerAsync(ulong peer) => Task.CompletedTask;

        public bool IsConnected(ulong peer) => true;

        public ValueTask DisposeAsync() => ValueTask.CompletedTask;
    }
}
