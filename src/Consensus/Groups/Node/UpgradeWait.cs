using RaftKv.Engine.State.Partitions;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>
/// The time after a start in which data groups below <see cref="RevisionClock.Level"/> hold their writes. The directories can be copies from an
/// earlier version, whose groups would repeat tokens and sessions until they can raise their revisions. Thread-safe.
/// </summary>
/// <remarks>Invariant: a node that has met a peer without this wait holds nothing, so no rolling upgrade waits (UpgradeWaitTests).</remarks>
internal sealed class UpgradeWait(NodeRuntime runtime)
{
    /// <summary>Call it before the node starts. The caller must limit the time, because a member can be lost for good.</summary>
    public void Begin()
    {
        if (runtime.Versions.IsUpgradeManual)
            return;
        runtime.Versions.AwaitsUpgrade = true;
        runtime.Versions.Changed += EndIfPeerServes;
    }

    public void End()
    {
        runtime.Versions.AwaitsUpgrade = false;
        runtime.Versions.Changed -= EndIfPeerServes;
        foreach (var shard in runtime.Shards)
            shard.Inbox.Post(shard.Context.Replicas.ScheduleAll);
    }

    private void EndIfPeerServes()
    {
        if (runtime.Members.Members.Any(member => runtime.Versions.VersionOf(member.Number) is { AwaitsUpgrade: false }))
            End();
    }
}
