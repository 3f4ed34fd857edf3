using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>The partition keeper moves partitions to the groups that the ring assigns, while other callers change tenants.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class PartitionKeeperTests : IDisposable
{
    private static readonly HashRing Whole = new([new(1), new(2), new(3)], virtualNodes: 16);
    private static readonly HashRing Smaller = new([new(1), new(2)], virtualNodes: 16);

    private readonly SeparateGroups _groups = new(3);
    private readonly CancellationTokenSource _stopping = new();
    private readonly HeldUpExecutor _heldUp;
    private readonly TenantDirectory _tenants;
    private PartitionKeeper _keeper;
    private HashRing _ring = Whole;

    public PartitionKeeperTests()
    {
        _tenants = new TenantDirectory(_groups, () => _ring, new CommandLimits(), TimeSpan.FromSeconds(5));
        _heldUp = new HeldUpExecutor(_groups);
        _keeper = CreateKeeper(longestCommand: 64 << 20);
    }

    public void Dispose()
    {
        _stopping.Cancel();
        _stopping.Dispose();
        _groups.Dispose();
    }

    [Fact]
    public async Task Partitions_leave_a_group_outside_the_ring_despite_concurrent_changes_of_their_tenant()
    {
        await _tenants.CreateAsync("orders", new TenantSettings { Partitions = 8 });
        _ring = Smaller;
        // Another caller changes the tenant's record each time after the keeper has read it and before the keeper records a move.
        var changes = 0;
        _heldUp.Before = operation => changes == 20 || CommandEnvelope.Kind(operation.Command.Span) != CommandKind.Batch
            ? null
            : () => _tenants.AlterAsync("orders", s => s with { MaxKeys = 1000 + ++changes });
        await AssertLeavesAsync(3);
        Assert.Equal(20, changes);
    }

    [Fact]
    public async Task A_partition_that_was_moved_by_an_outdated_ring_leaves_again()
    {
        await _tenants.CreateAsync("orders");
        _ring = Smaller;
        await AssertLeavesAsync(3);
        var late = new TenantDirectory(_groups, () => Whole, new CommandLimits(), TimeSpan.FromSeconds(5));
        await late.BeginMoveAsync("orders", 0, 3);
        await AssertLeavesAsync(3);
    }

    /// <summary>A group that has lost its majority may stay without a leader for long.</summary>
    [Fact]
    public async Task A_group_without_a_leader_delays_only_moves_from_it_or_to_it()
    {
        string[] names = ["a", "b", "c", "d", "e", "f"];
        foreach (var name in names)
        {
            await _tenants.CreateAsync(name);
            await _tenants.BeginMoveAsync(name, 0, name == "a" ? 3u : 1u);
        }

        await RunKeeperAsync();
        await _tenants.BeginMoveAsync("a", 0, 2);
        foreach (var name in names[1..4])
            await _tenants.BeginMoveAsync(name, 0, 3);
        _groups[3].Fault = _ => (OperationStatus.Unavailable, "no leader");
        _heldUp.Before = operation => operation.Group != 3 ? null : async () => await Task.Yield();
        var keeperRun = RunKeeperAsync();
        foreach (var name in names[4..])
            await _tenants.MoveAsync(name, 0, 2).WaitAsync(TimeSpan.FromSeconds(30));
        Assert.False(keeperRun.IsCompleted);
        (_groups[3].Fault, _heldUp.Before) = (null, null);
        await keeperRun;
        var groups = await Task.WhenAll(names.Select(async name => (await _tenants.DescribeAsync(name)).Groups[0]));
        Assert.Equal([2, 3, 3, 3, 2, 2], groups);
    }

    /// <summary>
    /// One partition is redirected, and the other one stays where it is. The group deletes the records that it has received when it has a
    /// leader again.
    /// </summary>
    [Fact]
    public async Task A_move_to_a_group_without_a_leader_can_be_redirected_or_cancelled()
    {
        foreach (var name in new[] { "a", "b" })
        {
            await (await _tenants.CreateAsync(name)).PutAsync("key", "value");
            await _tenants.BeginMoveAsync(name, 0, 1);
        }

        await RunKeeperAsync();
        await _tenants.BeginMoveAsync("a", 0, 3);
        await _tenants.BeginMoveAsync("b", 0, 3);
        var moves = await _tenants.Parts.Moves.ReadMovesLocallyAsync(default);
        // Group 3 accepts the first records of each partition and then does not answer.
        var received = new ConcurrentDictionary<uint, bool>();
        _groups[3].Fault = operation => CommandEnvelope.Kind(operation.Command.Span) switch
        {
            CommandKind.BeginImport => !received.ContainsKey(operation.Route.Partition),
            CommandKind.Import => received.TryAdd(operation.Route.Partition, true),
            _ => false,
        }
            ? null
            : (OperationStatus.Unavailable, "no leader");
        _heldUp.Before = operation => operation.Group != 3 ? null : async () => await Task.Yield();
        var keeperRun = RunKeeperAsync();
        await Wait.UntilAsync(() => !moves.Exists(m => _groups[3].Count(new Space(m.Partition, Keyspace.User)) == 0) || keeperRun.IsCompleted);
        await _tenants.MoveAsync("a", 0, 2).WaitAsync(TimeSpan.FromSeconds(30));
        await _tenants.MoveAsync("b", 0, 1).WaitAsync(TimeSpan.FromSeconds(30));
        Assert.Equal((2u, 1u), ((await _tenants.DescribeAsync("a")).Groups[0], (await _tenants.DescribeAsync("b")).Groups[0]));
        (_groups[3].Fault, _heldUp.Before) = (null, null);
        await keeperRun;
        Assert.Empty(await _tenants.Parts.Moves.ReadMovesLocallyAsync(default));
        Assert.All(moves, m => Assert.Equal(0, _groups[3].Count(new Space(m.Partition, Keyspace.User))));
        Assert.Equal([1, 1], moves.Select(m => _groups[m == moves[0] ? 2u : 1u].Count(new Space(m.Partition, Keyspace.User))));
    }

    /// <summary>
    /// One half has its records, and the group of the other half does not answer. The tenant keeps its partition and can be divided later.
    /// </summary>
    [Fact]
    public async Task A_division_that_waits_for_a_group_without_a_leader_can_be_cancelled()
    {
        var tenant = await _tenants.CreateAsync("orders");
        for (var i = 0; i < 20; i++)
            await tenant.PutAsync($"{i}", "value");
        var partition = (await _tenants.ReadLocalRecordAsync("orders", default))!.Partitions[0];
        await _tenants.AlterAsync("orders", s => s with { Partitions = 2 });
        var imports = 0;
        for (uint group = 1; group <= 3; group++)
            _groups[group].Fault = operation =>
                CommandEnvelope.Kind(operation.Command.Span) == CommandKind.Import && Interlocked.Increment(ref imports) > 1
                    ? (OperationStatus.Unavailable, "no leader")
                    : null;
        _heldUp.Before = operation => CommandEnvelope.Kind(operation.Command.Span) != CommandKind.Import ? null : async () => await Task.Yield();
        var keeperRun = RunKeeperAsync();
        await Wait.UntilAsync(() => Volatile.Read(ref imports) >= 2 || keeperRun.IsCompleted);
        var halves = Assert.Single(await _tenants.Parts.Moves.ReadMovesLocallyAsync(default)).Halves;
        await _tenants.MoveAsync("orders", 0, partition.Group).WaitAsync(TimeSpan.FromSeconds(30));
        await keeperRun;
        for (uint group = 1; group <= 3; group++)
        {
            _groups[group].Fault = null;
            Assert.All(halves, half => Assert.Equal(0, _groups[group].Count(new Space(half.Number, Keyspace.User))));
        }

        var description = await _tenants.DescribeAsync("orders");
        Assert.Equal((1, 1, 20), (description.Groups.Count, description.Settings.Partitions, description.Keys));
        await _tenants.Parts.Administration.FinishPendingAsync(default);
        await tenant.GuardAsync("a/", "lock");
        await tenant.UnguardAsync("a/");
        await _tenants.AlterAsync("orders", s => s with { Partitions = 2 });
        await RunKeeperAsync();
        Assert.Equal(2, (await _tenants.DescribeAsync("orders")).Groups.Count);
    }

    /// <summary>
    /// Many moves to a group are cancelled after the group has lost its leader. The group may have records of each of these partitions.
    /// </summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Deletions_that_wait_for_a_group_without_a_leader_delay_no_other_moves(bool isDropped)
    {
        await _tenants.CreateAsync("a");
        await _tenants.BeginMoveAsync("a", 0, 1);
        await RunKeeperAsync();
        await _tenants.CreateAsync("many", new TenantSettings { Partitions = 200 });
        var partitions = (await _tenants.ReadLocalRecordAsync("many", default))!.Partitions;
        for (var i = 0; i < partitions.Count; i++)
        {
            await _tenants.BeginMoveAsync("many", i, 3);
            await _tenants.BeginMoveAsync("many", i, partitions[i].Group);
        }

        var asked = new ConcurrentDictionary<uint, bool>();
        _groups[3].Fault = operation =>
        {
            asked[operation.Route.Partition] = true;
            return (OperationStatus.Unavailable, "no leader");
        };
        _heldUp.Before = operation => operation.Group != 3 ? null : async () => await Task.Yield();
        if (isDropped)
            await Assert.ThrowsAsync<UnavailableException>(() => _tenants.DropAsync("many"));
        asked.Clear();
        var keeperRun = RunKeeperAsync();
        await Wait.UntilAsync(() => asked.Count > 64 || keeperRun.IsCompleted);
        await _tenants.MoveAsync("a", 0, 2).WaitAsync(TimeSpan.FromSeconds(30));
        (_groups[3].Fault, _heldUp.Before) = (null, null);
        await keeperRun;
        Assert.Empty(await _tenants.Parts.Moves.ReadMovesLocallyAsync(default));
    }

    /// <summary>Both partitions were moving to group 3 when it lost its leader. One was redirected, and the other one stayed.</summary>
    [Fact]
    public async Task A_partition_can_be_divided_and_moved_while_a_group_without_a_leader_still_has_records_of_it()
    {
        foreach (var name in new[] { "a", "b" })
        {
            await _tenants.CreateAsync(name);
            await _tenants.BeginMoveAsync(name, 0, 1);
        }

        await RunKeeperAsync();
        await _tenants.BeginMoveAsync("a", 0, 3);
        await _tenants.BeginMoveAsync("b", 0, 3);
        await _tenants.BeginMoveAsync("a", 0, 2);
        await _tenants.BeginMoveAsync("b", 0, 1);
        _groups[3].Fault = _ => (OperationStatus.Unavailable, "no leader");
        _heldUp.Before = operation => operation.Group != 3 ? null : async () => await Task.Yield();
        await _tenants.AlterAsync("a", s => s with { Partitions = 2 });
        _ring = new HashRing([new(2)], virtualNodes: 16);
        var keeperRun = RunKeeperAsync();
        while ((await _tenants.ReadLocalRecordAsync("a", default))!.Partitions.Count < 2
            || (await _tenants.ReadLocalRecordAsync("b", default))!.Partitions[0].Group != 2)
        {
            Assert.False(keeperRun.IsCompleted);
            await Wait.PauseAsync();
        }

        // The partition was pinned to the group that has left the ring, not to the next one.
        Assert.False((await _tenants.ReadLocalRecordAsync("b", default))!.Partitions[0].IsPinned);
        (_groups[3].Fault, _heldUp.Before) = (null, null);
        await keeperRun;
        Assert.Empty(await _tenants.Parts.Moves.ReadMovesLocallyAsync(default));
    }

    /// <summary>A leader of an earlier version does not slow the clients of a partition that changes faster than it is sent.</summary>
    [Fact]
    public async Task Two_partitions_that_never_arrive_do_not_block_other_moves()
    {
        var tenants = new Dictionary<uint, Tenant>();
        foreach (var name in new[] { "a", "b", "c" })
        {
            var tenant = await _tenants.CreateAsync(name);
            await tenant.PutAsync("key", "value");
            await _tenants.BeginMoveAsync(name, 0, 1);
            if (name != "c")
                tenants[(await _tenants.ReadLocalRecordAsync(name, default))!.Partitions[0].Number] = tenant;
        }

        await RunKeeperAsync();
        var sending = new ConcurrentDictionary<uint, bool>();
        _heldUp.Before = operation =>
            CommandEnvelope.Kind(operation.Command.Span) != CommandKind.Import || !tenants.TryGetValue(operation.Route.Partition, out var busy)
            ? null
            : async () =>
            {
                sending[operation.Route.Partition] = true;
                for (var i = 0; i < 10; i++)
                    await busy.PutAsync($"{i}", new string('v', 100));
            };
        await _tenants.BeginMoveAsync("a", 0, 2);
        await _tenants.BeginMoveAsync("b", 0, 2);
        _keeper = CreateKeeper(longestCommand: 1_000);
        var keeperRun = RunKeeperAsync();
        await Wait.UntilAsync(() => sending.Count >= 2 || keeperRun.IsCompleted);
        await _tenants.MoveAsync("c", 0, 2).WaitAsync(TimeSpan.FromSeconds(30));
        Assert.Equal((1u, 1u), ((await _tenants.DescribeAsync("a")).Groups[0], (await _tenants.DescribeAsync("b")).Groups[0]));
        _heldUp.Before = null;
        await keeperRun;
    }

    [Fact]
    public async Task A_move_that_waits_for_a_group_is_left_to_the_next_leader()
    {
        await _tenants.CreateAsync("a");
        await _tenants.BeginMoveAsync("a", 0, 1);
        await RunKeeperAsync();
        await _tenants.BeginMoveAsync("a", 0, 3);
        var asked = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _groups[3].Fault = _ =>
        {
            asked.TrySetResult();
            return (OperationStatus.Unavailable, "no leader");
        };
        _heldUp.Before = operation => operation.Group != 3 ? null : async () => await Task.Yield();
        using var leadership = new CancellationTokenSource();
        var keeperRun = Task.Run(() => _keeper.ReconcileAsync(default, leadership.Token));
        await asked.Task.WaitAsync(TimeSpan.FromSeconds(30));
        await leadership.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => keeperRun.WaitAsync(TimeSpan.FromSeconds(30)));

        (_groups[3].Fault, _heldUp.Before, _keeper) = (null, null, CreateKeeper(longestCommand: 64 << 20));
        await RunKeeperAsync();
        Assert.Equal(3u, (await _tenants.DescribeAsync("a")).Groups[0]);
    }

    private PartitionKeeper CreateKeeper(int longestCommand)
    {
        var parts = new TenantDirectory(_heldUp, () => _ring, new CommandLimits(), TimeSpan.FromSeconds(5)).Parts;
        return new(parts.Moves, parts.Splits, _heldUp, longestCommand, _stopping.Token);
    }

    private Task RunKeeperAsync() => Task.Run(() => _keeper.ReconcileAsync(default, _stopping.Token)).WaitAsync(TimeSpan.FromSeconds(60));

    private async Task AssertLeavesAsync(uint group)
    {
        await RunKeeperAsync();
        Assert.Equal(0, (await _tenants.Parts.Moves.CountHeldAsync(group, default)).Partitions);
    }
}
