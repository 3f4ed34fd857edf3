using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Tenants;

/// <summary>Shares a tenant's quotas of keys, bytes and elements between its databases.</summary>
/// <remarks>
/// Each database has its own partitions, in any groups, and a partition counts only its own keys. So the leader of the
/// meta group reads the usage of all databases every second, and gives each the quota that the others leave free. A
/// tenant can exceed its quota by the writes to several databases within this time, and by 1 %.
/// </remarks>
internal sealed class DatabaseQuotas(TenantDatabases databases) : IKeeper
{
    // Latest quotas of the partitions. A change of the catalogue can replace them.
    private readonly Dictionary<uint, PartitionQuota> _sentQuotas = [];
    private bool _areShared;

    public bool IsDue(KeeperRound round) => round.HasCatalogueChanged || _areShared;

    /// <summary>Reads the usage once, and sends changed quotas.</summary>
    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        if (round.HasCatalogueChanged)
            _sentQuotas.Clear();
        var areShared = false;
        try
        {
            await foreach (var tenant in databases.ListSharedQuotasAsync(cancellationToken).ConfigureAwait(false))
            {
                areShared = true;
                await ShareAsync(tenant, cancellationToken).ConfigureAwait(false);
            }
        }
        catch (RaftKvException)
        {
            // A group had no leader. The next run tries again, and does not repeat the quotas that were sent.
            areShared = true;
        }

        _areShared = areShared;
    }

    private async Task ShareAsync(SharedQuota tenant, CancellationToken cancellationToken)
    {
        var (keys, bytes) = (tenant.Databases.Sum(d => d.Keys), tenant.Databases.Sum(d => d.Bytes));
        var elements = tenant.Databases.Sum(d => d.Elements);
        foreach (var database in tenant.Databases)
        {
            var record = database.Record with
            {
                MaxKeys = TenantRules.RemainderOf(tenant.MaxKeys, keys - database.Keys),
                MaxBytes = TenantRules.RemainderOf(tenant.MaxBytes, bytes - database.Bytes),
                MaxElements = TenantRules.RemainderOf(tenant.MaxElements, elements - database.Elements),
            };
            foreach (var partition in record.Partitions)
            {
                var quota = record.QuotaOf(partition) with { Revision = database.Revision };
                if (_sentQuotas.TryGetValue(partition.Number, out var sent)
                    && !Differs(sent.MaxKeys, quota.MaxKeys)
                    && !Differs(sent.MaxElements, quota.MaxElements)
                    && !Differs(sent.MaxBytes, quota.MaxBytes))
                    continue;
                cancellationToken.ThrowIfCancellationRequested();
                // Once the quota is sent, the check for a dropped tenant must follow, also after the leadership has ended.
                await databases.SetQuotaAsync(database, partition.Route, quota, CancellationToken.None).ConfigureAwait(false);
                _sentQuotas[partition.Number] = quota;
            }
        }
    }

    private static bool Differs(long sent, long now) => Math.Abs(sent - now) > sent / 100;
}

/// <summary>A tenant with a quota and several databases.</summary>
/// <param name="MaxKeys">Maximum number of keys in all databases; 0 for no limit.</param>
/// <param name="MaxBytes">Maximum number of bytes in all databases; 0 for no limit.</param>
/// <param name="MaxElements">Maximum number of elements in all databases; 0 for no limit.</param>
/// <param name="Databases">The databases with their usage.</param>
internal sealed record SharedQuota(long MaxKeys, long MaxBytes, long MaxElements, IReadOnlyList<DatabaseUsage> Databases);

/// <summary>Usage of a database, with its name, record and revision in the catalogue.</summary>
internal readonly record struct DatabaseUsage(string Name, TenantRecord Record, ulong Revision, long Keys, long Bytes, long Elements);
