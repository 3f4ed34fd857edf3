using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Tenants.Balancing;
using RaftKv.Tests.Harness.Placement;
using Xunit;

namespace RaftKv.Tests.Unit.Consensus;

/// <summary>The single rules by which partitions move and are split.</summary>
public sealed class BalancerTests
{
    private const long GiB = 1L << 30;

    private readonly LoadModel _model = new(seed: 1, groups: 4) { Noise = 0, Reads = 0 };

    [Fact]
    public void Of_two_busy_tenants_in_one_group_one_moves_and_the_reason_is_told()
    {
        var (first, second) = (_model.Add(4_000, group: 2), _model.Add(4_000, group: 2));
        Assert.Equal(0, _model.Pass(4));
        Assert.Equal(1, _model.Pass(60));
        Assert.NotEqual(first.Group, second.Group);
        Assert.Equal("tenant t0 moves from group 2 to group 1, because group 2 has 4.0 times its share of the load", _model.Steps[0].Text);
    }

    [Fact]
    public void A_quiet_and_small_cluster_moves_nothing_however_uneven_it_is()
    {
        for (var i = 0; i < 10; i++)
            _model.Add(50, bytes: 25 << 20, group: 2);
        Assert.Equal((0, null), (_model.Pass(60), _model.Wait));
    }

    [Fact]
    public void A_single_node_moves_nothing()
    {
        var model = new LoadModel(seed: 1, groups: 4, nodes: 1);
        model.Add(8_000, 8 * GiB, partitions: 4, group: 2);
        Assert.Equal(0, model.Pass(60));
    }

    [Fact]
    public void A_burst_of_two_minutes_moves_nothing()
    {
        LoadModel.Tenant[] tenants = [_model.Add(0, group: 2), _model.Add(0, group: 2)];
        for (var i = 0; i < 10; i++)
        {
            _model.Pass(3);
            Array.ForEach(tenants, tenant => tenant.Rate = 100_000);
            _model.Pass(2);
            Array.ForEach(tenants, tenant => tenant.Rate = 0);
        }

        Assert.Empty(_model.Steps);
    }

    [Fact]
    public void A_group_with_twice_the_weight_keeps_twice_the_load()
    {
        _model.Map = _model.Map.With(_model.Map.Groups[1] with { Weight = 2 });
        for (var i = 0; i < 10; i++)
            _model.Add(2_000, group: 2);
        _model.Pass(60);
        Assert.Equal(4, _model.Tenants.Count(tenant => tenant.Group == 2));
    }

    [Fact]
    public void Large_tenants_move_when_the_second_copy_fits()
    {
        var model = new LoadModel(seed: 1, groups: 4, nodes: 6) { Noise = 0, RoomOf = _ => GiB };
        for (var i = 0; i < 4; i++)
            model.Add(0, GiB, group: 2);
        Assert.Equal(0, model.Pass(10));
        Assert.Matches(@"^node n\d is larger than the others, but node n\d has no room for a second copy of tenant t0$", model.Wait!.Text);
        Assert.True(model.Wait.NeedsAttention);
        model.RoomOf = _ => 100 * GiB;
        Assert.InRange(model.Pass(30), 1, 3);
        Assert.Null(model.Wait);
        Assert.Matches(@"because node n\d has [\d.]+ times its share of the data$", model.Steps[0].Text);
    }

    [Fact]
    public void Nothing_moves_for_its_size_while_each_node_has_each_group()
    {
        _model.Add(0, GiB, group: 2);
        _model.Add(0, GiB, group: 2);
        Assert.Equal((0, null), (_model.Pass(60), _model.Wait));
    }

    [Fact]
    public void Not_even_an_empty_tenant_moves_to_a_node_with_a_tight_disk()
    {
        _model.Add(4_000, group: 2);
        _model.Add(4_000, group: 2);
        _model.RoomOf = node => node == 3 ? 0 : GiB;
        Assert.Equal(0, _model.Pass(30));
        Assert.Contains("node n3 has no room", _model.Wait!.Text, StringComparison.Ordinal);
    }

