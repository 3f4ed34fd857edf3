using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Tenants;

/// <summary>Creates, lists, changes and drops the cluster's tenants. Works on any node. Thread-safe.</summary>
/// <remarks>
/// <para>Names have 1 to 64 characters of A-Z a-z 0-9 _ . -. The tenant <c>default</c> always exists. It can have tokens,
/// a weight and limits for each node, but no quota of keys and bytes.</para>
/// <para>The meta group stores the catalogue of tenants. A change is written to the catalogue first, with a note that
/// lists the groups to inform. If a node stops before it has informed them, another node completes the change
/// (<see cref="FinishPendingAsync"/>).</para>
/// <para>Each method can throw an <see cref="UnavailableException"/> if a group has no leader in time, and an
/// <see cref="OutcomeUnknownException"/> if it does not answer. Repeated calls are safe.</para>
/// </remarks>
public sealed partial class TenantDirectory
{
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    private static readonly ReadOptions Stale = new() { Consistency = ReadConsistency.Stale };

    /// <summary>Number of tenants that a list describes at a time. A group answers many requests in one turn.</summary>
    private const int DescriptionsAtATime = 64;

    private static readonly byte[] LastPartition = Encoding.UTF8.GetBytes("last-partition");

    /// <summary>Number of the restore that has begun last. Each one changes the record, so that no tenant is created without a look at it.</summary>
    private static readonly byte[] LastRestore = Encoding.UTF8.GetBytes("last-restore");

    private static readonly byte[] TenantPrefix = TenantRecord.KeyOf("");
    private static readonly byte[] WeightPrefix = Encoding.UTF8.GetBytes("weight/");
    private static readonly byte[] GrowingPrefix = Encoding.UTF8.GetBytes("growing/");

    private readonly IOperationExecutor _executor;
    private readonly ClientClock _clock;
    private readonly Func<HashRing?> _ring;
    private readonly CommandLimits _limits;
    private readonly TimeSpan _timeout;
    private readonly Tenant _catalogue;
    private readonly TenantLimiters? _limiters;

    internal TenantDirectory(
        IOperationExecutor executor,
        Func<HashRing?> ring,
        CommandLimits limits,
        TimeSpan timeout,
        TenantLimiters? limiters = null)
    {
        _limiters = limiters;
        (_executor, _ring, _limits, _timeout, _clock) = (executor, ring, limits, timeout, ClientClock.Of(executor));
        _catalogue = new Tenant(executor, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, timeout);
    }

    /// <summary>Log of administrative actions; null if there is none.</summary>
    internal AuditTrail? Audit { get; init; }

    /// <summary>Fires when the node stops.</summary>
    internal CancellationToken Stopping { get; init; }

    /// <summary>What the clients of the tenants share.</summary>
    internal ClientContext? Context { get; init; }

    /// <summary>True if a text can be the name of a tenant.</summary>
    public static bool IsName(string? name) => RaftKvOptions.IsName(name);

    /// <summary>
    /// Returns a tenant to read and write its keys. Sends no request. If the tenant does not exist, its operations end
    /// with <see cref="UnavailableException"/>.
    /// </summary>
    /// <exception cref="ArgumentException">The name is not allowed.</exception>
    public Tenant Open(string name)
    {
        var keys = RoutesOf(name);
        TenantLimiter? limiter = null;
        // Callers can open any number of names, so an unused limiter must be collected.
        var user = _limiters?.AcquireUntilCollected(name, out limiter);
        return new Tenant(new TenantClient(AfterRestore ?? _executor, keys, _limits, _timeout, limiter, Context) { LimiterUser = user });
    }

    /// <summary>Returns a tenant for the node's own reads, which its quota neither counts nor refuses.</summary>
    internal Tenant OpenWithoutQuota(string name, TimeSpan leastTimeout) =>
        new(_executor, RoutesOf(name), _limits, leastTimeout > _timeout ? leastTimeout : _timeout, context: Context);

