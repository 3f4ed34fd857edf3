using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting;

/// <summary>Reads the record of a tenant for the steps and attempts of one administrative call. Not thread-safe.</summary>
/// <remarks>Invariant: the call never goes on with a later tenant of the name (<c>NamesakeTests</c>).</remarks>
/// <param name="catalogue">The catalogue.</param>
/// <param name="name">Name of the tenant or database.</param>
/// <param name="id">Its <see cref="TenantRecord.Id"/>; null for the one that the first read finds.</param>
internal sealed class PinnedRecord(Catalogue catalogue, string name, uint? id = null)
{
    public string Name => name;

    /// <summary>Returns null if the tenant does not exist, or no longer does.</summary>
    public async Task<Stored<TenantRecord>?> ReadAsync(CancellationToken cancellationToken) =>
        await catalogue.ReadTenantAsync(name, cancellationToken).ConfigureAwait(false) is { } entry && IsSame(entry.Record) ? entry : null;

    /// <inheritdoc cref="TenantReads.GetTenantAsync"/>
    public async Task<(TenantRecord Record, ulong Revision)> GetAsync(CancellationToken cancellationToken)
    {
        var found = await catalogue.GetTenantAsync(name, cancellationToken).ConfigureAwait(false);
        return IsSame(found.Record) ? found : throw UnknownTenantException.Because($"tenant {TenantDatabase.TenantOf(name)} was dropped");
    }

    private bool IsSame(TenantRecord record) => (id ??= record.Id) == record.Id;
}
