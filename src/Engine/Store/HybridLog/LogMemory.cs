using System.Numerics;
using System.Runtime.CompilerServices;
using FASTER.core;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// The pages of FASTER's log, as one ring of <see cref="VirtualMemory"/>. Only the steps between the log's head and its tail take memory
/// (<see cref="FasterStoreOptions.StepBytes"/>), however large a page is. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: a step is discarded after the last reader has left it, and before FASTER uses it again. FASTER reports each eviction between
/// these two moments, and expects zeros behind the tail (LogWindowTests).
/// </remarks>
internal sealed unsafe class LogMemory : IObserver<IFasterScanIterator<SpanByte, SpanByte>>
{
    /// <summary>
    /// The page size with which FASTER must be created. Its constructor fills two pages on the managed heap, so it learns their real size later.
    /// </summary>
    public const int InitialPageBytes = HybridLogDevice.BlockSize;

    private const int Word = 8, KeyOffset = Word + sizeof(int);

    private readonly VirtualMemory _ring;
    private readonly FasterKV<SpanByte, SpanByte> _kv;
    private readonly LogAccessor<SpanByte, SpanByte> _log;
    private readonly HybridLogDevice _device;
    private readonly long _ringBytes;
    private readonly long _pageBytes;
    private readonly int _stepBytes;

    /// <summary>Replaces the pages of a FasterKV that has not been used yet.</summary>
    public LogMemory(FasterKV<SpanByte, SpanByte> kv, HybridLogDevice device, FasterStoreOptions options)
    {
        _kv = kv;
        _log = kv.Log;
        _device = device;
        _ringBytes = options.RingBytes;
        _pageBytes = options.PageBytes;
        _stepBytes = options.StepBytes;
        _ring = new VirtualMemory(_ringBytes, IsOnHeap(options));
        var allocator = FasterInternals.Get(kv, "hlog")!;
        var pageBytes = (int)options.PageBytes;
        FasterInternals.Set(allocator, "PageSize", pageBytes);
        FasterInternals.Set(allocator, "AlignedPageSizeBytes", pageBytes);
        FasterInternals.Set(allocator, "PageSizeMask", pageBytes - 1);
        FasterInternals.Set(allocator, "LogPageSizeBits", BitOperations.Log2((uint)pageBytes));
        // The setter computes the distances of the head and the read-only address from the page size.
        _log.EmptyPageCount = 0;
        // FASTER reaches records by pointer. It uses a page's array only to clear it, and as the sign that the page exists.
        Array.Fill((byte[][])FasterInternals.Get(allocator, "values")!, []);
        var pointers = (long[])FasterInternals.Get(allocator, "pointers")!;
        for (var page = 0; page < pointers.Length; page++)
            pointers[page] = _ring.AddressOf(page * options.PageBytes);
        _log.SubscribeEvictions(this);
    }

    /// <summary>Under a limit of address space, the runtime reserves much of it for the heap, and threads need the rest.</summary>
    public static bool IsOnHeap(FasterStoreOptions options) =>
        options.RingBytes <= Math.Min(Array.MaxLength, GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 2)
        && ProcessLimits.MaxAddressSpace is not null;

    /// <summary>True if a record in the pages has a key.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool HasKey(long address, Incarnation space, ReadOnlySpan<byte> key)
    {
        var record = PointerTo(address);
        var stored = new ReadOnlySpan<byte>(record + KeyOffset, *(int*)(record + Word));
        return Incarnation.Read(stored).Number == space.Number && stored[Incarnation.Size..].SequenceEqual(key);
    }

    /// <summary>Returns the key of a record in the pages, without its incarnation.</summary>
    public ReadOnlySpan<byte> KeyAt(long address)
    {
        var record = PointerTo(address);
        return new ReadOnlySpan<byte>(record + KeyOffset, *(int*)(record + Word))[Incarnation.Size..];
    }