    private IKeyRouter RoutesOf(string name) => CheckName(name) == TenantRecord.Default ? new FixedRoute(PartitionRoute.Default)
        : new TenantRoutes(_executor, name, onMissing: () => DescribeMissingAsync(name));

    /// <summary>Returns a tenant and creates it if it does not exist. Operations wait until it exists.</summary>
    /// <exception cref="ArgumentException">The name is not allowed, or is that of the default tenant.</exception>
    internal Tenant OpenOrCreate(string name, TenantSettings? settings)
    {
        var waiting = new StartingExecutor($"tenant {CheckNotDefault(name)} existed", _executor);
        _ = Task.Run(async () =>
        {
            await Restored.WaitAsync(Stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!Restored.IsCompleted)
            {
                waiting.Fail("this node has stopped");
                return;
            }

            while (true)
            {
                try
                {
                    // The log has the creation, not each later start, and not each look during a restore.
                    var isNew = await FindRecordAsync(name, default).ConfigureAwait(false) is null;
                    if (isNew)
                        await CheckNotRestoredAsync(name, default).ConfigureAwait(false);
                    await (isNew ? CreateAsync(name, settings) : CreateUnrecordedAsync(name, settings, default)).ConfigureAwait(false);
                }
                catch (Exception e) when (e is UnavailableException or OutcomeUnknownException or ObjectDisposedException)
                {
                    // The groups have no leader yet, or this node has stopped.
                    if (Stopping.IsCancellationRequested)
                    {
                        waiting.Fail("this node has stopped");
                        return;
                    }

                    await Task.Delay(RetryInterval).ConfigureAwait(false);
                    continue;
                }
                catch (TenantExistsException)
                {
                    // Another instance was first, or an earlier start.
                }
                catch (Exception e) when (e is RaftKvException or ArgumentException)
                {
                    waiting.Fail($"tenant {name} could not be created: {e.Message.Split(" (Parameter ")[0].TrimEnd('.')}");
                    return;
                }

                waiting.ForwardTo(_executor);
                return;
            }
        });
        return new Tenant(waiting, RoutesOf(name), _limits, _timeout, _limiters?.Acquire(name), context: Context);
    }

    /// <summary>Creates a tenant. After the call, every node accepts requests for it.</summary>
    /// <exception cref="ArgumentException">The name is not allowed.</exception>
    /// <exception cref="TenantExistsException">The tenant exists.</exception>
    /// <exception cref="UnavailableException">The tenant is being restored from a backup, or a group has no leader.</exception>
    public Task<Tenant> CreateAsync(string name, TenantSettings? settings = null, CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(Audit, "createTenant", name, () => CreateUnrecordedAsync(name, settings, cancellationToken));

    private async Task<Tenant> CreateUnrecordedAsync(string name, TenantSettings? settings, CancellationToken cancellationToken)
    {
        settings ??= new TenantSettings();
        var key = TenantRecord.KeyOf(CheckNotDefault(name));
        var record = Apply(new TenantRecord { Id = 1, InitialPartitionCount = settings.Partitions, Partitions = [] }, settings);
        if (await _catalogue.GetAsync(key, cancellationToken: cancellationToken).ConfigureAwait(false) is { } present)
            throw await ExistsAsync(name, present, cancellationToken).ConfigureAwait(false);
        if (!await TryAddAsync(name, record, cancellationToken).ConfigureAwait(false))
            throw await ExistsAsync(
                name,
                await _catalogue.GetAsync(key, cancellationToken: cancellationToken).ConfigureAwait(false),
                cancellationToken).ConfigureAwait(false);
        return Open(name);
    }

    /// <summary>
    /// Adds a record to the catalogue and creates the partitions. Returns false if the name exists. A database copies the
    /// settings of its tenant.
    /// </summary>
    /// <exception cref="UnknownTenantException">The tenant of the database does not exist.</exception>
    private async Task<bool> TryAddAsync(string name, TenantRecord record, CancellationToken cancellationToken)
    {
        var (key, owner) = (TenantRecord.KeyOf(name), TenantDatabase.IsName(name) ? TenantDatabase.TenantOf(name) : null);
        var (first, outcome) = (0u, default(BatchOutcome));
        TenantChange change;
        do
        {
            var lastRestore = await CheckNotRestoredAsync(owner ?? name, cancellationToken).ConfigureAwait(false);
            // Reserve the numbers first, with an entry of its own, so that concurrent calls do not conflict. If the call
            // fails, its numbers stay unused.
            if (first == 0)
                first = await ReservePartitionNumbersAsync(record.InitialPartitionCount, cancellationToken).ConfigureAwait(false);
            var ownerRevision = 0UL;
            if (owner is not null)
                (record, ownerRevision) = await WithLimitsOfOwnerAsync(name, record, cancellationToken).ConfigureAwait(false);
            // A partition in a group that is being removed would be lost, so the ring must match the catalogue's groups.
            var (ring, groups) = await CurrentRingAsync(cancellationToken).ConfigureAwait(false);
            record = record with
            {
                Id = first,
                Partitions =
                [
                    .. Enumerable.Range(0, record.InitialPartitionCount)
                        .Select(i => new TenantPartition(first + (uint)i, ring.GroupOf(first + (uint)i))),
                ],
            };
            change = TenantChange.Of(name, record);
            var dropKey = TenantChange.KeyOfDrop(name);
            using var batch = _catalogue.CreateBatch().Require(key, 0).Require(dropKey, 0).Require(CatalogueKeys.Groups, groups)
                .Require(LastRestore, lastRestore);
            if (owner is not null)
                batch.Require(TenantRecord.KeyOf(owner), ownerRevision);
            batch.Put(key, record.Write()).Put(change.Key, change.Write());
            SetShare(batch, name, record);
            outcome = await _catalogue.BatchAsync(batch, cancellationToken: cancellationToken).ConfigureAwait(false);
            // A dropped tenant of this name is not removed completely. Complete that first: fencing tokens are revisions,
            // and those of the new tenant must be greater.
            if (outcome.FailedCondition == 1
                && await _catalogue.GetAsync(dropKey, cancellationToken: cancellationToken).ConfigureAwait(false) is { } dropped)
                await FinishAsync(dropped.Read(TenantChange.Read), cancellationToken).ConfigureAwait(false);
        }
        while (!outcome.Succeeded && outcome.FailedCondition != 0);
        if (outcome.Succeeded)
            await FinishAsync(change, cancellationToken).ConfigureAwait(false);
        return outcome.Succeeded;
    }

    /// <summary>
    /// Returns the error for an existing name. The node that created the tenant can have stopped before it informed the
    /// groups, so this completes the creation first.
    /// </summary>
    private async Task<TenantExistsException> ExistsAsync(string name, Entry? present, CancellationToken cancellationToken)
    {
        if (present is { } entry)
            await FinishAsync(TenantChange.Of(name, entry.Read(TenantRecord.Read)), cancellationToken).ConfigureAwait(false);
        return new TenantExistsException(name);
    }

    /// <summary>Lists the tenants in the order of their names, the default one first.</summary>
    public IAsyncEnumerable<TenantDescription> ListAsync(CancellationToken cancellationToken = default) =>
        new GuardedEnumerable<TenantDescription>(ListEachAsync(cancellationToken));

    private async IAsyncEnumerable<TenantDescription> ListEachAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var tokens = await CountNamedTokensAsync(cancellationToken).ConfigureAwait(false);
        yield return await DescribeDefaultAsync(tokens, cancellationToken).ConfigureAwait(false);
        await foreach (
            var entries in _catalogue.ScanAsync(TenantPrefix, cancellationToken: cancellationToken)
                .Chunk(DescriptionsAtATime).WithCancellation(cancellationToken).ConfigureAwait(false))
        {
            var records = entries.Select(entry =>
                (Name: Encoding.UTF8.GetString(entry.Key.Span[TenantPrefix.Length..]), Record: entry.Entry.Read(TenantRecord.Read))).Where(e =>
                    !TenantDatabase.IsName(e.Name));
            var descriptions = records.Select(e => DescribeWithDatabasesAsync(e.Name, e.Record, tokens, cancellationToken));
            var tenants = await Task.WhenAll(descriptions).ConfigureAwait(false);
            // The list leaves out tenants that were dropped meanwhile.
            foreach (var tenant in tenants.OfType<TenantDescription>())
                yield return tenant;
        }
    }

    /// <summary>Returns the groups that hold the partitions of each tenant, with those of its databases.</summary>
    internal async Task<IReadOnlyDictionary<string, IReadOnlyCollection<uint>>> ListGroupsAsync(CancellationToken cancellationToken)
    {
        var groups = new Dictionary<string, IReadOnlyCollection<uint>> { [TenantRecord.Default] = [PartitionRoute.Default.Group] };
        await foreach (var entry in _catalogue.ScanAsync(TenantPrefix, cancellationToken: cancellationToken).ConfigureAwait(false))
        {
            var tenant = TenantDatabase.TenantOf(Encoding.UTF8.GetString(entry.Key.Span[TenantPrefix.Length..]));
            var partitions = entry.Entry.Read(TenantRecord.Read).Partitions;
            groups[tenant] = [.. groups.GetValueOrDefault(tenant, []).Union(partitions.Select(p => p.Group))];
        }

        return groups;
    }

    /// <summary>Returns the settings and the usage of a tenant.</summary>
    /// <exception cref="ArgumentException">The name is not allowed.</exception>
    /// <exception cref="UnknownTenantException">The tenant does not exist.</exception>
    public async Task<TenantDescription> DescribeAsync(string name, CancellationToken cancellationToken = default)
    {
        CheckName(name);
        var tokens = await CountNamedTokensAsync(cancellationToken).ConfigureAwait(false);
        if (name == TenantRecord.Default)
            return await DescribeDefaultAsync(tokens, cancellationToken).ConfigureAwait(false);
        var (record, _) = await FindAsync(name, cancellationToken).ConfigureAwait(false);
        return await DescribeWithDatabasesAsync(name, record, tokens, cancellationToken).ConfigureAwait(false)
            ?? throw new UnknownTenantException(name);
    }

    /// <summary>Changes the settings of a tenant.</summary>
    /// <remarks>
    /// A tenant above a lowered quota keeps its keys, but cannot grow. More partitions come from the division of existing
    /// ones, one after the other, while clients use them. <see cref="ListMovesAsync"/> returns the progress,
    /// <see cref="DescribeAsync"/> the present number. With several partitions, the keys of a custom command need the same {tag}, and so
    /// do a key and its lease. The number can never be reduced again.
    /// </remarks>
    /// <param name="name">Name of the tenant.</param>
    /// <param name="change">Returns the new settings for the present ones. It is called again if the settings change concurrently.</param>
    /// <param name="cancellationToken">Ends the wait. The change can still be made.</param>
    /// <exception cref="ArgumentException">The name is not allowed, <see cref="TenantSettings.Partitions"/> is lower than
    /// before, or the change gives the default tenant a quota or several partitions.</exception>
    /// <exception cref="UnknownTenantException">The tenant does not exist.</exception>
    public Task AlterAsync(string name, Func<TenantSettings, TenantSettings> change, CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(Audit, "changeTenant", name, () => AlterUnrecordedAsync(name, change, cancellationToken));

    private async Task AlterUnrecordedAsync(string name, Func<TenantSettings, TenantSettings> change, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(change);
        var (present, _) = await FindAsync(CheckName(name), cancellationToken).ConfigureAwait(false);
        if (present is { Id: not 0, Partitions.Count: 1 }
            && Next(present).Partitions > 1
            && await Open(name).Client.FindSeparableGuardAsync(cancellationToken).ConfigureAwait(false) is { } guard)
            throw new ArgumentException(
                $"More partitions could separate the keys '{guard.Prefix}...' of tenant {name} from the lock '{guard.Lock}' that guards them. "
                + "Remove the guard, or give keys and lock the same {tag}.",
                nameof(change));
        await ChangeAsync(name, Changed, cancellationToken).ConfigureAwait(false);
        await UpdateDatabasesAsync(present.Id, cancellationToken).ConfigureAwait(false);

        TenantSettings Next(TenantRecord record) =>
            change(SettingsOf(record)) ?? throw new ArgumentException("The delegate returned no settings.", nameof(change));

        TenantRecord Changed(TenantRecord record)
        {
            var settings = Next(record);
            var now = SettingsOf(record).Partitions;
            if (settings.Partitions < now)
                throw new ArgumentException(
                    $"Tenant {name} has {now} partitions, and the number cannot be reduced to {settings.Partitions}.", nameof(change));
            if (settings.Partitions > now && record.Id == 0)
                throw new ArgumentException(
                    "The default tenant has one partition: create a tenant for keys that are to be spread over several groups.", nameof(change));
            return Apply(record, settings) with { TargetPartitionCount = settings.Partitions > record.Partitions.Count ? settings.Partitions : 0 };
        }
    }

    /// <summary>
    /// Drops a tenant with all its keys. The time does not depend on the number of keys. Their space is freed in the
    /// background. Returns false if the tenant does not exist.
    /// </summary>
    /// <exception cref="ArgumentException">The name is not allowed, or is that of the default tenant.</exception>
    public Task<bool> DropAsync(string name, CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(Audit, "dropTenant", name, () => DropUnrecordedAsync(name, cancellationToken));

    private async Task<bool> DropUnrecordedAsync(string name, CancellationToken cancellationToken)
    {
        if (await RemoveRecordAsync(CheckNotDefault(name), cancellationToken).ConfigureAwait(false) is not { } record)
        {
            await CheckNotRestoredAsync(name, cancellationToken).ConfigureAwait(false);
            return false;
        }

        await UpdateDatabasesAsync(record.Id, cancellationToken).ConfigureAwait(false);
        return true;
    }

    /// <summary>
    /// Removes a tenant or a database from the catalogue, and its partitions from their groups. Returns its record; null
    /// if there is none.
    /// </summary>
    private async Task<TenantRecord?> RemoveRecordAsync(string name, CancellationToken cancellationToken)
    {
        while (await _catalogue.GetAsync(TenantRecord.KeyOf(name), cancellationToken: cancellationToken).ConfigureAwait(false) is { } entry)
        {
            if (await TryRemoveRecordAsync(name, entry, null, cancellationToken).ConfigureAwait(false))
                return entry.Read(TenantRecord.Read);
        }

        return null;
    }

    /// <summary>Removes a tenant or a database whose record has not changed. Returns false if it has.</summary>
    /// <param name="name">Name in the catalogue.</param>
    /// <param name="entry">The record.</param>
    /// <param name="restore">Nothing is removed if this restore has ended; null for no restore.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <param name="sparesDatabases">True to remove nothing if the tenant has other databases than database 0.</param>
    private async Task<bool> TryRemoveRecordAsync(
        string name, Entry entry, BegunRestore? restore, CancellationToken cancellationToken, bool sparesDatabases = false)
    {
        var (key, record) = (TenantRecord.KeyOf(name), entry.Read(TenantRecord.Read));
        var earlier = TenantChange.Of(name, record);
        var change = earlier with { IsDrop = true };
        using var batch = _catalogue.CreateBatch().Require(key, entry.Revision);
        if (restore is not null)
            batch.Require(restore.Note.Key, restore.Order);
        else if (!TenantDatabase.IsName(name))
            batch.Require(LastRestore, await CheckNotRestoredAsync(name, cancellationToken).ConfigureAwait(false));
        for (var database = 1; sparesDatabases && database < TenantDatabase.Count; database++)
            batch.Require(TenantRecord.KeyOf(TenantDatabase.NameOf(name, record.Id, database)), 0);
        batch.Delete(key).Delete(earlier.Key).Put(change.Key, change.Write());
        SetShare(batch, name, record, drops: true);
        if (!(await _catalogue.BatchAsync(batch, cancellationToken: cancellationToken).ConfigureAwait(false)).Succeeded)
            return false;
        await FinishAsync(change, cancellationToken).ConfigureAwait(false);
        return true;
    }

    /// <summary>Returns the record of a tenant in this node's replica of the catalogue; null if there is none.</summary>
    internal async Task<TenantRecord?> ReadLocalRecordAsync(string name, CancellationToken cancellationToken) =>
        await _catalogue.GetAsync(TenantRecord.KeyOf(name), Stale, cancellationToken).ConfigureAwait(false) is { } entry
            ? entry.Read(TenantRecord.Read)
            : null;

    /// <summary>Returns the tenants' weights in this node's replica of the catalogue.</summary>
    internal async Task<TenantWeights> ReadLocalWeightsAsync(CancellationToken cancellationToken)
    {
        var weights = new Dictionary<uint, (int Weight, List<uint> Partitions)>();
        await foreach (
            var entry in _catalogue.ScanAsync(
                WeightPrefix, new ScanOptions { Consistency = ReadConsistency.Stale }, cancellationToken).ConfigureAwait(false))
        {
            var numbers = Encoding.UTF8.GetString(entry.Entry.Value.Span).Split(' ');
            weights.Add(
                uint.Parse(entry.Key.Span[WeightPrefix.Length..], CultureInfo.InvariantCulture),
                (int.Parse(numbers[0], CultureInfo.InvariantCulture), [.. numbers.Skip(1).Select(n => uint.Parse(n, CultureInfo.InvariantCulture))]));
        }

        var owners = new HashSet<uint>();
        // All databases of a tenant share its weight. A tenant without an entry has one partition, whose number is the tenant's id.
        await foreach (var database in ListDatabasesAsync(null, ReadConsistency.Stale, cancellationToken).ConfigureAwait(false))
        {
            owners.Add(database.Owner);
            if (!weights.TryGetValue(database.Owner, out var share))
                weights.Add(database.Owner, share = (TenantWeights.Default, [database.Owner]));
            share.Partitions.AddRange(database.Partitions);
        }

        _withDatabases = owners;
        return new TenantWeights(weights.Values.Select(w => (w.Weight, (IReadOnlyList<uint>)w.Partitions)));
    }

    private static TenantRecord Apply(TenantRecord record, TenantSettings settings)
    {
        if (settings.MaxKeys is var keys && keys != 0 && keys < settings.Partitions
            || settings.MaxBytes is var bytes && bytes != 0 && bytes < settings.Partitions)
            throw new ArgumentException(
                $"A quota must be 0 (no limit) or at least {settings.Partitions}, because {settings.Partitions} partitions share it evenly.",
                nameof(settings));
        if (record.Id == 0 && (settings.MaxBytes | settings.MaxKeys | settings.MaxValueBytes) != 0)
            throw new ArgumentException(
                "The default tenant has no quota of bytes or keys, and no limit on values: MaxBytes, MaxKeys and MaxValueBytes must be 0.",
                nameof(settings));
        return record with
        {
            MaxBytes = settings.MaxBytes,
            MaxKeys = settings.MaxKeys,
            MaxValueBytes = settings.MaxValueBytes,
            MaxOperationsPerSecond = settings.MaxOperationsPerSecond,
            MaxConnections = settings.MaxConnections,
            Weight = settings.Weight == TenantWeights.Default ? 0 : settings.Weight,
        };
    }

    private static TenantSettings SettingsOf(TenantRecord record) => new()
    {
        Partitions = Math.Max(record.Partitions.Count, record.TargetPartitionCount),
        MaxBytes = record.MaxBytes,
        MaxKeys = record.MaxKeys,
        MaxValueBytes = record.MaxValueBytes,
        MaxOperationsPerSecond = record.MaxOperationsPerSecond,
        MaxConnections = record.MaxConnections,
        Weight = record.Weight == 0 ? TenantWeights.Default : record.Weight,
    };

    /// <summary>
    /// Adds a tenant's weight to the list that all nodes read, or removes it. A tenant with one partition and the default
    /// weight needs no entry. A database is listed with its tenant.
    /// </summary>
    private static void SetShare(TenantBatch batch, string name, TenantRecord record, bool drops = false)
    {
        if (TenantDatabase.IsName(name))
        {
            var database = TenantDatabase.Of(name, record);
            _ = drops ? batch.Delete(database.Key) : batch.Put(database.Key, database.Write());
            return;
        }

        var key = KeyOf(WeightPrefix, record.Id);
        if (drops || (record.Weight == 0 && record.Partitions.Count == 1))
            batch.Delete(key);
        else
            batch.Put(
                key, Encoding.UTF8.GetBytes(string.Join(' ', record.Partitions.Select(p => (long)p.Number).Prepend(SettingsOf(record).Weight))));
    }

    private static byte[] KeyOf(byte[] prefix, uint number) => [.. prefix, .. Encoding.UTF8.GetBytes(number.ToString(CultureInfo.InvariantCulture))];

    /// <summary>Reserves unique numbers for partitions, and returns the first.</summary>
    private async Task<uint> ReservePartitionNumbersAsync(int count, CancellationToken cancellationToken)
    {
        var last = await _catalogue.IncrementAsync(LastPartition, count, cancellationToken: cancellationToken).ConfigureAwait(false);
        return last <= uint.MaxValue ? (uint)(last - count + 1) : throw new RaftKvException($"All {uint.MaxValue} partition numbers have been used.");
    }

    private static string CheckName(string name) =>
        IsName(name) ? name : throw new ArgumentException($"A tenant's name has {RaftKvOptions.NameRule}.", nameof(name));

    /// <summary>Returns the name if a tenant with this name can be created and dropped.</summary>
    /// <exception cref="ArgumentException">The name is not allowed, or is that of the default tenant.</exception>
    internal static string CheckNotDefault(string name) =>
        CheckName(name) != TenantRecord.Default
            ? name
            : throw new ArgumentException("The default tenant always exists: it can be neither created nor dropped.", nameof(name));

    private async Task<(TenantRecord Record, ulong Revision)> FindAsync(string name, CancellationToken cancellationToken) =>
        await _catalogue.GetAsync(TenantRecord.KeyOf(name), cancellationToken: cancellationToken).ConfigureAwait(false) is { } entry
            ? (entry.Read(TenantRecord.Read), entry.Revision)
            : name == TenantRecord.Default
                ? (TenantRecord.CreateDefault(), 0UL)
                : throw (await DescribeRestoreAsync(name, ReadConsistency.Stale, cancellationToken).ConfigureAwait(false) is { } reason
                    ? Refusal(reason) : new UnknownTenantException(name));

    private async Task ChangeAsync(string name, Func<TenantRecord, TenantRecord> change, CancellationToken cancellationToken)
    {
        var key = TenantRecord.KeyOf(name);
        while (true)
        {
            var (record, revision) = await FindAsync(name, cancellationToken).ConfigureAwait(false);
            var changed = change(record);
            using var batch = _catalogue.CreateBatch().Require(key, revision).Put(key, changed.Write());
            SetShare(batch, name, changed);
            if (changed.TargetPartitionCount > 0)
                batch.Put(KeyOf(GrowingPrefix, changed.Id), Encoding.UTF8.GetBytes(name));
            // No group needs to know the settings of the default tenant.
            var note = name == TenantRecord.Default ? null : TenantChange.Of(name, record);
            if (note is not null)
                batch.Put(note.Key, note.Write());
            if (!(await _catalogue.BatchAsync(batch, cancellationToken: cancellationToken).ConfigureAwait(false)).Succeeded)
                continue;
            if (note is not null)
                await FinishAsync(note, cancellationToken).ConfigureAwait(false);
            return;
        }
    }

    private async Task<TenantDescription> DescribeDefaultAsync(IReadOnlyDictionary<uint, int> named, CancellationToken cancellationToken)
    {
        var route = PartitionRoute.Default;
        var usage = await SendAsync(route, OperationKind.Read, UsageCommand.Encode, cancellationToken).ConfigureAwait(false);
        var (record, _) = await FindAsync(TenantRecord.Default, cancellationToken).ConfigureAwait(false);
        return await AddDatabasesAsync(
            new TenantDescription(
                TenantRecord.Default, SettingsOf(record), record.TokenHashes.Count + named.GetValueOrDefault(0u), usage.Keys, usage.Bytes,
                [route.Group]),
            0,
            cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Describes a tenant without its databases; null if it was dropped meanwhile.</summary>
    private async Task<TenantDescription?> TryDescribeAsync(string name, TenantRecord record, CancellationToken cancellationToken)
    {
        for (var until = _executor.Now + TenantChecks.Nanoseconds(null, _timeout); ;)
        {
            var requests = record.Partitions.Select(p => SendAsync(p.Route, OperationKind.Read, UsageCommand.Encode, cancellationToken));
            var usages = await Task.WhenAll(requests).ConfigureAwait(false);
            if (usages.All(u => u.Status == ResultStatus.Ok))
                return new TenantDescription(
                    name,
                    SettingsOf(record),
                    record.TokenHashes.Count,
                    usages.Sum(u => u.Keys),
                    usages.Sum(u => u.Bytes),
                    [.. record.Partitions.Select(p => p.Group)]);
            if (_executor.Now >= until)
                throw new UnavailableException(
                    $"A partition of tenant {name} did not answer within {_timeout.TotalSeconds:0.#} s, because it moves or is being created.");
            // A partition has moved to another group, or the tenant was dropped.
            await _clock.DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
            if (await _catalogue.GetAsync(TenantRecord.KeyOf(name), cancellationToken: cancellationToken).ConfigureAwait(false) is not { } entry
                || entry.Read(TenantRecord.Read) is var now && now.Id != record.Id)
                return null;
            record = entry.Read(TenantRecord.Read);
        }
    }

    /// <summary>Waits until this node's ring matches the groups in the catalogue. Returns the ring and the revision of the groups.</summary>
    private async Task<(HashRing Ring, ulong Revision)> CurrentRingAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            var entry = await _catalogue.GetAsync(CatalogueKeys.Groups, cancellationToken: cancellationToken).ConfigureAwait(false);
            var ring = Ring;
            if (entry is not { } found || GroupRing.WeightsOf(found.Read(GroupMap.Read)).SequenceEqual(ring.Groups))
                return (ring, entry?.Revision ?? 0);
            await _clock.DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Assigns partitions to groups, as this node knows them.</summary>
    internal HashRing Ring => _ring() ?? throw new UnavailableException("The node has not started yet.");

    private Task<Answer> SendAsync(PartitionRoute route, OperationKind kind, Action<PooledBuffer> encode, CancellationToken cancellationToken) =>
        PendingOperation<Answer>.SendAsync(_executor, route, kind, _timeout, encode, Answer.Read, cancellationToken).AsTask();

    private readonly record struct Answer(ResultStatus Status, ulong Revision, long Keys, long Bytes)
    {
        public static Answer Read(PendingOperation<Answer> operation)
        {
            TenantChecks.ThrowUnlessCompleted(operation);
            var result = new CommandResult(operation.Result.Span);
            return result.Status == ResultStatus.Ok && result.Body.Length >= 8
                ? new Answer(result.Status, result.Revision, result.Number, result.Body.Length == 16 ? result.UsedBytes : 0)
                : new Answer(result.Status, result.Revision, 0, 0);
        }
    }
}
