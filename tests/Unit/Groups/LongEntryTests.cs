using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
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
    public void A_removed_replica_delays_none_of_them()
    {
        _shard.Shard.Remove(_replicas[1], "moved");
        RunUntil(() => _writes[^1].CompletedAt >= 0);
        Assert.Equal((byte)ResultStatus.Ok, _writes[^1].Result.Span[0]);
    }

    private ShardFixture.TestOperation Put(uint group, int keys, int valueBytes)
    {
        var value = new byte[valueBytes];
        var puts = Enumerable.Range(0, keys).Select(i => (Action<PooledBuffer>)(into => PutCommand.Encode(into, BitConverter.GetBytes(i), value)));
        var operation = new ShardFixture.TestOperation
        {
            Route = new PartitionRoute(group, 0), Kind = OperationKind.Write, Deadline = _shard.Now + 60_000_000_000, Shard = _shard.Shard,
        };
        StreamDriver.Batch([.. puts])(operation.Command);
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
