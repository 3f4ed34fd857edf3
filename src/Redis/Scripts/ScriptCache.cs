using RaftKv.Engine.Budgets;
using RaftKv.Redis.Scripts.Interpreter;

namespace RaftKv.Redis.Scripts;

/// <summary>Scripts by the scope of their tenant and their SHA-1. Thread-safe.</summary>
/// <remarks>Invariant: above the common limit, the tenant with the most bytes loses its least recently used script (ScriptTests).</remarks>
/// <param name="preferred">Caches whose scripts take up to three quarters of this one's common limit.</param>
internal sealed class ScriptCache(RequestMemory memory, params ScriptCache[] preferred)
{
    private const long MaxTenantBytes = 16 << 20, MinBytes = 4 << 20, EntryBytes = 256;

    private readonly Lock _gate = new();
    private readonly Dictionary<string, TenantScripts> _tenants = [];
    private long _bytes;

    private long Bytes => Interlocked.Read(ref _bytes);

    private long Limit
    {
        get
        {
            var whole = Math.Max(MinBytes, memory.Input.Limit / 4);
            return Math.Max(whole - preferred.Sum(static cache => cache.Bytes), whole / 4);
        }
    }

    public Entry? Find(string scope, string sha)
    {
        lock (_gate)
        {
            if (!_tenants.TryGetValue(scope, out var tenant) || !tenant.BySha.TryGetValue(sha, out var node))
                return null;
            tenant.ByUse.Remove(node);
            tenant.ByUse.AddLast(node);
            return node.Value;
        }
    }

    /// <summary>Unlike <see cref="Find"/>, this is no use of the script.</summary>
    public bool Contains(string scope, string sha)
    {
        lock (_gate)
            return _tenants.TryGetValue(scope, out var tenant) && tenant.BySha.ContainsKey(sha);
    }

    /// <summary>Adds a script, or only its source if the script would displace most others.</summary>
    public void Add(string scope, CompiledScript script, ReadOnlySpan<byte> source) =>
        Add(scope, script.Size <= Math.Min(MaxTenantBytes, Limit) / 2 ? new Entry(script.Sha, script) : new(script.Sha, null, source.ToArray()));

    public void Add(string scope, Entry entry)
    {
        lock (_gate)
        {
            if (Find(scope, entry.Sha) is { } known)
            {
                if (known.Script is not null)
                    return;
                Remove(_tenants[scope], known);
            }

            if (!_tenants.TryGetValue(scope, out var tenant))
                _tenants.Add(scope, tenant = new TenantScripts(scope));
            tenant.BySha.Add(entry.Sha, tenant.ByUse.AddLast(entry));
            Count(tenant, entry.Bytes);
            while (tenant.Bytes > MaxTenantBytes)
                Remove(tenant, tenant.ByUse.First!.Value);
            Trim();
        }
    }

    /// <summary>Drops scripts until the cache is within the common limit.</summary>
    public void Trim()
    {
        lock (_gate)
        {
            while (_bytes > Limit)
            {
                var largest = _tenants.Values.MaxBy(static t => t.Bytes)!;
                Remove(largest, largest.ByUse.First!.Value);
            }
        }
    }

    /// <summary>True if a new entry would displace no other.</summary>
    public bool HasRoom(string scope, Entry entry) => Measure(scope).Bytes + entry.Bytes <= MaxTenantBytes && Bytes + entry.Bytes <= Limit;

    public string[] ListScopes()
    {
        lock (_gate)
            return [.. _tenants.Keys];
    }

    /// <summary>Returns a tenant's scripts, the least recently used one first.</summary>
    public Entry[] List(string scope)
    {
        lock (_gate)
            return _tenants.TryGetValue(scope, out var tenant) ? [.. tenant.ByUse] : [];
    }

    public (int Count, long Bytes) Measure(string scope)
    {
        lock (_gate)
            return _tenants.TryGetValue(scope, out var tenant) ? (tenant.BySha.Count, tenant.Bytes) : default;
    }

    public void Clear(string scope)
    {
        lock (_gate)
        {
            if (_tenants.Remove(scope, out var tenant))
                Count(tenant, -tenant.Bytes);
        }
    }

    private void Remove(TenantScripts tenant, Entry entry)
    {
        tenant.BySha.Remove(entry.Sha, out var node);
        tenant.ByUse.Remove(node!);
        Count(tenant, -entry.Bytes);
        if (tenant.BySha.Count == 0)
            _tenants.Remove(tenant.Scope);
    }

    private void Count(TenantScripts tenant, long bytes)
    {
        tenant.Bytes += bytes;
        _bytes += bytes;
        memory.Add(tenant.Name, bytes);
    }

    /// <summary>A compiled script, or only its source.</summary>
    /// <param name="LoadedAt">The <see cref="ScriptChange.Time"/> of its latest SCRIPT LOAD; 0 in the cache of compiled scripts.</param>
    internal sealed record Entry(string Sha, CompiledScript? Script, byte[]? Source = null, long LoadedAt = 0)
    {
        public long Bytes => EntryBytes + (Script?.Size ?? Source!.Length);
    }

    private sealed class TenantScripts(string scope)
    {
        public string Scope { get; } = scope;

        public string Name { get; } = scope.Split(':')[0];

        public long Bytes { get; set; }

        public Dictionary<string, LinkedListNode<Entry>> BySha { get; } = [];

        public LinkedList<Entry> ByUse { get; } = new();
    }
}
