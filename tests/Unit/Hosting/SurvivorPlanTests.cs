using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting.Cluster;
using Xunit;
using static RaftKv.Engine.State.Partitions.PartitionPhase;

namespace RaftKv.Tests.Unit.Hosting;

public sealed class SurvivorPlanTests
{
    private static readonly TenantRecord Shop = new() { Id = 1, InitialPartitionCount = 1, Partitions = [new(1, 1)] };
    private static readonly SurvivorCatalogue Known = new(GroupMap.CreateFirst(2, 3)) { Tenants = [("shop", Shop)], LastPartition = 1 };

    [Theory]
    [InlineData(Exporting, 5, Importing, 1u, 0)]
    [InlineData(Exporting, 5, Held, 2u, 0)]
    [InlineData(Released, 5, Held, 2u, 0)]
    [InlineData(Released, 5, Importing, 1u, 0)]
    [InlineData(Released, 0, Importing, 1u, 1)]
    public void A_moving_partition_gets_its_latest_whole_copy(PartitionPhase source, int keys, PartitionPhase target, uint group, int missing)
    {
        var plan = Plan(Known, Copy(1, 1, source, keys), Copy(2, 1, target));
        Assert.Equal((group, missing), (Assert.Single(plan.Tenants).Record.Partitions[0].Group, plan.Missing.Count));
        Assert.Empty(plan.Inconsistent);
    }

    [Theory]
    [InlineData(5, Held, 2, 0, 0)]
    [InlineData(5, Importing, 1, 0, 1)]
    [InlineData(0, Importing, 2, 1, 0)]
    public void A_split_is_completed_or_taken_back(int keys, PartitionPhase secondHalf, int partitions, int missing, int unclaimed)
    {
        var splitting = Known with { Moves = [new("shop", 1, 1, 0, 1, 1) { Halves = [new(2, 1, 1), new(3, 2, 1)] }] };
        var plan = Plan(splitting, Copy(1, 1, Released, keys), Copy(1, 2, Held), Copy(2, 3, secondHalf));
        Assert.Equal((partitions, missing), (plan.Tenants[0].Record.Partitions.Count, plan.Missing.Count));
        Assert.Equal((1 + unclaimed, unclaimed), (plan.Tenants.Count, plan.Unclaimed.Count));
        Assert.Equal(partitions > 1, plan.Inconsistent.Contains("shop"));
    }

    [Theory]
    [InlineData(Held, true)]
    [InlineData(Importing, false)]
    public void A_half_that_may_have_taken_writes_outlives_a_split_that_is_taken_back(PartitionPhase phase, bool isKept)
    {
        var splitting = Known with { Moves = [new("shop", 1, 1, 0, 1, 1) { Halves = [new(2, 1, 1), new(3, 2, 1)] }] };
        var half = Copy(2, 3, phase, keys: 100);
        var plan = Plan(splitting, Copy(1, 1, Exporting), Copy(1, 2, Importing), half);
        Assert.Equal(1u, Assert.Single(plan.Tenants[0].Record.Partitions).Number);
        Assert.Equal((isKept, isKept), (plan.Kept.Contains(half), plan.Unclaimed.Count == 1));
    }

    [Fact]
    public void Keys_without_a_tenant_are_kept_unless_their_drop_is_recorded()
    {
        var dropping = Known with { Changes = [new("gone", 2, [new(2, 1)]) { IsDrop = true }] };
        var plan = Plan(dropping, Copy(1, 1, Held), Copy(1, 2, Held), Copy(2, 3, Held), Copy(2, 4, Importing));
        Assert.Equal(new("unclaimed-5", 2, 5), Assert.Single(plan.Unclaimed));
        Assert.Equal(5u, plan.LastPartition);
    }

    [Fact]
    public void The_databases_of_a_tenant_count_together()
    {
        var known = Known with { Tenants = [("default:0:3", Shop with { Partitions = [new(1, 2)] })] };
        Assert.Equal(["default"], Plan(known, Copy(2, 1, Held)).Inconsistent);
        Assert.Equal("default", Assert.Single(Plan(known).Missing).Tenant);
    }

    [Theory]
    [InlineData(9, 0)]
    [InlineData(10, 1)]
    public void A_default_tenant_with_keys_is_missing_if_its_group_has_not_seen_a_committed_restore(ulong order, int missing)
    {
        using var activate = new PooledBuffer();
        ActivateCommand.Encode(activate, order, 0, default, PartitionGuards.None);
        var restore = new RestoreRecord(2, ["default"], [new(0, 1)]) { IsCommitted = true, ActivateDefault = activate.Span.ToArray() };
        Assert.Equal(missing, Plan(Known with { Restores = [restore] }, Copy(1, 1, Held)).Missing.Count);
    }

    private static PartitionCopy Copy(uint group, uint number, PartitionPhase phase, int keys = 5) =>
        new(new(group, number), new(phase, 3 - group, 7, Order: 9), keys, FeatureLevel.Current);

    private static SurvivorPlan Plan(SurvivorCatalogue catalogue, params PartitionCopy[] copies) =>
        new(catalogue, [Copy(1, 0, Held), .. copies], new HashSet<uint> { 0, 1, 2 }, []);
}
