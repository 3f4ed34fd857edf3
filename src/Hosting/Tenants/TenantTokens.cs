using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Tenants;

/// <summary>Tokens for access over the network. The catalogue stores their hashes only.</summary>
/// <remarks>
/// A token is one of two kinds. <see cref="CreateTokenAsync(string, CancellationToken)"/> adds a hash to its tenant's record, as the first
/// released version does. Tokens with a name and a role have records of their own (<see cref="TokenRecord"/>), which that version does not
/// read.
/// </remarks>
internal sealed class TenantTokens(Catalogue catalogue, NamedTokens namedTokens, TenantRecords records, AuditTrail? audit)
{
    /// <summary>Maximum number of tokens of a tenant of each kind, and of tokens without a tenant.</summary>
    private const int MaxTokens = 100;

    private const int MaxTokenNameLength = 64;

    /// <summary>Range of the time after which a token can expire.</summary>
    public static readonly TimeSpan ShortestTokenLife = TimeSpan.FromSeconds(1), LongestTokenLife = TimeSpan.FromDays(36_500);

    /// <summary>The same for messages.</summary>
    public const string TokenLives = "1 second to 36500 days";

    /// <summary>Words that the audit log uses for callers without a token of the catalogue.</summary>
    private static readonly string[] ReservedTokenNames = ["admin-token", "client", "local"];

    public TokenConfirmations Confirmations { get; } = new(catalogue.Executor);

    /// <summary>True if this node leads the meta group, or is connected to its leader.</summary>
    public bool IsLeaderReachable => catalogue.Executor.IsLeaderReachable(NodeConfiguration.MetaGroup);

    /// <summary>Implements <see cref="AnnounceRemovalAsync"/>; null without a cluster.</summary>
    public Func<string, CancellationToken, Task<IReadOnlyList<string>>>? Announcer { get; set; }

    /// <summary>Tells all members of a removal. Returns the names of those that have not confirmed it within a few seconds.</summary>
    /// <param name="name">Name of the removed token, or of the tenant whose tokens were revoked.</param>
    /// <param name="cancellationToken">Ends the wait for the members, without an exception.</param>
    public Task<IReadOnlyList<string>> AnnounceRemovalAsync(string name, CancellationToken cancellationToken) =>
        Announcer?.Invoke(name, cancellationToken) ?? Task.FromResult<IReadOnlyList<string>>([]);

    /// <inheritdoc cref="TenantDirectory.CreateTokenAsync"/>
    public Task<string> CreateTokenAsync(string name, CancellationToken cancellationToken) =>
        AuditTrail.RecordAsync(audit, "createToken", name, () => CreateUnnamedTokenAsync(name, cancellationToken));

    /// <inheritdoc cref="TenantDirectory.RevokeTokensAsync"/>
    public Task RevokeTokensAsync(string name, CancellationToken cancellationToken) =>
        AuditTrail.RecordAsync(audit, "revokeTokens", name, () => RemoveTokensAsync(name, cancellationToken));

    /// <summary>
    /// Creates a token with a name and a role, and returns it. Removes all expired tokens, so that they neither count nor keep their names.
    /// </summary>
    /// <param name="name">Unique name of 1 to 64 characters, for operators.</param>
    /// <param name="role">Rights of the token.</param>
    /// <param name="tenant">Tenant whose keys it opens; null for a role without a tenant.</param>
    /// <param name="timeToLive">Time until it expires; null for never.</param>
    /// <param name="cancellationToken">Ends the wait. The token can still be created, and its name is then taken.</param>
    /// <exception cref="ArgumentException">An argument is not allowed, or there are too many tokens.</exception>
    /// <exception cref="TokenExistsException">The name is in use.</exception>
    /// <exception cref="UnknownTenantException">The tenant does not exist.</exception>
    public async Task<string> CreateTokenAsync(
        string name, TokenRole role, string? tenant, TimeSpan? timeToLive, CancellationToken cancellationToken)
    {
        CheckTokenName(name);
        if (TokenRoles.NeedsTenant(role) != tenant is not null)
            throw new ArgumentException(tenant is null
                ? $"A token with the role {TokenRoles.NameOf(role)} needs a tenant."
                : $"A token with the role {TokenRoles.NameOf(role)} has no tenant.");
        if (timeToLive is { } time && (time < ShortestTokenLife || time > LongestTokenLife))
            throw new ArgumentException($"A token expires after {TokenLives}.");
        var pinned = tenant is null ? null : new PinnedRecord(catalogue, TenantRules.CheckName(tenant));
        var token = GeneratedToken.Create();
        var key = TokenRecord.KeyOf(Encoding.UTF8.GetBytes(token));
        var nameKey = TokenRecord.NameKeyOf(name);
        var hash = key[CatalogueKeys.TokenPrefix.Length..];
        var expired = WallTime.Of(catalogue.Executor);
        await namedTokens.RemoveAllAsync(t => t.Expires != 0 && expired >= t.Expires, cancellationToken).ConfigureAwait(false);
        await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false);
        return token;

