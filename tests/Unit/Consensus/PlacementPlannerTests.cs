using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants.Balancing;
using RaftKv.Engine.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Consensus;

/// <summary>Two groups on a node each. Each node has room for 100 bytes of indexes, and for 1,000 on its disk.</summary>
public sealed class PlacementPlannerTests
{
    private static readonly GroupMap Map = new(2, 2, 1, [DataGroup.New(1, 1, [1]), DataGroup.New(2, 1, [2])]);

    [Fact]
    public void A_group_needs_memory_on_all_its_nodes_and_disk_space_on_a_majority()
    {
        var map = new GroupMap(2, 1, 3, [DataGroup.New(1, 1, [1, 2, 3])]);
        Dictionary<ulong, StateSize> rooms = new() { [1] = new(-5, 100), [2] = new(500, 100), [3] = new(1000, 50) };
        var planner = new PlacementPlanner(map, [new(1, 1)], rooms);
        Assert.Equal(0.9, planner.FindBest([New(1, 1) with { Size = new(400, 10) }]).Tightest.Fill);
        Assert.Equal(new(2, IsDisk: true, 600, 500), planner.FindBest([New(1, 1) with { Size = new(600, 10) }]).Tightest);
        Assert.Equal(new(3, IsDisk: false, 49, 50), planner.FindBest([New(1, 1) with { Size = new(400, 49) }]).Tightest);
    }

    [Fact]
    public void The_largest_partition_goes_first() => Assert.Equal([2u, 2, 1], Plan(New(1, 45), New(2, 45), New(3, 90)).Groups);

    [Fact]
    public void The_disk_counts_too()
    {
        var large = New(1, 1) with { Size = new(900, 1) };
        Assert.Equal([1u, 2], Plan(large, large with { Tenant = 2 }).Groups);
    }

    [Fact]
    public void A_fixed_partition_stays_and_larger_ones_make_way() =>
        Assert.Equal([2u, 1], Plan(New(1, 90), New(2, 40) with { IsFixed = true }).Groups);

    [Fact]
    public void The_former_groups_win_where_packing_fails()
    {
        NewPartition[] partitions = [New(1, 50, 1), New(2, 50, 1), New(3, 33, 2), New(4, 33, 2), New(5, 33, 2)];
        Assert.Equal(1, Plan(partitions).Tightest.Fill);
        Assert.Equal(1.16, Plan([.. partitions.Select(p => p with { Former = 7 })]).Tightest.Fill);
    }

    [Fact]
    public void Small_partitions_of_a_tenant_are_separated_where_that_fills_no_node_more() =>
        Assert.Equal([1u, 2, 3], new PlacementPlanner(
            Map.With(DataGroup.New(3, 1, [2])), [new(1, 1), new(2, 1), new(3, 1)], Rooms()).FindBest([New(1, 90), New(2, 9), New(2, 9)]).Groups);

    private static NewPartition New(uint tenant, long index, uint former = 0) => new(tenant, new(0, index), Usual: 1, former, IsFixed: false);

    private static Dictionary<ulong, StateSize> Rooms() => new() { [1] = new(1000, 100), [2] = new(1000, 100) };

    private static PlacementPlan Plan(params NewPartition[] partitions) =>
        new PlacementPlanner(Map, [new WeightedGroup(1, 1), new WeightedGroup(2, 1)], Rooms()).FindBest(partitions);
}
