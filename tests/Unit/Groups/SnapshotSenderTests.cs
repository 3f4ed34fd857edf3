using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.State;
using RaftKv.Engine.Store;
using RaftKv.Tests.Unit.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A leader that sends a snapshot to a follower which is too far behind.</summary>
public sealed class SnapshotSenderTests
{
    /// <summary>An open snapshot keeps the store from freeing space, and no other event wakes an idle group.</summary>
    [Theory]
    [InlineData(false, 130)]
    [InlineData(true, 6)]
    public void An_unanswered_snapshot_is_abandoned_also_in_an_idle_group(bool isShortOfSpace, int withinSeconds)
    {
        using var node = new ShardFixture(members: 3, quiesceAfter: 1, retainedLogBytes: 0);
        Lead(node);
        BeginSnapshot(node);
        node.Disconnect(3);
        for (var i = 0; i < 1_000 && node.Replica.Core.NextDeadline != long.MaxValue; i++)
            Acknowledge(node);
        Assert.Equal(long.MaxValue, node.Replica.Core.NextDeadline);
        node.Store.IsShortOfSpace = isShortOfSpace;
        for (var seconds = 0; seconds < withinSeconds; seconds++)
        {
            node.Pass(1_000);
            node.Shard.RunTurn();
        }

        Assert.Equal(0, node.Store.State!.Snapshots);
    }

    /// <summary>
    /// Each reconnect sends the chunk again. If that doubled the timeout, a chunk that arrived damaged after five
    /// reconnects would be late by half a minute.
    /// </summary>
    [Fact]
    public void Reconnects_do_not_delay_the_resending_of_an_unanswered_chunk()
    {
        using var node = new ShardFixture(members: 3, retainedLogBytes: 0);
        Lead(node);
        BeginSnapshot(node);
        for (var i = 0; i < 5; i++)
        {
            node.Disconnect(3);
            node.Connect(3);
        }

        Assert.InRange(TakeChunks(node).Count, 5, 6);
        for (var i = 0; i < 1_100; i++)
            Acknowledge(node);
        Assert.Single(TakeChunks(node));
    }

    [Theory]
    [InlineData(true, false, 1)]
    [InlineData(true, true, 0)]
    [InlineData(false, false, 0)]
    public void A_refused_snapshot_is_offered_again_early_only_if_a_shortage_of_space_has_ended(bool wasShort, bool isShort, int snapshots)
    {
        using var node = new ShardFixture(members: 3, retainedLogBytes: 0);
        Lead(node);
        BeginSnapshot(node);
        var term = node.Replica.Core.Term;
        void Report(bool isShortOfSpace) => node.Hear(new HeartbeatAcknowledged
        {
            From = 3, To = 1, Term = term, SentAtEcho = node.Now, StateRequest = StateRequest.NoSpace, IsShortOfSpace = isShortOfSpace,
        });
        Report(wasShort);
        node.Hear(new SnapshotRefused { From = 3, To = 1, Term = term, SnapshotId = TakeChunks(node)[0].SnapshotId, IsTooLarge = true });
        Assert.Equal(0, node.Store.State!.Snapshots);

        Report(isShort);

        Assert.Equal(snapshots, node.Store.State.Snapshots);
    }

    [Fact]
    public void A_snapshot_ends_before_the_copies_of_its_index_fill_the_heap()
    {
        using var node = new ShardFixture(members: 3, retainedLogBytes: 0, memoryBytes: 1 << 30);
        Lead(node);
        BeginSnapshot(node);
        node.Store.FrozenIndexBytes = 2L << 30;
        for (var i = 0; i < 100; i++)
            Acknowledge(node);
        Assert.Equal(0, node.Store.State!.Snapshots);
    }

    /// <summary>The heap has room for a third of the index beside the data, as on a full server with the default budget.</summary>
    [Fact]
    public void A_nearly_full_leader_finishes_a_snapshot_while_writes_replace_all_leaves_of_its_index()
    {
        const int Keys = 30_000;
        using var disk = new StoreFixture();
        for (var i = 0; i < Keys; i++)
            disk.Group.Write(Keyspace.User, StoreFixture.Key(i), new RecordHeader(1, 0), [1]);
        using var node = new ShardFixture(members: 3, retainedLogBytes: 0, memoryBytes: disk.Store.IndexBytes / 3 * 4, store: disk.Store);
        node.Store.MeasureIndexes = () => disk.Store.IndexBytes;
        Lead(node);
        BeginSnapshot(node);
        for (var i = 0; i < Keys; i += 100)
        {
            node.Delete($"key-{i:D8}");
            Acknowledge(node);
            node.Store.FrozenIndexBytes = disk.Store.FrozenIndexBytes;
        }

        for (var i = 0; i < 100; i++)
            Acknowledge(node);
        Assert.Equal((Keys - (Keys / 100), 1), (disk.Group.Count(Keyspace.User), node.Store.State!.Snapshots));
        var last = default(SnapshotChunk);
        while (TakeChunks(node) is [.., var chunk])
        {
            last = chunk;
            var received = chunk.Offset + chunk.Data.Length;
            node.Hear(new SnapshotAcknowledged { From = 3, To = 1, Term = chunk.Term, SnapshotId = chunk.SnapshotId, NextOffset = received });
            node.Run(10);
        }

        Assert.True(last?.IsLast);
    }

