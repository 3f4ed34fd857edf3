using System.Collections.Concurrent;
using System.Runtime.ExceptionServices;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Tenants;

/// <summary>Creates, alters and drops tenants together with their databases. Thread-safe.</summary>
internal sealed class TenantAdministration(
    Catalogue catalogue, TenantClients clients, PendingChanges pending, TenantRecords records, TenantDatabases databases, AuditTrail? audit)
{
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(250);

    // Calls of OpenOrCreate. Each task returns null, or the reason for its failure.
    private readonly ConcurrentDictionary<string, Task<string?>> _creations = new(StringComparer.Ordinal);

    /// <inheritdoc cref="TenantDirectory.CreateAsync"/>
    public Task CreateAsync(string name, TenantSettings? settings, CancellationToken cancellationToken) =>
        AuditTrail.RecordAsync(audit, "createTenant", name, () => CreateUnrecordedAsync(name, settings, cancellationToken));

    /// <inheritdoc cref="TenantDirectory.AlterAsync"/>
    public Task AlterAsync(string name, Func<TenantSettings, TenantSettings> change, CancellationToken cancellationToken) =>
        AuditTrail.RecordAsync(audit, "changeTenant", name, () => AlterUnrecordedAsync(name, change, cancellationToken));

    /// <inheritdoc cref="TenantDirectory.DropAsync"/>
    public Task<bool> DropAsync(string name, CancellationToken cancellationToken) =>
        AuditTrail.RecordAsync(audit, "dropTenant", name, () => DropUnrecordedAsync(name, cancellationToken));

    /// <summary>Returns a tenant and creates it if it does not exist. Operations wait until it exists.</summary>
    /// <exception cref="ArgumentException">The name is not allowed, or is that of the default tenant.</exception>
    public TenantClient OpenOrCreate(string name, TenantSettings? settings)
    {
        TenantRules.CheckNotDefault(name);
        var creation = Task.Run(() => CreateIfMissingAsync(name, settings));
        _creations[name] = creation;
        return clients.Open(name, creation);
    }

    /// <inheritdoc cref="TenantRouters.OnMissing"/>
    public async Task<Refusal?> OnMissingAsync(string name, Action<string> explainWait)
    {
        if (TenantDatabase.IsName(name))
            return await databases.TryCreateAsync(name, TenantDatabase.NumberOf(name)).ConfigureAwait(false);
        string? restore = null;
        try
        {
            restore = await catalogue.DescribeRestoreAsync(name, ReadConsistency.Stale, default).ConfigureAwait(false);
        }
        catch (RaftKvException)
        {
            // The catalogue has answered that the tenant does not exist.
        }

        if (!_creations.TryGetValue(name, out var creation))
            return restore is null ? new(RefusalKind.NoTenant, $"there is no tenant {name}") : new(RefusalKind.Maintenance, restore);
        if (restore is not null)
            explainWait(restore);
        if (await creation.ConfigureAwait(false) is { } failure && clients.Stopping.IsCancellationRequested)
            return new(RefusalKind.Stopping, failure);
        // If the router misses the tenant once more, it was dropped or could not be created.
        _creations.TryRemove(new(name, creation));
        return null;
    }

    /// <summary>Sends changes to groups that a stopped node has not informed. Several nodes can do this at the same time.</summary>
    public async Task FinishPendingAsync(CancellationToken cancellationToken)
    {
        ExceptionDispatchInfo? failure = null;
        await foreach (var entry in catalogue.ScanAsync(TenantChange.Prefix, TenantChange.Read, cancellationToken).ConfigureAwait(false))
        {
            try
            {
                await pending.FinishAsync(entry.Record, cancellationToken).ConfigureAwait(false);
            }
            catch (RaftKvException e)
            {
                // A group without a leader delays its own tenants only.
                failure = ExceptionDispatchInfo.Capture(e);
            }
        }

        await databases.FollowTenantAsync(null, cancellationToken).ConfigureAwait(false);
        failure?.Throw();
    }

    private async Task<string?> CreateIfMissingAsync(string name, TenantSettings? settings)
    {
        await clients.Restored.WaitAsync(clients.Stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        while (!clients.Stopping.IsCancellationRequested)
        {
            try
            {
                // The log has the creation, not each later start, and not each look during a restore.
                var isNew = await catalogue.FindTenantAsync(name, default).ConfigureAwait(false) is null;
                if (isNew)
                    await catalogue.CheckNotRestoredAsync(name, default).ConfigureAwait(false);
                if (isNew)
                    await (clients.Remote?.CreateAsync(name, settings, default) ?? CreateAsync(name, settings, default)).ConfigureAwait(false);
                else if (clients.Remote is null)
                    await CreateUnrecordedAsync(name, settings, default).ConfigureAwait(false);
                return null;
            }
            catch (Exception e) when (e is UnavailableException or OutcomeUnknownException or ObjectDisposedException or ClientAccessException)
            {
                // The groups have no leader yet, this node has stopped, or the nodes do not know this client's token yet.
                await catalogue.Clock.DelayAsync(RetryInterval, clients.Stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            catch (TenantExistsException)
            {
                // Another instance was first, or an earlier start.
                return null;
            }
            catch (Exception e) when (e is RaftKvException or ArgumentException)
            {
                return $"tenant {name} could not be created: {e.Message.Split(" (Parameter ")[0].TrimEnd('.')}";
            }
        }

        return "this node has stopped";
    }

    private async Task CreateUnrecordedAsync(string name, TenantSettings? settings, CancellationToken cancellationToken)
    {
        settings ??= new TenantSettings();
        TenantRules.CheckNotDefault(name);
        var record = TenantRules.Apply(new TenantRecord { Id = 1, InitialPartitionCount = settings.Partitions, Partitions = [] }, settings);
        var present = await catalogue.ReadTenantAsync(name, cancellationToken).ConfigureAwait(false);
        if (present is null && LacksLevelFor(settings))
            await WaitForLevelAsync(cancellationToken).ConfigureAwait(false);
        if (present is null && await records.TryAddAsync(name, record, cancellationToken).ConfigureAwait(false))
            return;
        // The node that created the tenant can have stopped before it informed the groups.
        present ??= await catalogue.ReadTenantAsync(name, cancellationToken).ConfigureAwait(false);
        if (present is not null)
            await pending.FinishAsync(TenantChange.Of(name, present.Record), cancellationToken).ConfigureAwait(false);
        throw new TenantExistsException(name);
    }

    private async Task AlterUnrecordedAsync(string name, Func<TenantSettings, TenantSettings> change, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(change);
        var tenant = new PinnedRecord(catalogue, TenantRules.CheckName(name));
        var (present, _) = await tenant.GetAsync(cancellationToken).ConfigureAwait(false);
        if (present is { Id: not 0, Partitions.Count: 1 }
            && Next(present) is var next && (next.Partitions > 1 || next.MaxPartitions > Math.Max(1, present.MaxPartitionCount))
            && await clients.Open(name).FindSeparableGuardAsync(cancellationToken).ConfigureAwait(false) is { } guard)
            throw new ArgumentException(
                $"More partitions could separate the keys '{guard.Prefix}...' of tenant {name} from the lock '{guard.Lock}' that guards them. "
                + "Remove the guard, or give keys and lock the same {tag}.",
                nameof(change));
        if (catalogue.Executor.FeatureLevel < PartitionQuota.ElementsLevel && LacksLevelFor(Next(present)))
            await WaitForLevelAsync(cancellationToken).ConfigureAwait(false);
        await records.ChangeAsync(tenant, Changed, cancellationToken).ConfigureAwait(false);
        await PartialEffect.MarkFailureAsync(databases.FollowTenantAsync(present.Id, cancellationToken)).ConfigureAwait(false);

        TenantSettings Next(TenantRecord record) =>
            change(TenantRules.SettingsOf(record)) ?? throw new ArgumentException("The delegate returned no settings.", nameof(change));

        TenantRecord Changed(TenantRecord record)
        {
            var settings = Next(record);
            if (LacksLevelFor(settings))
                throw MissingLevel();
            var now = TenantRules.SettingsOf(record).Partitions;
            if (settings.Partitions < now)
                throw new ArgumentException(
                    $"Tenant {name} has {now} partitions, and the number cannot be reduced to {settings.Partitions}.", nameof(change));
            if (settings.PossiblePartitions > now && record.Id == 0)
                throw new ArgumentException(
                    "The default tenant has one partition: create a tenant for keys that are to be spread over several groups.", nameof(change));
            var target = settings.Partitions > record.Partitions.Count ? settings.Partitions : 0;
            var isAutomatic = record.IsTargetAutomatic && target == record.TargetPartitionCount;
            return TenantRules.Apply(record, settings) with { TargetPartitionCount = target, IsTargetAutomatic = isAutomatic };
        }
    }

    private bool LacksLevelFor(TenantSettings settings) =>
        settings.MaxElements != 0 && catalogue.Executor.FeatureLevel < PartitionQuota.ElementsLevel;

    /// <summary>Waits until groups accept a quota of elements. A new cluster reaches that level a moment after its start.</summary>
    private async Task WaitForLevelAsync(CancellationToken cancellationToken)
    {
        if (clients.Context?.Level is { } gate)
        {
            await gate.WaitAsync(() => HasLevel() || gate.IsBlocked(PartitionQuota.ElementsLevel), catalogue.Timeout, cancellationToken)
                .ConfigureAwait(false);
        }

        if (!HasLevel())
            throw MissingLevel();

        bool HasLevel() => catalogue.Executor.FeatureLevel >= PartitionQuota.ElementsLevel;
    }

    private UnavailableException MissingLevel() => new(
        $"A quota of elements needs feature level {PartitionQuota.ElementsLevel}, and the cluster has level {catalogue.Executor.FeatureLevel}. "
        + "Complete its upgrade first. Nothing was changed.");

    private async Task<bool> DropUnrecordedAsync(string name, CancellationToken cancellationToken)
    {
        if (await records.RemoveAsync(TenantRules.CheckNotDefault(name), cancellationToken).ConfigureAwait(false) is not { } record)
        {
            await catalogue.CheckNotRestoredAsync(name, cancellationToken).ConfigureAwait(false);
            return false;
        }

        await PartialEffect.MarkFailureAsync(databases.FollowTenantAsync(record.Id, cancellationToken)).ConfigureAwait(false);
        return true;
    }
}
