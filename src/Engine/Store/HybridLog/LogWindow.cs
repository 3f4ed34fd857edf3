using FASTER.core;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// Keeps the part of the log that is in memory within a limit. Records behind half of <see cref="WriteLimit"/> become immutable, so FASTER writes
/// them. Written records beyond the limit are evicted. Used by the shard's thread, except for <see cref="Limit"/> and <see cref="Bytes"/>.
/// </summary>
/// <remarks>
/// FASTER does the same by itself, but only in whole pages and for <see cref="FasterStoreOptions.RingBytes"/>.
/// Invariant: the read-only address and the head move to boundaries between records, so the disk has all of an evicted record (LogWindowTests).
/// Invariant: records in the last written block are not evicted. That block is written again, and a read could see half of that write.
/// </remarks>
internal sealed class LogWindow
{
    /// <summary>Smallest limit, in steps.</summary>
    private const int MinSteps = 4;

    private readonly LogAccessor<SpanByte, SpanByte> _log;
    private readonly WrittenLog _written;
    private readonly HybridLogDevice _device;
    private readonly FasterStoreOptions _options;
    private readonly WorkerThread? _worker;
    private readonly Action _populate;
    private readonly long _stepBytes;

    // For the start of each step in memory: the next boundary between records. A ring with room for the tail's step.
    private readonly long[] _boundaries;
    private long _nextStep;
    private long _limit;

    public LogWindow(
        LogAccessor<SpanByte, SpanByte> log, LogMemory memory, WrittenLog written, HybridLogDevice device, FasterStoreOptions options,
        WorkerThread? worker)
    {
        _log = log;
        _written = written;
        _device = device;
        _options = options;
        _worker = worker;
        _populate = memory.PopulateNextStep;
        _stepBytes = options.StepBytes;
        _boundaries = new long[(options.RingBytes / _stepBytes) + 1];
        Addresses = new AddressCache(options, () => log.HeadAddress);
        Limit = options.PageLimit;
    }

    /// <summary>Finds the records in memory, and shares their limit.</summary>
    public AddressCache Addresses { get; }

    /// <summary>Bytes of the log that may stay in memory.</summary>
    public long Limit
    {
        get => Volatile.Read(ref _limit);
        set
        {
            var limit = Math.Clamp(value, MinSteps * _stepBytes, _options.RingBytes);
            Volatile.Write(ref _limit, limit);
            _device.MaxThrottledBytes = WriteLimit / 4;
            Addresses.FitInto(limit);
        }
    }

    /// <summary>The part of <see cref="Limit"/> that may be unwritten. A larger cache needs no more disk space, and no longer checkpoint.</summary>
    public long WriteLimit => Math.Min(Limit, _options.MemoryBytes);

    public bool IsAtLargestWriteLimit => Limit >= _options.MemoryBytes;

    /// <summary>Highest address to which the head may move at once. Returning gigabytes to the system would hold up the shard's thread.</summary>
    public long FarthestHead => _log.HeadAddress + _options.MemoryBytes;

    /// <summary>Memory of the steps from the head's to the tail's, and of <see cref="Addresses"/>.</summary>
    public long Bytes
    {
        get
        {
            var head = _log.HeadAddress & -_stepBytes;
            return ((_log.TailAddress + _stepBytes - 1) & -_stepBytes) - head + AddressBytes;
        }
    }

    /// <summary>True if the memory exceeds the limit, and <see cref="Trim"/> can change that now or after the running writes.</summary>
    public bool ShouldTrim =>
        BoundaryBehindTail(LimitOfRecords) > _log.HeadAddress && !_device.IsDiskFull
        && (BoundaryBehindTail(WriteLimit / 2) > _written.End || FindHead() > _log.HeadAddress);

    private long AddressBytes => Addresses.Bytes & -_stepBytes;

    /// <summary>After a limit was lowered, the cache of addresses exceeds its share for a moment.</summary>
    private long LimitOfRecords => Math.Max(Limit - AddressBytes, Limit / 4 * 3);

    /// <summary>Called after each write.</summary>
    public void OnWritten()
    {
        if (_log.TailAddress < _nextStep)
            return;
        AddBoundary(_log.TailAddress);
        Trim();
        // A store that is hardly used keeps to its first step.
        if (_nextStep > _stepBytes)
            _worker?.Post(_populate);
    }

    /// <summary>Notes an address at which a record begins or ends. Addresses must not decrease.</summary>
    public void AddBoundary(long address)
    {
        _nextStep = Math.Max(_nextStep, (address - _options.RingBytes) & -_stepBytes);
        // No record crosses the end of a page.
        for (; _nextStep <= address; _nextStep += _stepBytes)
            _boundaries[_nextStep / _stepBytes % _boundaries.Length] = Math.Min(address, (_nextStep + _options.PageBytes - 1) & -_options.PageBytes);
    }

    /// <summary>Starts the writes that the limit requires, and evicts written records. Does not wait for the disk.</summary>
    public void Trim()
    {
        using var slot = EpochSlot.Hold();
        _log.ShiftReadOnlyAddress(BoundaryBehindTail(WriteLimit / 2), wait: false);
        _log.ShiftHeadAddress(FindHead(), wait: false);
    }

    /// <summary>Makes the records that begin before the step of an address immutable, and starts their write.</summary>
    public void MakeImmutable(long address)
    {
        using var slot = EpochSlot.Hold();
        _log.ShiftReadOnlyAddress(BoundaryOf(address), wait: false);
    }

    /// <summary>Returns the head that the limit requires, as far as the log is written.</summary>
    private long FindHead()
    {
        var written = _written.End & -HybridLogDevice.BlockSize;
        var address = Math.Min(Math.Min(written, FarthestHead), _nextStep - LimitOfRecords);
        while (BoundaryOf(address) > written)
            address -= _stepBytes;
        return BoundaryOf(address);
    }

    private long BoundaryBehindTail(long bytes) => BoundaryOf(_nextStep - bytes);

    /// <summary>Returns the first boundary from the start of an address's step on; 0 unless that start is above the head.</summary>
    private long BoundaryOf(long address) => (address & -_stepBytes) <= _log.HeadAddress ? 0 : _boundaries[address / _stepBytes % _boundaries.Length];
}
