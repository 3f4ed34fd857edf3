using RaftKv.Hosting;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;

namespace RaftKv.Tests.Jepsenish.Simulation.Members;

/// <summary>Judges the nodes of a second cluster. They may serve only if nothing can tell them that another one was first.</summary>
internal sealed class SecondClusters(Fleet fleet, Scheduler scheduler, Findings findings)
{
    /// <summary>Time in which a running member reaches a lone founder. A new founder holds its requests as long.</summary>
    private const long ReachTime = 2 * SimulatedTime.Second;

    /// <summary>True during a step in which all founders of a list or of a shared Join start without their data.</summary>
    public bool AreAllFoundersEmpty { get; set; }

    /// <summary>Sends a request to a node that is still starting, or has another cluster.</summary>
    public async Task ProbeAsync(Computer computer, RaftKvNode node, bool writes)
    {
        var wasHidden = computer.IsHidden;
        await (writes ? node.DefaultTenant.PutAsync("probe", "").AsTask() : (Task)node.DefaultTenant.GetAsync("probe").AsTask());
        if (node.Running.Open.Own.Current.Cluster == fleet.Cluster)
            return;
        if (!IsExcused(node))
            findings.Add("second cluster", $"{computer.Label} has answered a {(writes ? "write" : "read")} for another cluster");
        if (writes && wasHidden && node.Runtime.Members.Members.Count == 1)
            findings.Add("hidden write", $"{computer.Label} has acknowledged a write that its next start will not find");
    }

    public void OnStarted(Computer computer)
    {
        if (!fleet.IsInCluster(computer) && computer.Node is { Running.Open.Directory.IsNew: true, Running.Number: > 1 } node && !IsExcused(node))
            findings.Add("second cluster", $"{computer.Label} has become a member of another cluster");
    }

    private bool IsExcused(RaftKvNode node)
    {
        if (fleet.Founding != Founding.Lone)
            return AreAllFoundersEmpty || fleet.Computers.Count == 1;
        var names = node.Runtime.Members.Members.Concat(node.Runtime.Members.FormerMembers).Select(member => member.Name).ToHashSet();
        // A cluster with three voters looks like one that has replaced a lost cluster on purpose.
        if (names.Count >= 3)
            return true;
        var claimants = fleet.Computers.Where(other => other.IsMounted && fleet.IsInCluster(other));
        return claimants.Min(other => (long?)other.StartedAt) is not { } since
            || scheduler.Now - Math.Max(since, fleet.Computers[0].StartedAt) < ReachTime;
    }
}
