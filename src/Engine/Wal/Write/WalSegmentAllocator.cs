using RaftKv.Engine.Io;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Index;

namespace RaftKv.Engine.Wal.Write;

/// <summary>
/// Prepares segments in the background: zeroes, syncs and names them in small steps, so that the writing thread never
/// waits for them. Reuses the files of dropped segments: their blocks are allocated already, and freeing a file delays
/// the syncs of the log.
/// One thread at a time calls <see cref="RunStep"/> and <see cref="TakeSegment"/>. Other threads can take ready segments and retire used ones
/// meanwhile.
/// </summary>
/// <remarks>
/// Invariant: a file named *.seg has a durable header, and zeros wherever the log has not written. Recovery needs the
/// zeros to tell a torn write from damage (LogCrashes).
/// Invariant: a file is overwritten only after its old name is durably removed (LogCrashes).
/// Invariant: only votes, log starts, removals, entries that are no commands, and the entries before them get the last ready segment. Only they
/// are written to it while the disk is full. So a node with a full disk still votes, and its log can shrink (FullLogTests, simulation).
/// </remarks>
internal sealed class WalSegmentAllocator : IDisposable
{
    /// <summary>One segment for the next switch and one in reserve.</summary>
    private const int Target = 2;

    /// <summary>Number of dropped segments that are kept for reuse, about as many as a checkpoint releases.</summary>
    private const int MaxKept = 4;

    private readonly IFileSystem _files;
    private readonly ObsoleteFiles _obsolete;
    private readonly string _directory;
    private readonly WalOptions _options;
    private readonly WalIdentity _identity;
    private readonly WalIndex _index;
    private readonly Memory<byte> _zeros;
    private readonly Queue<WalSegment> _ready = new();
    private readonly List<WalSegment> _retired = [];
    private readonly List<WalSegment> _kept = [];

    /// <summary>Ready segments with damage. They are not taken before they are repaired.</summary>
    private readonly List<WalSegment> _damaged = [];

    /// <summary>Guards the queues. Never held during I/O. The index uses the same lock.</summary>
    private readonly Lock _queues;

    private ulong _next;
    private WalSegment? _unfinished;
    private bool _isNamed;
    private bool _isReserveLast;
    private long _zeroed;
    private volatile IOException? _failure;
    private volatile DiskFullException? _diskFull;
    private long _zeroedParts;
    private long _freeBytes;

    /// <summary>Recent peak of the log's live bytes. It falls slowly, because files are reused only while the size of segments stays.</summary>
    private long _peakLiveBytes;

    private long _quietSize = long.MaxValue;

    /// <summary>Doubles with each segment after a quiet time. A short segment would be full before a long one is zeroed.</summary>
    private long _maxNextSize = int.MaxValue;

    public WalSegmentAllocator(
        IFileSystem files, string directory, WalOptions options, WalIdentity identity, ulong next, IEnumerable<WalSegment> ready, WalIndex index)
    {
        (_files, _directory, _options, _identity, _next, _queues) = (files, directory, options, identity, next, index.Gate);
        _index = index;
        _obsolete = new ObsoleteFiles(files);
        _freeBytes = files.FreeBytes(directory);
        _zeros = Aligned(Math.Max(WalSegmentHeader.Size, Math.Min(options.StepBytes, options.SegmentSize)));
        foreach (var segment in ready)
        {
            Invariant.That(segment.Number == _next, $"the next spare segment is {segment.Number}, not {_next}");
            _ready.Enqueue(segment);
            _next++;
        }
    }

    /// <summary>Called after a segment was taken or retired: <see cref="RunStep"/> has work again.</summary>
    public Action? OnWorkAvailable { get; set; }

    /// <summary>Number of prepared segments.</summary>
    public int ReadyCount
    {
        get
        {
            lock (_queues)
                return _ready.Count;
        }
    }

    /// <summary>True if the last step found no space for a segment. Any thread.</summary>
    public bool IsDiskFull => _diskFull is not null && _failure is null;

    /// <summary>Free bytes on the disk, measured when <see cref="RunStep"/> last had nothing to do. Any thread.</summary>
    public long FreeBytes => Volatile.Read(ref _freeBytes);

    /// <summary>True if the space of the kept segments is needed.</summary>
    private bool IsDiskTight => IsDiskFull || FreeBytes < 2L * MaxKept * _options.SegmentSize;

    /// <summary>Size that suffices for the segments of a quiet log; <see cref="long.MaxValue"/> for a busy one. Any thread.</summary>
    public long QuietSize => Volatile.Read(ref _quietSize);

