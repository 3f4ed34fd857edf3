namespace RaftKv.Caching;

/// <summary>Options of the distributed cache. The defaults suit an application that has no quota for its cache.</summary>
public sealed class RaftKvCacheOptions
{
    /// <summary>
    /// Name of the tenant that holds the cache. Defaults to null: the default tenant. Register another one with
    /// <c>AddTenant</c>, which also sets its quotas.
    /// </summary>
    public string? Tenant { get; set; }

    /// <summary>
    /// Text that precedes each key of the cache in the tenant. Defaults to <c>cache:</c>. A full cache removes keys that begin with it: use
    /// an empty text only if the tenant holds nothing else.
    /// </summary>
    public string KeyPrefix
    {
        get;
        set
        {
            ArgumentNullException.ThrowIfNull(value);
            field = value;
        }
    } = RaftKvCache.DefaultPrefix;

    /// <summary>
    /// True to drop the local copy of <c>HybridCache</c> when another instance sets or removes the entry or invalidates one of its tags.
    /// Defaults to true. An instance with a <c>HybridCache</c> then receives each write to the cache with its whole value, also each
    /// refresh of a session.
    /// </summary>
    /// <remarks>
    /// <para>The copy is dropped shortly after the change, not before the change returns. If the change happens while a factory runs, the
    /// callers get the factory's value, but it is not cached. This does not hold for a call with <c>DisableDistributedCacheRead</c>, nor for
    /// the tags of a call with <c>DisableDistributedCacheWrite</c>.</para>
    /// <para>For that purpose a removal leaves an empty key for a minute. A factory can still undo the removal if that key is evicted or
    /// expires before the factory's instance has heard of it. If a full cache has nothing to evict, other instances do not hear of the
    /// removal of a missing entry.</para>
    /// <para>A tag counts as invalidated when the change arrives, so an entry that was made just before can be made again. An invalidation
    /// misses entries that are dated after it, by an instance whose clock is ahead.</para>
    /// <para>A <c>HybridCache</c> with another backend gets one read of the key <c>raftkv</c>, and no invalidations.</para>
    /// <para><c>HybridCache</c> must use the registered <c>IDistributedCache</c> directly, not through a wrapper.</para>
    /// </remarks>
    public bool InvalidateLocalCopies { get; set; } = true;
}
