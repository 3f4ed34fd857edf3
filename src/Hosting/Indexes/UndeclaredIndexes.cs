using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;

namespace RaftKv.Hosting.Indexes;

/// <summary>A stored index that this node or client neither declares nor has added.</summary>
/// <param name="Set">The declaration of its records.</param>
/// <param name="Seen">The item of <see cref="DeclaredSet.OtherIndexes"/> that has the name.</param>
/// <param name="Name">Name of the index.</param>
internal sealed record UndeclaredIndex(DeclaredSet Set, KeyValuePair<string, string[]> Seen, string Name)
{
    /// <summary>Forgets the indexes of a dropped tenant. Those of a later tenant with its name stay.</summary>
    public void ForgetTenant() => Set.OtherIndexes.TryRemove(Seen);
}

/// <summary>Compares the stored indexes of the declared sets with those that this node or client uses. Thread-safe.</summary>
/// <remarks>Invariant: such an index never degrades the health check, because other programs can need it (<c>UndeclaredIndexTests</c>).</remarks>
internal sealed partial class UndeclaredIndexes(RecordSchemas schemas)
{
    private readonly ConcurrentDictionary<(string? Tenant, string Prefix, string Name), bool> _added = [];
    private long _version;

    /// <summary>Grows after each change of the lists.</summary>
    public long Version => Interlocked.Read(ref _version);

    public void OnChanged() => Interlocked.Increment(ref _version);

    /// <summary>Notes a call of <c>AddIndexAsync</c> or <c>DropIndexAsync</c>, before it changes the definitions.</summary>
    public void SetAdded(RecordStore store, string name, bool isAdded)
    {
        var key = (store.Client.Name, store.Keys.Prefix, name);
        if (isAdded ? _added.TryAdd(key, true) : _added.TryRemove(key, out _))
            OnChanged();
    }

    public void ForgetAdded(string tenant)
    {
        foreach (var (key, _) in _added.Where(pair => pair.Key.Tenant == tenant))
            _added.TryRemove(key, out _);
        OnChanged();
    }

    /// <summary>Takes the definitions of a tenant, and logs each undeclared index that is new. Calls for one tenant must not overlap.</summary>
    public void Observe(DeclaredSet set, RecordStore store, StoredIndexes stored)
    {
        var (tenant, prefix) = (store.Client.Name!, set.Keys.Prefix);
        // The tenant can write its definitions itself.
        string[] names = [.. stored.Indexes.Select(NameOf).Distinct()
            .Where(name => name.Length <= IndexBuilder.MaxNameLength && set.Find(name) is null).Take(IndexBuilder.MaxIndexes)];
        if (names.Length == 0)
        {
            if (set.OtherIndexes.TryRemove(tenant, out _))
                OnChanged();
            return;
        }

        var before = set.OtherIndexes.GetValueOrDefault(tenant) ?? [];
        set.OtherIndexes[tenant] = names;
        OnChanged();
        foreach (var name in names.Except(before).Where(name => !IsUsed(tenant, prefix, name)))
            LogUndeclared(store.Client.Context.Logger, prefix, tenant, PrintableText.Of(name));
    }

    /// <summary>Lists the declared indexes, and then those that were added to a declared set in any tenant. The order is stable.</summary>
    public IEnumerable<(string Prefix, string Name)> ListUsed()
    {
        var sets = schemas.Declared;
        var prefixes = sets.Select(static set => set.Keys.Prefix).ToHashSet();
        var declared = sets.SelectMany(static set => set.Indexes.Select(index => (set.Keys.Prefix, index.Definition.Name)));
        var added = _added.Where(pair => prefixes.Contains(pair.Key.Prefix)).Select(static pair => (pair.Key.Prefix, pair.Key.Name));
        return Sort(declared).Union(Sort(added));

        static IOrderedEnumerable<(string Prefix, string Name)> Sort(IEnumerable<(string Prefix, string Name)> indexes) =>
            indexes.Distinct().OrderBy(index => index.Prefix, StringComparer.Ordinal).ThenBy(index => index.Name, StringComparer.Ordinal);
    }

    /// <summary>Lists the undeclared indexes in any order. Their tenants may have been dropped.</summary>
    public IEnumerable<UndeclaredIndex> List() =>
        from set in schemas.Declared.AsEnumerable()
        from seen in set.OtherIndexes
        from name in seen.Value
        where !IsUsed(seen.Key, set.Keys.Prefix, name)
        select new UndeclaredIndex(set, seen, name);

    [LoggerMessage(612, LogLevel.Information,
        "the records {prefix} of tenant {tenant} have the index {name}, which this instance neither declares nor has added")]
    private static partial void LogUndeclared(ILogger logger, string prefix, string tenant, string name);

    /// <summary>An index that is built to replace another one counts as that one.</summary>
    private static string NameOf(IndexDefinition index) => index.Name.EndsWith(IndexBuilder.SuccessorSuffix, StringComparison.Ordinal)
        ? index.Name[..^IndexBuilder.SuccessorSuffix.Length] : index.Name;

    private bool IsUsed(string tenant, string prefix, string name) => _added.ContainsKey((tenant, prefix, name))
        || schemas.Declared.Any(set => set.Keys.Prefix == prefix && set.Find(name) is not null && set.Covers(tenant));
}
