namespace RaftKv.Consensus.Groups;

/// <summary>Collects the key hashes of a request, and finds the partition that holds all of them. Does not allocate.</summary>
/// <remarks>
/// Invariant: the request is sent to one partition only if each key was found there. A partition may be divided while
/// the keys are looked up (StaleRouteTests).
/// </remarks>
public struct RequestKeys(IKeyRouter keys)
{
    public readonly IKeyRouter Router => keys;

    /// <summary>Hash of the first key; null if there is no key.</summary>
    public ulong? Hash { get; private set; }

    /// <summary>True if all keys have this hash. They stay together when partitions are divided.</summary>
    public bool HaveSingleHash { get; private set; } = true;

    /// <summary>The partition that holds the keys.</summary>
    public PartitionRoute Route { get; private set; }

    /// <summary>Adds a key; false if it is not in the partition of the first key.</summary>
    public bool TryAdd(ReadOnlySpan<byte> key) => TryAdd(keys.HashOf(key));

    /// <summary>Adds the hash of a key; false if it is not in the partition of the first key.</summary>
    public bool TryAdd(ulong hash)
    {
        if (Hash is { } first)
        {
            HaveSingleHash &= hash == first;
            // While the route is unknown, only keys with equal hashes are certain to be in one partition.
            if (hash == first || Route == PartitionRoute.Unknown)
                return hash == first;
            // After a split between two look-ups, both keys can be in one half. The route stays outdated, so the router checks all keys.
            var other = keys.RouteOf(hash);
            return IsSamePartition(other) || other == keys.RouteOf(first);
        }

        Hash = hash;
        Route = keys.RouteOf(hash);
        return true;
    }

    /// <summary>Adds all keys of the tenant; false if they are in several partitions.</summary>
    public bool TryAddAll()
    {
        // Any hash leads to the only partition. If that is divided on the way, the request ends.
        if (Hash is null)
            TryAdd(0UL);
        HaveSingleHash = false;
        return keys.Partitions == 1;
    }

    /// <summary>A partition may move between two look-ups. Only partition 0 exists in several groups, and it never moves.</summary>
    private readonly bool IsSamePartition(PartitionRoute other) => Route.Partition == 0 ? other == Route : other.Partition == Route.Partition;
}
