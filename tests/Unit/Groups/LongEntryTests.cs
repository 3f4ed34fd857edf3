using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Tests.Unit.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Four groups of a shard that commit long entries at the same time. Only one of these entries has room.</summary>
public sealed class LongEntryTests : IDisposable
{
    private const int Keys = 3_000, ValueBytes = 1_000, EntryBytes = Keys * ValueBytes;
    private const uint OtherTenant = 7;

    private readonly ShardFixture _shard = new(longCommandBytes: 8 << 20, largeWriteBytes: 1 << 30);
    private readonly Replica[] _replicas;
    private readonly ShardFixture.TestOperation[] _writes;

    public LongEntryTests()
    {
        _replicas = [.. Enumerable.Range(2, 4).Select(group => _shard.AddGroup((uint)group))];
        _shard.Run(700);
        _writes = [.. _replicas.Select(replica => Put(replica.Group, Keys, ValueBytes))];
        RunUntil(() => _replicas.All(replica => replica.IsBusy));
    }

    public void Dispose()
    {
        _shard.Shard.Stop("the test has ended");
        _shard.Dispose();
    }

    [Fact]
    public void The_others_wait_in_the_log_and_begin_in_their_order()
    {
        RunUntil(() =>
        {
            Assert.InRange(_replicas.Count(replica => replica.Machine.IsInSlices), 0, 1);
            Assert.InRange(_shard.Shard.Context.LongCommands.MemoryBytes, 0, 3 * EntryBytes);
            return _writes.All(write => write.CompletedAt >= 0);
        });
        Assert.Equal(_writes.Select(write => write.CompletedAt).Order(), _writes.Select(write => write.CompletedAt));
        Assert.All(_replicas, replica => Assert.Equal(Keys, replica.Machine.State.Count(Keyspace.User)));
    }

    [Fact]
    public void A_shorter_entry_runs_in_slices_beside_them()
    {
        var write = Put(1, keys: 1_200, valueBytes: 1);
        RunUntil(() => _shard.Replica.Machine.IsInSlices);
        RunUntil(() => write.CompletedAt >= 0);
        Assert.Equal(-1, _writes[^1].CompletedAt);
    }

    [Fact]
    public void A_waiting_group_does_not_count_as_behind_while_the_running_entry_advances()
    {
        RunUntil(() => _writes[1].CompletedAt >= 0);
        Assert.InRange(_shard.Now - _replicas[^1].View.BehindSince, 0, 10_000_000);
    }

    [Fact]
    public void The_further_entry_of_a_tenant_does_not_delay_the_first_of_another()
    {
        RunUntil(() => _writes.All(write => write.CompletedAt >= 0));
        var added = Ask(4, OtherTenant, static into => SetPartitionCommand.Encode(into, default));
        RunUntil(() => added.CompletedAt >= 0);
        // It takes many slices, and leaves room for a long entry.
        var slow = Put(2, keys: 30_000, valueBytes: 1);
        RunUntil(() => _replicas[0].Machine.IsInSlices);
        var further = Put(3, Keys, ValueBytes);
        RunUntil(() => _replicas[1].Machine.IsInSlices);
        Put(4, Keys, ValueBytes, OtherTenant);
        RunUntil(() => _replicas[2].Machine.IsInSlices);
        Assert.Equal((-1, -1), (slow.CompletedAt, further.CompletedAt));
    }

    [Fact]
    public void A_removed_replica_delays_none_of_them()
    {
        _shard.Shard.Remove(_replicas[1], "moved");
        RunUntil(() => _writes[^1].CompletedAt >= 0);
        Assert.Equal((byte)ResultStatus.Ok, _writes[^1].Result.Span[0]);
    }

    private ShardFixture.TestOperation Put(uint group, int keys, int valueBytes, uint partition = 0)
    {
        var value = new byte[valueBytes];
        var puts = Enumerable.Range(0, keys).Select(i => (Action<PooledBuffer>)(into => PutCommand.Encode(into, BitConverter.GetBytes(i), value)));
        return Ask(group, partition, StreamDriver.Batch([.. puts]));
    }

    private ShardFixture.TestOperation Ask(uint group, uint partition, Action<PooledBuffer> encode)
    {
        var operation = new ShardFixture.TestOperation
        {
            Route = new PartitionRoute(group, partition), Kind = OperationKind.Write, Deadline = _shard.Now + 60_000_000_000, Shard = _shard.Shard,
        };
        encode(operation.Command);
        CommandEnvelope.SetPartition(operation.Command.WritableSpan, partition);
        _shard.Shard.Inbox.Post(operation);
        return operation;
    }

    private void RunUntil(Func<bool> isDone)
    {
        for (var turns = 0; !isDone(); turns++)
        {
            Assert.InRange(turns, 0, 4_000);
            _shard.Run(1);
        }
    }
}
