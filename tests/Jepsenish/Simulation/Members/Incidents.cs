using RaftKv.Engine;
using RaftKv.Hosting.Cluster;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using static RaftKv.Tests.Jepsenish.Simulation.Disasters.Pacing;

namespace RaftKv.Tests.Jepsenish.Simulation.Members;

/// <summary>
/// Carries out the steps of a run. Each begins with a whole cluster, and ends when all machines are on and have their disks. No step destroys
/// more data than the replicas can bear.
/// </summary>
internal sealed class Incidents(Fleet fleet, Operator @operator, SecondClusters secondClusters, FillingDisks disks, RunTrace trace, Random plan)
{
    private static readonly int PastTheWait = (int)Fleet.ReplacementWait.TotalMilliseconds + 5_000;

    /// <summary>Starts the empty machines in any order, and kills some during their first start.</summary>
    public Task FoundAsync() => Task.WhenAll(fleet.Computers.Select(async computer =>
    {
        var (delay, isKilled) = (plan.Pick([10, 300, 5_000]), plan.OneIn(4));
        await SleepAsync(0, delay);
        computer.SwitchOn();
        if (!isKilled)
            return;
        await SleepAsync(0, delay);
        await RestartAsync(computer, kills: true);
    }));

    /// <summary>Returns false if the step could not do what it is meant for, as when no move has begun.</summary>
    public async Task<bool> TryCarryOutAsync(Incident incident)
    {
        // The draws of one step must not change the later steps, because they depend on the product.
        var draws = new Random(plan.Next());
        if (incident is Incident.TightDisks or Incident.FullDisks)
            return await disks.TryFillDuringMoveAsync(isTight: incident == Incident.TightDisks, draws);
        var (any, spare) = (Choose(fleet.Computers, draws), Choose([.. fleet.Computers.Where(IsSpare)], draws));
        var step = incident switch
        {
            Incident.Restart => RestartSomeAsync(draws),
            Incident.LateMount => RebootAsync(any!, draws.Pick([30, 500, 5_000]), draws),
            Incident.LateMountsInTurn => RebootInTurnAsync(draws),
            Incident.MissingMount => MissMountAsync(any!, draws),
            Incident.PowerCut => CutPowerAsync(draws.OneIn(4) ? spare : null, draws),
            _ when spare is null => null,
            Incident.EmptiedDisk => EmptyDiskAsync(spare, draws),
            Incident.Twin => RunTwinAsync(spare, draws),
            _ => StayAwayAsync(spare, draws),
        };
        await (step ?? Task.CompletedTask);
        return step is not null;
    }

    /// <summary>Kills all machines, and starts them with their disks.</summary>
    public Task RestartAllAsync() => Task.WhenAll(fleet.Computers.Select(computer => RestartAsync(computer, kills: true)));

    /// <summary>A lone founder has the most special cases.</summary>
    private static Computer? Choose(IReadOnlyList<Computer> computers, Random draws) =>
        computers is [] ? null : draws.OneIn(computers[0].IsLoneFounder ? 2 : 5) ? computers[0] : draws.Pick(computers);

    private static async Task RestartAsync(Computer computer, bool kills)
    {
        await computer.SwitchOffAsync(kills);
        await SleepAsync(10, Ambient.Random.Pick([100, 3_000]));
        computer.SwitchOn();
    }

    private static async Task RebootAsync(Computer computer, int longestDelay, Random draws)
    {
        await computer.SwitchOffAsync(kills: draws.OneIn(2));
        await SleepAsync(10, 2_000);
        await StartBeforeMountAsync(computer, longestDelay);
    }

    private static async Task StartBeforeMountAsync(Computer computer, int spread, int shortestDelay = 0)
    {
        computer.SwitchOn(mounts: false);
        await SleepAsync(shortestDelay, shortestDelay + spread);
        computer.Mount();
    }

    /// <summary>The operator mounts the disk under the running node, or stops the node first.</summary>
    private static async Task MissMountAsync(Computer computer, Random draws)
    {
        await computer.SwitchOffAsync(kills: draws.OneIn(2));
        computer.SwitchOn(mounts: false);
        await SleepAsync(PastTheWait - 6_000, PastTheWait);
        if (draws.OneIn(2))
            computer.Mount();
        else
            await RestartAsync(computer, kills: false);
    }

    private static async Task EmptyDiskAsync(Computer computer, Random draws)
    {
        await computer.SwitchOffAsync(kills: draws.OneIn(2));
        computer.EmptyDisk();
        await SleepAsync(10, 2_000);
        computer.SwitchOn();
        if (!draws.OneIn(3))
            return;
        await SleepAsync(0, draws.Pick([30, 3_000]));
        await RestartAsync(computer, kills: true);
    }

