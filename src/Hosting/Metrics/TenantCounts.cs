using System.Collections.Concurrent;
using System.Runtime.CompilerServices;

namespace RaftKv.Hosting.Metrics;

/// <summary>Counts the requests of tenants. Thread-safe.</summary>
internal sealed class TenantCounts
{
    /// <summary>Maximum number of tenants in a result.</summary>
    private const int MaxTenants = 20;

    private volatile ConcurrentDictionary<string, StrongBox<long>> _counts = new(StringComparer.Ordinal);

    public void Add(string tenant) => Interlocked.Increment(ref _counts.GetOrAdd(tenant, static _ => new StrongBox<long>()).Value);

    /// <summary>Returns the busiest tenants, and forgets all names, since callers can invent any. A request of that moment can be lost.</summary>
    public List<TenantLoad> Take() =>
        Rank(Interlocked.Exchange(ref _counts, new(StringComparer.Ordinal)).Select(c => new TenantLoad(c.Key, c.Value.Value)));

    /// <summary>Adds up the requests of each tenant, and returns the busiest tenants.</summary>
    public static List<TenantLoad> Rank(IEnumerable<TenantLoad> loads) =>
        [.. loads.GroupBy(l => l.Name, (name, all) => new TenantLoad(name, all.Sum(l => l.Requests))).Where(l => l.Requests > 0)
            .OrderByDescending(l => l.Requests).ThenBy(l => l.Name, StringComparer.Ordinal).Take(MaxTenants)];
}
