using FsCheck;
using FsCheck.Fluent;
using RaftKv.Consensus.Placement;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Placement;
using Xunit;

namespace RaftKv.Tests.Properties.Consensus.Placement;

/// <summary>
/// Exact properties of random rings, and the distribution of partitions. The distribution is random: fixed rings have
/// tight limits, new ones wide limits.
/// </summary>
public class HashRingProperties
{
    private static readonly uint[] Partitions = [.. Enumerable.Range(0, 10_000).Select(p => (uint)p)];

    // One to eight groups with weights up to four and few virtual nodes, so that arcs are long and the end of the
    // ring matters. The last group joins or leaves.
    private static readonly Arbitrary<(WeightedGroup[] Groups, int VirtualNodes)> Rings = Arb.From(
        from count in Gen.Choose(1, 8)
        from numbers in Gen.ArrayOf(Gen.Choose(0, int.MaxValue), count)
        from weights in Gen.ArrayOf(Gen.Choose(1, 4), count)
        from virtualNodes in Gen.Choose(1, 20)
        select (numbers.Zip(weights, (number, weight) => new WeightedGroup((uint)number, weight)).DistinctBy(g => g.Group).ToArray(), virtualNodes));

    private static readonly Arbitrary<WeightedGroup[]> TenGroups = Arb.From(
        Gen.ArrayOf(Gen.Choose(0, int.MaxValue), 12)
            .Select(numbers => numbers.Distinct().Take(10).Select(number => new WeightedGroup((uint)number)).ToArray()));

    [SeededProperty]
    public Property A_ring_gives_the_same_groups_as_the_reference_implementation() =>
        Prop.ForAll(Rings, ring =>
        {
            var made = new HashRing(ring.Groups, ring.VirtualNodes);
            var groups = ring.Groups.Select(g => (g.Group, g.Weight)).ToList();
            return Partitions.Take(200).All(p => made.GroupOf(p) == ReferencePlacement.GroupOf(p, groups, ring.VirtualNodes));
        });

    [SeededProperty]
    public Property The_order_of_the_groups_does_not_matter() =>
        Prop.ForAll(Rings, ring =>
        {
            var made = new HashRing(ring.Groups, ring.VirtualNodes);
            var reversed = new HashRing(ring.Groups.Reverse(), ring.VirtualNodes);
            return !Moves(made, reversed).Any();
        });

    [SeededProperty]
    public Property Partitions_move_only_to_or_from_the_changed_group() =>
        Prop.ForAll(Rings, ring =>
        {
            var changed = ring.Groups[^1];
            var others = ring.Groups[..^1];
            var more = new HashRing([.. others, changed with { Weight = changed.Weight + 1 }], ring.VirtualNodes);
            var with = new HashRing(ring.Groups, ring.VirtualNodes);
            var losesOnly = Moves(more, with).All(m => m.From == changed.Group);
            if (ring.Groups.Length == 1)
                return losesOnly;
            var without = new HashRing(others, ring.VirtualNodes);
            return losesOnly
                && Moves(with, more).All(m => m.To == changed.Group)
                && Moves(without, with).All(m => m.To == changed.Group)
                && Moves(with, without).Select(m => m.Partition).SequenceEqual(Partitions.Where(p => with.GroupOf(p) == changed.Group));
        });

    // Shares deviate by 3.7 %. The limits are more than five standard deviations away, so less than one run in ten
    // thousand fails by chance.
    [SeededProperty]
    public Property Ten_equal_groups_have_about_a_tenth_each() =>
        Prop.ForAll(TenGroups, groups =>
        {
            var ring = new HashRing(groups);
            return MaxToMean(ring) < 1.25 && Moved(ring, new HashRing(groups.Skip(1))) is > 0.08 and < 0.12;
        });

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Of_200_rings_of_ten_groups_199_are_balanced_within_15_percent_and_197_move_9_to_11_percent()
    {
        var random = new Random(1);
        int balanced = 0, moved = 0;
        for (var i = 0; i < 200; i++)
        {
            var groups = Enumerable.Range(0, 10).Select(_ => new WeightedGroup((uint)random.NextInt64(1L << 32))).ToList();
            var ring = new HashRing(groups);
            balanced += MaxToMean(ring) <= 1.15 ? 1 : 0;
            moved += Moved(ring, new HashRing(groups.Skip(1))) is >= 0.09 and <= 0.11 ? 1 : 0;
        }

        Assert.InRange(balanced, 199, 200);
        Assert.InRange(moved, 197, 200);
    }

    // The share of the lightest of five groups deviates by 4.6 %. The limit is more than five standard deviations
    // away.
    [SeededProperty]
    public Property Shares_match_the_weights_within_a_quarter() =>
        Prop.ForAll(Arb.From(
            from groups in TenGroups.Generator
            from weights in Gen.ArrayOf(Gen.Choose(1, 4), 5)
            select groups.Zip(weights, (g, weight) => g with { Weight = weight }).ToArray()), groups =>
        {
            var ring = new HashRing(groups);
            var counts = Partitions.CountBy(ring.GroupOf).ToDictionary();
            var unit = (double)Partitions.Length / groups.Sum(g => g.Weight);
            return groups.All(g => Math.Abs((counts[g.Group] / (unit * g.Weight)) - 1) < 0.25);
        });

    private static double MaxToMean(HashRing ring) =>
        Partitions.CountBy(ring.GroupOf).Max(group => group.Value) * (double)ring.Groups.Count / Partitions.Length;

    private static double Moved(HashRing before, HashRing after) =>
        Moves(before, after).Count() / (double)Partitions.Length;

    private static IEnumerable<(uint Partition, uint From, uint To)> Moves(HashRing before, HashRing after) =>
        Partitions.Select(p => (p, before.GroupOf(p), after.GroupOf(p))).Where(m => m.Item2 != m.Item3);
}
