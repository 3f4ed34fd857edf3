using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Status;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Snapshots of a node's groups, and groups that are added and removed while their shard runs.</summary>
public sealed class GroupDirectoryTests : IDisposable
{
    private readonly ShardFixture _node = new();

    public void Dispose() => _node.Dispose();

    [Fact]
    public void A_snapshot_of_the_directory_does_not_change_when_groups_are_added_or_removed()
    {
        var one = GroupDirectory.Empty.With(_node.Shard, _node.Replica.View);
        var two = one.With(_node.Shard, new GroupView(7, _node.Replica.Machine));
        var rest = two.Without(1);
        Assert.Equal((1L, 2L, 3L), (one.Version, two.Version, rest.Version));
        Assert.Equal([1U], one.Views.Select(v => v.Group));
        Assert.Equal([1U, 7U], two.Views.Select(v => v.Group));
        Assert.Equal([7U], rest.Views.Select(v => v.Group));
        Assert.True(one.TryGet(1, out var found));
        Assert.Same(_node.Shard, found.Shard);
        Assert.False(one.TryGet(7, out _) || rest.TryGet(1, out _) || rest.TryGet(8, out _) || rest.TryGet(uint.MaxValue, out _)
            || GroupDirectory.Empty.TryGet(0, out _));
        Assert.Same(rest, rest.Without(1));
    }

    [Fact]
    public void An_added_group_serves_requests_and_a_removed_one_ends_its_waiting_requests()
    {
        _node.Run(1000);
        var second = _node.AddGroup(2);
        _node.Run(1000);
        var write = _node.Write("k", "1", group: 2);
        _node.Run(100);
        Assert.Equal(OperationStatus.Completed, write.Status);
        _node.DiskHangs = true;
        var waiting = _node.Write("k", "2", group: 2);
        var other = _node.Write("k", "2");
        // An action that waits for the entry's durability would continue the group.
        var wentOn = false;
        _node.Shard.Context.Batch.Defer(second, () => wentOn = true);
        _node.Run(10);
        _node.Shard.Remove(second, "the replica was moved");
        Assert.Equal(OperationStatus.Pending, waiting.Status);
        _node.Shard.Remotes.Remove(2)!.OnGroupRemoved();
        Assert.Equal(OperationStatus.OutcomeUnknown, waiting.Status);
        Assert.Equal(long.MinValue, second.View.LeaseUntil);
        _node.DiskHangs = false;
        _node.DiskAnswers();
        _node.Run(100);
        Assert.Equal(OperationStatus.Completed, other.Status);
        Assert.False(wentOn);
        var late = _node.Write("k", "3", group: 2);
        _node.Run(10);
        Assert.Equal(OperationStatus.Unavailable, late.Status);
        Assert.Null(_node.Shard.Context.Replicas.Find(2));
    }

    [Fact]
    public void Requests_that_wait_for_a_leader_of_a_removed_group_go_back_to_their_router()
    {
        _node.Run(1000);
        _node.Shard.Remove(_node.AddGroup(2), "the replica was moved");
        var router = new RecordingRouter();
        Operation[] waiting = [_node.Write("k", "1", group: 2), _node.Write("k", "2", group: 2), _node.Read("k", group: 2)];
        foreach (var operation in waiting)
            operation.Address(router, hash: 0);
        _node.Run(10);
        Assert.All(waiting, o => Assert.Equal(OperationStatus.Pending, o.Status));
        _node.Shard.Remotes.Remove(2)!.OnGroupRemoved();
        Assert.Equal(waiting, router.Rerouted);
    }

    private sealed class RecordingRouter : IKeyRouter
    {
        public List<Operation> Rerouted { get; } = [];

        public int Partitions => 1;

        public KeyLayout? Layout => null;

        public ulong HashOf(ReadOnlySpan<byte> key) => 0;

        public PartitionRoute RouteOf(ulong hash) => new(2, 0);

        public PartitionRoute RouteOfPartition(int index) => new(2, 0);

        public bool TryReroute(Operation operation)
        {
            Rerouted.Add(operation);
            return true;
        }
    }
}
