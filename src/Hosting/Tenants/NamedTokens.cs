using RaftKv.Consensus.Tenants;

namespace RaftKv.Hosting.Tenants;

/// <summary>Lists and removes the tokens that have records of their own. Thread-safe.</summary>
internal sealed class NamedTokens(Catalogue catalogue)
{
    public static bool IsOf(TokenRecord token, uint tenant) => token.Tenant is not null && token.TenantId == tenant;

    public async Task<List<HashedToken>> ListHashedAsync(CancellationToken cancellationToken)
    {
        var tokens = new List<HashedToken>();
        await foreach (var entry in catalogue.ScanAsync(CatalogueKeys.TokenPrefix, TokenRecord.Read, cancellationToken).ConfigureAwait(false))
            tokens.Add(new(entry.Name, entry.Record));
        return tokens;
    }

    public async Task<List<TokenRecord>> ListAsync(CancellationToken cancellationToken) =>
        [.. (await ListHashedAsync(cancellationToken).ConfigureAwait(false)).Select(t => t.Record)];

    public async Task<IReadOnlyDictionary<uint, int>> CountByTenantAsync(CancellationToken cancellationToken) =>
        (await ListAsync(cancellationToken).ConfigureAwait(false))
            .Where(t => t.Tenant is not null).CountBy(t => t.TenantId).ToDictionary();

    /// <summary>Removes the token with a name, if it has the hash. Null for any token. Returns false if there is none.</summary>
    public Task<bool> RemoveAsync(string name, string? hash, CancellationToken cancellationToken)
    {
        var key = TokenRecord.NameKeyOf(name);
        return catalogue.UpdateAsync(PrepareAsync, cancellationToken);

        async Task PrepareAsync(CatalogueUpdate update)
        {
            if (await catalogue.ReadAsync(key, Catalogue.Text, cancellationToken).ConfigureAwait(false) is { } entry
                && (hash is null || entry.Record == hash))
                update.Require(key, entry.Revision).Delete(key).Delete(TokenRecord.KeyOfHash(entry.Record));
        }
    }

    /// <summary>Adds the removal of a tenant's tokens to an update. It fails if one is gone, because another token can have its name then.</summary>
    public async Task AddRemovalsAsync(CatalogueUpdate update, uint tenant, CancellationToken cancellationToken)
    {
        await foreach (var entry in catalogue.ScanAsync(CatalogueKeys.TokenPrefix, TokenRecord.Read, cancellationToken).ConfigureAwait(false))
        {
            if (IsOf(entry.Record, tenant))
                update.Require(entry.Key, entry.Revision).Delete(entry.Key).Delete(TokenRecord.NameKeyOf(entry.Record.Name));
        }
    }

    /// <summary>Removes some tokens, but no later ones that have got their names meanwhile.</summary>
    public async Task RemoveAllAsync(Predicate<TokenRecord> isRemoved, CancellationToken cancellationToken)
    {
        foreach (var (hash, record) in await ListHashedAsync(cancellationToken).ConfigureAwait(false))
        {
            if (isRemoved(record))
                await RemoveAsync(record.Name, hash, cancellationToken).ConfigureAwait(false);
        }
    }
}
