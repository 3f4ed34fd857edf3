using System.Globalization;
using RaftKv.Consensus.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Tells a cluster's tenants from their namesakes in a backup. An id alone cannot: a restore gives a tenant a new one, and a rebuilt cluster uses
/// the same ids again. So a tenant is known by the cluster and the id of its creation, which restores pass on.
/// </summary>
/// <remarks>Invariant: no restore gives a tenant the data of a namesake without a notice (<c>NamesakeRestoreTests</c>).</remarks>
/// <param name="Cluster">The cluster's number in backups; empty before its first backup.</param>
/// <param name="Ancestors">Clusters from whose backups this one has restored all tenants.</param>
/// <param name="Tenants">The present tenants, without the default one.</param>
internal sealed record TenantOrigins(string Cluster, IReadOnlyList<string> Ancestors, IReadOnlyList<TenantOrigin> Tenants)
{
    public static async Task<TenantOrigins> ReadAsync(Catalogue catalogue, CancellationToken cancellationToken)
    {
        var cluster = await ReadClusterAsync(catalogue, cancellationToken).ConfigureAwait(false);
        var ancestors = await catalogue.ScanAsync(CatalogueKeys.AncestorPrefix, Catalogue.Text, cancellationToken)
            .Select(static entry => entry.Name).ToListAsync(cancellationToken).ConfigureAwait(false);
        var tenants = await catalogue.ListTenantsAsync(cancellationToken).Where(static entry => !TenantDatabase.IsName(entry.Name))
            .Select(entry => new TenantOrigin(entry.Name, entry.Record.Id, OriginOf(entry.Record, cluster)))
            .ToListAsync(cancellationToken).ConfigureAwait(false);
        return new(cluster, ancestors, tenants);
    }

    /// <summary>Reads only <see cref="Cluster"/>.</summary>
    public static async Task<string> ReadClusterAsync(Catalogue catalogue, CancellationToken cancellationToken)
    {
        var number = await catalogue.ReadAsync(CatalogueKeys.BackupCluster, Catalogue.Text, cancellationToken).ConfigureAwait(false);
        return number is null ? "" : $"{ulong.Parse(number.Record, CultureInfo.InvariantCulture):x16}";
    }

    /// <summary>Returns a tenant of a backup with its origin. Under another name it is a copy, and so another tenant.</summary>
    public static RestoredTenant WithOrigin(RestoredTenant tenant, string source, RestoreOptions options)
    {
        var hasOrigin = tenant is { Database: 0, Tenant: not TenantRecord.Default } && !options.Renames;
        return tenant with { Record = tenant.Record with { Origin = hasOrigin ? OriginOf(tenant.Record, source) : null } };
    }

    /// <summary>Finds the tenants of a backup from the cluster <paramref name="source"/> whose names belong to other tenants here.</summary>
    public Namesakes FindNamesakes(IEnumerable<RestoredTenant> planned, string source, RestoreOptions options)
    {
        // The first restore of a cluster replaces only the empty tenants that its starting services have created.
        if (options.Renames || options.IsInitial)
            return Namesakes.None;
        var present = Tenants.ToDictionary(static tenant => tenant.Name);
        var others = planned.Where(t => t.Database == 0 && present.TryGetValue(t.Tenant, out var known) && !IsSame(known, t.Record, source));
        // In an unrelated cluster, the namesakes are usually placeholders that a recovery is meant to fill.
        var isRollback = source == Cluster || Ancestors.Contains(source);
        return new([.. others.Select(static tenant => tenant.Tenant)], AreLeftOut: isRollback && options.Tenants.Count == 0);
    }

    /// <summary>False if one of the replaced tenants was created after the origins were read.</summary>
    public bool KnowsAll(IEnumerable<RestoredTenant> matched) =>
        !matched.Where(static t => t is { Database: 0, Replaced.Id: not 0 }).ExceptBy(Tenants.Select(t => t.Id), t => t.Replaced!.Id).Any();

    /// <summary>
    /// Returns a tenant without the tokens of the backup if it is rolled back to its own past in this cluster. It keeps its present tokens, so its
    /// clients stay connected, and a revoked token stays revoked.
    /// </summary>
    public RestoredTenant WithoutOwnTokens(RestoredTenant tenant, string source) =>
        source == Cluster && tenant.Replaced is { } present && IsSame(new(tenant.Name, present.Id, OriginOf(present, Cluster)), tenant.Record, source)
            ? tenant.WithoutTokens() : tenant;

    private static string OriginOf(TenantRecord record, string cluster) =>
        record.Origin ?? string.Create(CultureInfo.InvariantCulture, $"{cluster}/{record.Id}");

    private bool IsSame(TenantOrigin present, TenantRecord saved, string source) =>
        present.Origin == OriginOf(saved, source) || (source == Cluster && present.Id == saved.Id);
}

/// <summary>A present tenant, with the cluster and the id of its creation.</summary>
internal sealed record TenantOrigin(string Name, uint Id, string Origin);