    [Fact]
    public void A_learner_needs_room_like_a_voter()
    {
        var map = _model.Map.With([.. _model.Map.Groups.Select(group => group with { Replicas = [1], Learner = 2 })]);
        var (rooms, history) = (new NodeRooms(), new LoadHistory());
        LoadReport[] reports = [new(1, false, 1, GiB, GiB, []), new(2, false, 1, GiB, DiskRoom: 0, [])];
        rooms.Add(reports);
        history.Add(reports, map.DefaultRoute.Group);
        var tenant = _model.Add(0, group: 2);
        var layout = new ClusterLayout(map, [(tenant.Name, tenant.Record)], history, rooms, new(), node => $"n{node}");
        Assert.Equal(2UL, layout.FindFullNode(1, layout.Partitions[0].Load));
        Assert.True(layout.LacksRoomFor(layout.Partitions[0], copies: 1));
    }

    [Fact]
    public void A_pin_covers_the_databases_of_its_tenant()
    {
        var owner = _model.Add(4_000, group: 2);
        owner.Pin();
        var record = _model.Add(4_000, group: 2).Record;
        _model.Tenants[1] = new(TenantDatabase.NameOf(owner.Name, owner.Record.Id, 4), record) { Rate = 4_000 };
        Assert.Equal(0, _model.Pass(30));
    }

    [Fact]
    public void A_tenant_whose_split_was_taken_back_rests()
    {
        var tenant = AddSplittable(50_000);
        _model.Busy = 0.9;
        _model.Rest(tenant);
        Assert.Equal(0, _model.Pass(14));
        Assert.Equal(1, _model.Pass(2));
    }

    [Fact]
    public void The_moves_between_two_reports_share_the_room()
    {
        for (var i = 0; i < 4; i++)
            _model.Add(4_000, GiB, group: 2);
        _model.RoomOf = _ => 5 * GiB / 2;
        Assert.Equal(1, _model.Pass(5));
    }

    [Fact]
    public void Pinned_tenants_stay_and_their_neighbours_leave()
    {
        _model.Add(4_000, group: 2).Pin();
        _model.Add(4_000, group: 2).Pin();
        var neighbour = _model.Add(500, group: 2);
        Assert.Equal(1, _model.Pass(30));
        Assert.NotEqual(2u, neighbour.Group);
        Assert.Equal(new("group 2 is busier than the others, but an operator has put tenant t0 there"), _model.Wait);
    }

    [Fact]
    public void A_partition_rests_after_its_move()
    {
        var first = _model.Add(4_000, group: 2);
        _model.Add(4_000, group: 2).Pin();
        _model.Pass(5);
        _model.Add(5_000, group: first.Group).Pin();
        Assert.Equal(0, _model.Pass(10));
        Assert.Contains(" but ", _model.Wait!.Text, StringComparison.Ordinal);
        Assert.Equal(1, _model.Pass(10));
    }

    [Fact]
    public void A_tenant_that_keeps_its_leader_busy_is_split_only_up_to_its_maximum()
    {
        var tenant = _model.Add(50_000);
        _model.Busy = 0.9;
        Assert.Equal(0, _model.Pass(30));
        Assert.Equal(
            new("tenant t0 keeps its leader fully busy, but the tenant allows no more partitions", true, "raftkv tenant alter t0 --max-partitions 2"),
            _model.Wait);
        tenant.Record = tenant.Record with { MaxPartitionCount = 3 };
        _model.Pass(60);
        Assert.Equal([2], _model.Steps.OfType<PlannedSplit>().Select(split => split.Partitions));
    }

    [Fact]
    public void A_tenant_gets_no_more_partitions_than_there_are_groups()
    {
        var tenant = AddSplittable(50_000);
        _model.Busy = 0.9;
        _model.Pass(60);
        Assert.Equal((4, null), (tenant.Record.Partitions.Count, _model.Wait));
    }

