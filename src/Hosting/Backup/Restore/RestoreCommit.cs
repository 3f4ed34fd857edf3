using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>Writes the commit point of a restore. Thread-safe.</summary>
/// <remarks>
/// Invariant: the tenants of a restore appear together, by one entry of the catalogue, and only when their groups have all records:
/// <c>RestoreTests</c>.
/// </remarks>
internal sealed class RestoreCommit(Catalogue catalogue, TenantPartitions partitions, NamedTokens namedTokens, PendingChanges pending)
{
    /// <summary>Makes the restored tenants visible, all at once. Their groups serve their partitions already, except the default one.</summary>
    /// <param name="restore">The restore.</param>
    /// <param name="lastRevision">The new tenants' revisions are above it.</param>
    /// <param name="activateDefault">Encoded command that activates the default tenant; null if it is not restored.</param>
    /// <param name="cancellationToken">Ends the wait. The restore may be committed then.</param>
    /// <exception cref="TenantExistsException">A node of an earlier version has created a tenant meanwhile.</exception>
    /// <exception cref="RestoreException">The restore was ended because nothing was heard of it.</exception>
    /// <returns>Names of the tokens that were left out, because their names or texts are in use in this cluster.</returns>
    public async Task<IReadOnlyList<string>> CommitRestoreAsync(
        BegunRestore restore, ulong lastRevision, byte[]? activateDefault, CancellationToken cancellationToken)
    {
        var note = restore.Note with
        {
            IsCommitted = true,
            ActivateDefault = activateDefault,
            Order = restore.Note.Replaced is null ? 0 : restore.Order,
        };
        IReadOnlyList<string> leftOut = [];
        var created = restore.Tenants.Where(t => t.Replaced is null && (!t.IsDefault || t.HasSettings)).ToList();
        await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false);
        return leftOut;

