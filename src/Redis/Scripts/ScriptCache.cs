using RaftKv.Engine.Budgets;
using RaftKv.Redis.Scripts.Interpreter;

namespace RaftKv.Redis.Scripts;

/// <summary>The scripts that a node knows, by the scope of their tenant and their SHA-1. Thread-safe.</summary>
/// <remarks>Invariant: above the common limit, the tenant with the most bytes loses its least recently used script (ScriptTests).</remarks>
internal sealed class ScriptCache(RequestMemory memory)
{
    private const long MaxTenantBytes = 16 << 20, MinBytes = 4 << 20, EntryBytes = 256;

    private readonly Lock _gate = new();
    private readonly Dictionary<string, TenantScripts> _tenants = [];
    private long _bytes;

    private long Limit => Math.Max(MinBytes, memory.Input.Limit / 4);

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
            while (tenant.Bytes > MaxTenantBytes || _bytes > Limit)
            {
                var largest = _tenants.Values.MaxBy(static t => t.Bytes)!;
                Remove(largest, largest.ByUse.First!.Value);
            }
        }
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

    /// <summary>A compiled script, or the source of one that another node has sent.</summary>
    internal sealed record Entry(string Sha, CompiledScript? Script, byte[]? Source = null)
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