    private bool ShouldKeepFiles => !IsDiskTight && QuietSize == long.MaxValue;

    private long FullSize => _options.FullSizeFor(_peakLiveBytes);

    /// <summary>Number of zeroed parts of segments. Any thread.</summary>
    public long ZeroedParts => Volatile.Read(ref _zeroedParts);

    /// <summary>True if the log writes to the reserved segment, and there is no space for another one. For the writing thread.</summary>
    /// <remarks>False after an error, which ends the search for space. Batches would be refused for ever, and none would report it.</remarks>
    public bool IsReserveInUse => _failure is null && (_isReserveLast || IsDiskFull) && ReadyCount == 0;

    /// <summary>Returns the prepared segments. Any thread.</summary>
    public WalSegment[] GetReady()
    {
        lock (_queues)
            return [.. _ready];
    }

    /// <summary>
    /// Makes <see cref="RunStep"/> write the header and the first zeros of a prepared segment again. False if the log has taken it. Any thread.
    /// </summary>
    public bool TryRequestRepair(WalSegment segment)
    {
        lock (_queues)
        {
            if (!_ready.Contains(segment))
                return false;
            _damaged.Add(segment);
            return true;
        }
    }

    /// <summary>
    /// Lets a quiet log give up the space that a load has needed. The reserved segment still has room for copies of all live records, and
    /// keeps its size on a tight disk. Called like <see cref="RunStep"/>.
    /// </summary>
    public void SetQuiet(bool isQuiet)
    {
        lock (_queues)
            Volatile.Write(ref _quietSize, isQuiet && !IsDiskTight ? _options.QuietSizeFor(_index.LiveBytes) : long.MaxValue);
        if (QuietSize != long.MaxValue)
            _maxNextSize = 2 * QuietSize;
    }

    /// <summary>Takes back segments that the log no longer needs.</summary>
    public void Retire(List<WalSegment> segments)
    {
        lock (_queues)
            _retired.AddRange(segments);
        OnWorkAvailable?.Invoke();
    }

    /// <summary>
    /// Runs one step: prepares a part of a segment, or keeps or deletes a dropped one. False if there was nothing to do. A full disk is not
    /// an error: the next call tries again. Any other error is kept, and <see cref="TakeSegment"/> throws it.
    /// </summary>
    public bool RunStep()
    {
        if (_failure is not null)
            return false;
        try
        {
            RepairReady();
            if ((ReadyCount < Target && TryPrepare(out var isDone)) ? isDone : (TryKeep() || DeleteSurplus() || TryShortenReady()))
                return true;
            Volatile.Write(ref _freeBytes, _files.FreeBytes(_directory));
            return false;
        }
        catch (DiskFullException)
        {
            // Some file systems need space to delete a file.
            return false;
        }
        catch (IOException e)
        {
            _failure = e;
            return false;
        }
    }

    /// <summary>
    /// Returns the next segment, with room for <paramref name="bytes"/> of frames. Prepares it now if none is ready.
    /// </summary>
    /// <exception cref="DiskFullException">There is no space, or only the reserve is left and <paramref name="mayUseReserve"/>
    /// is false. Nothing was taken.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public WalSegment TakeSegment(long bytes, bool mayUseReserve)
    {
        if (_failure is null && TryTakeReady(bytes, mayUseReserve) is { } ready)
            return ready;
        // RunStep looks for space. Zeroing a whole segment would hold up batches that still fit into the current one.
        if (_failure is null && _diskFull is not null && OnWorkAvailable is not null)
            throw Refuse();
        if (_failure is not null)
            throw new WalFailedException("A segment could not be prepared.", _failure);
        try
        {
            while (ReadyCount < MinReadyCount(mayUseReserve))
                PrepareOrFree();
            RepairReady();
            var segment = Peek();
            if (segment.Size - segment.End < bytes)
                Extend(segment, segment.End + bytes);
        }
        catch (IOException e) when (e is not DiskFullException)
        {
            _failure = e;
            throw;
        }

        // Damage may have been found meanwhile.
        return TryTakeReady(bytes, mayUseReserve) ?? TakeSegment(bytes, mayUseReserve);
    }

