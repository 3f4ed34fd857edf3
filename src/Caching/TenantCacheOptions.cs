using RaftKv.Engine;

namespace RaftKv.Caching;

/// <summary>Limits of the local copies of <see cref="TenantCache.Hybrid"/>. They count for each instance.</summary>
public sealed class TenantCacheOptions
{
    /// <summary>Maximum number of tenants with local copies; at least 1. Defaults to 128. Each of them costs a watch.</summary>
    /// <remarks>A further tenant displaces the one that was used least recently. A tenant whose call is under way is not displaced.</remarks>
    public int MaxLocalTenants { get; init => field = Allowed.AtLeast(value, 1); } = 128;

    /// <summary>Maximum bytes of the local copies of one tenant, by their serialized length; at least 1. Defaults to 512 KiB.</summary>
    /// <remarks>It also limits their number, to one for each 512 bytes.</remarks>
    public long MaxLocalBytesPerTenant { get; init => field = Allowed.AtLeast(value, 1L); } = 512 << 10;
}
