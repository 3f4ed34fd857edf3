using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Hosting.Requests;
using RestoreException = RaftKv.Hosting.Backup.RestoreException;

namespace RaftKv.Hosting.Tenants;

/// <content>The catalogue's part in the restore with which a new cluster starts.</content>
public sealed partial class TenantDirectory
{
    /// <summary>Value of <see cref="CatalogueKeys.InitialRestore"/> in a cluster that had data before.</summary>
    private static readonly byte[] NotRestored = "0"u8.ToArray();

    /// <summary>Completes when the application may create tenants: the initial restore has ended, or the node has none.</summary>
    internal Task Restored { get; init; } = Task.CompletedTask;

    internal async Task<InitialRestoreState> ReadInitialRestoreAsync(ReadConsistency consistency, CancellationToken cancellationToken)
    {
        var outcome = await _catalogue.GetAsync(CatalogueKeys.InitialRestore, new ReadOptions { Consistency = consistency }, cancellationToken)
            .ConfigureAwait(false);
        var restores = await ListRestoresAsync(consistency, cancellationToken).ConfigureAwait(false);
        return outcome is not { } entry ? (restores.Count > 0 ? InitialRestoreState.Running : InitialRestoreState.Due)
            : entry.Value.Span.SequenceEqual(NotRestored) ? InitialRestoreState.Skipped
            // The default tenant is activated after the commit point, and then the record is removed.
            : restores.Exists(r => r.Revision == entry.Revision) ? InitialRestoreState.Running
            : InitialRestoreState.Done;
    }

    /// <summary>Returns the state of the initial restore. A cluster with data skips it for good, so it stays empty if it is emptied later.</summary>
    internal async Task<InitialRestoreState> DecideInitialRestoreAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            var turn = (await _catalogue.GetAsync(LastRestore, cancellationToken: cancellationToken).ConfigureAwait(false))?.Revision ?? 0;
            var state = await ReadInitialRestoreAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false);
            if (state != InitialRestoreState.Due || !await HasDataAsync(cancellationToken).ConfigureAwait(false))
                return state;
            // The conditions fail if the data is that of another node's restore.
            using var batch = _catalogue.CreateBatch().Require(LastRestore, turn).Require(CatalogueKeys.InitialRestore, 0)
                .Put(CatalogueKeys.InitialRestore, NotRestored);
            await _catalogue.BatchAsync(batch, cancellationToken: cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Drops an empty tenant that an instance without the option has created before the initial restore. No write is lost, because the groups
    /// take the tenant out of service first, and only if it is empty.
    /// </summary>
    internal async Task DropBeforeInitialRestoreAsync(string name, CancellationToken cancellationToken)
    {
        var key = TenantRecord.KeyOf(name);
        if (name == TenantRecord.Default
            || await _catalogue.GetAsync(key, cancellationToken: cancellationToken).ConfigureAwait(false) is not { } entry)
            return;
        // The groups need a revision that is later than the record's.
        using var batch = _catalogue.CreateBatch().Require(CatalogueKeys.InitialRestore, 0).Require(key, entry.Revision)
            .Put(LastRestore, "0"u8.ToArray());
        if (await _catalogue.BatchAsync(batch, cancellationToken: cancellationToken).ConfigureAwait(false) is not { Succeeded: true } order)
            return;
        var isDropped = false;
        try
        {
            isDropped = await TryTakeOutOfServiceAsync(name, entry.Read(TenantRecord.Read), order.Revision, cancellationToken).ConfigureAwait(false)
                && await TryRemoveRecordAsync(name, entry, null, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            // A later revision of the record tells the groups to serve the tenant again.
            if (!isDropped)
                await ChangeAsync(name, static record => record, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>True if a tenant has keys, other than those of the library in the default tenant.</summary>
    private async Task<bool> HasDataAsync(CancellationToken cancellationToken)
    {
        await foreach (var entry in _catalogue.ScanAsync(TenantPrefix, cancellationToken: cancellationToken).ConfigureAwait(false))
        {
            if (Encoding.UTF8.GetString(entry.Key.Span[TenantPrefix.Length..]) != TenantRecord.Default
                && (await UsageOfAsync(entry.Entry.Read(TenantRecord.Read), cancellationToken).ConfigureAwait(false)).Keys > 0)
                return true;
        }

        var level = _executor.FeatureLevel;
        try
        {
            await CheckCanRestoreAsync(TenantRecord.Default, cancellationToken).ConfigureAwait(false);
            return false;
        }
        catch (RestoreException)
        {
            // A new cluster recognizes the library's keys only when it has its level.
            return level != FeatureLevel.First ? true : throw new UnavailableException("The cluster has not raised its feature level yet.");
        }
    }
}

/// <summary>State of the restore with which a new cluster starts.</summary>
internal enum InitialRestoreState
{
    Due,

    /// <summary>A restore is under way, or an interrupted one is being removed.</summary>
    Running,

    Done,

    /// <summary>The cluster had data.</summary>
    Skipped,
}
