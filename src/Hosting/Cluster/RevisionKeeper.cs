using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Cluster;

/// <summary>Warns once of each state in which a disaster could repeat fencing tokens.</summary>
/// <remarks><paramref name="isNew"/> is true if the data directory was created at this start, so that it is no copy.</remarks>
internal sealed partial class RevisionKeeper(NodeRuntime runtime, RaftKvOptions options, bool isNew, ILogger logger) : IKeeper
{
    private bool _hasLoggedLead, _hasCheckedLevel;

    /// <summary>Time by which the revisions of this node's replicas are ahead of the date; zero if they are not.</summary>
    public TimeSpan Lead => RevisionClock.FindLead(runtime.Views.Max(view => view.MaxRevision), WallTime.Of(runtime));

    private bool IsLeadDue => !_hasLoggedLead && KnowsCluster && Lead > TimeSpan.Zero;

    private bool IsLevelDue => !_hasCheckedLevel && KnowsCluster && !runtime.Versions.AwaitsUpgrade;

    private bool KnowsCluster => runtime.Meta is { Leader: not 0, HasCaughtUp: true };

    public bool IsDue(KeeperRound round) => IsLeadDue || IsLevelDue;

    public Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        if (IsLeadDue)
        {
            LogLead(logger, QuantityText.RoundTime(Lead));
            _hasLoggedLead = true;
        }

        if (IsLevelDue)
        {
            CheckLevel();
            _hasCheckedLevel = true;
        }

        return Task.CompletedTask;
    }

    private void CheckLevel()
    {
        if (Math.Max(runtime.FeatureLevel, runtime.Meta.FeatureLevel) >= RevisionClock.Level)
            return;
        if (options.RevisionFloor > 0)
            LogFloorIgnored(logger, RevisionClock.Level);
        if (options.ManualUpgrade && !isNew)
            LogCopiesRepeat(logger, RevisionClock.Level);
    }

    [LoggerMessage(364, LogLevel.Warning,
        "the revisions are {lead} ahead of the date, because a clock is or was wrong, or a revision floor has raised them. Until the date "
            + "has passed them, a recovery, a restore or a copy that is put back needs a --revision-floor, or fencing tokens can repeat")]
    private static partial void LogLead(ILogger logger, string lead);

    [LoggerMessage(365, LogLevel.Warning,
        "--revision-floor (RevisionFloor) has no effect until the cluster has feature level {level}; 'raftkv recover' takes a floor at any level")]
    private static partial void LogFloorIgnored(ILogger logger, int level);

    [LoggerMessage(366, LogLevel.Warning,
        "--manual-upgrade (ManualUpgrade) keeps the cluster below feature level {level}. If all data directories are copies that were put back, "
            + "fencing tokens repeat: keep clients away, and run 'raftkv cluster upgrade' or 'raftkv recover'")]
    private static partial void LogCopiesRepeat(ILogger logger, int level);
}
