using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Commands;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting;

/// <summary>
/// Makes the only member of a cluster ready as soon as it serves, because no peer can disturb its leaderships. It runs before the rounds of the
/// keepers, and does only that part of their work which the first requests need.
/// </summary>
/// <remarks>
/// Invariant: all groups then have the feature level, and the default tenant has its quotas: <c>SingleNodeStartTests</c>.
/// Invariant: if the catalogue has work for other keepers, their rounds begin before the node is ready: <c>SingleNodeStartTests</c>.
/// </remarks>
internal sealed class SingleNodeStart(NodeParts node, OpenNode open, ILogger logger)
{
    /// <summary>Maximum delay of the keepers, for example during the replay of a long log.</summary>
    private static readonly TimeSpan MaxTime = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(1);

    /// <summary>Records of unfinished changes, and those that assign partitions and databases to tenants.</summary>
    private static readonly ReadOnlyMemory<byte>[] KeeperPrefixes =
    [
        TenantChange.Prefix, PartitionMoveRecord.Prefix, CatalogueKeys.GrowingPrefix, RestoreRecord.Prefix,
        CatalogueKeys.WeightPrefix, TenantDatabase.Prefix,
    ];

    /// <summary>False with peers, and for an upgrade, a restore or a zone, which need several rounds of the keepers.</summary>
    public bool IsPossible => open.Runtime is { Members.Members.Count: 1, Groups.Zones: null }
        && open.Directory.Level == FeatureLevel.Current && node.Options is { RestoreFrom: null, Zone: null };

    /// <summary>Returns true if it has made the node ready. Otherwise, and after any exception, the rounds of the keepers do that.</summary>
    public async Task<bool> TryRunAsync(ReadinessKeeper readiness, CancellationToken stopping)
    {
        using var limit = new TimeLimit(MaxTime, stopping);
        var runtime = open.Runtime;
        await WaitForGroupsAsync(static view => view.IsLeaderReachable && view.HasCaughtUp, limit.Token).ConfigureAwait(false);
        if (!open.Directory.IsNew)
        {
            // The routers and the logins of other tenants read their quotas before the first request.
            var record = await node.Catalogue.ReadLocalRecordAsync(TenantRecord.Default, limit.Token).ConfigureAwait(false);
            var limiter = node.Limiters.Acquire(TenantRecord.Default);
            limiter.ApplyLimits(record);
            node.Limiters.Release(limiter);
            if (await NeedsRoundsAsync(limit.Token).ConfigureAwait(false))
                return false;
        }

        var round = new KeeperRound(runtime.Now, IsLeader: true, HasCatalogueChanged: true);
        foreach (var keeper in ListNeededKeepers())
        {
            if (keeper.IsDue(round))
                await keeper.ReconcileAsync(round, limit.Token).ConfigureAwait(false);
        }

        if (runtime.FeatureLevel < FeatureLevel.Current)
            return false;
        await WaitForGroupsAsync(static view => view.FeatureLevel == FeatureLevel.Current, limit.Token).ConfigureAwait(false);
        // The node can stop before its first round, and its next start need not have the option.
        if (runtime.Groups.ReplicationFactor == 0 && node.Options.ReplicationFactor != RaftKvOptions.DefaultReplicationFactor)
            await node.Groups.ChangeAsync(node.Groups.WithReplicationFactor, limit.Token).ConfigureAwait(false);
        runtime.Readiness.AssumeSteady(runtime.Now);
        await readiness.ReconcileAsync(round, stopping).ConfigureAwait(false);
        return runtime.Readiness.IsReady;
    }

    private async Task WaitForGroupsAsync(Func<GroupView, bool> condition, CancellationToken cancellationToken)
    {
        while (!open.Runtime.Views.All(view => view.HaltReason is not null || condition(view)))
            await node.Clock.DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
    }

    private async Task<bool> NeedsRoundsAsync(CancellationToken cancellationToken)
    {
        foreach (var prefix in KeeperPrefixes)
        {
            if (await node.Catalogue.HasLocalRecordAsync(prefix, cancellationToken).ConfigureAwait(false))
                return true;
        }

        // The node can have stopped between a change of the catalogue and the next round.
        return (await node.Groups.ReadLocalAsync(cancellationToken).ConfigureAwait(false))?.Version > open.Runtime.Groups.Version
            || (await node.Members.Records.ReadLocalAsync(cancellationToken).ConfigureAwait(false))?.Version > open.Runtime.Members.Version;
    }

    private IEnumerable<IKeeper> ListNeededKeepers()
    {
        if (open.Runtime.FeatureLevel < FeatureLevel.Current)
            yield return new UpgradeKeeper(node.Members.Upgrade, open, logger);
        if (node.Options.Commands.Names.Any())
            yield return new CommandsKeeper(node.Options.Commands, node.Commands, open, node.Catalogue);
    }
}
