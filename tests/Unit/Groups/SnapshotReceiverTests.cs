using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Testing.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A follower that receives a snapshot, and events meanwhile.</summary>
public sealed class SnapshotReceiverTests
{
    /// <summary>
    /// The follower has caught up by entries, perhaps from another leader. No further chunk arrives, and the partial
    /// snapshot takes as much space as the state.
    /// </summary>
    [Fact]
    public void A_partial_snapshot_is_deleted_when_a_checkpoint_is_as_recent()
    {
        using var node = Follower();
        HearFirstChunk(node);
        Assert.Equal(1, node.Store.State!.Installing);
        node.Hear(new AppendEntries
        {
            From = 2, To = 1, Term = 1, PreviousIndex = 0, PreviousTerm = 0, CommitIndex = 1,
            Entries = [new LogEntry(1, 1, EntryKind.NoOp, 1_000_000, Array.Empty<byte>())]
        });
        node.Run(5);
        Assert.Equal(1UL, node.Replica.Machine.Applied.Index);
        node.Shard.Checkpoints.Request();
        node.Run(50);
        Assert.Equal((1L, 0), (node.Shard.Checkpoints.Completed, node.Store.State.Installing));
    }

    /// <summary>The first chunks come without an acknowledgement, for any number of groups, and each may have a large value.</summary>
    [Fact]
    public void A_chunk_that_would_wait_for_the_disk_is_written_when_it_comes_again()
    {
        using var node = Follower();
        node.Store.IsBehind = true;
        HearFirstChunk(node);
        Assert.Equal(0, node.Store.State!.Installing);
        node.Store.IsBehind = false;
        HearFirstChunk(node);
        Assert.Equal(1, node.Store.State.Installing);
    }

    [Fact]
    public void A_long_snapshot_is_given_up_before_it_fills_the_disk()
    {
        using var node = Follower();
        node.Store.IsShortOfSpace = true;
        node.Store.IsSpaceCritical = true;
        node.Run(5);
        using var store = new MemoryStateStore();
        for (byte key = 0; key < 8; key++)
            store.Open(1).Write(Keyspace.User, [key], new RecordHeader(1, 0), new byte[1 << 20]);
        using var reader = store.Open(1).OpenSnapshot();
        var offset = HearChunk(node, reader, 0);
        Assert.Equal(1, node.Store.State!.Installing);
        for (var i = 0; i < 4; i++)
            offset = HearChunk(node, reader, offset);
        Assert.Equal(0, node.Store.State.Installing);
    }

    private static ShardFixture Follower()
    {
        var node = new ShardFixture(members: 3) { IsConnected = true };
        node.Connect(2);
        node.Hear(new Heartbeat { From = 2, To = 1, Term = 1, CommitIndex = 0, SentAt = 0, LogTime = 1_000_000 });
        return node;
    }

    private static void HearFirstChunk(ShardFixture node)
    {
        using var store = new MemoryStateStore();
        using var reader = store.Open(1).OpenSnapshot();
        HearChunk(node, reader, 0);
    }

    /// <summary>Returns the offset of the next chunk.</summary>
    private static long HearChunk(ShardFixture node, ISnapshotReader reader, long offset)
    {
        using var data = new PooledBuffer();
        reader.ReadChunk(data, 1 << 20);
        node.Hear(new SnapshotChunk
        {
            From = 2,
            To = 1,
            Term = 1,
            SnapshotId = 7,
            SnapshotIndex = 1,
            SnapshotTerm = 1,
            SnapshotTime = 1_000_000,
            Configuration = node.Replica.Core.Configuration,
            Offset = offset,
            Checksum = Crc32C.Compute(data.Span),
            IsLast = false,
            Data = data.Memory,
        });
        return offset + data.Length;
    }
}
