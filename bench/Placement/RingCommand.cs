using System.CommandLine;
using RaftKv.Consensus.Placement;

namespace RaftKv.Bench.Placement;

/// <summary>
/// Command <c>ring</c>: measures how evenly hash rings distribute partitions, and how many move when a group leaves.
/// </summary>
public static class RingCommand
{
    private static readonly int[] VirtualNodes = [64, 256, 1024, 2048, 4096, 8192];
    private static readonly int[] FirstGroups = [3, 5, 10, 30, 100];
    private static readonly uint[] Partitions = [.. Enumerable.Range(0, 10_000).Select(p => (uint)p)];

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var rings = new Option<int>("--rings")
        {
            Description = "rings of ten random groups for each number of virtual nodes",
            DefaultValueFactory = _ => 1000
        };
        var command = new Command("ring", "measure balance and movement of the hash ring over 10,000 partitions") { rings };
        command.SetAction(parsed =>
        {
            Console.WriteLine("| virtual nodes | max/mean: mean | 99 % | worst | one of ten leaves, moved: least | 1 % | 99 % | most |");
            Console.WriteLine("|-|-|-|-|-|-|-|-|");
            foreach (var virtualNodes in VirtualNodes)
                MeasureRandomGroups(virtualNodes, parsed.GetValue(rings));
            Console.WriteLine("\n| groups | max/mean | min/mean | the last joins: moved | ideal |");
            Console.WriteLine("|-|-|-|-|-|");
            foreach (var groups in FirstGroups)
                MeasureFirstGroups(groups);
            return 0;
        });
        return command;
    }

    // Numbers from one seed, so that the table is reproducible.
    private static void MeasureRandomGroups(int virtualNodes, int rings)
    {
        var random = new Random(1);
        var balance = new List<double>();
        var moved = new List<double>();
        for (var i = 0; i < rings; i++)
        {
            var groups = Enumerable.Range(0, 10).Select(_ => new WeightedGroup((uint)random.NextInt64(1L << 32))).ToList();
            var ring = new HashRing(groups, virtualNodes);
            balance.Add(Shares(ring).Max());
            moved.Add(Moved(ring, new HashRing(groups.Skip(1), virtualNodes)));
        }

        balance.Sort();
        moved.Sort();
        var tail = rings / 100;
        Console.WriteLine($"| {virtualNodes:N0} | {balance.Average():F3} | {balance[^(tail + 1)]:F3} | {balance[^1]:F3} | {moved[0]:P1} | "
            + $"{moved[tail]:P1} | {moved[^(tail + 1)]:P1} | {moved[^1]:P1} |");
    }

    // Groups 1 to n, as a cluster numbers them.
    private static void MeasureFirstGroups(int groups)
    {
        var ring = new HashRing(Enumerable.Range(1, groups).Select(g => new WeightedGroup((uint)g)));
        var shares = Shares(ring);
        var moved = Moved(new HashRing(ring.Groups.SkipLast(1)), ring);
        Console.WriteLine($"| {groups} | {shares.Max():F3} | {shares.Min():F3} | {moved:P1} | {1.0 / groups:P1} |");
    }

    // Each group's number of partitions, relative to the mean.
    private static List<double> Shares(HashRing ring) =>
        [.. Partitions.CountBy(ring.GroupOf).Select(group => group.Value * (double)ring.Groups.Count / Partitions.Length)];

    private static double Moved(HashRing before, HashRing after) =>
        Partitions.Count(p => before.GroupOf(p) != after.GroupOf(p)) / (double)Partitions.Length;
}
