using RaftKv.Engine;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Faults;

/// <summary>
/// Chooses the faults of a run: a few kinds, so that each run is difficult in its own way, sometimes in quick succession.
/// </summary>
internal static class FaultPlan
{
    private static readonly FaultKind[] Kinds =
        [.. Enum.GetValues<FaultKind>().Where(k => k is not (FaultKind.StopOfAll or FaultKind.LongStopOfAll or FaultKind.ResetLinks
            or FaultKind.DamagedStore or FaultKind.WrongState or FaultKind.PauseOfAll or FaultKind.UnreadableLog or FaultKind.ShortMemory
            or FaultKind.SmallDisk))];

    /// <summary>Returns the faults in the order of their time.</summary>
    public static IReadOnlyList<PlannedFault> Draw(SimulationOptions options, SeededRandom random)
    {
        var plan = DrawMixed(options, random);
        AddOwn(plan, options, Randomness.Fork(options.Seed, "full disks and stops of all"));
        AddBadStates(plan, options, Randomness.Fork(options.Seed, "bad states"));
        AddUnreadableLogs(plan, options, Randomness.Fork(options.Seed, "unreadable logs"));
        return [.. plan.OrderBy(f => f.At)];
    }

    // From a separate random stream, so that the runs of earlier seeds stay the same.
    private static void AddOwn(List<PlannedFault> plan, SimulationOptions options, SeededRandom random)
    {
        // Long enough for leaders to return groups to the node.
        if (random.Chance(150))
            plan.Add(New(FaultKind.FullDisk, random.Time(2 * Second, 5 * Second)));
        if (random.Chance(100))
            plan.Add(New(FaultKind.StopOfAll, random.Time(Millisecond, Second)));
        // Longer than most locks live.
        if (random.Chance(200))
            plan.Add(New(FaultKind.PauseOfAll, random.Time(Second, 5 * Second)));
        if (random.Chance(150))
            plan.Add(New(FaultKind.ShortMemory, random.Time(100 * Millisecond, 2 * Second)));
        // Long enough for a follower to ask for a snapshot.
        if (random.Chance(200))
            plan.Add(New(FaultKind.SmallDisk, random.Time(Second, 6 * Second)));

        PlannedFault New(FaultKind kind, long time) =>
            new(random.Time(Second, options.Duration), kind, (ulong)random.Between(1, options.Nodes), (uint)random.Between(1, options.Groups), time,
                random.Next());
    }

    // A third node has to have the state.
    private static void AddBadStates(List<PlannedFault> plan, SimulationOptions options, SeededRandom random)
    {
        if (options.Nodes < 3 || !random.Chance(400))
            return;
        for (var left = random.Between(3, 12); left > 0; left--)
        {
            plan.Add(new(random.Time(Second, options.Duration), random.Chance(600) ? FaultKind.DamagedStore : FaultKind.WrongState,
                (ulong)random.Between(1, options.Nodes), (uint)random.Between(1, options.Groups), random.Time(Millisecond, Second), random.Next()));
        }
    }

    private static void AddUnreadableLogs(List<PlannedFault> plan, SimulationOptions options, SeededRandom random)
    {
        if (options.Nodes < 3 || !random.Chance(100))
            return;
        for (var left = random.Between(1, 4); left > 0; left--)
        {
            plan.Add(new(random.Time(Second, options.Duration), FaultKind.UnreadableLog, (ulong)random.Between(0, options.Nodes),
                (uint)random.Between(1, options.Groups), 0, random.Next()));
        }
    }

    private static List<PlannedFault> DrawMixed(SimulationOptions options, SeededRandom random)
    {
        var kinds = Kinds.Where(_ => random.Chance(350)).Where(k => Fits(k, options)).ToList();
        if (kinds.Count == 0 || random.Chance(30))
            return [];
        var pause = random.Pick([100 * Millisecond, 300 * Millisecond, 1 * Second, 3 * Second]);
        var longest = random.Pick([50 * Millisecond, 500 * Millisecond, 3 * Second]);
        var plan = new List<PlannedFault>();
        for (var at = random.Time(0, 500 * Millisecond); at < options.Duration;
            at += random.Chance(300) ? random.Time(0, 5 * Millisecond) : random.Time(0, 2 * pause))
        {
            var kind = random.Pick(kinds);
            var node = random.Chance(400) ? 0 : (ulong)random.Between(1, options.Nodes);
            plan.Add(new PlannedFault(at, kind, node, (uint)random.Between(1, options.Groups),
                random.Time(Millisecond, random.Chance(250) ? 20 * Millisecond : longest), random.Next()));
        }

        return plan;
    }

    private static bool Fits(FaultKind kind, SimulationOptions options) => kind switch
    {
        // Clusters of one or two nodes have no minority that may lose its promises.
        FaultKind.BitRot or FaultKind.MisdirectedWrite or FaultKind.LostLog or FaultKind.Wipe => options.Nodes >= 3,
        FaultKind.Bridge or FaultKind.IsolatedLeader => options.Nodes >= 3,
        FaultKind.Partition or FaultKind.Isolate or FaultKind.CutOneWay or FaultKind.SlowLink
            or FaultKind.LossyNetwork or FaultKind.CorruptingNetwork or FaultKind.SpoiltSnapshots or FaultKind.ShortenedAppends
            or FaultKind.Transfer or FaultKind.Membership
            => options.Nodes >= 2,
        _ => true,
    };
}
