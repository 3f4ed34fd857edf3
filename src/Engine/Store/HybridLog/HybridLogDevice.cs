using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;
using FASTER.core;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// The device of FASTER's log. <see cref="HybridLogBlocks"/> has the block format, <see cref="HybridLogSegments"/> the files.
/// The writer thread writes, and the calling thread reads. Without a writer thread, all I/O runs on the calling thread.
/// </summary>
/// <remarks>
/// FASTER's own device uses <c>O_SYNC</c> and has no checksums.
/// Invariant: no thread waits for the disk inside FASTER's epoch. A checkpoint starts when all threads have left it, and the
/// shard's thread waits for that (InterposedReadTests).
/// Invariant: the first failed write sets <see cref="Failure"/> permanently (FasterStateStoreTests).
/// Invariant: a damaged block fails the reads that need it, and nothing else (DamagedBlockTests).
/// Invariant: FASTER's own truncation deletes nothing. <see cref="RemoveBelow"/> deletes segments that no checkpoint needs
/// (HybridLogDeviceTests).
/// Invariant: <see cref="Sync"/> also waits for the sync of another thread (HybridLogDeviceTests).
/// FASTER cannot handle a failed write: it would wait forever, and an exception would leave its epochs locked. So the device
/// reports failed operations as done and keeps the error, and every later call of the store throws it.
/// </remarks>
[SuppressMessage("Design", "CA1031", Justification = "exceptions must not pass through FASTER; every later call throws the stored error")]
internal sealed class HybridLogDevice : StorageDeviceBase
{
    public const int BlockSize = HybridLogBlocks.BlockSize;

    /// <summary>Interval at which a write is repeated on a full disk.</summary>
    private static readonly TimeSpan FullDiskRetryInterval = TimeSpan.FromMilliseconds(50);

    /// <summary>Bytes that are written at once. Takes a disk a few milliseconds.</summary>
    private const int PartBytes = 1 << 20;

    /// <summary>Pause between two parts, so that the write-ahead log gets the disk.</summary>
    private static readonly TimeSpan PartPause = TimeSpan.FromMilliseconds(4);

    private readonly HybridLogSegments _segments;
    private readonly HybridLogBlocks _blocks;
    private readonly WorkerThread? _writer;
    private readonly long _segmentBytes;
    private readonly DiskReserve? _reserve;
    private readonly ManualResetEventSlim _closing = new();
    private readonly Lock _syncing = new();
    private Exception? _failure;
    private StoreDamagedException? _scanDamage;
    private volatile bool _isDiskFull;
    private long _unwritten;
    private long _damagedEnd;

    /// <summary>Opens the existing segments.</summary>
    /// <param name="directory">Directory of the segments.</param>
    /// <param name="segmentBytes">Bytes of log in a segment, a power of two.</param>
    /// <param name="writer">The writer thread; null to write on the caller's thread.</param>
    /// <param name="reserve">Released when the disk is full; null for none.</param>
    /// <param name="keys">Keys of an encrypted log; null for a plain one.</param>
    /// <param name="keptFreeBytes">Disk space that parities never take.</param>
    public HybridLogDevice(
        IFileSystem files, string directory, long segmentBytes, WorkerThread? writer, DiskReserve? reserve = null,
        KeyRing? keys = null, long keptFreeBytes = 0)
        : base(Path.Combine(directory, "log"), BlockSize, -1)
    {
        _segmentBytes = segmentBytes;
        _writer = writer;
        _reserve = reserve;
        _segments = new HybridLogSegments(files, directory, segmentBytes, keys, keptFreeBytes);
        _blocks = new HybridLogBlocks(_segments, segmentBytes);
    }

