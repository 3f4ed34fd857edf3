using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>The definitions of a record set as one read has returned them.</summary>
internal sealed record KnownIndexes(Entry? Entry, StoredIndexes Stored)
{
    public bool IsSame(Entry? other) =>
        Entry?.Revision == other?.Revision && Entry.GetValueOrDefault().Value.Span.SequenceEqual(other.GetValueOrDefault().Value.Span);
}

/// <summary>A record set as bytes: the tenant, the keys, and the cached definitions. Thread-safe.</summary>
/// <remarks>Invariant: each read and write checks the cached definitions against the stored ones (<c>IndexBuildTests</c>).</remarks>
internal sealed class RecordStore(TenantClient client, string prefix, bool sharesCache = true)
{
    private const int MaxCachedSets = 256;

    private static readonly ConditionalWeakTable<IKeyRouter, ConcurrentDictionary<string, KnownIndexes>> ByTenant = [];

    private readonly ConcurrentDictionary<string, KnownIndexes> _cache =
        sharesCache ? ByTenant.GetOrAdd(client.Keys.ByName, static _ => new(1, 1)) : new(1, 1);

    public TenantClient Client => client;

    public RecordKeys Keys { get; } = new(prefix);

    /// <summary>The type through which the caller reads and writes; null for an import and the console.</summary>
    public RecordShape? Shape { get; init; }

    public RecordSchemas Schemas => field ??= RecordSchemas.Of(client.Context);

    public DeclaredSet? Declared => Schemas.FindDeclared(this);

    public KnownIndexes? Cached => _cache.TryGetValue(Keys.Prefix, out var known) ? known : null;

    /// <summary>Returns a store that stays with the tenant which answers first.</summary>
    public RecordStore Pin() => new(client.Pin(), Keys.Prefix, sharesCache) { Shape = Shape };

    public async Task<bool> IsEmptyAsync(CancellationToken cancellationToken) =>
        (await client.GetPageAsync(Keys.Records, new() { Limit = 1, KeysOnly = true }, cancellationToken).ConfigureAwait(false)).Items.Count == 0;

    /// <summary>Waits for a feature level that is on its way, and otherwise throws an exception that names the feature.</summary>
    public async Task RequireLevelAsync(int level, string feature, CancellationToken cancellationToken)
    {
        if (client.Level is { } gate)
            await gate.WaitAsync(() => gate.Current >= level || gate.IsBlocked(level), client.Timeout, cancellationToken).ConfigureAwait(false);
        RequireLevel(level, feature);
    }

    public void RequireLevel(int level, string feature)
    {
        var gate = client.Level;
        if (!(gate?.Current >= level || client.Executor.MayHaveLevel(level)))
            throw new UnavailableException(UnavailableCause.Maintenance, $"{feature} needs feature level {level}, which the "
                + $"cluster does not have: {gate?.DescribeObstacle(level) ?? "upgrade all nodes"}. Nothing was changed.");
    }

    /// <summary>Runs a transaction that changes the definitions.</summary>
    public async Task<T> ChangeAsync<T>(Func<TenantTransaction, Task<T>> change, CancellationToken cancellationToken)
    {
        var result = await client.TransactAsync(change, default, cancellationToken).ConfigureAwait(false);
        Forget();
        return result;
    }

    public async ValueTask<KnownIndexes> ReadIndexesAsync(ReadOptions options, CancellationToken cancellationToken) =>
        Remember(await client.GetAsync(Keys.Definitions, options, cancellationToken).ConfigureAwait(false));

    /// <summary>Reads the definitions, which the transaction's commit then requires.</summary>
    public async ValueTask<KnownIndexes> ReadIndexesAsync(TenantTransaction transaction) =>
        Remember(await transaction.GetAsync(Keys.Definitions).ConfigureAwait(false));

    /// <summary>Takes the definitions from the cache if possible. The transaction checks them at its end.</summary>
    public ValueTask<KnownIndexes> AssumeIndexesAsync(TenantTransaction transaction)
    {
        if (Cached is { } known)
            transaction.Assume(Keys.Definitions, known.Entry);
        return ReadIndexesAsync(transaction);
    }

    /// <summary>Empties the cache after a change of the definitions, which would otherwise repeat the next transactions.</summary>
    public void Forget() => _cache.TryRemove(Keys.Prefix, out _);

    public async Task<IReadOnlyList<IndexDescription>> DescribeAsync(CancellationToken cancellationToken)
    {
        var descriptions = new List<IndexDescription>();
        var known = await ReadIndexesAsync(default, cancellationToken).ConfigureAwait(false);
        if (known.Entry is null && Declared is { } set)
        {
            await set.TryApplyAsync(client, cancellationToken).ConfigureAwait(false);
            known = await ReadIndexesAsync(default, cancellationToken).ConfigureAwait(false);
        }

        foreach (var index in known.Stored.Indexes)
        {
            var head = Keys.HeadOf(index.Id);
            var build = await client.GetAsync(head, default(ReadOptions), cancellationToken).ConfigureAwait(false);
            var isReady = index.IsReady && (Shape?.ViewOf(index).Check?.State is null or CheckState.Presumed || index.IsSettledFor(Shape));
            descriptions.Add((index with { IsReady = isReady }).Describe(Keys.Prefix, BuildState.Read(head, build)));
        }

        return descriptions;
    }

    /// <summary>Returns the definitions in an entry that was just read, and caches them.</summary>
    public KnownIndexes Remember(Entry? entry)
    {
        if (Cached is { } known && known.IsSame(entry))
            return known;
        // A transaction reads its own write, which may never commit.
        if (entry is { Revision: 0 })
            return new(entry, StoredIndexes.Read(Keys.Definitions, entry));
        if (_cache.Count >= MaxCachedSets)
            _cache.Clear();
        var stored = StoredIndexes.Read(Keys.Definitions, entry);
        // A flush would erase the evidence of a drop before the next put.
        Schemas.FollowAdded(this, stored);
        return _cache[Keys.Prefix] = new KnownIndexes(entry, stored);
    }
}
