using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Writes the changes after which this node leads to the catalogue, all changes of some seconds together. Repeats a
/// failed write.
/// </summary>
internal sealed class FailoverKeeper(FailoverDirectory directory, NodeRuntime runtime) : IKeeper
{
    /// <summary>Nanoseconds from a change to its write, and at least between two writes.</summary>
    private const long Interval = 2_000_000_000;

    private long? _writeAt;

    public bool IsDue(KeeperRound round) =>
        !runtime.LeaderChanges.IsEmpty && round.Now >= (_writeAt ??= round.Now + Interval) && runtime.Meta.Leader != 0;

    /// <summary>Writes the changes that there are at the beginning. Those that arrive meanwhile wait for the next run.</summary>
    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        _writeAt = null;
        var changes = runtime.LeaderChanges.Select(ToRecord).ToList();
        await directory.AddAsync(changes, IsRemoved, cancellationToken).ConfigureAwait(false);
        for (var i = 0; i < changes.Count; i++)
            runtime.LeaderChanges.TryDequeue(out _);
    }

    private bool IsRemoved(uint group) =>
        group != NodeConfiguration.MetaGroup && runtime.Groups is var map && group <= map.HighestNumber && map.Find(group) is null;

    private FailoverRecord ToRecord(LeaderChange change) => new(
        change.Group, change.Term, change.OldLeader, change.NewLeader, change.Cause, runtime.WallTimeAt(change.SeenAt),
        (change.LostAt - change.SeenAt) / 1000, (change.ElectedAt - change.LostAt) / 1000, (change.CommittedAt - change.ElectedAt) / 1000);
}
