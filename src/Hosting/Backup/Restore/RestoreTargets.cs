using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>Checks that a restore can create a tenant, and clears empty databases out of its way. Thread-safe.</summary>
internal sealed class RestoreTargets(Catalogue catalogue, GroupRequests requests, TenantPartitions partitions, TenantRecords records)
{
    private const string OnRequest = "with --replace (RestoreOptions.Replace)";

    public async Task CheckNoOtherRestoreAsync(IReadOnlyList<string> names, uint own, CancellationToken cancellationToken)
    {
        foreach (var (other, _) in await catalogue.ListRestoresAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false))
        {
            if (!other.IsCancelled && other.Id != own && other.Tenants.Intersect(names).FirstOrDefault() is { } name)
                throw new RestoreException($"Another restore is creating tenant {name}. Wait until it has ended.");
        }
    }

    /// <summary>Checks that the present groups of a tenant can receive its restored records.</summary>
    public void CheckNotLost(string name, IEnumerable<uint> groups)
    {
        if (groups.FirstOrDefault(requests.IsGivenUp) is > 0 and var lost)
            throw new RestoreException($"Tenant {name} has a partition in group {lost}, which was given up. A restore replaces it {OnRequest}, "
                + "if the cluster's upgrade is complete and it has another data group ('raftkv group add'). Otherwise back up the remaining keys, "
                + $"and {(name == TenantRecord.Default ? "remove the group" : "drop the tenant")} first. Nothing was restored.");
    }

    public async Task CheckCanRestoreAsync(string name, CancellationToken cancellationToken, uint restore = 0)
    {
        if (name != TenantRecord.Default)
        {
            if (await catalogue.FindTenantAsync(name, cancellationToken).ConfigureAwait(false) is not null)
                throw new TenantExistsException(name, $"A restore replaces it only {OnRequest}.");
            return;
        }

        var route = catalogue.Executor.DefaultRoute;
        CheckNotLost(name, [route.Group]);
        var usage = await requests.ReadUsageAsync(route, OperationKind.Read, cancellationToken).ConfigureAwait(false);
        var keys = usage.Keys;
        var example = "";
        // A new cluster gets its level within seconds, and the import waits for that.
        if (keys > 0 && catalogue.Executor.FeatureLevel is FeatureLevel.First or >= 4)
        {
            var found = await requests.SendAsync(route, OperationKind.Read, FindApplicationKeyCommand.Encode, cancellationToken)
                .ConfigureAwait(false);
            if (found.Status == ResultStatus.NotFound)
                keys = 0;
            else if (found.Status == ResultStatus.Ok)
                example = $", such as '{PrintableText.OfKey(found.Result.Body)}'";
        }

        await foreach (var database in catalogue.ListDatabasesAsync(0, ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false))
        {
            if (await catalogue.FindTenantAsync(database.Name, cancellationToken).ConfigureAwait(false) is not { } record)
                continue;
            CheckNotLost(name, record.Partitions.Select(p => p.Group));
            keys += (await partitions.UsageOfAsync(record, cancellationToken).ConfigureAwait(false)).Keys;
        }

        if (keys == 0)
            return;
        if ((await catalogue.ListRestoresAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false)).Exists(r =>
                r.Note.Id != restore && r.Note.Tenants.Contains(name)))
            throw new RestoreException(
                "Another restore of the default tenant is under way, or was interrupted and is being removed. Repeat the command in half a minute.");
        throw new RestoreException(
            $"The default tenant has {keys} {(keys == 1 ? "key" : "keys")}{example}, and a restore replaces them only {OnRequest}. "
            + "To keep them, restore the tenant under another name.");
    }

    /// <summary>
    /// Drops the databases of the default tenant. The restored ones take their places, and an empty one appears again with its first key. No
    /// client can create one now, but it can write to those that exist. So each is dropped only after its groups have taken it out of service,
    /// which they do only while it is empty.
    /// </summary>
    /// <exception cref="RestoreException">One of them has keys.</exception>
    public async Task DropEmptyDatabasesAsync(BegunRestore restore, CancellationToken cancellationToken)
    {
        foreach (var name in await ListDefaultDatabasesAsync(cancellationToken).ConfigureAwait(false))
            await DropEmptyDatabaseAsync(name, restore, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Makes the groups refuse writes to a database. Returns false if it is not empty, or a group does not have its partition.</summary>
    public async Task<bool> TryTakeOutOfServiceAsync(string name, TenantRecord database, ulong order, CancellationToken cancellationToken)
    {
        if (catalogue.Executor.FeatureLevel >= 3)
        {
            var answers = await SendToAllAsync(
                OperationKind.Write, command => BeginImportCommand.Encode(command, BeginImportCommand.Backup, order, order, 0)).ConfigureAwait(false);
            return answers.All(a => a.Status == ResultStatus.Ok);
        }

        // These groups import no partition that they serve, so a quota of one byte keeps the keys out. The count waits for transactions.
        var isSet = await partitions.SetAsync(database with { MaxBytes = 1 }, order, cancellationToken).ConfigureAwait(false);
        // The quota creates a partition again that a later restore has dropped meanwhile.
        if ((await catalogue.FindTenantAsync(name, cancellationToken).ConfigureAwait(false))?.Id != database.Id)
            await partitions.RemoveAsync(TenantChange.Of(name, database), cancellationToken).ConfigureAwait(false);
        return isSet && (await SendToAllAsync(OperationKind.Read, CountCommand.Encode).ConfigureAwait(false))
            .All(a => a is { Status: ResultStatus.Ok, Keys: 0 });

        Task<GroupAnswer[]> SendToAllAsync(OperationKind kind, Action<PooledBuffer> encode) =>
            Task.WhenAll(database.Partitions.Select(p => requests.SendAsync(p.Route, kind, encode, cancellationToken)));
    }

    /// <summary>Returns the names of the default tenant's databases, except for database 0.</summary>
    public async Task<List<string>> ListDefaultDatabasesAsync(CancellationToken cancellationToken) =>
        await catalogue.ListDatabasesAsync(0, ReadConsistency.Linearizable, cancellationToken)
            .Select(database => database.Name).ToListAsync(cancellationToken).ConfigureAwait(false);

    private async Task DropEmptyDatabaseAsync(string name, BegunRestore restore, CancellationToken cancellationToken)
    {
        while (await catalogue.ReadTenantAsync(name, cancellationToken).ConfigureAwait(false) is { } entry)
        {
            // A change of the record since the restore has begun can still reach the groups, which then serve the database again.
            if (entry.Revision > restore.Order
                || !await TryTakeOutOfServiceAsync(name, entry.Record, restore.Order, cancellationToken).ConfigureAwait(false))
            {
                await CheckCanRestoreAsync(TenantRecord.Default, cancellationToken, restore.Note.Id).ConfigureAwait(false);
                throw new UnavailableException(UnavailableCause.Maintenance,
                    $"Database {name.Split(':')[2]} of the default tenant is empty and cannot be replaced now: a transaction writes to it, it moves "
                    + "to another group, or an earlier restore is being removed.");
            }

            var whileRunning = new CatalogueUpdate().Require(restore.Note.Key, restore.Order);
            if (await records.TryRemoveAsync(name, entry, whileRunning, cancellationToken).ConfigureAwait(false))
                return;
            if (await catalogue.RevisionOfAsync(restore.Note.Key, cancellationToken).ConfigureAwait(false) != restore.Order)
                throw new RestoreException("The cluster has ended the restore, because it did not hear of it in time.");
        }
    }
}
