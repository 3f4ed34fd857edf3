using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Records the cluster's feature level on this node. Raises the level automatically, unless
/// <see cref="RaftKvOptions.ManualUpgrade"/> is set.
/// </summary>
internal sealed class UpgradeKeeper(ClusterUpgrade upgrade, OpenNode node, ILogger logger) : IKeeper
{
    /// <summary>Nanoseconds in which all running members record a level.</summary>
    private const long StallTime = 2_000_000_000;

    private readonly NodeRuntime _runtime = node.Runtime;
    private bool _isSettled;
    private long? _awaitsSince;

    public bool IsDue(KeeperRound round) => node.Own.Current.IsFinal && (round.HasCatalogueChanged || !_isSettled || ShouldRaise(round));

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        if (ShouldRaise(round))
            await TryRaiseAsync(cancellationToken).ConfigureAwait(false);
        var record = await upgrade.ReadLocalAsync(cancellationToken).ConfigureAwait(false);
        if (record.Level > FeatureLevel.Current)
        {
            _runtime.Fail(new LaterFeatureLevelException(NodeConfiguration.MetaGroup, record.Level).Message);
            return;
        }

        if (record.Level > node.Directory.Level)
        {
            Record(record.Level);
            await _runtime.RefuseOlderAsync(record.Level).ConfigureAwait(false);
            NodeLog.LevelRaised(logger, record.Level);
        }

        if (record.Awaits.Contains(node.Directory.Identity.Number))
            await upgrade.ConfirmAsync(cancellationToken).ConfigureAwait(false);
        _isSettled = upgrade.IsRecordedByAll(record);
        _awaitsSince = _isSettled ? null : _awaitsSince ?? round.Now;
        if (round.Now - _awaitsSince > StallTime && !_runtime.HasUpgradeStalled)
            _runtime.OnUpgradeStalled();
        // A node that restarts in the middle of an upgrade keeps the previous level, which its replica of the meta group has.
        _runtime.SetFeatureLevel(_isSettled ? record.Level : _runtime.Meta.FeatureLevel);
    }

    private bool ShouldRaise(KeeperRound round) => round.IsLeader && node.Directory.Level < FeatureLevel.Current && upgrade.CanBegin();

    private void Record(int level)
    {
        try
        {
            node.Directory.RaiseLevel(node.Own.Current, level);
        }
        catch (IOException e) when (e is not DiskFullException)
        {
            // It is not known which level the next start will find.
            _runtime.Fail(e.Message);
            throw;
        }
    }

    private async Task TryRaiseAsync(CancellationToken cancellationToken)
    {
        try
        {
            await upgrade.BeginAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (MembershipException)
        {
            // A member is disconnected or still runs its earlier program. The next run tries again.
        }
    }
}
