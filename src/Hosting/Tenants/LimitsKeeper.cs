using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Tenants;

/// <summary>Updates the tenants' limits on this node when its replica of the catalogue changes, or another tenant is used here.</summary>
internal sealed class LimitsKeeper(Catalogue catalogue, TenantDatabases databases, TenantLimiters limiters, NodeRuntime runtime) : IKeeper
{
    /// <summary>The read of changes waits this long if the new entries have changed no record.</summary>
    private static readonly TimeSpan ChangesTimeout = TimeSpan.FromMilliseconds(250);

    private static readonly string[] WeightPrefixes =
        [Encoding.UTF8.GetString(CatalogueKeys.WeightPrefix), Encoding.UTF8.GetString(TenantDatabase.Prefix.Span)];

    private readonly CatalogueCursor _cursor = new();

    // Null unless the last run has succeeded.
    private long? _updatedVersion;

    public bool IsDue(KeeperRound round) => round.HasCatalogueChanged || limiters.Version != _updatedVersion;

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        // Read this first, so that a tenant that comes into use meanwhile causes another run.
        var version = limiters.Version;
        limiters.Trim();
        var (all, isComplete) = (limiters.All, _updatedVersion is not null);
        _updatedVersion = null;
        var keys = !isComplete || all.Count <= CatalogueCursor.FewTenants ? null
            : round.HasCatalogueChanged ? await ReadChangedKeysAsync(cancellationToken).ConfigureAwait(false) : [];
        HashSet<string> changed = [TenantRecord.Default, .. CatalogueCursor.TenantsOf(keys ?? [])];
        foreach (var limiter in all.Where(l => keys is null || !l.IsChecked || changed.Contains(l.Name)))
        {
            limiter.ApplyLimits(await catalogue.ReadLocalRecordAsync(limiter.Name, cancellationToken).ConfigureAwait(false));
            limiter.IsChecked = true;
        }

        if (keys is null || keys.Any(static key => WeightPrefixes.Any(prefix => key.StartsWith(prefix, StringComparison.Ordinal))))
            runtime.Weights = await databases.ReadLocalWeightsAsync(cancellationToken).ConfigureAwait(false);
        _updatedVersion = version;
    }

    private ValueTask<IReadOnlyList<string>?> ReadChangedKeysAsync(CancellationToken cancellationToken) =>
        PendingOperation<IReadOnlyList<string>?>.SendAsync(
            runtime, PartitionRoute.Catalogue, OperationKind.StaleRead, ChangesTimeout, _cursor.Encode, _cursor.Advance, cancellationToken);
}
