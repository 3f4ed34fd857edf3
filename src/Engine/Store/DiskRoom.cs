namespace RaftKv.Engine.Store;

/// <summary>The bytes that a store can still write. They are negative beyond their limit.</summary>
/// <param name="UntilCritical">Bytes until <see cref="IStateStore.IsSpaceCritical"/>.</param>
/// <param name="UntilFull">Bytes until only the space is left that the store needs to free itself.</param>
/// <param name="Garbage">Further bytes that compaction can free.</param>
/// <param name="IsReclaiming">True while compaction frees space without waiting for entries.</param>
public readonly record struct DiskRoom(long UntilCritical, long UntilFull, long Garbage, bool IsReclaiming)
{
    /// <summary>More than any disk has, and small enough for sums.</summary>
    public const long MaxBytes = 1L << 60;

    public static DiskRoom Unlimited => new(MaxBytes, MaxBytes, 0, false);

    /// <summary>Bytes until <see cref="IStateStore.IsShortOfSpace"/>, from which on the store refuses new data.</summary>
    public long UntilShort { get; init; } = UntilCritical;

    /// <summary>True if so little is free that the store reclaims garbage at once.</summary>
    public bool IsTight { get; init; }
}