    [Fact]
    public void A_tenant_whose_leader_has_time_left_is_not_split()
    {
        AddSplittable(50_000);
        Assert.Equal((0, null), (_model.Pass(30), _model.Wait));
    }

    [Fact]
    public void No_split_begins_for_a_busy_key_or_without_room_or_near_a_quota_or_against_a_pin()
    {
        var tenant = AddSplittable(50_000, GiB);
        (_model.Busy, tenant.Use) = (0.9, KeyUse.OneKey);
        AssertWaits("a split would not help");
        tenant.Use = KeyUse.Joint;
        AssertWaits("a split would not help");
        (tenant.Use, _model.RoomOf) = (KeyUse.Scattered, _ => GiB);
        AssertWaits("node n1 has no room");
        tenant.Record = tenant.Record with { MaxBytes = 3 * GiB / 2 };
        AssertWaits("over half of a quota");
        tenant.Pin();
        AssertWaits("an operator has chosen");

        void AssertWaits(string reason)
        {
            Assert.Equal(0, _model.Pass(30));
            Assert.Contains(reason, _model.Wait!.Text, StringComparison.Ordinal);
        }
    }

    [Fact]
    public void A_tenant_is_not_split_for_other_work_on_its_shard()
    {
        AddSplittable(5_000);
        (_model.Busy, _model.ShardWork) = (0.9, 20_000 * 4096);
        Assert.Equal((0, null), (_model.Pass(30), _model.Wait));
    }

    [Fact]
    public void A_wait_that_needs_attention_is_told_first()
    {
        _model.Add(50_000, group: 1).Use = KeyUse.OneKey;
        _model.Add(50_000, group: 2);
        _model.Busy = 0.9;
        _model.Pass(10);
        Assert.Equal("raftkv tenant alter t1 --max-partitions 2", _model.Wait!.Command);
    }

    [Fact]
    public void A_short_lack_of_room_splits_nothing()
    {
        AddSplittable(100, 10 * GiB);
        _model.Nodes = 4;
        _model.Pass(20);
        _model.RoomOf = _ => 30 * GiB;
        Assert.Equal(0, _model.Pass(4));
    }

    [Fact]
    public void The_nodes_of_a_group_with_more_weight_keep_more_data()
    {
        var model = new LoadModel(seed: 1, groups: 9, nodes: 9) { Noise = 0 };
        model.Map = model.Map.With(model.Map.Groups[2] with { Weight = 4 });
        foreach (var group in model.Map.Groups.SelectMany(g => Enumerable.Repeat(g.Number, 4 * g.Weight)))
            model.Add(0, GiB, group: group);
        Assert.Equal(0, model.Pass(30));
    }

    [Fact]
    public void A_split_waits_for_measurements_after_the_neighbours_have_left()
    {
        AddSplittable(50_000);
        _model.Add(30_000, group: 2);
        _model.Busy = 0.9;
        Assert.Equal(1, _model.Pass(5));
        _model.Busy = 0.6;
        Assert.Equal(0, _model.Pass(30));
    }

    [Theory]
    [InlineData(3, 1)]
    [InlineData(4, 2)]
    public void A_tenant_that_outgrows_its_nodes_is_split_if_there_are_others(int nodes, int partitions)
    {
        var tenant = AddSplittable(100, 10 * GiB);
        (_model.Nodes, _model.RoomOf) = (nodes, _ => 30 * GiB);
        _model.Pass(60);
        Assert.Equal(partitions, tenant.Record.Partitions.Count);
    }

    private LoadModel.Tenant AddSplittable(double rate, long bytes = 0)
    {
        var tenant = _model.Add(rate, bytes, group: 2);
        tenant.Record = tenant.Record with { MaxPartitionCount = 64 };
        return tenant;
    }
}