    /// <summary>With more unwritten bytes than this, the writer stops pausing.</summary>
    public long MaxThrottledBytes { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>The error that ended the store, or null.</summary>
    public Exception? Failure => Volatile.Read(ref _failure);

    /// <summary>True while a write waits for space. The writer thread repeats it until it succeeds; later writes wait.</summary>
    public bool IsDiskFull => _isDiskFull;

    /// <summary>The log below this address takes no disk space any more.</summary>
    public long ReclaimedEnd => _segments.ReclaimedEnd;

    /// <inheritdoc cref="HybridLogSegments.CanFreeParts"/>
    public bool CanFreeParts => _segments.CanFreeParts;

    /// <summary>Bytes of all segments on disk, without freed parts.</summary>
    public long DiskBytes => _segments.DiskBytes;

    /// <summary>Lets a waiting write fail, because the store is closing.</summary>
    public void StopRetrying() => _closing.Set();

    /// <summary>Sets <see cref="Failure"/> unless it is set, and returns it.</summary>
    public Exception Fail(Exception cause)
    {
        var failure = cause is IOException and not (StoreDamagedException or StoreFailedException)
            ? new StoreFailedException("the store's disk failed: " + cause.Message, cause)
            : cause;
        return Interlocked.CompareExchange(ref _failure, failure, null) ?? failure;
    }

    /// <summary>
    /// Handles an exception at the entry or exit of the epoch, where any thread runs FASTER's deferred actions. A flush or an eviction is then
    /// lost, and the thread is still in the epoch, so the next checkpoint would wait for ever.
    /// </summary>
    public void FailInEpoch(Exception cause)
    {
        Fail(cause);
        while (epoch.ThisInstanceProtected())
        {
            try
            {
                epoch.Suspend();
            }
            catch (OutOfMemoryException)
            {
                // Each attempt removes another deferred action.
            }
        }
    }

    /// <summary>Throws <see cref="Failure"/> if it is set.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void ThrowIfFailed()
    {
        if (Failure is { } failure)
            ExceptionDispatchInfo.Throw(failure);
    }

    /// <summary>Damage that a scan has met; null if there is none.</summary>
    public StoreDamagedException? ScanDamage => Volatile.Read(ref _scanDamage);

    /// <summary>The epoch of the FASTER instance that uses this device.</summary>
    public LightEpoch Epoch => epoch;

    /// <summary>Receives a range of the log with a block that cannot be restored. Called by the thread that has read it.</summary>
    public Action<long, long>? OnDamage { get; set; }

    /// <summary>All reported damage is below this address.</summary>
    public long DamagedEnd => Volatile.Read(ref _damagedEnd);

    public void ReportDamage(long from, long to)
    {
        if (from < ReclaimedEnd)
            return;
        for (var end = DamagedEnd; end < to; end = DamagedEnd)
            Interlocked.CompareExchange(ref _damagedEnd, to, end);
        OnDamage?.Invoke(from, to);
    }

    /// <inheritdoc cref="HybridLogBlocks.Verify(long, long, bool)"/>
    public void Verify(long from, long to, bool protects = false) => _blocks.Verify(from, to, protects);

    /// <summary>Adds redundancy to the blocks up to an address, which must never change again.</summary>
    /// <param name="from">Blocks below have it already.</param>
    public void Protect(long from, long to)
    {
        try
        {
            _blocks.Protect(from, to);
        }
        catch (StoreDamagedException)
        {
            // An earlier block. The check of the disk reports it.
        }
    }

    /// <summary>
    /// Reads whole blocks again from the disk. Returns a description of the first damaged one, or null. Blocks that compaction frees
    /// meanwhile are not damaged.
    /// </summary>
    /// <param name="isRestored">True if all damaged blocks can be restored.</param>
    public string? FindDamage(long from, long to, out bool isRestored)
    {
        isRestored = false;
        for (var failures = 0; ;)
        {
            // The block with the end of the freed part still has records.
            from = Math.Max(from, ReclaimedEnd / BlockSize * BlockSize);
            if (from >= to)
                return null;
            try
            {
                _blocks.VerifyOnDisk(from, to);
                return null;
            }
            catch (StoreDamagedException) when (from < ReclaimedEnd / BlockSize * BlockSize)
            {
                // Compaction has freed blocks meanwhile.
            }
            catch (StoreDamagedException damage) when (failures++ > 0)
            {
                isRestored = _blocks.CanRestore(from, to);
                if (!isRestored)
                    ReportDamage(from, to);
                return damage.Message;
            }
            catch (StoreDamagedException)
            {
                // The disk or a cable may have failed once.
            }
        }
    }

    /// <inheritdoc cref="HybridLogBlocks.ReadBlock"/>
    public byte[] ReadBlock(long address, int length) => _blocks.ReadBlock(address, length);

    /// <inheritdoc cref="HybridLogBlocks.Read"/>
    public void ReadBlocks(long address, Span<byte> into) => _blocks.Read(address, into);

    /// <inheritdoc cref="HybridLogBlocks.TryReadCached"/>
    /// <remarks>FASTER evicts the records of a failed write. The file can then have an older, intact version of their block.</remarks>
    public bool TryReadCached(long address, Span<byte> into) => _blocks.TryReadCached(address, into) && Failure is null;

    /// <inheritdoc cref="HybridLogBlocks.Request"/>
    public void Request(long address, int length) => _blocks.Request(address, length);

    /// <summary>Cuts the log behind the block that contains its tail. Call it before FASTER uses the device.</summary>
    public void CutAt(long tail)
    {
        _segments.CutAt(tail);
        Sync();
    }

    /// <summary>Writes the last block of the log on the caller's thread. Call it before FASTER uses the device.</summary>
    public void WriteNow(long address, ReadOnlySpan<byte> block)
    {
        try
        {
            _blocks.WriteLast(address, block);
        }
        catch (DiskFullException)
        {
            if (_reserve?.Release() != true)
                throw;
            _blocks.WriteLast(address, block);
        }
    }

    /// <summary>Makes all completed writes durable.</summary>
    /// <exception cref="DiskFullException">No file descriptor was free for the directory. The next call tries again.</exception>
    public void Sync()
    {
        // Also waits for the sync of another thread: a manifest depends on everything that was written.
        lock (_syncing)
        {
            ThrowIfFailed();
            try
            {
                _segments.Sync();
            }
            catch (Exception exception)
            {
                // After any other failure, it is unknown which writes are on disk.
                if (exception is not DiskFullException || !_segments.HasUnsyncedNames)
                    Fail(exception);
                throw;
            }
        }
    }

    /// <summary>
    /// Frees the disk space below an address that no checkpoint needs. Deletes whole segments and punches a hole into
    /// the first remaining one.
    /// </summary>
    public void RemoveBelow(long address) => _segments.RemoveBelow(address);

    /// <summary>Reads from the start of a block on. False if that has set <see cref="ScanDamage"/> or <see cref="Failure"/>.</summary>
    /// <exception cref="OutOfMemoryException">The heap has no room for a buffer. The read can be repeated.</exception>
    public bool TryReadForScan(long address, Span<byte> into)
    {
        const int TransferBytes = HybridLogBlocks.BlocksPerTransfer * BlockSize;
        try
        {
            for (var done = 0; done < into.Length; done += TransferBytes)
                _blocks.Read(address + done, into.Slice(done, Math.Min(into.Length - done, TransferBytes)));
            return true;
        }
        catch (StoreDamagedException damage)
        {
            Volatile.Write(ref _scanDamage, damage);
            ReportDamage(address, address + into.Length);
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            Fail(exception);
        }

        return false;
    }

    public override void WriteAsync(
        IntPtr sourceAddress, int segmentId, ulong destinationAddress, uint numBytesToWrite, DeviceIOCompletionCallback callback, object context)
    {
        var address = segmentId * _segmentBytes + (long)destinationAddress;
        if (_writer is null)
            WriteAndReport(sourceAddress, address, numBytesToWrite, callback, context);
        else
        {
            Interlocked.Add(ref _unwritten, numBytesToWrite);
            _writer.Post(() => WriteAndReport(sourceAddress, address, numBytesToWrite, callback, context));
        }
    }

    public override void ReadAsync(
        int segmentId, ulong sourceAddress, IntPtr destinationAddress, uint readLength, DeviceIOCompletionCallback callback, object context) =>
        throw new InvariantViolationException("FASTER asked for a read, but the store reads its log itself");

    public override void RemoveSegmentAsync(int segment, AsyncCallback callback, IAsyncResult result) => callback(result);

    /// <summary>
    /// Does nothing. FASTER calls this method on a thread pool thread after a checkpoint. The inherited method would
    /// enter the epoch there and delay the end of the checkpoint.
    /// </summary>
    public override void TruncateUntilAddress(long toAddress)
    {
    }

    public override void Dispose()
    {
        _segments.Dispose();
        _closing.Dispose();
    }

    private void WriteAndReport(IntPtr source, long address, long bytes, DeviceIOCompletionCallback callback, object context)
    {
        try
        {
            if (Failure is null && _writer is null)
                WriteWhenThereIsSpace(source, address, bytes);
            else if (Failure is null)
                WriteThrottled(source, address, bytes);
        }
        catch (Exception exception)
        {
            Fail(exception);
        }
        callback(0, (uint)bytes, context);
    }

    /// <summary>
    /// Writes in parts, with a sync and a pause after each. A whole checkpoint at once would delay the syncs of the
    /// write-ahead log, for which clients wait.
    /// If many bytes are unwritten, FASTER may soon need their memory. Then there are syncs without pauses.
    /// </summary>
    private void WriteThrottled(IntPtr source, long address, long bytes)
    {
        for (var left = bytes; left > 0;)
        {
            var part = Math.Min(left, PartBytes);
            WriteWhenThereIsSpace(source, address, part);
            (source, address, left) = (source + (nint)part, address + part, left - part);
            // No pause after the last part: FASTER may wait for the completion.
            var isUrgent = Interlocked.Add(ref _unwritten, -part) > MaxThrottledBytes;
            if (left == 0 || _closing.IsSet)
                continue;
            TrySync();
            if (!isUrgent)
                _closing.Wait(PartPause);
        }
    }

    private void TrySync()
    {
        try
        {
            Sync();
        }
        catch (DiskFullException)
        {
            // No checkpoint depends on this sync yet.
        }
    }

    /// <summary>The writer thread waits for space on a full disk. A write on the caller's thread fails instead.</summary>
    private void WriteWhenThereIsSpace(IntPtr source, long address, long bytes)
    {
        while (true)
        {
            try
            {
                _blocks.Write(source, address, bytes);
                _isDiskFull = false;
                return;
            }
            catch (DiskFullException)
            {
                // The store decides which writes may use the released space.
                if (_reserve?.Release() == true)
                    continue;
                if (_writer is null || _closing.IsSet)
                    throw;
                _isDiskFull = true;
                _closing.Wait(FullDiskRetryInterval);
            }
        }
    }
}
