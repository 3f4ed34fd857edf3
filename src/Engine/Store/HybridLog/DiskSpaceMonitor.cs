using RaftKv.Engine.Io;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// Watches the free space of the store's disk. Bytes that are in memory only count as written, because the next
/// checkpoint writes them. The shard's thread measures; any thread can read the results.
/// </summary>
/// <remarks>
/// Invariant: unless <see cref="IsShortOfSpace"/> is set, a checkpoint fits on the disk beside the reserve
/// (FullStoreTests, FullDiskTests).
/// </remarks>
/// <param name="logHeadroomBytes">See <see cref="FasterStoreOptions.LogHeadroomBytes"/>.</param>
/// <param name="drops">See <see cref="FasterStoreOptions.Drops"/>.</param>
internal sealed class DiskSpaceMonitor(IFileSystem files, string directory, DiskReserve reserve, long logHeadroomBytes, DropCounter? drops = null)
{
    private readonly DropCounter _drops = drops ?? new();
    private volatile bool _isTight;
    private volatile bool _isShort;

    // Number of drops at the latest measurement that found no shortage.
    private long _dropsBeforeShortage;

    /// <summary>True if garbage should be reclaimed at once: less than about twice the required space is free.</summary>
    public bool IsTight => _isTight;

    /// <summary>
    /// True if the store should accept only commands that free space. Also true as soon as the reserve is released,
    /// because the reserve is for accepted commands.
    /// </summary>
    public bool IsShortOfSpace => _isShort || !reserve.IsHeld;

    /// <summary>True if half of the space is used that was left when the store became short of it. Compaction needs the rest.</summary>
    public bool IsCritical => !reserve.IsHeld || FreeBytes < RequiredBytes / 2;

    /// <inheritdoc cref="IStateStore.HasDroppedData"/>
    public bool HasDroppedData => _drops.Count > _dropsBeforeShortage;

    /// <summary>Bytes that are free when all stores have written their memory, as last measured. Can be negative.</summary>
    public long FreeBytes { get; private set; } = long.MaxValue;

    /// <summary>Bytes that can be written before the store is short of space. Can be negative.</summary>
    public long BytesForWrites => FreeBytes - RequiredBytes;

    /// <summary>Bytes that compaction can write, with the reserve. The last part stays for manifests and for dropping a tenant.</summary>
    public long BytesForCopies { get; private set; } = long.MaxValue;

    /// <summary>Bytes of the log that were in memory only, as last measured.</summary>
    public long UnwrittenBytes { get; private set; }

    private long RequiredBytes => logHeadroomBytes + (reserve.Bytes / 4);

    /// <summary>Returns the room as last measured.</summary>
    public DiskRoom GetRoom(long garbage, bool isReclaiming)
    {
        var free = Math.Min(FreeBytes, DiskRoom.MaxBytes);
        var room = reserve.IsHeld
            ? new DiskRoom(free - (RequiredBytes / 2), free - Math.Max(0, (RequiredBytes / 2) - reserve.Bytes), garbage, isReclaiming)
            : new DiskRoom(free - reserve.Bytes - Math.Max(reserve.Bytes, RequiredBytes / 2), free - (reserve.Bytes / 2), garbage, isReclaiming);
        return room with { UntilShort = Math.Min(room.UntilCritical, free - RequiredBytes), IsTight = _isTight };
    }

    /// <summary>Notes that the store has dropped a space with data.</summary>
    public void OnDropped() => _drops.Increment();

    /// <summary>Measures the free space.</summary>
    /// <param name="unwritten">Bytes of the log that are in memory only.</param>
    /// <param name="others">The same for the other stores on this disk.</param>
    /// <param name="liveBytes">Bytes of live records.</param>
    public void Measure(long unwritten, long others = 0, long liveBytes = 0)
    {
        var needed = others + unwritten + RequiredBytes;
        if (!reserve.IsHeld)
            reserve.TryAllocate(HasDroppedData ? needed : long.MaxValue);
        var free = files.FreeBytes(directory);
        FreeBytes = free - others - unwritten;
        UnwrittenBytes = unwritten;
        _isTight = !reserve.IsHeld || free / 2 < needed + reserve.Bytes;
        BytesForCopies = _isTight ? FreeBytes + (reserve.IsHeld ? reserve.Bytes : 0) - (reserve.Bytes / 8) : FreeBytes;

        // The limit for leaving the state is higher, so that it does not change with every write. But dropped data, such as the copy of a
        // cancelled move, can only give back the space that it has taken.
        _isShort = !reserve.IsHeld || free < (_isShort && !HasDroppedData ? needed + reserve.Bytes / 2 : needed);
        if (!_isShort)
            _dropsBeforeShortage = _drops.Count;
        if (!_isTight)
            reserve.Resize(free, liveBytes);
    }
}
