using System.Globalization;
using System.Runtime.ExceptionServices;
using System.Security.Cryptography;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;
using RestoreException = RaftKv.Hosting.Backup.RestoreException;

namespace RaftKv.Hosting.Tenants;

/// <content>Tenants that a restore creates with all their keys.</content>
/// <remarks>
/// Invariant: the tenants of a restore appear together, by one entry of the catalogue, and only when their groups have all records:
/// <c>RestoreTests</c>.
/// Invariant: a restore that fails, wherever it stops, leaves no tenant, no key and no partition that a group serves:
/// <c>RestoreTests</c>.
/// </remarks>
public sealed partial class TenantDirectory
{
    private const string OnRequest = "with --replace (RestoreOptions.Replace)";

    /// <summary>
    /// Returns the number by which backups know this cluster. The first call draws it. Nodes that found a cluster again, with the same names and
    /// addresses, use the same number among themselves, but a restore must tell the new cluster from the lost one.
    /// </summary>
    /// <exception cref="UnavailableException">The meta group has no leader.</exception>
    internal async Task<ulong> FindBackupClusterAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            if (await _catalogue.GetAsync(CatalogueKeys.BackupCluster, cancellationToken: cancellationToken).ConfigureAwait(false) is { } known)
                return ulong.Parse(known.Text, CultureInfo.InvariantCulture);
            var number = BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(sizeof(ulong)));
            try
            {
                await _catalogue.PutAsync(
                    CatalogueKeys.BackupCluster, Encoding.UTF8.GetBytes(number.ToString(CultureInfo.InvariantCulture)),
                    new WriteOptions { Condition = WriteCondition.IfAbsent }, cancellationToken).ConfigureAwait(false);
            }
            catch (OutcomeUnknownException)
            {
                // The next read finds out.
            }
        }
    }

    /// <summary>
    /// Records a restore, which takes the names of its tenants, and reserves their partitions. Then drops the databases of the default tenant,
    /// if that is restored: they are empty.
    /// </summary>
    /// <exception cref="TenantExistsException">A tenant exists.</exception>
    /// <exception cref="RestoreException">The default tenant has keys, or another restore creates one of the tenants.</exception>
    internal async Task<BegunRestore> BeginRestoreAsync(IReadOnlyList<RestoredTenant> tenants, CancellationToken cancellationToken)
    {
        var names = tenants.Select(t => t.Tenant).Distinct(StringComparer.Ordinal).ToList();
        var created = tenants.Where(t => t.Replaced is null).Select(t => t.Tenant).Distinct(StringComparer.Ordinal).ToList();
        // A restore of the default tenant alone also needs a number, its own.
        var count = Math.Max(1, tenants.Sum(t => t.IsDefault ? 0 : (t.Replaced ?? t.Record).Partitions.Count));
        var (first, restore) = (0u, default(BegunRestore));
        while (restore is null)
        {
            // Each restore begins with a write of this record. Of two that begin at the same time, one therefore has to look again, and finds
            // the other. Otherwise the end of one could remove the keys of the default tenant that the other has restored.
            var turn = (await _catalogue.GetAsync(LastRestore, cancellationToken: cancellationToken).ConfigureAwait(false))?.Revision ?? 0;
            await CheckNoOtherRestoreAsync(names, first, cancellationToken).ConfigureAwait(false);
            foreach (var some in created.Chunk(DescriptionsAtATime))
                await Task.WhenAll(some.Select(name => CheckCanRestoreAsync(name, cancellationToken))).ConfigureAwait(false);
            if (first == 0)
                first = await ReservePartitionNumbersAsync(count, cancellationToken).ConfigureAwait(false);
            // A partition in a group that is being removed would be lost.
            var (ring, groups) = await CurrentRingAsync(cancellationToken).ConfigureAwait(false);
            var placed = Place(tenants, first, ring.GroupOf);
            var replaced = placed.SelectMany(t => (t.Replaced?.Partitions ?? [])
                .Zip(t.Record.Partitions, static (present, twin) => new ReplacedPartition(present.Group, present.Number, twin.Number))).ToList();
            var note = new RestoreRecord(first, names, [.. placed.SelectMany(t => t.Record.Partitions)])
            {
                Replaced = replaced.Count > 0 ? replaced : null,
            };
            using var batch = _catalogue.CreateBatch().Require(note.Key, 0).Require(LastRestore, turn).Require(CatalogueKeys.Groups, groups);
            foreach (var name in created.Where(n => n != TenantRecord.Default))
                batch.Require(TenantRecord.KeyOf(name), 0);
            batch.Put(LastRestore, Encoding.UTF8.GetBytes(first.ToString(CultureInfo.InvariantCulture))).Put(note.Key, note.Write());
            var revision = 0UL;
            try
            {
                var outcome = await _catalogue.BatchAsync(batch, cancellationToken: cancellationToken).ConfigureAwait(false);
                revision = outcome.Succeeded ? outcome.Revision : 0;
            }
            catch (OutcomeUnknownException)
            {
                // The record shows the outcome.
            }

            if (revision == 0)
                revision = (await _catalogue.GetAsync(note.Key, cancellationToken: cancellationToken).ConfigureAwait(false))?.Revision ?? 0;
            if (revision != 0)
                restore = new BegunRestore(note, revision, placed, ring.Groups.Count);
        }

        try
        {
            await CheckAtRestAsync(restore.Tenants, cancellationToken).ConfigureAwait(false);
            if (created.Contains(TenantRecord.Default))
                await DropEmptyDatabasesAsync(restore, cancellationToken).ConfigureAwait(false);
            return restore;
        }
        catch
        {
            try
            {
                await EndRestoreAsync(restore.Note.Key, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception e) when (e is RaftKvException or OperationCanceledException)
            {
                // The leader of the meta group ends it.
            }

            throw;
        }
    }

    /// <summary>Tells the leader of the meta group that a restore continues. Returns the new revision of its record; 0 if it was ended.</summary>
    internal async Task<ulong> RenewRestoreAsync(RestoreRecord note, ulong revision, CancellationToken cancellationToken)
    {
        var renewed = await _catalogue.CompareAndSetAsync(
            note.Key, revision, note.Write(), cancellationToken: cancellationToken).ConfigureAwait(false);
        if (renewed.Succeeded)
            return renewed.Revision;
        // An earlier renewal whose outcome was not known has succeeded, or the restore was ended.
        return await _catalogue.GetAsync(note.Key, cancellationToken: cancellationToken).ConfigureAwait(false) is { } entry
            && !entry.Read(RestoreRecord.Read).IsCancelled ? entry.Revision : 0;
    }

    /// <summary>
    /// Returns the greatest revision that the cluster has given to any tenant, dropped ones included. A group without a leader answers with
    /// the state of this node's replica.
    /// </summary>
    internal async Task<ulong> FindLastRevisionAsync(CancellationToken cancellationToken)
    {
        var routes = new List<PartitionRoute> { PartitionRoute.Default };
        await foreach (var entry in _catalogue.ScanAsync(TenantPrefix, cancellationToken: cancellationToken).ConfigureAwait(false))
            routes.AddRange(entry.Entry.Read(TenantRecord.Read).Partitions.Select(p => p.Route));
        var last = 0UL;
        foreach (var some in routes.Chunk(DescriptionsAtATime))
            last = Math.Max(last, (await Task.WhenAll(some.Select(RevisionOfAsync)).ConfigureAwait(false)).Max());
        // Read this last, so that it includes tenants that were dropped meanwhile.
        return Math.Max(last, (await ReadLastRevisionAsync(cancellationToken).ConfigureAwait(false)).Value);

        async Task<ulong> RevisionOfAsync(PartitionRoute route)
        {
            try
            {
                return (await SendAsync(route, OperationKind.Read, UsageCommand.Encode, cancellationToken).ConfigureAwait(false)).Revision;
            }
            catch (UnavailableException)
            {
                return (await SendAsync(route, OperationKind.StaleRead, UsageCommand.Encode, cancellationToken).ConfigureAwait(false)).Revision;
            }
        }
    }

    /// <summary>Makes the restored tenants visible, all at once. Their groups serve their partitions already, except the default one.</summary>
    /// <param name="restore">The restore.</param>
    /// <param name="lastRevision">The new tenants' revisions are above it.</param>
    /// <param name="activateDefault">Encoded command that activates the default tenant; null if it is not restored.</param>
    /// <param name="cancellationToken">Ends the wait. The restore may be committed then.</param>
    /// <exception cref="TenantExistsException">A node of an earlier version has created a tenant meanwhile.</exception>
    /// <exception cref="RestoreException">The restore was ended because nothing was heard of it.</exception>
    /// <returns>Names of the tokens that were left out, because their names or texts are in use in this cluster.</returns>
    internal async Task<IReadOnlyList<string>> CommitRestoreAsync(
        BegunRestore restore, ulong lastRevision, byte[]? activateDefault, CancellationToken cancellationToken)
    {
        var note = restore.Note with
        {
            IsCommitted = true,
            ActivateDefault = activateDefault,
            Order = restore.Note.Replaced is null ? 0 : restore.Order,
        };
        IReadOnlyList<string> leftOut = [];
        while (true)
        {
            // A renewal without an answer can have changed the record, and an attempt to commit, too.
            if (await _catalogue.GetAsync(note.Key, cancellationToken: cancellationToken).ConfigureAwait(false) is not { } entry
                || entry.Read(RestoreRecord.Read) is { IsCancelled: true } or { IsCommitted: true })
            {
                return await IsCommittedAsync(restore, cancellationToken).ConfigureAwait(false)
                    ? leftOut : throw new RestoreException("The cluster has ended the restore, because it did not hear of it in time.");
            }

            // A tenant with one of these names may have been dropped meanwhile.
            var last = await ReadLastRevisionAsync(cancellationToken).ConfigureAwait(false);
            if (last.Value > lastRevision)
                throw new RestoreException("Too many writes of a tenant that was dropped happened during the last step. Repeat the restore.");
            using var batch = _catalogue.CreateBatch().Require(note.Key, entry.Revision).Require(LastRevision, last.Revision);
            // The tenant whose existence each condition excludes; null for other conditions.
            var excluded = new List<string?> { null, null };
            var created = restore.Tenants.Where(t => t.Replaced is null && (!t.IsDefault || t.HasSettings)).ToList();
            foreach (var tenant in created)
            {
                var key = TenantRecord.KeyOf(tenant.Name);
                var present = tenant.IsDefault ? await _catalogue.GetAsync(key, cancellationToken: cancellationToken).ConfigureAwait(false) : null;
                batch.Require(key, present?.Revision ?? 0).Require(TenantChange.KeyOfDrop(tenant.Name), 0);
                excluded.AddRange([tenant.IsDefault ? null : tenant.Tenant, null]);
            }

            // A replaced tenant keeps its record, and gains the tokens.
            var changed = new List<(byte[] Key, TenantRecord Record)>();
            foreach (var tenant in restore.Tenants.Where(t => t is { Replaced: not null, Database: 0, Record.TokenHashes.Count: > 0 }))
            {
                var (present, revision) = await FindAsync(tenant.Name, cancellationToken).ConfigureAwait(false);
                present = present with { TokenHashes = [.. present.TokenHashes.Union(tenant.Record.TokenHashes)] };
                changed.Add((TenantRecord.KeyOf(tenant.Name), present));
                batch.Require(changed[^1].Key, revision);
                excluded.Add(null);
            }

            // The names of tokens are unique in the cluster.
            (var tokens, leftOut) = await ChooseTokensAsync(restore, cancellationToken).ConfigureAwait(false);
            foreach (var token in tokens)
            {
                batch.Require(TokenRecord.NameKeyOf(token.Record.Name), 0).Require(TokenRecord.KeyOfHash(token.Hash), 0);
                excluded.AddRange([null, null]);
            }

            if (restore.IsInitial)
            {
                if (await _catalogue.GetAsync(CatalogueKeys.InitialRestore, cancellationToken: cancellationToken).ConfigureAwait(false) is not null)
                    throw new RestoreException("Another node has restored the cluster meanwhile.");
                batch.Require(CatalogueKeys.InitialRestore, 0).Put(CatalogueKeys.InitialRestore, "1"u8.ToArray());
                excluded.Add(null);
            }

            batch.Put(note.Key, note.Write());
            foreach (var (key, record) in changed)
                batch.Put(key, record.Write());
            foreach (var (hash, record) in tokens)
                batch.Put(TokenRecord.KeyOfHash(hash), record.Write()).Put(TokenRecord.NameKeyOf(record.Name), Encoding.UTF8.GetBytes(hash));
            foreach (var tenant in created)
            {
                batch.Put(TenantRecord.KeyOf(tenant.Name), tenant.Record.Write());
                SetShare(batch, tenant.Name, tenant.Record);
                if (tenant.Record.TargetPartitionCount > 0)
                    batch.Put(KeyOf(GrowingPrefix, tenant.Record.Id), Encoding.UTF8.GetBytes(tenant.Name));
            }

            BatchOutcome outcome;
            try
            {
                outcome = await _catalogue.BatchAsync(batch, cancellationToken: cancellationToken).ConfigureAwait(false);
            }
            catch (OutcomeUnknownException)
            {
                // The next attempt finds out.
                continue;
            }

            if (outcome.Succeeded)
                return leftOut;
            if (excluded[outcome.FailedCondition] is { } taken)
                throw new TenantExistsException(taken);
            await FinishDropsAsync(restore, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Ends a restore: completes it if it is committed, else removes everything that it has written. Any node can call it, also again.
    /// </summary>
    /// <returns>True if the restore was committed, false if it was not; null if another node has ended it before.</returns>
    internal async Task<bool?> EndRestoreAsync(ReadOnlyMemory<byte> key, CancellationToken cancellationToken)
    {
        var isCommitted = default(bool?);
        while (await _catalogue.GetAsync(key, cancellationToken: cancellationToken).ConfigureAwait(false) is { } entry)
        {
            var (note, revision) = (entry.Read(RestoreRecord.Read), entry.Revision);
            if (note is { IsCancelled: false, IsCommitted: false })
            {
                // From now on, the restoring node cannot commit.
                Sometimes.Reached(Sometimes.RestoreCancelled);
                await _catalogue.CompareAndSetAsync(
                    key, revision, (note with { IsCancelled = true }).Write(), cancellationToken: cancellationToken).ConfigureAwait(false);
                continue;
            }

            isCommitted = note.IsCommitted;
            if (note.IsCancelled)
                await RemoveRestoredAsync(note, revision, cancellationToken).ConfigureAwait(false);
            else if (note.ActivateDefault is { } activate)
                await SendChangeAsync(PartitionRoute.Default, command => command.Write(activate), cancellationToken).ConfigureAwait(false);
            if (note.IsSwitching)
                await ReplaceAsync(note.Replaced!, note.Order, cancellationToken).ConfigureAwait(false);
            await _catalogue.CompareAndDeleteAsync(key, revision, cancellationToken: cancellationToken).ConfigureAwait(false);
        }

        return isCommitted;
    }

    /// <summary>Returns the records of all restores, with their revisions.</summary>
    internal async Task<List<(RestoreRecord Note, ulong Revision)>> ListRestoresAsync(
        ReadConsistency consistency, CancellationToken cancellationToken)
    {
        var notes = new List<(RestoreRecord, ulong)>();
        await foreach (
            var entry in _catalogue.ScanAsync(
                RestoreRecord.Prefix, new ScanOptions { Consistency = consistency }, cancellationToken).ConfigureAwait(false))
            notes.Add((entry.Entry.Read(RestoreRecord.Read), entry.Entry.Revision));
        return notes;
    }

    private static List<RestoredTenant> Place(IReadOnlyList<RestoredTenant> tenants, uint first, Func<uint, uint> groupOf)
    {
        var next = first;
        var owners = new Dictionary<string, uint>(StringComparer.Ordinal);
        // The names of databases contain the id of their tenant.
        return [.. tenants.OrderBy(t => t.Database != 0).Select(PlaceOne)];

        RestoredTenant PlaceOne(RestoredTenant tenant)
        {
            if (tenant.Replaced is { } present)
            {
                List<TenantPartition> twins = [.. present.Partitions.Select(p => new TenantPartition(next++, p.Group, p.Divisions))];
                return tenant with { Record = tenant.Record with { InitialPartitionCount = present.InitialPartitionCount, Partitions = twins } };
            }

            var id = tenant.IsDefault ? 0 : next;
            if (tenant.Database == 0)
                owners[tenant.Tenant] = id;
            List<TenantPartition> partitions = tenant.IsDefault
                ? [new TenantPartition(0, PartitionRoute.Default.Group)]
                : [.. Enumerable.Range(0, tenant.Record.Partitions.Count).Select(i => new TenantPartition(id + (uint)i, groupOf(id + (uint)i)))];
            next += tenant.IsDefault ? 0 : (uint)partitions.Count;
            return tenant with
            {
                Owner = owners[tenant.Tenant],
                Record = tenant.Record with { Id = id, InitialPartitionCount = partitions.Count, Partitions = partitions },
            };
        }
    }

    private async Task CheckNoOtherRestoreAsync(IReadOnlyList<string> names, uint own, CancellationToken cancellationToken)
    {
        foreach (var (other, _) in await ListRestoresAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false))
        {
            if (!other.IsCancelled && other.Id != own && other.Tenants.Intersect(names).FirstOrDefault() is { } name)
                throw new RestoreException($"Another restore is creating tenant {name}. Wait until it has ended.");
        }
    }

    private async Task CheckCanRestoreAsync(string name, CancellationToken cancellationToken, uint restore = 0)
    {
        if (name != TenantRecord.Default)
        {
            if (await FindRecordAsync(name, cancellationToken).ConfigureAwait(false) is not null)
                throw new TenantExistsException(name, $"A restore replaces it only {OnRequest}.");
            return;
        }

        var keys = (await SendAsync(PartitionRoute.Default, OperationKind.Read, UsageCommand.Encode, cancellationToken).ConfigureAwait(false)).Keys;
        var example = "";
        // A new cluster gets its level within seconds, and the import waits for that.
        if (keys > 0 && _executor.FeatureLevel is FeatureLevel.First or >= 4)
        {
            var (status, key) = await PendingOperation<(ResultStatus, string)>.SendAsync(
                _executor, PartitionRoute.Default, OperationKind.Read, _timeout, FindApplicationKeyCommand.Encode, ReadKey, cancellationToken)
                .ConfigureAwait(false);
            (keys, example) = (status == ResultStatus.NotFound ? 0 : keys, status == ResultStatus.Ok ? $", such as '{key}'" : "");
        }

        await foreach (var database in ListDatabasesAsync(0, ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false))
        {
            if (await FindRecordAsync(database.Name, cancellationToken).ConfigureAwait(false) is { } record)
                keys += (await UsageOfAsync(record, cancellationToken).ConfigureAwait(false)).Keys;
        }

        if (keys == 0)
            return;
        if ((await ListRestoresAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false)).Exists(r =>
                r.Note.Id != restore && r.Note.Tenants.Contains(name)))
            throw new RestoreException(
                "Another restore of the default tenant is under way, or was interrupted and is being removed. Repeat the command in half a minute.");
        throw new RestoreException(
            $"The default tenant has {keys} {(keys == 1 ? "key" : "keys")}{example}, and a restore replaces them only {OnRequest}. "
            + "You can also remove them first (FLUSHALL), or restore the tenant under another name.");

        static (ResultStatus, string) ReadKey(PendingOperation<(ResultStatus, string)> operation)
        {
            TenantChecks.ThrowUnlessCompleted(operation);
            var result = new CommandResult(operation.Result.Span);
            return (result.Status, PrintableText.OfKey(result.Body));
        }
    }

    /// <summary>
    /// Drops the databases of the default tenant. The restored ones take their places, and an empty one appears again with its first key. No
    /// client can create one now, but it can write to those that exist. So each is dropped only after its groups have taken it out of service,
    /// which they do only while it is empty.
    /// </summary>
    /// <exception cref="RestoreException">One of them has keys.</exception>
    private async Task DropEmptyDatabasesAsync(BegunRestore restore, CancellationToken cancellationToken)
    {
        foreach (var name in await ListDefaultDatabasesAsync(cancellationToken).ConfigureAwait(false))
            await DropEmptyDatabaseAsync(name, restore, cancellationToken).ConfigureAwait(false);
    }

    private async Task DropEmptyDatabaseAsync(string name, BegunRestore restore, CancellationToken cancellationToken)
    {
        while (await _catalogue.GetAsync(TenantRecord.KeyOf(name), cancellationToken: cancellationToken).ConfigureAwait(false) is { } entry)
        {
            // A change of the record since the restore has begun can still reach the groups, which then serve the database again.
            if (entry.Revision > restore.Order
                || !await TryTakeOutOfServiceAsync(name, entry.Read(TenantRecord.Read), restore.Order, cancellationToken).ConfigureAwait(false))
            {
                await CheckCanRestoreAsync(TenantRecord.Default, cancellationToken, restore.Note.Id).ConfigureAwait(false);
                throw new UnavailableException(
                    $"Database {name.Split(':')[2]} of the default tenant is empty and cannot be replaced now: a transaction writes to it, it moves "
                    + "to another group, or an earlier restore is being removed.");
            }

            if (await TryRemoveRecordAsync(name, entry, restore, cancellationToken).ConfigureAwait(false))
                return;
            if ((await _catalogue.GetAsync(restore.Note.Key, cancellationToken: cancellationToken).ConfigureAwait(false))?.Revision != restore.Order)
                throw new RestoreException("The cluster has ended the restore, because it did not hear of it in time.");
        }
    }

    /// <summary>Makes the groups refuse writes to a database. Returns false if it is not empty, or a group does not have its partition.</summary>
    private async Task<bool> TryTakeOutOfServiceAsync(string name, TenantRecord database, ulong order, CancellationToken cancellationToken)
    {
        if (_executor.FeatureLevel >= 3)
        {
            var answers = await SendToAllAsync(
                OperationKind.Write, command => BeginImportCommand.Encode(command, BeginImportCommand.Backup, order, order, 0)).ConfigureAwait(false);
            return answers.All(a => a.Status == ResultStatus.Ok);
        }

        // These groups import no partition that they serve, so a quota of one byte keeps the keys out. The count waits for transactions.
        var isSet = await SetAsync(database with { MaxBytes = 1 }, order, cancellationToken).ConfigureAwait(false);
        // The quota creates a partition again that a later restore has dropped meanwhile.
        if ((await FindRecordAsync(name, cancellationToken).ConfigureAwait(false))?.Id != database.Id)
            await RemoveAsync(TenantChange.Of(name, database), cancellationToken).ConfigureAwait(false);
        return isSet && (await SendToAllAsync(OperationKind.Read, CountCommand.Encode).ConfigureAwait(false))
            .All(a => a is { Status: ResultStatus.Ok, Keys: 0 });

        Task<Answer[]> SendToAllAsync(OperationKind kind, Action<PooledBuffer> encode) =>
            Task.WhenAll(database.Partitions.Select(p => SendAsync(p.Route, kind, encode, cancellationToken)));
    }

    /// <summary>Returns why a tenant cannot be created or reshaped while it is restored; null if it is not.</summary>
    private async Task<string?> DescribeRestoreAsync(string tenant, ReadConsistency consistency, CancellationToken cancellationToken) =>
        (await ListRestoresAsync(consistency, cancellationToken).ConfigureAwait(false)).Exists(r =>
            r.Note is { IsCancelled: false, IsCommitted: false } or { IsSwitching: true } && r.Note.Tenants.Contains(tenant))
            ? $"{(tenant == TenantRecord.Default ? "the default tenant" : $"tenant {tenant}")} is being restored from a backup; "
                + "try again when that has ended"
            : null;

    /// <summary>Returns the reason for requests that find no tenant. It does not fail, because the requests wait for the result.</summary>
    private async Task<(string Reason, bool HasNoTenant)?> DescribeMissingAsync(string tenant)
    {
        try
        {
            if (await DescribeRestoreAsync(tenant, ReadConsistency.Stale, default).ConfigureAwait(false) is { } reason)
                return (reason, false);
        }
        catch (RaftKvException)
        {
            // The catalogue has answered that the tenant does not exist.
        }

        return ($"there is no tenant {tenant}", true);
    }

    /// <summary>Returns the revision of the record that every later restore changes.</summary>
    /// <exception cref="UnavailableException">The tenant is being restored.</exception>
    private async Task<ulong> CheckNotRestoredAsync(string tenant, CancellationToken cancellationToken)
    {
        var (reason, revision) = await FindRestoreAsync(tenant, cancellationToken).ConfigureAwait(false);
        return reason is null ? revision : throw Refusal(reason);
    }

    /// <summary>Like <see cref="CheckNotRestoredAsync"/>, with the reason in place of the exception. Takes the name of a database too.</summary>
    private async Task<(string? Reason, ulong Revision)> FindRestoreAsync(string name, CancellationToken cancellationToken) =>
        await _catalogue.GetAsync(LastRestore, cancellationToken: cancellationToken).ConfigureAwait(false) is { } last
            ? (await DescribeRestoreAsync(TenantDatabase.TenantOf(name), ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false),
                last.Revision)
            : default;

    private static UnavailableException Refusal(string reason) => new($"{char.ToUpperInvariant(reason[0])}{reason[1..]}.");

    /// <summary>True if the catalogue shows that an attempt whose outcome was not known has committed the restore.</summary>
    private async Task<bool> IsCommittedAsync(BegunRestore restore, CancellationToken cancellationToken)
    {
        if (await _catalogue.GetAsync(restore.Note.Key, cancellationToken: cancellationToken).ConfigureAwait(false) is { } entry)
            return entry.Read(RestoreRecord.Read).IsCommitted;
        // The leader of the meta group has completed the restore and removed its record.
        return restore.Tenants.FirstOrDefault(t => t is { IsDefault: false, Replaced: null }) is { } tenant
            && await FindRecordAsync(tenant.Name, cancellationToken).ConfigureAwait(false) is { } record && record.Id == tenant.Record.Id;
    }

    /// <summary>Returns the tokens of the new tenants, and the names of those whose name or text another token has.</summary>
    private async Task<(List<HashedToken> Tokens, List<string> LeftOut)> ChooseTokensAsync(BegunRestore restore, CancellationToken cancellationToken)
    {
        var (tokens, leftOut) = (new List<HashedToken>(), new List<string>());
        var wanted = restore.Tenants.SelectMany(tenant => tenant.Tokens.Select(t =>
            new HashedToken(t.Hash, t.Record with { Tenant = tenant.Tenant, TenantId = tenant.Owner }))).ToList();
        if (wanted.Count == 0)
            return (tokens, leftOut);
        var present = (await ListHashedTokensAsync(cancellationToken).ConfigureAwait(false)).ToDictionary(t => t.Hash, t => t.Record);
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

    private async Task FinishDropsAsync(BegunRestore restore, CancellationToken cancellationToken)
    {
        foreach (var tenant in restore.Tenants)
        {
            var key = TenantChange.KeyOfDrop(tenant.Name);
            if (await _catalogue.GetAsync(key, cancellationToken: cancellationToken).ConfigureAwait(false) is { } dropped)
                await FinishAsync(dropped.Read(TenantChange.Read), cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task RemoveRestoredAsync(RestoreRecord note, ulong order, CancellationToken cancellationToken)
    {
        ExceptionDispatchInfo? failure = null;
        foreach (var some in note.Partitions.Select(p => p.Route).Chunk(DescriptionsAtATime))
        {
            try
            {
                var created = some.Where(route => route.Partition != 0).ToList();
                if (created.Count > 0)
                    await RemoveAsync(created, [], cancellationToken).ConfigureAwait(false);
                // With an order, the group remembers that the import has ended. A late command does not begin it again.
                await Task.WhenAll(some.Select(route =>
                    SendChangeAsync(route, command => DropPartitionCommand.Encode(command, order), cancellationToken))).ConfigureAwait(false);
            }
            catch (RaftKvException e)
            {
                // A group without a leader does not delay the others.
                failure = ExceptionDispatchInfo.Capture(e);
            }
        }

        var databases = note.Tenants.Contains(TenantRecord.Default) ? await ListDefaultDatabasesAsync(cancellationToken).ConfigureAwait(false) : [];
        foreach (var name in databases)
        {
            try
            {
                // The restore may have taken the database out of service. A later revision of its record tells the groups to serve it again.
                await ChangeAsync(name, static record => record, cancellationToken).ConfigureAwait(false);
            }
            catch (UnknownTenantException)
            {
                // It was dropped.
            }
            catch (RaftKvException e)
            {
                failure = ExceptionDispatchInfo.Capture(e);
            }
        }

        failure?.Throw();
    }

    /// <summary>Returns the names of the default tenant's databases, except for database 0.</summary>
    private async Task<List<string>> ListDefaultDatabasesAsync(CancellationToken cancellationToken) =>
        await ListDatabasesAsync(0, ReadConsistency.Linearizable, cancellationToken)
            .Select(database => database.Name).ToListAsync(cancellationToken).ConfigureAwait(false);
}
