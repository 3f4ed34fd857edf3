using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Tenants;

/// <summary>Updates the tenants' limits on this node when its replica of the catalogue changes, or another tenant is used here.</summary>
internal sealed class LimitsKeeper(Catalogue catalogue, TenantDatabases databases, TenantLimiters limiters, NodeRuntime runtime) : IKeeper
{
    private long? _updatedVersion;

    public bool IsDue(KeeperRound round) => round.HasCatalogueChanged || limiters.Version != _updatedVersion;

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        // Read this first, so that a tenant that comes into use meanwhile causes another run.
        var version = limiters.Version;
        limiters.Trim();
        foreach (var limiter in limiters.All)
            limiter.ApplyLimits(await catalogue.ReadLocalRecordAsync(limiter.Name, cancellationToken).ConfigureAwait(false));
        runtime.Weights = await databases.ReadLocalWeightsAsync(cancellationToken).ConfigureAwait(false);
        _updatedVersion = version;
    }
}