    /// <summary>
    /// Returns the next segment if one is ready and has room for <paramref name="bytes"/> of frames; otherwise null. Never waits for a disk.
    /// </summary>
    public WalSegment? TryTakeReady(long bytes, bool mayUseReserve)
    {
        WalSegment taken;
        bool isLast;
        lock (_queues)
        {
            if (_damaged.Count > 0 || _ready.Count < MinReadyCount(mayUseReserve) || _ready.Peek() is var next && next.Size - next.End < bytes)
                return null;
            taken = _ready.Dequeue();
            isLast = _ready.Count == 0;
        }

        if (isLast)
        {
            Sometimes.Reached(Sometimes.ReserveSegmentTaken);
            // The other thread may not have noticed yet that the disk is full.
            _isReserveLast = _files.FreeBytes(_directory) < taken.Size;
        }

        OnWorkAvailable?.Invoke();
        return taken;
    }

    /// <summary>Returns the error for a batch that gets no space, and makes the other thread look for space.</summary>
    public DiskFullException Refuse()
    {
        OnWorkAvailable?.Invoke();
        // The other thread may have found space meanwhile.
        var refusal = _diskFull;
        if (refusal is FileInUseException)
            return new FileInUseException(refusal.Message, refusal);
        return new DiskFullException(refusal?.Message ?? "No segment is ready.", refusal) { IsOutOfFiles = refusal is { IsOutOfFiles: true } };
    }

    /// <summary>Keeps an error of the disk for the next <see cref="TakeSegment"/>.</summary>
    public void Fail(IOException failure) => _failure ??= failure;

    public void Dispose()
    {
        _unfinished?.File.Dispose();
        foreach (var segment in _ready.Concat(_retired).Concat(_kept))
            segment.File.Dispose();
    }

    private static int MinReadyCount(bool mayUseReserve) => mayUseReserve ? 1 : Target;

    /// <summary>Returns zeros that <see cref="IFile.WriteDurably"/> need not copy.</summary>
    private static unsafe Memory<byte> Aligned(int length)
    {
        const int PageBytes = 4096;
        var bytes = GC.AllocateArray<byte>(length + PageBytes, pinned: true);
        fixed (byte* start = bytes)
            return bytes.AsMemory((int)(PageBytes - ((long)start % PageBytes)), length);
    }

    private WalSegment Peek()
    {
        lock (_queues)
            return _ready.Peek();
    }

    private void RepairReady()
    {
        WalSegment[] damaged;
        lock (_queues)
            damaged = [.. _damaged];
        foreach (var segment in damaged)
        {
            var start = new byte[Math.Min(segment.Size, WalSegmentHeader.SpareBytes)];
            segment.Header.CopyTo(start, 0);
            segment.File.WriteDurably(0, start);
            lock (_queues)
                _damaged.Remove(segment);
        }
    }

    /// <summary>Runs <see cref="Prepare"/>. False if there is no space.</summary>
    private bool TryPrepare(out bool isDone)
    {
        try
        {
            isDone = Prepare();
            _diskFull = null;
            return true;
        }
        catch (DiskFullException e)
        {
            _diskFull = e;
            isDone = false;
            return false;
        }
    }

    /// <summary>Creates the next segment, zeroes a part of it, or finishes it.</summary>
    private bool Prepare()
    {
        if (_unfinished is null)
        {
            Begin();
            return true;
        }

        var segment = _unfinished;
        if (_zeroed < segment.Size)
        {
            // Synced part by part: the log's own syncs would wait for a sync of the whole segment.
            var count = (int)Math.Min(_zeros.Length, segment.Size - _zeroed);
            segment.File.WriteDurably(_zeroed, _zeros.Span[..count]);
            _zeroed += count;
            Volatile.Write(ref _zeroedParts, _zeroedParts + 1);
            return true;
        }

        if (!_isNamed)
        {
            var header = segment.Header = new byte[WalSegmentHeader.Size];
            segment.Cipher = WalSegmentHeader.Encode(header, _identity, segment.Number, _options.Keys);
            segment.File.WriteDurably(0, header);
            _files.Rename(Path.Combine(_directory, WalSegmentHeader.UnfinishedName(segment.Number)), segment.Path);
            _isNamed = true;
        }

        // If no file descriptor is free, the next call tries this again; the file has its name already.
        _files.SyncDirectory(_directory);
        (_unfinished, _isNamed) = (null, false);
        lock (_queues)
            _ready.Enqueue(segment);
        return true;
    }

    private void PrepareOrFree()
    {
        // A deleted segment makes room, and the caller tries again.
        if (!TryPrepare(out _) && !DeleteSurplus())
            throw Refuse();
    }

