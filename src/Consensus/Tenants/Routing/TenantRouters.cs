using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;

namespace RaftKv.Consensus.Tenants;

/// <summary>The routers of a node: one for each tenant and each database that is used there. Thread-safe.</summary>
/// <remarks>Invariant: a name without a tenant takes memory only while a caller holds its router (TenantRouterTests).</remarks>
public sealed class TenantRouters
{
    private const int FewRouters = 1024;

    private readonly Lock _gate = new();
    private readonly IOperationExecutor _executor;
    private readonly TimeProvider _time;
    private readonly CatalogueFollower _follower;
    private readonly TenantRouter _default;
    private readonly ConcurrentDictionary<string, WeakReference<TenantRouter>> _routers = new(StringComparer.Ordinal);

    // Routers of existing tenants. Sorted, so that a simulation is repeatable.
    private readonly SortedDictionary<string, TenantRouter> _known = new(StringComparer.Ordinal);

    // Names that have become known since the last pass of the follower. Their first record can be older than that pass.
    private readonly SortedSet<string> _unchecked = new(StringComparer.Ordinal);
    private int _untilTrim = FewRouters;
    private volatile string? _awaited;
    private volatile Refusal? _refusal;

    /// <param name="executor">Executes the operations.</param>
    /// <param name="time">Gives the timers that check deadlines.</param>
    /// <param name="awaited">See <see cref="Awaited"/>.</param>
    /// <param name="memory">Memory for the operations of all tenants; null for no limit.</param>
    public TenantRouters(IOperationExecutor executor, TimeProvider time, string? awaited = null, RequestMemory? memory = null)
    {
        Memory = memory ?? new(new MemoryBudget(static () => long.MaxValue, shards: 1));
        _executor = executor;
        _time = time;
        _awaited = awaited;
        _follower = new CatalogueFollower(executor, this);
        _default = Find(TenantRecord.Default);
        _default.Wake();
    }

    /// <summary>The router of the default tenant.</summary>
    public IKeyRouter Default => _default;

    /// <summary>Counts the operations that are long or have to wait.</summary>
    public RequestMemory Memory { get; }

    /// <summary>
    /// Called with a name if its callers find no tenant. Returns null when it has created the tenant, else the refusal.
    /// Callers wait meanwhile. The action sets the reason for those whose deadline passes.
    /// </summary>
    public Func<string, Action<string>, Task<Refusal?>> OnMissing { get; set; } =
        static (name, _) => Task.FromResult<Refusal?>(new(RefusalKind.NoTenant, $"there is no tenant {TenantDatabase.TenantOf(name)}"));

    /// <summary>Called with the name and the record of a tenant before its router uses the record. Must be quick.</summary>
    public Action<string, TenantRecord>? OnRecord { get; init; }

    /// <summary>An event before which no tenant has routes, in words for messages; null after <see cref="Release"/>.</summary>
    internal string? Awaited => _awaited;

    /// <summary>The reason why the awaited event will not happen; null while it can.</summary>
    internal Refusal? Refusal => _refusal;

    /// <summary>Number of routers that follow the catalogue.</summary>
    internal int KnownCount
    {
        get
        {
            lock (_gate)
                return _known.Count;
        }
    }

    /// <summary>Returns the router of a name. It leads to the tenant that has the name at the time of a request.</summary>
    public IKeyRouter Of(string name) => Find(name);

    /// <summary>Returns the router for a caller that was admitted by a tenant's record. It never leads to a later tenant of the name.</summary>
    /// <param name="name">Name of the tenant.</param>
    /// <param name="record">The record.</param>
    /// <param name="revision">The record's revision in the catalogue.</param>
    public IKeyRouter Admit(string name, TenantRecord record, ulong revision)
    {
        ArgumentNullException.ThrowIfNull(record);
        var router = Find(name);
        if (router.IsDefault)
            return router;
        router.Offer(record, revision);
        return new PinnedRouter(router, record.Id);
    }

    /// <summary>Call it when this node's replica of the catalogue has applied an entry.</summary>
    public void OnCatalogueChanged() => _follower.OnChanged();

    /// <summary>Call it when <see cref="IOperationExecutor.DefaultRoute"/> may have changed.</summary>
    public void OnGroupsChanged() => _default.Wake();

    /// <summary>The awaited event has happened.</summary>
    public void Release()
    {
        _awaited = null;
        WakeAll();
    }

    /// <summary>Ends waiting and later operations, unless the awaited event has happened.</summary>
    public void Fail(Refusal reason)
    {
        _refusal ??= reason;
        WakeAll();
    }

    /// <summary>Keeps the router of an existing tenant, and lets it follow the catalogue.</summary>
    internal void SetKnown(TenantRouter router, bool isKnown)
    {
        lock (_gate)
        {
            if (!isKnown)
                _known.Remove(router.Name);
            else if (_known.TryAdd(router.Name, router))
                _unchecked.Add(router.Name);
        }
    }

    /// <summary>Returns the routers that have to read their records after some keys of the catalogue have changed; all routers for null.</summary>
    internal List<TenantRouter> TakeOutdated(IReadOnlyList<string>? changedKeys)
    {
        lock (_gate)
        {
            List<TenantRouter> routers = changedKeys is null
                ? [.. _known.Values]
                : [.. _unchecked.Union(CatalogueCursor.TenantsOf(changedKeys)).Where(_known.ContainsKey).Select(name => _known[name])];
            _unchecked.Clear();
            return routers;
        }
    }

    private TenantRouter Find(string name)
    {
        if (_routers.TryGetValue(name, out var weak) && weak.TryGetTarget(out var router))
            return router;
        lock (_gate)
        {
            if (_routers.TryGetValue(name, out weak) && weak.TryGetTarget(out router))
                return router;
            if (--_untilTrim == 0)
                Trim();
            router = new TenantRouter(name, _executor, _time, this);
            Ambient.Simulator?.KeepAlive(router);
            _routers[name] = new WeakReference<TenantRouter>(router);
            return router;
        }
    }

    private void Trim()
    {
        foreach (var entry in _routers.Where(e => !e.Value.TryGetTarget(out _)))
            _routers.TryRemove(entry);
        _untilTrim = Math.Max(FewRouters, _routers.Count);
    }

    private void WakeAll()
    {
        foreach (var (_, weak) in _routers.ToArray().OrderBy(static entry => entry.Key, StringComparer.Ordinal))
        {
            if (weak.TryGetTarget(out var router))
                router.Wake();
        }
    }
}
