namespace RaftKv.Hosting;

/// <summary>A quota of a tenant. See <see cref="QuotaExceededException.Quota"/>.</summary>
public enum TenantQuota
{
    /// <summary>The exception names no quota. RaftKv's own exceptions always name one.</summary>
    Unspecified = 0,

    /// <summary>Number of keys. The removal of keys in the same partition makes room.</summary>
    Keys = 1,

    /// <summary>Bytes of keys and values. The removal of keys in the same partition makes room.</summary>
    Bytes = 2,

    /// <summary>Length of one value.</summary>
    ValueBytes = 3,

    /// <summary>Operations per second on this node. The request can be repeated after a second.</summary>
    Operations = 4,

    /// <summary>Elements of large collections. The removal of elements in the same partition makes room.</summary>
    Elements = 5,
}
