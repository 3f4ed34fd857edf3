using System.Collections.Concurrent;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Indexes;

/// <summary>An index that the application relies on, with the type that has named it.</summary>
internal sealed record WantedIndex(IndexDefinition Definition, RecordShape Shape, IProgress<IndexDescription>? Progress = null)
{
    /// <summary>True if this instance has seen that the index which it has added was dropped or redefined.</summary>
    public bool IsDropped { get; init; }

    /// <summary>The rule that the index has while <see cref="IsRuleOn"/> returns true; null if it never has one.</summary>
    public UniqueRule? Rule { get; init; }

    /// <summary>Returns null while the application's options are not known. The stored rule holds then.</summary>
    public Func<bool?>? IsRuleOn { get; init; }

    /// <summary>Returns the state of an added index under these definitions. A drop leaves its id used; a restore or a flush takes it back.</summary>
    public WantedIndex Follow(StoredIndexes stored)
    {
        var index = stored.Find(Definition.Name);
        var id = index?.Id ?? Definition.Id;
        // Another index can get an id that was taken back, and then be dropped.
        if (index is null && (id >= stored.NextId || stored.Indexes.Select(static other => other.Id).Contains(id)))
            id = uint.MaxValue;
        var isDropped = index is not null ? !index.Matches(Definition) : IsDropped || (id < stored.NextId && !stored.IsAbandoned(Definition.Name));
        return id == Definition.Id && isDropped == IsDropped ? this : this with { Definition = Definition with { Id = id }, IsDropped = isDropped };
    }
}

/// <summary>A record set as the application has declared it.</summary>
/// <param name="Keys">The keys.</param>
/// <param name="Shape">The type.</param>
/// <param name="Indexes">The indexes.</param>
/// <param name="Rewrites">The conversions, in the order of their versions.</param>
/// <param name="WriteAgain">The conversion that only reads and writes a record.</param>
/// <param name="Filter">Selects the tenants; null for all.</param>
internal sealed record DeclaredSet(
    RecordKeys Keys,
    RecordShape Shape,
    WantedIndex[] Indexes,
    KeyValuePair<int, Func<RecordStore, RecordConversion>>[] Rewrites,
    Func<RecordStore, RecordConversion> WriteAgain,
    Func<string, bool>? Filter)
{
    /// <summary>A flush of several partitions deletes the definitions again at its end, which would waste a build.</summary>
    private static readonly TimeSpan FlushTime = TimeSpan.FromSeconds(1);

    /// <summary>True if each tenant refuses the writes that bypass the set.</summary>
    public bool IsGuarded { get; init; }

    /// <summary>Fires when the declaration ends, or its node or client stops.</summary>
    public CancellationToken Stopping { get; init; }

    /// <summary>A rule is removed only once. Otherwise two instances with different options would change the definitions without end.</summary>
    public ConcurrentDictionary<(string? Tenant, string Index), bool> RemovedRules { get; } = [];

    /// <summary>Names of the stored indexes that this declaration lacks, by tenant. <see cref="UndeclaredIndexes"/> keeps them.</summary>
    public ConcurrentDictionary<string, string[]> OtherIndexes { get; } = [];

    public bool Covers(string? tenant) => tenant is not null && (Filter?.Invoke(tenant) ?? true);

    public WantedIndex? Find(string name)
    {
        foreach (var index in Indexes)
        {
            if (index.Definition.Name == name)
                return index;
        }

        return null;
    }

    /// <summary>Brings a tenant to the declared state. An index that fails does not hold up the others.</summary>
    /// <param name="client">The tenant.</param>
    /// <param name="isAwaited">True if a caller waits, so that the work begins at once.</param>
    public async Task ApplyAsync(TenantClient client, bool isAwaited)
    {
        if (!Covers(client.Name))
            return;
        var store = new RecordStore(client.Pin(), Keys.Prefix) { Shape = Shape };
        var known = await store.ReadIndexesAsync(default, Stopping).ConfigureAwait(false);
        // Only the keeper takes a tenant's changes in their order.
        if (!isAwaited)
            store.Schemas.Undeclared.Observe(this, store, known.Stored);
        if (!isAwaited && known.Entry is null && store.Client.Keys.Partitions > 1)
            await client.Clock.DelayAsync(FlushTime, Stopping).ConfigureAwait(false);
        Exception? first = null;
        // A build would miss the writes that bypass the set.
        if (IsGuarded)
            await TryAsync(store.GuardAsync(awaitsUpgrade: false, Stopping)).ConfigureAwait(false);
        // Writes wait for the unique indexes.
        foreach (var wanted in Indexes.Where(index => !IsDone(known.Stored, index.Definition)).OrderBy(index => !index.Definition.Unique))
        {
            var failure = await store.Schemas.Jobs.Start(store, wanted.Definition.Name, wanted).Ended.ConfigureAwait(false);
            first ??= failure;
        }

        await TryAsync(store.StoreRulesAsync(this)).ConfigureAwait(false);
        await new IndexBuilder(store, Stopping).RemoveLeftoversAsync(known.Stored).ConfigureAwait(false);
        await RewriteAsync(store).ConfigureAwait(false);
        if (first is not null)
            throw first;

        async Task TryAsync(Task step)
        {
            try
            {
                await step.ConfigureAwait(false);
            }
            catch (RaftKvException e)
            {
                // A token that only reads leaves the step to other instances.
                first ??= Obstacles.Of(e) == Obstacle.Denied ? null : e;
            }
        }
    }

    /// <summary>Waits for <see cref="ApplyAsync"/> up to the timeout of a request. <see cref="SchemaKeeper"/> reports its failures.</summary>
    public async Task TryApplyAsync(TenantClient client, CancellationToken cancellationToken)
    {
        await ApplyQuietlyAsync().WaitAsync(IndexJobs.LimitWait(client.Timeout), client.Clock, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        async Task ApplyQuietlyAsync() => await ApplyAsync(client, isAwaited: true).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    public async Task RewriteAsync(RecordStore store)
    {
        foreach (var (version, bind) in Rewrites)
            await new RecordRewriter(store, Stopping).RewriteAsync(version, bind(store), null).ConfigureAwait(false);
    }

    private bool IsDone(StoredIndexes stored, IndexDefinition wanted) => stored.Find(wanted.Name) is { IsReady: true } index
        && index.Matches(wanted) && index.IsSettledFor(Shape) && stored.Find(wanted.Name + IndexBuilder.SuccessorSuffix) is null;
}
