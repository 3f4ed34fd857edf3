using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Checks reports that changes are no longer known. They are allowed only after a change of leader, whose node may have restarted, after a
/// snapshot, whose receiver may answer a node without a connection to the leader, or with little memory for changes. They are not allowed
/// because a partition moves or is divided.
/// </summary>
internal sealed class ForgottenChanges(Cluster cluster)
{
    // For each revision up to which a watch was complete, the number of elections and snapshots at the time of the request. If partitions share a
    // revision, the first entry counts.
    private readonly Dictionary<ulong, int> _elections = [];

    // False for a revision that a partition has shown only in pages with changes. Such a page may end before the last known revision, so it does
    // not date the revision, and neither does the same revision of another partition.
    private readonly Dictionary<(uint Partition, ulong Revision), bool> _isDated = [];

    private bool IsMemoryScarce => cluster.Options.HistoryBytes < 64 << 20 || cluster.Options.FrameBytes < SimulationOptions.RealFrameBytes;

    /// <summary>Number of elections and installed snapshots.</summary>
    public int Elections => cluster.Oracles.Elections.Elections + cluster.Chains.Replaced;

    /// <summary>Records that a partition had a revision after a certain number of elections and snapshots.</summary>
    public void OnKnown(uint partition, ulong revision, int elections)
    {
        _elections.TryAdd(revision, elections);
        _isDated[(partition, revision)] = true;
    }

    /// <summary>Records a revision of a page with changes.</summary>
    public void OnPassed(uint partition, ulong revision) => _isDated.TryAdd((partition, revision), false);

    /// <summary>Handles a report that changes after a revision are no longer known.</summary>
    public void OnForgotten(Process process, uint partition, ulong revision)
    {
        if (!_isDated.GetValueOrDefault((partition, revision), true))
            return;
        if (!IsMemoryScarce && _elections.TryGetValue(revision, out var elections) && elections == Elections)
            throw new SimulationViolationException(
                $"{process.Machine.Name} has forgotten what changed in partition {partition} behind revision {revision}, though every group has "
                + $"the leader that it had then");
    }
}