        async Task PrepareAsync(CatalogueUpdate update)
        {
            if (created.Find(t => !t.IsDefault && update.FollowsConflictOn(TenantRecord.KeyOf(t.Name))) is { } taken)
                throw new TenantExistsException(taken.Tenant);
            foreach (var tenant in update.FollowsConflict ? restore.Tenants : [])
                await pending.FinishDropAsync(tenant.Name, cancellationToken).ConfigureAwait(false);
            // A renewal without an answer can have changed the record, and an attempt to commit, too.
            if (await catalogue.ReadAsync(note.Key, RestoreRecord.Read, cancellationToken).ConfigureAwait(false) is not { } entry
                || entry.Record is { IsCancelled: true } or { IsCommitted: true })
            {
                if (await IsCommittedAsync(restore, cancellationToken).ConfigureAwait(false))
                    return;
                throw new RestoreException("The cluster has ended the restore, because it did not hear of it in time.");
            }

            // A tenant with one of these names may have been dropped meanwhile.
            var last = await partitions.ReadLastRevisionAsync(cancellationToken).ConfigureAwait(false);
            if (last.Value > lastRevision)
                throw new RestoreException("Too many writes of a tenant that was dropped happened during the last step. Repeat the restore.");
            update.Require(note.Key, entry.Revision).Require(CatalogueKeys.LastRevision, last.Revision);
            foreach (var tenant in created)
            {
                var key = TenantRecord.KeyOf(tenant.Name);
                var present = tenant.IsDefault ? await catalogue.RevisionOfAsync(key, cancellationToken).ConfigureAwait(false) : 0;
                update.Require(key, present).Require(TenantChange.KeyOfDrop(tenant.Name), 0);
            }

            update.Put(note.Key, note.Write()).RetryIfOutcomeIsUnknown();
            if (activateDefault is not null)
                update.Put(CatalogueKeys.DefaultRestoreOf(note.Partitions.First(p => p.Number == 0).Group), restore.Order);
            if (restore.Ancestor is { } ancestor)
                update.Put((byte[])[.. CatalogueKeys.AncestorPrefix, .. Encoding.UTF8.GetBytes(ancestor)], "");
            // Only a copy under another name has no origin.
            foreach (var copy in created.Where(t => t is { IsDefault: false, Database: 0, Record.Origin: null }))
                await catalogue.ClearKeyRingAsync(update, copy.Name, cancellationToken).ConfigureAwait(false);
            // A replaced tenant keeps its record, and gains the tokens. Its origin follows its data: to a namesake's, and back again.
            foreach (var tenant in restore.Tenants.Where(t => t is { Replaced: not null, Database: 0 }))
            {
                var hasOtherOrigin = tenant.Replaced!.Origin is { } recorded
                    ? recorded != tenant.Record.Origin : restore.IsInitial || restore.Namesakes.Names.Contains(tenant.Tenant);
                var origin = hasOtherOrigin ? tenant.Record.Origin : null;
                var isTakeover = origin is not null || tenant is { IsDefault: false, Record.Origin: null }
                    || tenant.Record.Takeovers != tenant.Replaced.Takeovers;
                if (!isTakeover && tenant.Record.TokenHashes.Count == 0)
                    continue;
                var (present, revision) = await catalogue.GetTenantAsync(tenant.Name, cancellationToken).ConfigureAwait(false);
                present = present with
                {
                    TokenHashes = [.. present.TokenHashes.Union(tenant.Record.TokenHashes)],
                    Origin = origin ?? present.Origin,
                    Takeovers = present.Takeovers + (isTakeover ? 1 : 0),
                };
                var key = TenantRecord.KeyOf(tenant.Name);
                update.Require(key, revision).Put(key, present.Write());
            }

            // The names of tokens are unique in the cluster.
            (var tokens, leftOut) = await ChooseTokensAsync(restore, cancellationToken).ConfigureAwait(false);
            foreach (var token in tokens)
                update.Require(TokenRecord.NameKeyOf(token.Record.Name), 0).Require(TokenRecord.KeyOfHash(token.Hash), 0);
            if (restore.IsInitial)
            {
                if (await catalogue.RevisionOfAsync(CatalogueKeys.InitialRestore, cancellationToken).ConfigureAwait(false) != 0)
                    throw new RestoreException("Another node has restored the cluster meanwhile.");
                update.Require(CatalogueKeys.InitialRestore, 0).Put(CatalogueKeys.InitialRestore, 1);
            }

            foreach (var (hash, record) in tokens)
                update.Put(TokenRecord.KeyOfHash(hash), record.Write()).Put(TokenRecord.NameKeyOf(record.Name), Encoding.UTF8.GetBytes(hash));
            foreach (var tenant in created)
            {
                update.Put(TenantRecord.KeyOf(tenant.Name), tenant.Record.Write());
                TenantRecords.SetShare(update, tenant.Name, tenant.Record);
                if (tenant.Record.TargetPartitionCount > 0)
                    update.Put(CatalogueKeys.GrowingOf(tenant.Record.Id), Encoding.UTF8.GetBytes(tenant.Name));
            }
        }
    }

    /// <summary>True if the catalogue shows that an attempt whose outcome was not known has committed the restore.</summary>
    private async Task<bool> IsCommittedAsync(BegunRestore restore, CancellationToken cancellationToken)
    {
        if (await catalogue.ReadAsync(restore.Note.Key, RestoreRecord.Read, cancellationToken).ConfigureAwait(false) is { } entry)
            return entry.Record.IsCommitted;
        // The leader of the meta group has completed the restore and removed its record.
        return restore.Tenants.FirstOrDefault(t => t is { IsDefault: false, Replaced: null }) is { } tenant
            && await catalogue.FindTenantAsync(tenant.Name, cancellationToken).ConfigureAwait(false) is { } record && record.Id == tenant.Record.Id;
    }

    /// <summary>Returns the tokens of the new tenants, and the names of those whose name or text another token has.</summary>
    private async Task<(List<HashedToken> Tokens, List<string> LeftOut)> ChooseTokensAsync(BegunRestore restore, CancellationToken cancellationToken)
    {
        var (tokens, leftOut) = (new List<HashedToken>(), new List<string>());
        var wanted = restore.Tenants.SelectMany(tenant => tenant.Tokens.Select(t =>
            new HashedToken(t.Hash, t.Record with { Tenant = tenant.Tenant, TenantId = tenant.Owner }))).ToList();
        if (wanted.Count == 0)
            return (tokens, leftOut);
        var present = (await namedTokens.ListHashedAsync(cancellationToken).ConfigureAwait(false)).ToDictionary(t => t.Hash, t => t.Record);
        var names = present.Values.Select(r => r.Name).ToHashSet(StringComparer.Ordinal);
        foreach (var token in wanted)
        {
            // An earlier attempt whose outcome was not known may have written the token.
            if (present.TryGetValue(token.Hash, out var known) && (known.Tenant, known.TenantId) == (token.Record.Tenant, token.Record.TenantId))
                continue;
            if (known is null && !names.Contains(token.Record.Name))
                tokens.Add(token);
            else
                leftOut.Add(token.Record.Name);
        }

        return (tokens, leftOut);
    }
}