    /// <summary>True if all groups have a majority without a machine.</summary>
    private bool IsSpare(Computer computer) => fleet.Computers.Count >= 3 || !Fleet.Votes(computer);

    private Task RestartSomeAsync(Random draws) =>
        Task.WhenAll(fleet.Computers.Where(computer => draws.OneIn(2)).Select(computer => RestartAsync(computer, kills: draws.OneIn(2))));

    /// <summary>Like a careful rollout, it goes on only when all nodes are ready.</summary>
    private async Task RebootInTurnAsync(Random draws)
    {
        var longestDelay = draws.Pick([500, 8_000]);
        foreach (var computer in fleet.Computers.OrderBy(_ => draws.Next()).ToList())
        {
            await RebootAsync(computer, longestDelay, draws);
            await SleepAsync(0, 2_000);
            if (!fleet.Computers.All(other => other.Node is { IsReady: true }))
                await @operator.HealAsync();
        }
    }

    /// <summary>The machines return in any order, some of them before their disks, and perhaps one with an empty disk.</summary>
    private async Task CutPowerAsync(Computer? emptied, Random draws)
    {
        await Task.WhenAll(fleet.Computers.Select(computer => computer.SwitchOffAsync(kills: true)));
        emptied?.EmptyDisk();
        var early = draws.OneIn(3) ? Choose(fleet.Computers, draws) : null;
        var late = fleet.Computers.Where(computer => computer != emptied && (computer == early || draws.OneIn(early is null ? 2 : 5))).ToList();
        secondClusters.AreAllFoundersEmpty |= fleet.Founding != Founding.Lone && fleet.Founders.All(one => one == emptied || late.Contains(one));
        await Task.WhenAll(fleet.Computers.Select(async computer =>
        {
            var (delay, mountDelay) = (draws.Pick([100, 3_000, 15_000]), draws.Pick([500, 5_000, PastTheWait]));
            // One machine can run without its disk long before the others, and for a while beside them.
            await (early is null ? SleepAsync(0, delay) : computer == early ? Task.CompletedTask : SleepAsync(11_000, 13_000));
            if (late.Contains(computer))
                await StartBeforeMountAsync(computer, mountDelay, shortestDelay: computer == early ? 16_000 : 0);
            else
                computer.SwitchOn();
        }));
    }

    /// <summary>A second machine with the name runs during a restart of the first. The operator then switches it off for good.</summary>
    private async Task RunTwinAsync(Computer original, Random draws)
    {
        fleet.AddTwin(original).SwitchOn();
        await SleepAsync(0, 3_000);
        await original.SwitchOffAsync(kills: draws.OneIn(2));
        await SleepAsync(10, draws.Pick([500, 5_000, 2 * PastTheWait]));
        original.SwitchOn();
        await SleepAsync(0, 5_000);
        await fleet.RemoveTwinAsync();
    }

    /// <summary>The machine returns after a day: with its disk, with an empty one, or before its mount.</summary>
    private async Task StayAwayAsync(Computer computer, Random draws)
    {
        var number = computer.Identity!.Number;
        await computer.SwitchOffAsync(kills: true);
        await SkipDayAsync(number);
        // A smaller cluster has no other place for the member's replicas, and keeps it.
        if (fleet.Computers.Count > 3)
            await Wait.UntilAsync(() => IsRemovedAsync(number), "the cluster removes the absent member");
        await SleepAsync(0, 5_000);
        var way = draws.Next(3);
        if (way == 0)
        {
            await StartBeforeMountAsync(computer, draws.Pick([500, 10_000]));
            return;
        }

        if (way == 1)
            computer.EmptyDisk();
        computer.SwitchOn();
    }

    /// <summary>Writes the absence into the catalogue, and restarts the leader of the meta group, because only a new leader reads it.</summary>
    private async Task SkipDayAsync(ulong number)
    {
        await SleepAsync(1_000, 2_000);
        trace.Add("fault: a day passes");
        var day = (long)AbsentMemberKeeper.RemovalTime.TotalMilliseconds;
        await RepeatAsync("the catalogue", () => fleet.AnyNode.Members.Records.WriteAbsencesAsync(new([new(number, day)]), default));
        var leader = fleet.AnyNode.Runtime.Meta.Leader;
        await Task.WhenAll(fleet.Computers.Where(other => other.Identity?.Number == leader).Select(other => RestartAsync(other, kills: false)));
    }

    private async Task<bool> IsRemovedAsync(ulong number)
    {
        await SleepAsync(500, 1_000);
        return fleet.Nodes.Exists(node => node.Runtime.Members.Find(number) is null);
    }
}
