using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Records the cluster's feature level on this node. Raises the level automatically, unless
/// <see cref="RaftKvOptions.ManualUpgrade"/> is set.
/// </summary>
internal sealed class UpgradeKeeper(ClusterUpgrade upgrade, OpenNode node, LevelGate gate, ClientClock clock, ILogger logger) : IKeeper
{
    /// <summary>Nanoseconds for which the first writes of a new cluster wait for its level: while a founder is missing, and at most.</summary>
    private const long WaitForFounders = 2_000_000_000, LongestWait = 20_000_000_000;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(5);

    private readonly NodeRuntime _runtime = node.Runtime;
    private bool _isSettled;
    private long? _firstRunAt;

    public bool IsDue(KeeperRound round) =>
        node.Own.Current.IsFinal && (round.HasCatalogueChanged || !_isSettled || _runtime.IsAwaitingFirstLevel || ShouldRaise(round.IsLeader));

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        _firstRunAt ??= round.Now;
        EndWaitIfOver();
        await TakeStepAsync(round.IsLeader, cancellationToken).ConfigureAwait(false);
        // Writes wait, so the steps do not wait for further rounds.
        for (EndWaitIfOver(); _runtime.IsAwaitingFirstLevel; EndWaitIfOver())
        {
            await clock.DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
            await TakeStepAsync(_runtime.Meta.Leader == node.Directory.Identity.Number, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Releases the first writes of a new cluster when it has its level, or does not get it soon.</summary>
    private void EndWaitIfOver()
    {
        var limit = _runtime.Members.Members.All(m => _runtime.IsConnected(m.Number)) ? LongestWait : WaitForFounders;
        if (_runtime.FeatureLevel > FeatureLevel.First || gate.IsBlocked(FeatureLevel.Current) || _runtime.Now - _firstRunAt > limit)
            _runtime.IsAwaitingFirstLevel = false;
    }

    private async Task TakeStepAsync(bool isLeader, CancellationToken cancellationToken)
    {
        if (ShouldRaise(isLeader))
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
        // A node that restarts in the middle of an upgrade keeps the previous level, which its replica of the meta group has.
        _runtime.SetFeatureLevel(_isSettled ? record.Level : _runtime.Meta.FeatureLevel);
    }

    private bool ShouldRaise(bool isLeader) => isLeader && node.Directory.Level < FeatureLevel.Current && upgrade.CanBegin();

    private void Record(int level)
    {
        try
        {
            node.Directory.RaiseLevel(node.Own.Current, level);
        }
        catch (IOException e) when (e is not DiskFullException)
        {
            // It is not known which level the next start will find.
            _runtime.Fail(node.Directory.IsInPlace ? e.Message : node.Directory.RemovedReason);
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
