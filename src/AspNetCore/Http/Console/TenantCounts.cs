using System.Collections.Concurrent;
using System.Runtime.CompilerServices;

namespace RaftKv.AspNetCore.Http;

/// <summary>Counts the requests of tenants. Thread-safe.</summary>
internal sealed class TenantCounts
{
    /// <summary>Maximum number of tenants in a result.</summary>
    private const int MaxTenants = 20;

    private readonly ConcurrentDictionary<string, StrongBox<long>> _counts = new(StringComparer.Ordinal);

    /// <summary>Counts a measurement with these tags.</summary>
    public void Add(ReadOnlySpan<KeyValuePair<string, object?>> tags)
    {
        foreach (var (key, value) in tags)
        {
            if (key == "db.namespace" && value is string tenant)
                Interlocked.Increment(ref _counts.GetOrAdd(tenant, static _ => new StrongBox<long>()).Value);
        }
    }

    /// <summary>Returns the busiest tenants, and sets all counts to zero.</summary>
    public List<TenantLoad> Take() => Rank(_counts.Select(c => new TenantLoad(c.Key, Interlocked.Exchange(ref c.Value.Value, 0))));

    /// <summary>Adds up the requests of each tenant, and returns the busiest tenants.</summary>
    public static List<TenantLoad> Rank(IEnumerable<TenantLoad> loads) =>
        [.. loads.GroupBy(l => l.Name, (name, all) => new TenantLoad(name, all.Sum(l => l.Requests))).Where(l => l.Requests > 0)
            .OrderByDescending(l => l.Requests).ThenBy(l => l.Name, StringComparer.Ordinal).Take(MaxTenants)];
}
