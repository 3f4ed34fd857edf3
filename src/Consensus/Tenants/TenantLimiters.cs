using RaftKv.Consensus.Groups;
using RaftKv.Engine;

namespace RaftKv.Consensus.Tenants;

/// <summary>
/// Limiters of the tenants in use on this node. Clients and embedded callers of a tenant share one. Thread-safe.
/// Invariant: a tenant has at most one limiter in use (TenantLimiterTests).
/// </summary>
public sealed class TenantLimiters(IClock clock)
{
    private readonly Lock _gate = new();
    private readonly Dictionary<string, (TenantLimiter Limiter, int Users)> _limiters = new(StringComparer.Ordinal);
    private long _version;

    /// <summary>Increases when a tenant comes into use, so that its limits are read.</summary>
    public long Version => Volatile.Read(ref _version);

    /// <summary>Limiters in use.</summary>
    public IReadOnlyList<TenantLimiter> All
    {
        get
        {
            lock (_gate)
                return [.. _limiters.Values.Select(l => l.Limiter)];
        }
    }

    /// <summary>Returns the limiter of a tenant. Call <see cref="Release"/> afterwards.</summary>
    public TenantLimiter Acquire(string tenant)
    {
        lock (_gate)
        {
            if (!_limiters.TryGetValue(tenant, out var found))
            {
                found = (new TenantLimiter(tenant, clock), 0);
                _version++;
            }

            _limiters[tenant] = found with { Users = found.Users + 1 };
            return found.Limiter;
        }
    }

    /// <summary>Applies the quota of operations in a record that a router is about to use, so that it holds from the first requests on.</summary>
    public void OnRecord(string name, TenantRecord record)
    {
        if (record.MaxOperationsPerSecond == 0 || TenantDatabase.IsName(name))
            return;
        var limiter = Acquire(name);
        limiter.ApplyLimits(record);
        Release(limiter);
    }

    /// <summary>Like <see cref="Acquire"/>, but the limiter is released when the returned object is collected.</summary>
    public object AcquireUntilCollected(string tenant, out TenantLimiter limiter)
    {
        limiter = Acquire(tenant);
        var user = new User(this, limiter);
        Ambient.Simulator?.KeepAlive(user);
        return user;
    }

    /// <summary>
    /// Releases a limiter. It stays until its bucket is full, so that a client cannot get a new bucket by
    /// reconnecting.
    /// </summary>
    public void Release(TenantLimiter limiter)
    {
        lock (_gate)
            _limiters[limiter.Name] = (limiter, _limiters[limiter.Name].Users - 1);
    }

    /// <summary>
    /// Removes unused limiters with a full bucket. A limiter with limits stays, because the next user would otherwise
    /// have none until the limits are read again.
    /// </summary>
    public void Trim()
    {
        lock (_gate)
        {
            foreach (var (name, (limiter, users)) in _limiters)
            {
                if (users == 0 && !limiter.HasLimits && limiter.IsFull)
                    _limiters.Remove(name);
            }
        }
    }

    private sealed class User(TenantLimiters limiters, TenantLimiter limiter)
    {
        ~User()
        {
            try
            {
                limiters.Release(limiter);
            }
            catch (OutOfMemoryException)
            {
                // The first wait for a lock allocates.
                GC.ReRegisterForFinalize(this);
            }
        }
    }
}