    private void Begin()
    {
        UpdateFullSize();
        var size = Math.Min(Math.Min(_options.SizeOf(_next), _maxNextSize), Math.Min(FullSize, QuietSize));
        var unfinished = Path.Combine(_directory, WalSegmentHeader.UnfinishedName(_next));
        IFile file;
        if ((TryTake(_kept, size) ?? TryTake(_retired, size)) is { } old)
        {
            if (!TryRecycle(old, unfinished))
                return;
            file = old.File;
        }
        else
        {
            // A killed process may have left an unfinished file. Its name must stay, because it shows that no segment was lost,
            // but it is given to a new file: on disk, the old file may still be a finished segment.
            var fresh = Path.Combine(_directory, WalSegmentHeader.FreshName);
            file = _files.Open(fresh, OpenMode.OpenOrCreate);
            try
            {
                file.SetLength(0);
                _files.Rename(fresh, unfinished);
            }
            catch (IOException)
            {
                file.Dispose();
                throw;
            }
        }

        try
        {
            _files.SyncDirectory(_directory);
        }
        catch (DiskFullException)
        {
            // The next attempt creates another file.
            file.Dispose();
            throw;
        }

        _unfinished = new WalSegment(
            _next, Path.Combine(_directory, WalSegmentHeader.FileName(_next)), file, size, WalSegmentHeader.Seed(_identity, _next));
        _zeroed = 0;
        _maxNextSize = Math.Min(2 * _maxNextSize, int.MaxValue);
        _next++;
    }

    /// <summary>Adapts the size of new segments to the log, and gives up kept files of another size.</summary>
    private void UpdateFullSize()
    {
        lock (_queues)
        {
            var before = FullSize;
            _peakLiveBytes = Math.Max(_index.LiveBytes, _peakLiveBytes - (before / 4));
            if (FullSize == before)
                return;
            _retired.AddRange(_kept);
            _kept.Clear();
        }
    }

    /// <summary>Removes and returns a segment of this size that no reader uses; any size if <paramref name="size"/> is 0.</summary>
    private WalSegment? TryTake(List<WalSegment> from, long size)
    {
        lock (_queues)
        {
            var i = from.FindIndex(s => s.Pins == 0 && (size == 0 || s.Size == size));
            if (i < 0)
                return null;
            var segment = from[i];
            from.RemoveAt(i);
            return segment;
        }
    }

    /// <summary>
    /// Renames a dropped segment, so that the next start does not read it. False if there is none, or if enough are kept.
    /// </summary>
    private bool TryKeep()
    {
        if (_kept.Count == MaxKept || !ShouldKeepFiles || TryTake(_retired, FullSize) is not { } segment)
            return false;
        var path = Path.Combine(_directory, WalSegmentHeader.KeptName(segment.Number));
        if (segment.Path != path && !TryRecycle(segment, path))
            return true;
        var kept = new WalSegment(segment.Number, path, segment.File, segment.Size, segment.Seed);
        lock (_queues)
            _kept.Add(kept);
        return true;
    }

    /// <summary>Renames a dropped segment for reuse. If another program has the file open, gives the segment up and returns false.</summary>
    private bool TryRecycle(WalSegment segment, string path)
    {
        try
        {
            _files.Rename(segment.Path, path);
            return true;
        }
        catch (FileInUseException)
        {
            segment.File.Dispose();
            _obsolete.Delete(segment.Path);
            return false;
        }
    }

    private bool DeleteSurplus()
    {
        if ((TryTake(_retired, 0) ?? (ShouldKeepFiles ? null : TryTake(_kept, 0))) is not { } segment)
            return _obsolete.DeletePostponed();
        try
        {
            _obsolete.Delete(segment.Path);
        }
        catch (DiskFullException)
        {
            lock (_queues)
                _retired.Add(segment);
            throw;
        }

        segment.File.Dispose();
        return true;
    }

    /// <summary>Cuts zeros off a ready segment. The log may take it meanwhile, and recovery accepts either length.</summary>
    private bool TryShortenReady()
    {
        if (QuietSize == long.MaxValue)
            return false;
        WalSegment? segment;
        lock (_queues)
        {
            segment = _ready.FirstOrDefault(ready => ready.Size > QuietSize);
            if (segment is null)
                return false;
            segment.Size = QuietSize;
        }

        segment.File.SetLength(segment.Size);
        segment.File.SyncData();
        return true;
    }

    /// <summary>
    /// Enlarges a ready segment for a frame that is larger than a segment. Allocated space reads as zeros, so none
    /// are written: the other batches wait meanwhile.
    /// </summary>
    private static void Extend(WalSegment segment, long size)
    {
        try
        {
            segment.File.Allocate(size);
            segment.File.SyncData();
        }
        catch (DiskFullException)
        {
            segment.File.SetLength(segment.Size);
            throw;
        }

        segment.Size = size;
    }
}
