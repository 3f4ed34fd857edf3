using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Tenants.Balancing;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Testing.Store;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>The cluster takes back its own moves, and an operator can stop each of them.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class MoveWatchdogTests : IAsyncLifetime
{
    private const int Keys = 200;

    /// <summary>No load is high enough for a move: the tests begin them.</summary>
    private static readonly BalanceLimits Limits = new() { Interval = TimeSpan.FromSeconds(2), QuietWork = 1e12 };

    private RaftKv.Testing.TestCluster _cluster = null!;
    private uint _from;
    private uint _to;

    private RaftKvNode Node => _cluster.Nodes.First(node => node.IsRunning).Node;

    private TestNode Planner => _cluster.Nodes.First(node => node.Number == Node.Runtime.Meta.Leader);

    public async Task InitializeAsync()
    {
        _cluster = await PatientCluster.StartAsync(5, options => (options.Groups, options.Balancing) = (4, Limits));
        await Node.Tenants.CreateAsync("shop", new() { MaxPartitions = 2 });
        for (var i = 0; i < Keys; i++)
            await Node.Tenants.Open("shop").PutAsync($"k{i}", new string('x', 100_000));
        _from = await GroupOfAsync("shop");
        _to = Node.Runtime.Groups.Groups.First(group => group.Replicas.Except(ReplicasOf(_from)).Any()).Number;
    }

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Theory]
    [InlineData("disk space")]
    [InlineData("memory")]
    public async Task A_move_that_meets_a_shortage_is_taken_back_and_its_copy_is_removed(string resource)
    {
        await PlaceAsync("shop");
        await Wait.UntilAsync(() => CountCopied() > 0);
        foreach (var node in _cluster.Nodes)
        {
            SetShort(node, resource == "disk space");
            node.Node.Runtime.Memory.Track("keys", MemoryPart.Indexes, () => resource == "memory" ? node.Node.Runtime.Memory.Limit : 0);
        }

        await AssertTakenBackAsync($"^the move of tenant shop is taken back, because .*node.* is short of {resource}$");
        Assert.Equal(0, CountCopied());
    }

    [Fact]
    public async Task A_shortage_of_one_follower_is_enough_although_no_record_is_refused()
    {
        var node = _cluster.Nodes.First(n => n != Planner && ReplicasOf(_to).Contains(n.Number));
        SetShort(node, true);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(4), default);
        await PlaceAsync("shop");
        await AssertTakenBackAsync($"because node {node.Name} is short of disk space$");
    }

    [Fact]
    public async Task The_next_leader_takes_back_a_move_while_all_disks_are_full()
    {
        await PlaceAsync("shop");
        await Wait.UntilAsync(() => CountCopied() > 0);
        await Planner.KillAsync();
        SetShort(true);
        await AssertTakenBackAsync("is short of disk space$");
        Assert.Equal(0, CountCopied());
    }

    [Fact]
    public async Task A_split_that_meets_a_shortage_is_taken_back_and_not_begun_again()
    {
        var record = (await Node.Parts.Catalogue.FindTenantAsync("shop", default))!;
        Assert.True(await Node.Parts.Tenants.Splits.TryRequestAsync(new("shop", record, 2, ""), new CatalogueUpdate(), default));
        await Wait.UntilAsync(async () => await Node.Tenants.ListMovesAsync().AnyAsync());
        SetShort(true);
        await AssertTakenBackAsync("^the split of tenant shop is taken back");
        SetShort(false);
        await Wait.SimulatedAsync(Limits.Rest, default);
        Assert.Equal(1, (await Node.Tenants.DescribeAsync("shop")).Settings.Partitions);
    }

    [Fact]
    public async Task A_move_to_a_group_without_a_leader_is_taken_back_when_it_has_stalled()
    {
        await StopTargetAsync();
        await PlaceAsync("shop");
        await Wait.SimulatedAsync(Limits.Stall - Limits.Interval, default);
        Assert.Single(await Node.Tenants.ListMovesAsync().ToListAsync());
        await AssertTakenBackAsync("because it makes no progress$");
    }

    [Fact]
    public async Task An_operators_move_gives_its_space_back_and_goes_on_when_there_is_room()
    {
        await Node.Tenants.BeginMoveAsync("shop", 0, _to);
        await Wait.UntilAsync(() => CountCopied() > 0);
        SetShort(true);
        await Wait.UntilAsync(() => CountCopied() == 0);
        await Wait.SimulatedAsync(2 * Limits.Stall, default);
        Assert.Contains("makes no progress", Node.Describe().Balancing!.Wait, StringComparison.Ordinal);
        SetShort(false);
        await Wait.SimulatedAsync(2 * Limits.Stall, default);
        Assert.Equal((_to, Keys), (await GroupOfAsync("shop"), CountCopied()));
        Assert.Empty(Node.Describe().Balancing?.Actions ?? []);
    }

    /// <summary>The leader of the meta group keeps its room. Otherwise it would hand over, and the next one would begin the copy again.</summary>
    [Fact]
    public async Task An_operators_move_keeps_its_copy_during_each_passing_shortage()
    {
        var others = _cluster.Nodes.Where(node => node != Planner).ToList();
        await Node.Tenants.BeginMoveAsync("shop", 0, _to);
        for (var (shortages, copied) = (0, 0L); shortages < 3; shortages++)
        {
            await Wait.UntilAsync(() => CountCopied() > copied);
            others.ForEach(node => SetShort(node, true));
            await Wait.SimulatedAsync(TimeSpan.FromSeconds(8), default);
            Assert.InRange(CountCopied(), copied + 1, Keys - 1);
            copied = CountCopied();
            SetShort(false);
        }

        await Wait.UntilAsync(async () => await GroupOfAsync("shop") == _to);
    }

    /// <summary>The test releases the partition, so the mover does not know of it, as if its answer were on the way.</summary>
    [Fact]
    public async Task A_move_whose_partition_was_released_is_not_reported_as_taken_back()
    {
        await StopTargetAsync();
        await PlaceAsync("shop");
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(10), default);
        var (requests, route) = (Node.Parts.Tenants.Requests, (await Node.Parts.Catalogue.FindTenantAsync("shop", default))!.Partitions[0].Route);
        var (_, order) = await Node.Parts.Catalogue.FindMoveAsync(PartitionMoveRecord.KeyOf(route.Partition), default);
        await requests.SendAsync(route, OperationKind.Write, into => BeginExportCommand.Encode(into, _to, order), default);
        var number = _cluster.Nodes.Where(node => node.IsRunning).SelectMany(node => node.Node.Runtime.Shards)
            .SelectMany(shard => shard.Context.Replicas).Where(replica => replica.Group == _from).Max(replica => replica.Machine.Applied.Index);
        // The number of a transfer is the log index of its beginning.
        var released = await requests.SendAsync(route, OperationKind.Write, into => ReleaseCommand.Encode(into, number, 1 << 20), default);
        Assert.Equal(ResultStatus.Ok, released.Status);
        await Wait.SimulatedAsync(Limits.Stall + Limits.Interval, default);
        Assert.StartsWith("the move of tenant shop goes on", Assert.Single(Node.Describe().Balancing!.Actions).Text, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_move_is_not_reported_as_taken_back_while_its_old_group_does_not_answer()
    {
        foreach (var number in ReplicasOf(_from).Take(2).ToList())
            await _cluster.Nodes.Single(node => node.Number == number).KillAsync();
        await PlaceAsync("shop");
        await Wait.SimulatedAsync(2 * Limits.Stall, default);
        Assert.StartsWith("the cluster tries to take back", Assert.Single(Node.Describe().Balancing!.Actions).Text, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_partition_whose_move_was_taken_back_follows_the_ring_only_if_it_did_before(bool wasPlaced)
    {
        if (wasPlaced)
        {
            await PlaceAsync("shop");
            await Wait.UntilAsync(async () => await GroupOfAsync("shop") == _to && !await Node.Tenants.ListMovesAsync().AnyAsync());
            (_from, _to) = (_to, _from);
        }

        await PlaceAsync("shop");
        SetShort(true);
        await AssertTakenBackAsync("is taken back");
        Assert.Equal(wasPlaced, (await Node.Parts.Catalogue.FindTenantAsync("shop", default))!.Partitions[0].IsPlaced);
    }

    [Fact]
    public async Task The_shortage_of_a_learner_ends_a_move_and_its_absence_prevents_the_next()
    {
        await _cluster.DisposeAsync();
        _cluster = await PatientCluster.StartAsync(2, options => (options.Groups, options.Balancing) = (2, Limits));
        await Wait.UntilAsync(() => Node.Runtime.Groups.Groups.All(group => group.Learner != 0));
        await Node.Tenants.CreateAsync("shop");
        for (var i = 0; i < Keys; i++)
            await Node.Tenants.Open("shop").PutAsync($"k{i}", new string('x', 100_000));
        _from = await GroupOfAsync("shop");
        var target = Node.Runtime.Groups.Groups.First(group => group.Number != _from);
        var learner = _cluster.Nodes.Single(node => node.Number == target.Learner);
        SetShort(learner, true);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(4), default);
        Assert.True(await TryPlaceAsync("shop", target.Number));
        await AssertTakenBackAsync($"because node {learner.Name} is short of disk space$");
        await learner.KillAsync();
        await Wait.UntilAsync(() => Node.Describe().Balancing!.Wait == $"node {learner.Name} is not connected");
    }

    [Theory]
    [InlineData("shop")]
    [InlineData("default")]
    public async Task An_operator_cancels_the_move_of_a_database_by_its_listed_name(string tenant)
    {
        var name = await CreateDatabaseAsync(tenant);
        await StopTargetAsync();
        await PlaceAsync(name);
        using var client = _cluster.CreateClient();
        var move = await client.Tenants.ListMovesAsync().SingleAsync();
        await client.Tenants.MoveAsync(move.Tenant, move.Partition, move.From);
        Assert.Empty(await client.Tenants.ListMovesAsync().ToListAsync());
        Assert.True((await Node.Parts.Tenants.Descriptions.ListPartitionsAsync(name, default))[0].IsPinned);
    }

    [Fact]
    public async Task Only_names_of_possible_databases_are_accepted()
    {
        foreach (var name in new[] { "shop:", "shop:1", "shop:x:1", "shop:1:0", "shop:1:16", "shop:-1:1", ":1:1", "a/b:1:1", "shop:1:1:1" })
            await Assert.ThrowsAsync<ArgumentException>(() => Node.Tenants.BeginMoveAsync(name, 0, _to));
        await Assert.ThrowsAsync<UnknownTenantException>(() => Node.Tenants.BeginMoveAsync("default:0:9", 0, _to));
    }

    [Fact]
    public async Task The_pin_of_a_tenant_ends_the_move_of_its_database_and_prevents_the_next()
    {
        var name = await CreateDatabaseAsync("shop");
        await StopTargetAsync();
        await PlaceAsync(name);
        await Node.Tenants.MoveAsync("shop", 0, _from);
        await AssertTakenBackAsync("because an operator has pinned its tenant$");
        Assert.False(await TryPlaceAsync(name));
    }

    [Fact]
    public async Task The_ring_leaves_the_databases_of_a_pinned_tenant_in_groups_that_have_a_weight()
    {
        await Node.Tenants.MoveAsync("shop", 0, _from);
        var owner = (await Node.Parts.Catalogue.FindTenantAsync("shop", default))!.Id;
        var name = TenantDatabase.NameOf("shop", owner, 1);
        await Node.Parts.Tenants.Databases.TryCreateAsync(name, 1);
        var group = await GroupOfAsync(name);
        foreach (var other in Node.Runtime.Groups.Groups.Where(g => g.Number != group))
            await Node.Groups.SetWeightAsync(other.Number, 100);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(5), default);
        Assert.Equal(group, await GroupOfAsync(name));
        await Node.Groups.SetWeightAsync(group, 0);
        await Wait.UntilAsync(async () => await GroupOfAsync(name) != group);
    }

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "_stores")]
    private static extern ref IReadOnlyList<IStateStore> StoresOf(NodeRuntime runtime);

    private static void SetShort(TestNode node, bool isShort)
    {
        foreach (var store in StoresOf(node.Node.Runtime).Cast<MemoryStateStore>())
            store.IsShortOfSpace = isShort;
    }

    private void SetShort(bool isShort) => _cluster.Nodes.Where(node => node.IsRunning).ToList().ForEach(node => SetShort(node, isShort));

    private IReadOnlyList<ulong> ReplicasOf(uint group) => Node.Runtime.Groups.Find(group)!.Replicas;

    private async Task<uint> GroupOfAsync(string name) => (await Node.Parts.Catalogue.FindTenantAsync(name, default))!.Partitions[0].Group;

    /// <summary>Returns the most keys that a replica of the new group has.</summary>
    private long CountCopied() => _cluster.Nodes.Where(node => node.IsRunning)
        .SelectMany(node => node.Node.Runtime.Shards).SelectMany(shard => shard.Context.Replicas).Where(replica => replica.Group == _to)
        .Select(replica => replica.Machine.State).Max(state => state.Partitions.Sum(number => state.Count(new Space(number, Keyspace.User))));

    /// <summary>Creates database 4 of a tenant in the old group, without a pin, and returns its name.</summary>
    private async Task<string> CreateDatabaseAsync(string tenant)
    {
        var name = TenantDatabase.NameOf(tenant, (await Node.Parts.Catalogue.GetTenantAsync(tenant, default)).Record.Id, 4);
        Assert.Null(await Node.Parts.Tenants.Databases.TryCreateAsync(name, 4));
        if (await GroupOfAsync(name) != _from)
            Assert.True(await TryPlaceAsync(name, _from));
        await Wait.UntilAsync(async () => (await Node.Parts.Tenants.Moves.ReadMovesLocallyAsync(default)).Count == 0
            && await GroupOfAsync(name) == _from);
        return name;
    }

    /// <summary>Kills the majority of the new group, and leaves the old one its own.</summary>
    private async Task StopTargetAsync()
    {
        foreach (var number in ReplicasOf(_to).OrderBy(ReplicasOf(_from).Contains).Take(2).ToList())
            await _cluster.Nodes.Single(node => node.Number == number).KillAsync();
    }

    private async Task PlaceAsync(string name) => Assert.True(await TryPlaceAsync(name));

    /// <summary>Records a move as the planner does.</summary>
    private async Task<bool> TryPlaceAsync(string name, uint? to = null)
    {
        var record = (await Node.Parts.Catalogue.FindTenantAsync(name, default))!;
        var move = new PartitionMoveRecord(name, record.Id, record.Partitions[0].Number, 0, record.Partitions[0].Group, to ?? _to);
        return await Node.Parts.Tenants.Moves.TryPlaceAsync(move, new CatalogueUpdate(), default);
    }

    private async Task AssertTakenBackAsync(string text)
    {
        await Wait.UntilAsync(() => Node.Describe().Balancing is { Actions.Count: > 0 });
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(8), default);
        Assert.Matches(text, Assert.Single(Node.Describe().Balancing!.Actions).Text);
        Assert.Empty(await Node.Tenants.ListMovesAsync().ToListAsync());
        var shop = await Node.Tenants.DescribeAsync("shop");
        Assert.Equal([_from], shop.Groups);
        Assert.Equal(Keys, shop.Keys);
    }
}
