using RaftKv.Engine.Io;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// Reserved disk space, in the file <c>reserve</c>. On a full disk, the store deletes the file and can then write removals,
/// copies of compaction and a checkpoint, which free space. The reserve is allocated again when there is space. Thread-safe.
/// </summary>
internal sealed class DiskReserve
{
    private const string Name = "reserve";

    /// <summary>Upper limit: freeing space needs about one page and one checkpoint.</summary>
    private const long MaxBytes = 64L << 20;

    /// <summary>Size for a store with little data, which has little to remove and to copy.</summary>
    private const long SmallBytes = 16L << 20;

    private readonly IFileSystem _files;
    private readonly string _directory;
    private readonly long _maxBytes;
    private readonly Lock _gate = new();
    private volatile bool _isHeld;

    /// <summary>
    /// Opens or allocates the reserve. It grows with the data, up to an eighth of the free space and <paramref name="bytes"/>.
    /// </summary>
    public DiskReserve(IFileSystem files, string directory, long bytes)
    {
        (_files, _directory, _maxBytes) = (files, directory, Math.Min(bytes, MaxBytes));
        Bytes = SizeFor(files.FreeBytes(directory), liveBytes: 0);
        if (files.FileExists(FullPath))
        {
            using var file = files.OpenForReading(FullPath);
            // An empty file is left if the process ended during the allocation.
            (Bytes, _isHeld) = file.Length > 0 ? (file.Length, true) : (Bytes, false);
        }

        TryAllocate();
    }

    /// <summary>Size of the reserve.</summary>
    public long Bytes { get; private set; }

    /// <summary>True if the reserve is allocated. Otherwise the store should write only what frees space.</summary>
    public bool IsHeld => _isHeld;

    private string FullPath => Path.Combine(_directory, Name);

    /// <summary>Deletes the reserve. False if it was deleted already, or cannot be deleted.</summary>
    /// <remarks>An exception filter must not call it: a filter runs while the failed write still holds its locks.</remarks>
    public bool Release()
    {
        lock (_gate)
        {
            if (!_isHeld)
                return false;
            Sometimes.Reached(Sometimes.ReserveReleased);
            _isHeld = !TryDelete();
            return !_isHeld;
        }
    }

    /// <summary>Allocates the reserve if twice its size is free. With less, it would be needed again at once.</summary>
    /// <param name="enough">Free bytes that suffice beside the reserve, if they are fewer than its size.</param>
    public void TryAllocate(long enough = long.MaxValue)
    {
        lock (_gate)
        {
            if (!_isHeld && _files.FreeBytes(_directory) - Bytes >= Math.Min(Bytes, enough))
                Allocate(Bytes);
        }
    }

    /// <summary>
    /// Enlarges the reserve if it has less than half of the size for this disk and data. It is too small if the process started
    /// on a nearly full disk. Shortens it if twice the data would need less.
    /// </summary>
    public void Resize(long free, long liveBytes)
    {
        var bytes = SizeFor(free, liveBytes);
        var isTooLarge = SizeFor(long.MaxValue, 2 * liveBytes) < Bytes;
        if (!_isHeld || (bytes / 2 < Bytes && !isTooLarge))
            return;
        lock (_gate)
        {
            // A write may have released the reserve meanwhile.
            if (_isHeld)
                Allocate(isTooLarge ? SizeFor(long.MaxValue, liveBytes) : bytes);
        }
    }

    private void Allocate(long bytes)
    {
        try
        {
            using var file = _files.Open(FullPath, OpenMode.OpenOrCreate);
            if (file.Length > bytes)
                file.SetLength(bytes);
            file.Allocate(bytes);
            (Bytes, _isHeld) = (bytes, true);
        }
        catch (DiskFullException)
        {
            // A smaller reserve stays held if its file stays.
            _isHeld &= !TryDelete();
        }
    }

    /// <summary>File systems that copy on write can lack the space for a deletion. The store then goes on as without a reserve.</summary>
    private bool TryDelete()
    {
        try
        {
            _files.DeleteFile(FullPath);
            return true;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    private long SizeFor(long free, long liveBytes)
    {
        var needed = 1L << (int)long.Log2(Math.Max(SmallBytes, liveBytes));
        return Math.Min(Math.Min(_maxBytes, needed), Math.Max(free / 8, HybridLogDevice.BlockSize));
    }
}
