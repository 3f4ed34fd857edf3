using System.Runtime.CompilerServices;
using FASTER.core;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// A read session of FASTER with its buffers. Used by one thread at a time. Reads from memory do not allocate. Reads
/// from disk block.
/// </summary>
/// <remarks>Invariant: a reader finds a record that compaction moves during the read (InterposedReadTests).</remarks>
internal sealed unsafe class StoreReader : IDisposable
{
    private readonly HybridLogDevice _device;
    private readonly FasterKV<SpanByte, SpanByte> _kv;
    private readonly ClientSession<SpanByte, SpanByte, Empty, ReadResult, Empty, StoreFunctions> _session;
    private readonly ReadResult _result = new();
    private byte[] _key = GC.AllocateUninitializedArray<byte>(512, pinned: true);

    public StoreReader(FasterKV<SpanByte, SpanByte> kv, HybridLogDevice device)
    {
        _kv = kv;
        _device = device;
        _session = kv.For(new StoreFunctions()).NewSession<StoreFunctions>();
    }

    /// <summary>Number of reads by key or address.</summary>
    public long Reads { get; private set; }

    /// <summary>Reads a record. Appends the value to <paramref name="value"/> unless that is null.</summary>
    public bool Read(StoreSpace space, ReadOnlySpan<byte> key, PooledBuffer? value, out RecordHeader header) =>
        TryReadRecord(space, key, value, out header);

    /// <summary>Reads the newest record of a key if a removed range hides it. Returns its address, or else 0.</summary>
    public long ReadRemoved(StoreSpace space, ReadOnlySpan<byte> key, PooledBuffer value, out RecordHeader header) =>
        TryReadRecord(space, key, value, out header, isRemoved: true) ? _result.Address : 0;

    private bool TryReadRecord(StoreSpace space, ReadOnlySpan<byte> key, PooledBuffer? value, out RecordHeader header, bool isRemoved = false)
    {
        var stored = SpanByte.FromPointer(PinKey(space.Incarnation, key), Incarnation.Size + key.Length);
        var input = default(Empty);
        var begin = _kv.Log.BeginAddress;
        while (true)
        {
            var result = Prepare(value);
            using (EpochSlot.Hold())
            using (new EpochScope(this))
            {
                if (_session.UnsafeContext.Read(ref stored, ref input, ref result).IsPending)
                {
                    Wait();
                    // FASTER drops a read from disk if a checkpoint began with it and the key was written meanwhile.
                    if (!_result.IsCompleted)
                        continue;
                }
            }

            if (_result.IsFound && space.Removed.Contains(key, _result.Address) != isRemoved)
            {
                value?.SetLength(_result.ValueStart);
                Prepare(value);
            }

            if (_result.IsFound)
                break;

            // Compaction may have moved the record and truncated the log between the lookup in the hash index and the read.
            var now = _kv.Log.BeginAddress;
            if (now == begin)
                break;
            begin = now;
        }
        header = _result.Header;
        return _result.IsFound;
    }

    /// <summary>
    /// True if the newest record of a key, or its tombstone, is in memory. May be false for a key that does not
    /// exist, because only the disk can tell.
    /// </summary>
    public bool IsInMemory(Incarnation space, ReadOnlySpan<byte> key)
    {
        var stored = SpanByte.FromPointer(PinKey(space, key), Incarnation.Size + key.Length);
        using var slot = EpochSlot.Hold();
        StoreKeyComparer.RequestBarrier();
        return SessionAccess<SpanByte, SpanByte, Empty, ReadResult, Empty, StoreFunctions>.ContainsKeyInMemory(_session, ref stored, out _, -1).Found;
    }

    /// <summary>Reads the record at an address from a key index. The address must not be below the log's begin.</summary>
    public RecordHeader ReadAt(long address, PooledBuffer? value)
    {
        var options = default(ReadOptions);
        SetStartAddress(ref options, address);
        var input = default(Empty);
        var result = Prepare(value);
        using (EpochSlot.Hold())
        using (new EpochScope(this))
        {
            if (_session.UnsafeContext.ReadAtAddress(ref input, ref result, ref options).IsPending)
                Wait();
        }

        _device.ThrowIfFailed();
        Invariant.That(_result.IsFound, $"no record at {address} of the store's log");
        return _result.Header;
    }

    public void Dispose()
    {
        using var slot = EpochSlot.Hold();
        _session.Dispose();
    }

    /// <summary>FASTER 2.6.5 has a public read at an address, but the setter that it needs is internal.</summary>
    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = "set_StartAddress")]
    private static extern void SetStartAddress(ref ReadOptions options, long value);

    private ReadResult Prepare(PooledBuffer? value)
    {
        Reads++;
        _result.Value = value;
        _result.ValueStart = value?.Length ?? 0;
        _result.IsFound = false;
        _result.IsCompleted = false;
        _result.Header = default;
        return _result;
    }

    private void Wait()
    {
        _session.UnsafeContext.CompletePending(wait: true);
        _device.ThrowIfFailed();
        if (HybridLogDevice.TakeDamage() is { } damage)
            throw new UnreadableRecordException(damage.Message, damage);
    }

    private byte* PinKey(Incarnation space, ReadOnlySpan<byte> key)
    {
        if (Incarnation.Size + key.Length > _key.Length)
            _key = GC.AllocateUninitializedArray<byte>((Incarnation.Size + key.Length) * 2, pinned: true);
        space.Write(_key);
        key.CopyTo(_key.AsSpan(Incarnation.Size));
        return (byte*)Unsafe.AsPointer(ref _key[0]);
    }

    /// <summary>
    /// Holds FASTER's epoch, which prevents the reuse of pages. FASTER enters and leaves it with ordinary stores. Without the barriers, the
    /// processor could load a record before the first store is visible, or on Arm after the second one.
    /// </summary>
    private readonly ref struct EpochScope
    {
        private readonly StoreReader _reader;

        public EpochScope(StoreReader reader)
        {
            _reader = reader;
            reader._session.UnsafeContext.BeginUnsafe();
            MemoryOrder.FullBarrier();
        }

        public void Dispose()
        {
            Volatile.ReadBarrier();
            _reader._session.UnsafeContext.EndUnsafe();
        }
    }

    /// <summary>
    /// Must have the same type parameters as FASTER's class, because the runtime looks for a method with exactly this signature.
    /// </summary>
    private static class SessionAccess<TKey, TValue, TInput, TOutput, TContext, TFunctions>
        where TFunctions : IFunctions<TKey, TValue, TInput, TOutput, TContext>
    {
        /// <summary>Internal in FASTER 2.6.5. No public method asks the hash index without starting a disk read.</summary>
        [UnsafeAccessor(UnsafeAccessorKind.Method, Name = "ContainsKeyInMemory")]
        public static extern Status ContainsKeyInMemory(
            ClientSession<TKey, TValue, TInput, TOutput, TContext, TFunctions> session, ref TKey key, out long logicalAddress, long fromAddress);
    }
}
