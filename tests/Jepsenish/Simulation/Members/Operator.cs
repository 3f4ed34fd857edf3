using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using static RaftKv.Tests.Jepsenish.Simulation.Disasters.Pacing;

namespace RaftKv.Tests.Jepsenish.Simulation.Members;

/// <summary>Waits until the cluster is whole, and makes only the decisions that the guide leaves to an operator.</summary>
internal sealed class Operator(Fleet fleet, Scheduler scheduler, RunTrace trace, Findings findings)
{
    /// <summary>Time after which the operator acts. A node that was removed for its absence has to find its way back before.</summary>
    private const long ReactionTime = 8 * SimulatedTime.Second;

    /// <summary>Time in which a node has to notice that a mount hides its directory.</summary>
    private const long NoticeTime = 3 * SimulatedTime.Second;

    /// <summary>Call it when all machines are on and have their disks. The run fails if the cluster does not become whole.</summary>
    public async Task HealAsync()
    {
        Dictionary<Computer, long> stuckSince = [];
        for (var began = scheduler.Now; await FindGapAsync() is { } gap; await SleepAsync(200, 300))
        {
            if (scheduler.Now - began > Wait.Patience.TotalNanoseconds)
                throw new SimulationViolationException($"the cluster does not heal: {gap}");
            foreach (var computer in fleet.Computers)
            {
                // Nothing tells an operator of a ready member in a hidden directory.
                if (!NeedsDecision(computer) || (fleet.IsInCluster(computer) && computer.Node!.IsReady))
                {
                    stuckSince.Remove(computer);
                }
                else if (!stuckSince.TryAdd(computer, scheduler.Now) && scheduler.Now - stuckSince[computer] > ReactionTime)
                {
                    stuckSince.Remove(computer);
                    await DecideAsync(computer);
                }
            }
        }

        trace.Add("result: the cluster is whole");
    }

    /// <summary>True for the directory of a replaced member or of a second cluster, and for a lone founder whose disk was emptied.</summary>
    private bool NeedsDecision(Computer computer) => fleet.Cluster is not null && (computer.Identify(computer.Disk) is { } identity
        ? !fleet.IsMember(identity)
        : computer.IsLoneFounder && !computer.Disk.FileExists(Path.Combine(computer.Options.DataDirectory, "members")));

    private async Task DecideAsync(Computer computer)
    {
        await computer.SwitchOffAsync(kills: false);
        // A second member without its data could be one too many.
        if (fleet.IsMember(computer.Identify(computer.Beneath))
            && fleet.Computers.Any(other => other != computer && !fleet.IsMember(other.Identify(other.Disk))))
        {
            trace.Add($"operator: moves the directory beneath the mount of {computer.Label} to its disk");
            computer.MoveBeneathToDisk();
        }
        else
        {
            trace.Add($"operator: empties the disk of {computer.Label}{(computer.IsLoneFounder ? ", and gives it Join" : "")}");
            computer.EmptyDisk();
            if (computer.IsLoneFounder)
                computer.Options.Join = (fleet.Computers.FirstOrDefault(fleet.IsInCluster) ?? fleet.Computers[^1]).Address;
        }

        computer.SwitchOn();
    }

    /// <summary>Describes what the cluster lacks; null if each machine runs a ready member on its disk, and all replicas are in place.</summary>
    private async Task<string?> FindGapAsync()
    {
        string[] names = [.. fleet.Computers.Select(computer => computer.Name)];
        if (fleet.Computers.Select(computer => FindGap(computer, names)).OfType<string>().ToList() is [_, ..] gaps)
            return string.Join("; ", gaps);
        IReadOnlyList<GroupSummary> groups = [];
        return await TryAsync(async () => groups = await fleet.AnyNode.Groups.ListAsync()) is { } outage ? outage.Message
            : groups.FirstOrDefault(group => group.IsMoving) is { } moving ? $"the replicas of group {moving.Id} move"
            : null;
    }

    private string? FindGap(Computer computer, string[] names)
    {
        if (computer.Node is not { } node)
            return $"{computer.Label} has exited: {computer.LastExit}";
        if (!node.IsReady)
            return Fleet.ExplainUnready(node);
        if (!fleet.IsInCluster(computer))
            return $"{computer.Label} runs in another cluster";
        if (computer.IsHidden && scheduler.Now - computer.MountedAt < NoticeTime)
            return $"{computer.Label} runs in a hidden directory";
        if (computer.IsHidden)
            findings.Add("hidden directory", $"{computer.Label} is still ready, although a mount hides its directory");
        var cluster = node.Describe();
        if (!cluster.Nodes.Where(member => member.Alive).Select(member => member.Name).Order(StringComparer.Ordinal).SequenceEqual(names))
            return $"{computer.Label} is not connected to all others";
        return cluster.Groups.Append(cluster.Meta!).FirstOrDefault(group => !group.IsElsewhere && !IsWhole(group, names)) is { } weak
            ? $"group {weak.Id} has the voters [{string.Join(' ', weak.Voters)}] and the learners [{string.Join(' ', weak.Learners)}]"
            : null;
    }

    private static bool IsWhole(GroupDescription group, string[] names) =>
        group.Voters.Concat(group.Learners).All(names.Contains)
        && (names.Length < 3 ? (group.Voters.Count, group.Learners.Count) == (1, names.Length - 1) : group.Voters.Count >= 3);
}
