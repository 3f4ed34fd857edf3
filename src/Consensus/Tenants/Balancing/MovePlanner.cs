using System.Globalization;

namespace RaftKv.Consensus.Tenants.Balancing;

/// <summary>How clearly a move must help.</summary>
/// <param name="Excess">A meter is overloaded above this <see cref="Meter.Excess"/>.</param>
/// <param name="Relief">The move must take at least this part of its fair load from an overloaded meter.</param>
/// <param name="Harm">The penalties that the move adds must be at most this part of those that it removes.</param>
internal sealed record Tolerance(double Excess, double Relief, double Harm)
{
    /// <summary>For the first move. Each number is far from that of <see cref="Continue"/>, so that noise cannot begin moves again.</summary>
    public static Tolerance Begin { get; } = new(1.25, 0.01, 0.1);

    /// <summary>For a first move that need not wait for further measurements.</summary>
    public static Tolerance Clear { get; } = Begin with { Excess = 1.5 };

    public static Tolerance Continue { get; } = new(1.1, 0.002, 0.6);
}

/// <summary>Chooses the partition that should move next, and its group. Pure.</summary>
/// <remarks>
/// Invariant: moves end, as long as loads and replicas stay the same (BalancerProperties).
/// Invariant: no pinned partition moves, and none to a group without a weight or without room for two copies of it (BalancerProperties).
/// Invariant: a move for size takes data from a node that has too much (BalancerTests).
/// </remarks>
/// <param name="resting">Partitions that are left alone for now.</param>
internal sealed class MovePlanner(ClusterLayout layout, IReadOnlySet<uint> resting)
{
    /// <summary>Returns the move that helps the overloaded groups and nodes most; null if none helps enough.</summary>
    public PlannedMove? Relieve(Tolerance tolerance) =>
        FindRelief(tolerance, ignoresObstacles: false) is { } best ? Plan(best, DescribeExcess(best.Relieved!)) : null;

    /// <summary>Returns a move that separates two partitions of a tenant; null if there is none.</summary>
    public PlannedMove? Spread() =>
        FindSpread(ignoresObstacles: false) is { } best ? Plan(best, $"group {best.Partition.Group} has another partition of the tenant") : null;

    /// <summary>Describes what prevents a move that would help; null if there is no such move.</summary>
    public BalanceWait? Explain()
    {
        if ((FindRelief(Tolerance.Begin, ignoresObstacles: true) ?? FindSpread(ignoresObstacles: true)) is not { } best)
            return null;
        var (partition, meter) = (best.Partition, best.Relieved);
        var need = meter is null ? $"group {partition.Group} has several partitions of a tenant"
            : $"{meter.Name} is {(meter.IsSize ? "larger" : "busier")} than the others";
        if (partition.IsPinned)
            return new($"{need}, but an operator has put {partition.Name} there");
        return layout.FindFullNode(best.To, partition.Load) is not 0 and var full
            ? new($"{need}, but node {layout.NameOf(full)} has no room for a second copy of {partition.Name}", NeedsAttention: meter is not null)
            : new($"{need}, but {partition.Name} rests after its last move");
    }

    private static string DescribeExcess(Meter meter) => string.Create(
        CultureInfo.InvariantCulture, $"{meter.Name} has {meter.Load / meter.Fair:0.0#} times its share of the {(meter.IsSize ? "data" : "load")}");

    private static PlannedMove Plan(Candidate move, string reason) => new(
        new(move.Partition.Tenant, move.Partition.Record.Id, move.Partition.Partition.Number, move.Partition.Index, move.Partition.Group, move.To),
        $"{move.Partition.Name} moves from group {move.Partition.Group} to group {move.To}, because {reason}");

    private static bool Relieves(Meter meter, double load, Tolerance tolerance) =>
        meter.CanCauseMove && load >= tolerance.Relief * meter.Fair && meter.Excess > tolerance.Excess;

    private static double ShareOn(Meter meter, MeterUse[] uses, in PartitionLoad load)
    {
        foreach (var use in uses)
        {
            if (use.Meter == meter)
                return use.ShareOf(load);
        }

        return 0;
    }

    private Candidate? FindRelief(Tolerance tolerance, bool ignoresObstacles) => layout.Partitions
        .Where(p => (ignoresObstacles || CanMove(p)) && layout.Meters.Of(p.Group).Any(use => Relieves(use.Meter, use.ShareOf(p.Load), tolerance)))
        .SelectMany(p => RateTargets(p, tolerance, ignoresObstacles))
        .Where(move => move.Relieved is not null && move.Harm <= tolerance.Harm * move.Relief)
        .Select(move => (Candidate?)move).MaxBy(move => move!.Value.Rank);

    private Candidate? FindSpread(bool ignoresObstacles) => layout.Partitions
        .Where(p => p.Record.Partitions.Count > 1 && (ignoresObstacles ? !p.IsPinned : CanMove(p)))
        .Where(p => !layout.FreeGroupsOf(p).Contains(p.Group))
        .OrderBy(p => p.Load.Bytes)
        .Select(p => RateTargets(p, null, ignoresObstacles).Select(move => (Candidate?)move).MaxBy(move => move!.Value.Rank))
        .FirstOrDefault(move => move is not null);

    private bool CanMove(LoadedPartition partition) => !partition.IsPinned && !resting.Contains(partition.Partition.Number);

    private IEnumerable<Candidate> RateTargets(LoadedPartition partition, Tolerance? tolerance, bool ignoresObstacles) => layout
        .FreeGroupsOf(partition)
        .Where(to => to != partition.Group && (ignoresObstacles || layout.FindFullNode(to, partition.Load) == 0))
        .Select(to => Rate(partition, to, tolerance));

    /// <summary>Adds up the effects of a move on all meters. A node can hold both groups.</summary>
    private Candidate Rate(LoadedPartition partition, uint to, Tolerance? tolerance)
    {
        var (load, sources, targets) = (partition.Load, layout.Meters.Of(partition.Group), layout.Meters.Of(to));
        var (relief, harm, fullness) = (0.0, 0.0, 0.0);
        Meter? relieved = null;
        foreach (var source in sources)
        {
            var (meter, taken) = (source.Meter, source.ShareOf(load) - ShareOn(source.Meter, targets, load));
            relief += Math.Max(0, meter.PenaltyAfter(0) - meter.PenaltyAfter(-taken));
            if (tolerance is not null && Relieves(meter, taken, tolerance) && !(relieved?.Excess >= meter.Excess))
                relieved = meter;
        }

        foreach (var target in targets)
        {
            var (meter, added) = (target.Meter, target.ShareOf(load) - ShareOn(target.Meter, sources, load));
            harm += Math.Max(0, meter.PenaltyAfter(added) - meter.PenaltyAfter(0));
            fullness += meter.Load / meter.Fair;
        }

        return new(partition, to, relieved, relief, harm, fullness);
    }

    /// <param name="Relieved">The most overloaded meter that the move relieves enough; null if there is none.</param>
    /// <param name="Fullness">Sum of the relative loads on the target's meters.</param>
    private readonly record struct Candidate(LoadedPartition Partition, uint To, Meter? Relieved, double Relief, double Harm, double Fullness)
    {
        public (double Gain, double Emptiness) Rank => (Relief - Harm, -Fullness);
    }
}
