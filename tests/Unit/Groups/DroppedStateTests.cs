using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A follower has no memory for a snapshot beside its old state.</summary>
public sealed class DroppedStateTests : IDisposable
{
    private readonly ShardFixture _node = new(members: 3) { FeatureLevel = FeatureLevel.Current };
    private ulong _index;
    private ulong _snapshots;

    public DroppedStateTests()
    {
        _node.Connect(2);
        _node.Connect(3);
        _node.Hear(new Heartbeat { From = 2, To = 1, Term = 1, CommitIndex = 0, SentAt = 0, LogTime = 1_000_000 });
        Append(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        Append(Put);
    }

    public void Dispose() => _node.Dispose();

    [Fact]
    public void A_read_that_waits_for_a_transaction_goes_to_the_leader()
    {
        Append(OpenSessionCommand.Encode);
        Append(Prepare);
        var read = Confirm(_node.Read("a"));
        HearSnapshot(100);
        _node.Hear(new Heartbeat { From = 3, To = 1, Term = 2, CommitIndex = 0, LastIndex = 101, SentAt = 0, LogTime = 1_000_100 });
        AssertForwarded(read, 3);
    }

    /// <summary>The pages of a move are read in the same way. The move would lose the records that they lack.</summary>
    [Fact]
    public void A_page_whose_keys_are_listed_goes_to_the_leader()
    {
        _node.Store.State!.IsOnDisk = true;
        _node.Background = [];
        var page = Confirm(_node.Query(into => DigestCommand.Encode(into, 0, 0, 1_000, null)));
        HearSnapshot(100);
        Assert.Single(_node.Background)();
        AssertForwarded(page, 2);
    }

    [Fact]
    public void A_replica_that_only_lacks_a_custom_command_keeps_its_copy()
    {
        Append(into => TestCommands.Encode(into, "unknown", "", "a"));
        Assert.True(_node.Replica.Halt is { IsOfUnknownCommand: true });
        HearSnapshot(_index);
        Assert.Equal((_index - 1, 1), (_node.Replica.Machine.Applied.Index, _node.Store.State!.Installing));
    }

    [Theory]
    [InlineData(50, 0, true)]
    [InlineData(200, 0, false)]
    [InlineData(50, 60, false)]
    [InlineData(0, 0, false)]
    public void The_state_is_dropped_only_for_a_snapshot_that_is_known_to_fit_on_the_disk(long mebibytes, long ofOtherSnapshots, bool isDropped)
    {
        _node.Store.DiskRoom = new DiskRoom(100 << 20, 150 << 20, 0, false);
        _node.Shard.Context.Configuration.Memory.SnapshotRecords.Add(ofOtherSnapshots << 20);
        HearSnapshot(100, diskBytes: mebibytes << 20);
        Assert.Equal(isDropped ? 0 : _index, _node.Replica.Machine.Applied.Index);
    }

    [Fact]
    public void The_state_stays_if_the_snapshot_would_not_fit_into_the_memory()
    {
        var memory = _node.Shard.Context.Configuration.Memory;
        memory.SnapshotIndexes.Add(memory.Budget.Ceiling - memory.Budget.FullAt - (100 << 20));
        HearSnapshot(100, indexBytes: 200 << 20);
        Assert.Equal((_index, 0), (_node.Replica.Machine.Applied.Index, _node.Store.State!.Installing));
        HearSnapshot(100, indexBytes: 50 << 20);
        Assert.Equal(0UL, _node.Replica.Machine.Applied.Index);
    }

    /// <summary>The leader has ended that snapshot, so room for it would only keep entries out.</summary>
    [Fact]
    public void A_late_chunk_of_a_refused_snapshot_takes_no_room_that_has_become_free()
    {
        var memory = _node.Shard.Context.Configuration.Memory;
        var taken = memory.Budget.Ceiling - memory.Budget.FullAt - (100 << 20);
        memory.SnapshotIndexes.Add(taken);
        HearSnapshot(100, indexBytes: 200 << 20);
        memory.SnapshotIndexes.Add(-taken);
        HearSnapshot(100, indexBytes: 200 << 20, isRepeated: true);
        Assert.Equal((_index, 0), (_node.Replica.Machine.Applied.Index, _node.Store.State!.Installing));
        HearSnapshot(100, indexBytes: 200 << 20);
        Assert.Equal(0UL, _node.Replica.Machine.Applied.Index);
    }

    [Theory]
    [InlineData(10, false, 0, true)]
    [InlineData(0, false, 0, false)]
    [InlineData(10, true, 0, false)]
    [InlineData(-10, true, 300_000, true)]
    public void A_short_snapshot_takes_the_last_space_only_if_it_frees_more(long mebibytes, bool isReclaiming, int oldBytes, bool isAccepted)
    {
        Append(into => PutCommand.Encode(into, "b"u8, new byte[oldBytes]));
        _node.Store.IsShortOfSpace = true;
        _node.Store.IsSpaceCritical = true;
        _node.Store.DiskRoom = new DiskRoom(-20 << 20, mebibytes << 20, 0, isReclaiming);
        _node.Run(5);
        HearSnapshot(100, diskBytes: 100_000);
        Assert.Equal(isAccepted ? 1 : 0, _node.Store.State!.Installing);
    }

    private static void Put(PooledBuffer into) => PutCommand.Encode(into, "a"u8, "1"u8);

    private void Prepare(PooledBuffer into)
    {
        using var put = new PooledBuffer();
        using var batch = new PooledBuffer();
        Put(put);
        new BatchBuilder(batch).Add(put.Span);
        (uint, ReadOnlyMemory<byte>)[] parts = [(0, batch.Span[CommandEnvelope.Size..].ToArray())];
        PrepareTransactionCommand.Encode(into, new VoteId(1, _index, 1), [new VoteId(2, 3, 1)], false, 10_000, parts);
        CommandEnvelope.SetIdentity(into.WritableSpan, _index, 1, 0);
    }

    private void Append(Action<PooledBuffer> encode)
    {
        using var command = new PooledBuffer();
        encode(command);
        _index++;
        _node.Hear(new AppendEntries
        {
            From = 2, To = 1, Term = 1, PreviousIndex = _index - 1, PreviousTerm = Math.Min(1, _index - 1), CommitIndex = _index,
            Entries = [new LogEntry(_index, 1, EntryKind.Command, 1_000_000, command.Span.ToArray())]
        });
        _node.Run(5);
    }

    private ShardFixture.TestOperation Confirm(ShardFixture.TestOperation read)
    {
        _node.Run(2);
        foreach (var (_, frame) in _node.Sent.Where(sent => sent.Frame[0] == (byte)FrameKind.Raft).ToList())
        {
            for (var position = 1; position < frame.Length;)
            {
                if (MessageCodec.TryRead(frame, ref position, out _, out var message) && message is ReadIndexRequest request)
                    _node.Hear(new ReadIndexResponse { From = 2, To = 1, Term = 1, Context = request.Context, Index = _index });
            }
        }

        _node.Run(2);
        Assert.Equal(OperationStatus.Pending, read.Status);
        Assert.Empty(_node.TakeForwards(2));
        return read;
    }

    private void HearSnapshot(ulong index, long diskBytes = 100, long indexBytes = 100, bool isRepeated = false)
    {
        _snapshots += isRepeated ? 0u : 1;
        var budget = _node.Shard.Context.Configuration.Memory.Budget;
        budget.Add(MemoryPart.Indexes, budget.FullAt);
        _node.Hear(new SnapshotChunk
        {
            From = 2, To = 1, Term = 1, SnapshotId = _snapshots, SnapshotIndex = index, SnapshotTerm = 1, SnapshotTime = 1_000_000,
            Configuration = _node.Replica.Core.Configuration, Offset = 0, Checksum = 0, IsLast = false, Data = default,
            DiskBytes = diskBytes, IndexBytes = indexBytes,
        });
        budget.Add(MemoryPart.Indexes, -budget.FullAt);
    }

    private void AssertForwarded(Operation read, ulong leader)
    {
        _node.Run(20);
        Assert.Equal((0UL, OperationStatus.Pending), (_node.Replica.Machine.Applied.Index, read.Status));
        Assert.Equal(read.Command.Span, Assert.Single(_node.TakeForwards(leader)).Command);
    }
}
