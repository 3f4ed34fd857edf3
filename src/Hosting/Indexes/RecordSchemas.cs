using System.Collections.Concurrent;
using System.Collections.Immutable;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Indexes;

/// <summary>The record sets and indexes that the application of one node or client relies on. Thread-safe.</summary>
internal sealed class RecordSchemas
{
    private readonly ConcurrentDictionary<(string? Tenant, string Prefix), WantedIndex[]> _added = [];
    private readonly ConcurrentDictionary<(string? Tenant, string Prefix), RecordShape> _readers = [];
    private ImmutableArray<DeclaredSet> _declared = [];

    public RecordSchemas() => Undeclared = new(this);

    public IndexJobs Jobs { get; } = new();

    public UndeclaredIndexes Undeclared { get; }

    /// <summary>Returns a tenant's quotas of keys and bytes; null without a directory of tenants.</summary>
    public Func<string, CancellationToken, Task<QuotaUse[]>>? ReadQuotas { get; set; }

    public ImmutableArray<DeclaredSet> Declared => _declared;

    public static RecordSchemas Of(ClientContext context) => context.Share(static () => new RecordSchemas());

    public void Declare(DeclaredSet set)
    {
        ImmutableInterlocked.Update(ref _declared, all => all.Add(set));
        Undeclared.OnChanged();
    }

    public void Withdraw(DeclaredSet set)
    {
        ImmutableInterlocked.Update(ref _declared, all => all.Remove(set));
        Undeclared.OnChanged();
    }

    /// <summary>Returns the latest declaration of a set, if possible one with the store's type. Hosts in a test can share a node.</summary>
    public DeclaredSet? FindDeclared(RecordStore store)
    {
        DeclaredSet? found = null;
        foreach (var set in _declared)
        {
            if (set.Keys.Prefix == store.Keys.Prefix && set.Covers(store.Client.Name)
                && (found is null || found.Shape != store.Shape || set.Shape == store.Shape))
                found = set;
        }

        return found;
    }

    /// <summary>Remembers the type with which an index was added.</summary>
    public void SetReader(RecordStore store) => _readers[(store.Client.Name, store.Keys.Prefix)] = store.Shape!;

    /// <summary>Returns the type with which this process reads a set; null if it is not known.</summary>
    public RecordShape? FindReader(RecordStore store) =>
        FindDeclared(store)?.Shape ?? _readers.GetValueOrDefault((store.Client.Name, store.Keys.Prefix));

    /// <summary>Updates and returns the unique indexes that <c>AddIndexAsync</c> has made ready.</summary>
    public WantedIndex[] FollowAdded(RecordStore store, StoredIndexes stored)
    {
        var key = (store.Client.Name, store.Keys.Prefix);
        if (!_added.TryGetValue(key, out var before))
            return [];
        var after = before;
        for (var i = 0; i < before.Length; i++)
        {
            if (before[i].Follow(stored) is var next && !ReferenceEquals(next, before[i]))
                after = [.. after.AsSpan(0, i), next, .. after.AsSpan(i + 1)];
        }

        if (after != before)
            _added.TryUpdate(key, after, before);
        return after;
    }

    /// <summary>Remembers an added index, or forgets it for null.</summary>
    public void SetAdded(RecordStore store, string name, WantedIndex? index)
    {
        _added.AddOrUpdate((store.Client.Name, store.Keys.Prefix), _ => Replace([]), (_, all) => Replace(all));

        WantedIndex[] Replace(WantedIndex[] all) => [.. all.Where(other => other.Definition.Name != name).Append(index).OfType<WantedIndex>()];
    }

    /// <summary>Forgets the added indexes of a dropped tenant.</summary>
    public void ForgetTenant(string name)
    {
        foreach (var (key, _) in _added.Where(pair => pair.Key.Tenant == name))
            _added.TryRemove(key, out _);
        foreach (var (key, _) in _readers.Where(pair => pair.Key.Tenant == name))
            _readers.TryRemove(key, out _);
        Undeclared.ForgetAdded(name);
    }
}
