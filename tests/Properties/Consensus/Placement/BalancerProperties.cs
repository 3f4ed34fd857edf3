using FsCheck;
using FsCheck.Fluent;
using RaftKv.Consensus.Tenants.Balancing;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Placement;
using Xunit;

namespace RaftKv.Tests.Properties.Consensus.Placement;

/// <summary>Balances drawn loads in a <see cref="LoadModel"/>, whose measurements are wrong by up to a tenth.</summary>
public class BalancerProperties
{
    private static readonly Arbitrary<int> Seeds = Arb.From(Gen.Choose(1, int.MaxValue));

    [SeededProperty(2)]
    public Property Loads_by_Zipfs_law_are_spread_over_nine_nodes_and_then_nothing_moves_for_a_day() => Prop.ForAll(Seeds, seed =>
    {
        var random = new Random(seed);
        var (model, rate) = (new LoadModel(seed) { Reads = random.Next(10) / 10.0 }, 20_000 << random.Next(4));
        for (var i = 0; i < 200; i++)
            model.Add(0);
        model.DrawRates(rate);
        model.Pass(20);
        model.Nodes = 9;
        model.Pass(60);
        Assert.InRange(model.MeasureExcess(), 1, 1.3);
        Assert.Equal(0, model.Pass(24 * 60));
        model.DrawRates(rate);
        model.Pass(60);
        Assert.InRange(model.MeasureExcess(), 1, 1.3);
    });

    [SeededProperty(30)]
    public Property Moves_end_and_respect_pins_weights_room_and_the_spread_of_tenants() => Prop.ForAll(Seeds, seed =>
    {
        var random = new Random(seed);
        var model = new LoadModel(seed, groups: random.Next(2, 12), nodes: random.Next(3, 10)) { Reads = random.NextDouble() };
        model.Map = model.Map.With([.. model.Map.Groups.Select(g => g with { Weight = g.Number == 2 ? random.Next(3) : 1 })]);
        for (var left = random.Next(1, 40); left > 0; left--)
            model.Add(0, bytes: 1L << random.Next(20, 33), partitions: random.Next(3) == 0 ? random.Next(2, 14) : 1);
        model.DrawRates(1_000 << random.Next(8));
        var pinned = model.Tenants.FindAll(_ => random.Next(5) == 0);
        pinned.ForEach(tenant => tenant.Pin());
        var room = 1L << random.Next(28, 36);
        model.RoomOf = _ => room;

        model.Pass(120);

        Assert.Equal(0, model.Pass(120));
        foreach (var move in model.Steps.Cast<PlannedMove>().Select(step => step.Move))
        {
            Assert.DoesNotContain(pinned, tenant => tenant.Name == move.Tenant);
            Assert.NotEqual(0, model.Map.Find(move.To)!.Weight);
            Assert.InRange(2 * model.Tenants.Single(tenant => tenant.Name == move.Tenant).PartitionBytes, 0, room);
        }

        var groups = model.Map.Groups.Count(g => g.Weight > 0);
        foreach (var tenant in model.Tenants.Except(pinned).Where(t => 2 * t.PartitionBytes <= room))
            Assert.Equal(Math.Min(groups, tenant.Record.Partitions.Count), tenant.Record.Partitions.DistinctBy(p => p.Group).Count());
    });
}
