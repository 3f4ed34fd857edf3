using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Testing.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A shard whose store's disk has space, but is slower than the writes. A write without room would block the shard's thread.</summary>
public sealed class SlowStoreShardTests
{
    [Fact]
    public void A_committed_entry_waits_until_the_store_has_room()
    {
        using var node = new ShardFixture();
        node.Run(700);
        node.Write("k", "1");
        node.Run(10);
        var applied = node.Replica.Machine.Applied.Index;
        node.Store.IsDiskSlow = true;
        var write = node.Write("k", "2");
        node.Run(100);
        Assert.Equal((OperationStatus.Pending, applied), (write.Status, node.Replica.Machine.Applied.Index));
        Assert.True(node.Replica.Core.CommitIndex > applied);
        node.Store.IsDiskSlow = false;
        node.Run(5);
        Assert.Equal(OperationStatus.Completed, write.Status);
    }

    /// <summary>The leader sends further chunks only after the acknowledgement.</summary>
    [Fact]
    public void A_chunk_of_a_snapshot_is_acknowledged_when_the_store_has_room_for_the_next_ones()
    {
        using var node = new ShardFixture(members: 3) { IsConnected = true };
        node.Connect(2);
        node.Hear(new Heartbeat { From = 2, To = 1, Term = 1, CommitIndex = 0, SentAt = 0, LogTime = 1_000_000 });
        using var data = new PooledBuffer();
        using (var store = new MemoryStateStore())
        using (var reader = store.Open(1).OpenSnapshot())
            reader.ReadChunk(data, 1 << 20);
        (node.Store.IsDiskSlow, node.Store.Room) = (true, data.Length);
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
            Offset = 0,
            Checksum = Crc32C.Compute(data.Span),
            IsLast = false,
            Data = data.Memory,
        });
        node.Run(50);
        Assert.Empty(AcknowledgedOffsets(node));
        node.Store.IsDiskSlow = false;
        node.Run(5);
        Assert.Equal(data.Length, Assert.Single(AcknowledgedOffsets(node)));
    }

    private static List<long> AcknowledgedOffsets(ShardFixture node)
    {
        var offsets = new List<long>();
        foreach (var (_, frame) in node.Sent.Where(s => s.Frame[0] == (byte)FrameKind.Raft))
        {
            for (var position = 1; position < frame.Length && MessageCodec.TryRead(frame, ref position, out _, out var message);)
            {
                if (message is SnapshotAcknowledged acknowledged)
                    offsets.Add(acknowledged.NextOffset);
            }
        }

        return offsets;
    }
}