    /// <summary>Returns the header and the value of a record in the pages.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public Span<byte> StoredValueAt(long address)
    {
        var record = PointerTo(address);
        var value = record + ((KeyOffset + *(int*)(record + Word) + Word - 1) & -Word);
        return new Span<byte>(value + sizeof(int), *(int*)value);
    }

    /// <summary>Returns the memory of a part of one page.</summary>
    public Span<byte> At(long address, int length) => new(PointerTo(address), length);

    public byte* PointerTo(long address) => (byte*)_ring.AddressOf(address & (_ringBytes - 1));

    /// <summary>Keeps the memory from the head on, as read within the scope, until the scope ends. The thread must not wait meanwhile.</summary>
    public Protection Protect() => new(_device, _kv);

    /// <summary>
    /// Copies an immutable part of one page, from the memory or the disk. The address is the start of a block. False if the disk has failed
    /// or has damage, which the device then reports.
    /// </summary>
    public bool TryRead(long address, Span<byte> into)
    {
        int onDisk;
        using (Protect())
        {
            // The head's block is still in memory, and the disk's copy may be written again at this moment.
            onDisk = (int)Math.Clamp((_log.HeadAddress & -HybridLogDevice.BlockSize) - address, 0, into.Length);
            At(address + onDisk, into.Length - onDisk).CopyTo(into[onDisk..]);
        }

        return onDisk == 0 || _device.TryReadForScan(address, into[..onDisk]);
    }

    /// <summary>Requests the memory of the step behind the tail's, so that the shard's thread does not wait for the system.</summary>
    public void PopulateNextStep() =>
        MemoryAdvice.Populate(_ring.AddressOf(((_log.TailAddress & -_stepBytes) + _stepBytes) % _ringBytes), _stepBytes);

    /// <summary>Requests the memory of the next record: at the tail, or in the next page if the tail's page has no room for it.</summary>
    public void PopulateForRecord(long bytes)
    {
        var tail = _log.TailAddress;
        var nextPage = (tail & -_pageBytes) + _pageBytes;
        var start = tail + bytes <= nextPage ? tail : nextPage;
        // In steps, because each call locks the address space of the process.
        for (var step = start & -_stepBytes; step < start + bytes; step += _stepBytes)
            MemoryAdvice.Populate(_ring.AddressOf(step % _ringBytes), _stepBytes);
    }

    /// <summary>FASTER has evicted a part of one page.</summary>
    public void OnNext(IFasterScanIterator<SpanByte, SpanByte> value)
    {
        var from = value.BeginAddress & -_stepBytes;
        if (!_ring.TryDiscard(from % _ringBytes, (value.EndAddress & -_stepBytes) - from))
            _device.Fail(new StoreFailedException("the system has no memory for the store's pages"));
    }

    /// <summary>FASTER is disposed.</summary>
    public void OnCompleted() => _ring.TryDiscard(0, _ringBytes);

    public void OnError(Exception error) => _device.Fail(error);

    /// <summary>Holds FASTER's epoch, with the barriers that FASTER lacks.</summary>
    public readonly ref struct Protection
    {
        private const int Phases = 5;

        private readonly EpochSlot _slot;
        private readonly HybridLogDevice _device;

        public Protection(HybridLogDevice device, FasterKV<SpanByte, SpanByte> kv)
        {
            _slot = EpochSlot.Hold();
            _device = device;
            try
            {
                device.Epoch.Resume();
                MemoryOrder.FullBarrier();
            }
            catch (OutOfMemoryException e)
            {
                device.FailInEpoch(e);
                _slot.Dispose();
                throw;
            }

            // A checkpoint leaves a phase when all threads in the epoch agree. Without this, it would wait for a moment without readers.
            var state = kv.SystemState;
            for (var phase = 0; state.Phase != Phase.REST && phase < Phases; phase++)
                device.Epoch.Mark(phase, state.Version);
        }

        public void Dispose()
        {
            using var slot = _slot;
            try
            {
                Volatile.ReadBarrier();
                _device.Epoch.Suspend();
            }
            catch (OutOfMemoryException e)
            {
                _device.FailInEpoch(e);
                throw;
            }
        }
    }
}