    /// <summary>During a rolling upgrade, the leader's program knows later versions than the follower's.</summary>
    [Theory]
    [InlineData(FeatureLevel.First)]
    [InlineData(FeatureLevel.Current - 1)]
    [InlineData(FeatureLevel.Current)]
    public void A_snapshot_is_written_for_the_feature_level_of_its_group(int level)
    {
        using var node = new ShardFixture(members: 3, retainedLogBytes: 0) { FeatureLevel = level };
        Lead(node);
        BeginSnapshot(node);
        Assert.Equal(level, node.Store.State!.SnapshotLevel);
    }

    /// <summary>Version 0.5 counts 42 bytes for a key of 12 bytes, and 108 if it expires. It drops its state if the named size fits.</summary>
    [Theory]
    [InlineData(5, false, 42 + 108, 42 + 108 + 1)]
    [InlineData(5, true, 42 + 108, 42 + 108 + 1)]
    [InlineData(6, false, 50, 90)]
    public void A_snapshot_names_its_memory_as_the_program_of_its_follower_counts_it(int peerLevel, bool isRestarted, int least, int most)
    {
        const int Pairs = 2_000;
        using var disk = new StoreFixture(level: 5);
        for (var i = 0; i < 3 * Pairs; i++)
            disk.Group.Write(Keyspace.User, StoreFixture.Key(i), new RecordHeader(1, i % 3 == 0 ? long.MaxValue / 2 : 0), [1]);
        for (var i = 1; i < 3 * Pairs; i += 3)
            disk.Group.Remove(Keyspace.User, StoreFixture.Key(i));
        if (isRestarted)
        {
            disk.Checkpoint();
            disk.Restart();
        }

        using var node = new ShardFixture(members: 3, retainedLogBytes: 0, store: disk.Store) { FeatureLevel = 5, PeerLevel = peerLevel };
        Lead(node);
        BeginSnapshot(node);
        // The leader sends its state without a comparison if no quorum can report a hash.
        node.Disconnect(2);
        node.Run(100);
        Assert.InRange(TakeChunks(node)[0].IndexBytes, Pairs * least, Pairs * most);
    }

    /// <summary>The third node needs entries that the log no longer has.</summary>
    private static void BeginSnapshot(ShardFixture node)
    {
        node.Shard.Checkpoints.Request();
        node.Run(10);
        Assert.True(node.Replica.Core.FirstIndex > 1);
        // The third node's log is empty. It rejects the entry that was sent last, whichever that is.
        for (ulong rejected = 0; rejected <= node.Replica.Core.LastIndex; rejected++)
            node.Hear(new AppendRejected { From = 3, To = 1, Term = node.Replica.Core.Term, RejectedIndex = rejected, HintIndex = 0, HintTerm = 0 });
        Assert.Equal(1, node.Store.State!.Snapshots);
    }

    /// <summary>Returns the chunks that were sent to the third node since the last call.</summary>
    private static List<SnapshotChunk> TakeChunks(ShardFixture node)
    {
        var chunks = new List<SnapshotChunk>();
        foreach (var (peer, frame) in node.Sent)
        {
            for (var position = 1; peer == 3 && frame[0] == (byte)FrameKind.Raft && position < frame.Length;)
            {
                Assert.True(MessageCodec.TryRead(frame, ref position, out _, out var message));
                if (message is SnapshotChunk chunk)
                    chunks.Add(chunk);
            }
        }

        node.Sent.Clear();
        return chunks;
    }

    private static void Lead(ShardFixture node)
    {
        node.Connect(2);
        node.Connect(3);
        node.Hear(new Heartbeat { From = 3, To = 1, Term = 1, CommitIndex = 0, SentAt = 0, LogTime = 1_000_000 });
        while (node.Replica.Core.Role != RaftRole.PreCandidate)
            node.Run(1);
        var term = node.Replica.Core.Term + 1;
        node.Hear(new PreVoteResponse { From = 2, To = 1, Term = term, IsGranted = true });
        node.Hear(new VoteResponse { From = 2, To = 1, Term = term, IsGranted = true });
        for (var i = 0; i < 100; i++)
            Acknowledge(node);
        Assert.Equal((RaftRole.Leader, node.Replica.Core.LastIndex), (node.Replica.Core.Role, node.Replica.Machine.Applied.Index));
    }

    /// <summary>The second node has all entries, and knows that they are committed.</summary>
    private static void Acknowledge(ShardFixture node)
    {
        var core = node.Replica.Core;
        node.Run(1);
        node.Hear(new AppendAccepted { From = 2, To = 1, Term = core.Term, MatchIndex = core.LastIndex });
        node.Hear(new HeartbeatAcknowledged { From = 2, To = 1, Term = core.Term, SentAtEcho = node.Now, IsQuiesced = true, CanLead = true });
    }
}