        async Task PrepareAsync(CatalogueUpdate update)
        {
            if (update.FollowsConflictOn(nameKey))
                throw new TokenExistsException(name);
            var (owner, revision) = pinned is null ? (null, 0) : await pinned.GetAsync(cancellationToken).ConfigureAwait(false);
            var others = await namedTokens.ListAsync(cancellationToken).ConfigureAwait(false);
            if (others.Count(t => t.Tenant is null == tenant is null && t.TenantId == (owner?.Id ?? 0)) >= MaxTokens)
                throw new ArgumentException($"{(tenant is null ? "The cluster" : $"Tenant {tenant}")} has {MaxTokens} tokens of this kind, and no "
                    + "more are allowed: remove some first.");
            var now = WallTime.Of(catalogue.Executor);
            var record = new TokenRecord(name, TokenRoles.NameOf(role), now)
            {
                Tenant = tenant,
                TenantId = owner?.Id ?? 0,
                Expires = timeToLive is { } left ? now + (long)left.TotalMilliseconds : 0,
            };
            update.Require(nameKey, 0);
            // The tenant can be dropped meanwhile, and its tokens with it.
            if (tenant is not null)
                update.Require(TenantRecord.KeyOf(tenant), revision);
            update.Put(key, record.Write()).Put(nameKey, hash);
        }
    }

    /// <summary>Lists all tokens in the order of their tenants and names.</summary>
    public async Task<IReadOnlyList<TokenDescription>> ListTokensAsync(CancellationToken cancellationToken)
    {
        var now = WallTime.Of(catalogue.Executor);
        var tokens = (await namedTokens.ListAsync(cancellationToken).ConfigureAwait(false)).Select(t => new TokenDescription(
            t.Name, t.Role, t.Tenant, DateTimeOffset.FromUnixTimeMilliseconds(t.Created),
            t.Expires == 0 ? null : DateTimeOffset.FromUnixTimeMilliseconds(t.Expires),
            t.Expires != 0 && now >= t.Expires)).ToList();
        if (await catalogue.FindTenantAsync(TenantRecord.Default, cancellationToken).ConfigureAwait(false) is { } record)
            AddUnnamed(TenantRecord.Default, record);
        await foreach (var entry in catalogue.ListTenantsAsync(cancellationToken).ConfigureAwait(false))
            AddUnnamed(entry.Name, entry.Record);
        return [.. tokens.OrderBy(t => t.Tenant, StringComparer.Ordinal).ThenBy(t => t.Name, StringComparer.Ordinal)];

        void AddUnnamed(string tenant, TenantRecord owner) => tokens.AddRange(owner.TokenHashes.Select(hash =>
            new TokenDescription(TokenGrant.NameOf(tenant, hash), TokenRoles.NameOf(TokenRole.ReadWrite), tenant, null, null, false)));
    }

    /// <summary>Removes a token. Returns false if there is none with this name.</summary>
    public async Task<bool> RemoveTokenAsync(string name, CancellationToken cancellationToken)
    {
        if (name.Split(TokenGrant.HashMark) is [var tenant, _] && RaftKvOptions.IsName(tenant))
        {
            var pinned = new PinnedRecord(catalogue, tenant);
            return await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false);

            async Task PrepareAsync(CatalogueUpdate update)
            {
                if (await pinned.ReadAsync(cancellationToken).ConfigureAwait(false) is { } owner && owner.Record.TokenHashes.Any(IsRemoved))
                    RemoveHashes(update, tenant, owner.Record, owner.Revision, IsRemoved);
            }

            bool IsRemoved(string hash) => TokenGrant.NameOf(tenant, hash) == name;
        }

        return await namedTokens.RemoveAsync(name, null, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the rights of a token; null if it is not valid. A linearizable read also confirms it.</summary>
    /// <param name="token">The token.</param>
    /// <param name="tenant">Tenant that the client wants to use; null for none.</param>
    /// <param name="isLocal">True to read this node's replica of the catalogue, which may miss the latest changes but needs no leader.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="UnavailableException">The meta group did not answer.</exception>
    public async Task<TokenGrant?> FindTokenAsync(string token, string? tenant, bool isLocal, CancellationToken cancellationToken)
    {
        var bytes = Encoding.UTF8.GetBytes(token);
        var askedAt = Confirmations.Now;
        var consistency = isLocal ? ReadConsistency.Stale : ReadConsistency.Linearizable;
        var named = catalogue.ReadAsync(TokenRecord.KeyOf(bytes), TokenRecord.Read, consistency, cancellationToken);
        var owner = tenant is not null && RaftKvOptions.IsName(tenant)
            ? await catalogue.ReadAsync(TenantRecord.KeyOf(tenant), TenantRecord.Read, consistency, cancellationToken).ConfigureAwait(false)
            : null;
        var entry = await named.ConfigureAwait(false);
        var grant = TokenGrant.Find(bytes, entry is { } found ? found.Bytes.Span : default, tenant, owner?.Record, WallTime.Of(catalogue.Executor));
        if (grant is not null && !isLocal)
            Confirmations.Add(grant, askedAt);
        return grant;
    }

    /// <summary>
    /// Returns the rights that an expired token had, for a message to its owner; null if it was never valid. Reads this node's replica of the
    /// catalogue.
    /// </summary>
    public async Task<TokenGrant?> FindExpiredTokenAsync(string token, CancellationToken cancellationToken)
    {
        var bytes = Encoding.UTF8.GetBytes(token);
        var entry = await catalogue.ReadAsync(TokenRecord.KeyOf(bytes), TokenRecord.Read, ReadConsistency.Stale, cancellationToken)
            .ConfigureAwait(false);
        return entry is null ? null : TokenGrant.FindExpired(bytes, entry.Bytes.Span, null, null, WallTime.Of(catalogue.Executor));
    }

    public bool HasExpired(TokenGrant grant) => grant.HasExpired(WallTime.Of(catalogue.Executor));

    /// <summary>Asks the meta group's leader for a token, and renews or removes its confirmation. Returns false without an answer.</summary>
    public async Task<bool> TryCheckAsync(TokenGrant grant, CancellationToken cancellationToken)
    {
        var askedAt = Confirmations.Now;
        try
        {
            if (await IsStoredAsync(grant, cancellationToken).ConfigureAwait(false))
                Confirmations.Add(grant, askedAt);
            else
                Confirmations.Remove(grant);
            return true;
        }
        catch (Exception e) when (e is RaftKvException or ObjectDisposedException)
        {
            return false;
        }
    }

    /// <summary>Adds a tenant's record without some tokens to an update. It leaves no note, because no data group knows tokens.</summary>
    private static void RemoveHashes(CatalogueUpdate update, string tenant, TenantRecord record, ulong revision, Predicate<string> isRemoved)
    {
        var key = TenantRecord.KeyOf(tenant);
        update.Require(key, revision).Put(key, (record with { TokenHashes = [.. record.TokenHashes.Where(hash => !isRemoved(hash))] }).Write());
    }

    /// <summary>Returns whether the catalogue still has a token. The read is linearizable: this node's replica can miss a revocation.</summary>
    private async Task<bool> IsStoredAsync(TokenGrant grant, CancellationToken cancellationToken)
    {
        if (grant.Key is { } own)
            return await catalogue.RevisionOfAsync(Encoding.UTF8.GetBytes(own), cancellationToken).ConfigureAwait(false) != 0;
        var owner = await catalogue.ReadAsync(TenantRecord.KeyOf(grant.Tenant!), TenantRecord.Read, cancellationToken).ConfigureAwait(false);
        return owner?.Record is { } record && record.Id == grant.TenantId && record.TokenHashes.Contains(grant.Hash);
    }

    private async Task<string> CreateUnnamedTokenAsync(string name, CancellationToken cancellationToken)
    {
        var token = GeneratedToken.Create();
        await records.ChangeAsync(
            TenantRules.CheckName(name),
            record =>
                record.TokenHashes.Count >= MaxTokens
                    ? throw new ArgumentException($"Tenant {name} has {MaxTokens} tokens, and no more are allowed: revoke them first.", nameof(name))
                    : record with { TokenHashes = [.. record.TokenHashes, TenantRecord.HashOf(Encoding.UTF8.GetBytes(token))] },
            cancellationToken).ConfigureAwait(false);
        return token;
    }

    /// <summary>Removes the tokens of both kinds with one entry of the catalogue.</summary>
    private async Task RemoveTokensAsync(string name, CancellationToken cancellationToken)
    {
        var pinned = new PinnedRecord(catalogue, TenantRules.CheckName(name));
        await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false);

        async Task PrepareAsync(CatalogueUpdate update)
        {
            var (tenant, revision) = await pinned.GetAsync(cancellationToken).ConfigureAwait(false);
            RemoveHashes(update, name, tenant, revision, static _ => true);
            await namedTokens.AddRemovalsAsync(update, tenant.Id, cancellationToken).ConfigureAwait(false);
        }
    }

    private static void CheckTokenName(string name)
    {
        if (name.Length is 0 or > MaxTokenNameLength || name != name.Trim() || !StrictText.IsValid(name) || PrintableText.Of(name) != name
            || name is "." or ".." || name.Contains(TokenGrant.HashMark, StringComparison.Ordinal))
            throw new ArgumentException(
                $"A token's name has 1 to {MaxTokenNameLength} printable characters, without {TokenGrant.HashMark} and without spaces at its ends.");
        if (ReservedTokenNames.Contains(name, StringComparer.OrdinalIgnoreCase))
            throw new ArgumentException($"The name '{name}' has a meaning in the audit log; choose another one.");
    }
}
