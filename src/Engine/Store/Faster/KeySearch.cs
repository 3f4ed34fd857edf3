using System.Runtime.CompilerServices;
using FASTER.core;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Reads records without a lock, while the shard's thread writes. The <see cref="AddressCache"/> has most records in the pages, and the key
/// index has all. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: <see cref="TryRead"/> never waits for the disk, and gives no answer if a block is not cached, damaged or freed (KeySearchTests).
/// Invariant: a key that compaction moves during the search is not reported as absent (InterposedReadTests).
/// Invariant: a search never returns a part of an overwrite (DirectScanTests).
/// Invariant: no thread reads after <see cref="Close"/> has returned (ClosingStoreTests).
/// </remarks>
internal sealed class KeySearch(
    LogAccessor<SpanByte, SpanByte> log, LogMemory memory, AddressCache cache, StoreFunctions writes, EvictedRecords evicted)
{
    private const int MaxAttempts = 4;

    /// <summary>The shard's thread serves further readers, because FASTER's epoch has only 128 places for all threads of the process.</summary>
    private const int MaxReaders = 32;

    /// <summary>Bytes of a record that the processor fetches together, before the record's length is known.</summary>
    private const int PrefetchedBytes = 320;

    private readonly RunningReads _reads = new();

    private enum Outcome
    {
        Copied,
        Absent,
        NotInPages,
        Disturbed,
    }

    /// <inheritdoc cref="IGroupState.TryReadAtOnce"/>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public bool TryRead(StoreSpace space, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
    {
        (found, header) = (false, default);
        for (var wait = default(SpinWait); wait.Count < MaxAttempts && _reads.Count < MaxReaders; wait.SpinOnce())
        {
            var outcome = Search(space, key, value, out header, out var entry);
            if (outcome == Outcome.Disturbed)
                continue;
            found = outcome == Outcome.Copied || (outcome == Outcome.NotInPages && evicted.TryReadShort(entry, key.Length, value, out header));
            return found || outcome == Outcome.Absent;
        }

        return false;
    }

    /// <summary>Reads a record, and appends its value unless <paramref name="value"/> is null. Can wait for a write and for the disk.</summary>
    public bool Read(StoreSpace space, ReadOnlySpan<byte> key, PooledBuffer? value, out RecordHeader header)
    {
        for (var freed = 0L; ;)
        {
            var outcome = Search(space, key, value, out header, out var entry);
            if (outcome == Outcome.Disturbed)
                outcome = SearchUntilUndisturbed(space, key, value, out header, out entry);
            // Only the index of a dropped space goes on naming a freed record.
            if (outcome != Outcome.NotInPages || entry.Address == freed)
                return outcome == Outcome.Copied;
            try
            {
                return evicted.TryRead(entry.Address, canWait: true, value, out header);
            }
            catch (UnreadableRecordException) when (entry.Address < log.BeginAddress)
            {
                freed = entry.Address;
            }
        }
    }

    /// <summary>True if a read of this key needs no disk at the moment, and meets no write.</summary>
    public bool IsInMemory(StoreSpace space, ReadOnlySpan<byte> key) => Search(space, key, null, out _, out _) <= Outcome.Absent;

    /// <summary>Reads a record that is neither overwritten nor freed meanwhile.</summary>
    public RecordHeader ReadAt(long address, PooledBuffer? value)
    {
        using var read = _reads.Enter();
        ObjectDisposedException.ThrowIf(!read.IsAdmitted, typeof(IStateStore));
        using (memory.Protect())
        {
            if (address >= log.HeadAddress)
                return Copy(memory.StoredValueAt(address), value);
        }

        evicted.TryRead(address, canWait: true, value, out var header);
        return header;
    }

    /// <summary>Appends the key and the value of a record that is neither overwritten nor freed meanwhile.</summary>
    public RecordHeader ReadWithKeyAt(long address, PooledBuffer into, out int keyLength)
    {
        using var read = _reads.Enter();
        ObjectDisposedException.ThrowIf(!read.IsAdmitted, typeof(IStateStore));
        using (memory.Protect())
        {
            if (address >= log.HeadAddress)
            {
                var key = memory.KeyAt(address);
                keyLength = key.Length;
                into.Write(key);
                return Copy(memory.StoredValueAt(address), into);
            }
        }

        return evicted.ReadWithKey(address, into, out keyLength);
    }

    /// <summary>Waits for the current reads of the pages.</summary>
    public void Close() => _reads.Close();

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static RecordHeader Copy(ReadOnlySpan<byte> stored, PooledBuffer? value)
    {
        value?.Write(stored[RecordHeader.Size..]);
        return RecordHeader.Read(stored);
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private Outcome Search(StoreSpace space, ReadOnlySpan<byte> key, PooledBuffer? value, out RecordHeader header, out IndexEntry entry)
    {
        entry = default;
        using var read = _reads.Enter();
        ObjectDisposedException.ThrowIf(!read.IsAdmitted, typeof(IStateStore));
        var outcome = CopyFromPages(cache.Find(AddressCache.HashOf(space.Incarnation, key)), space, key, value, out header, isListed: false);
        return outcome != Outcome.NotInPages ? outcome
            : !space.Keys.TryGetBesideWrites(key, out entry) ? Outcome.Disturbed
            : entry.Address == 0 ? Outcome.Absent
            : CopyFromPages(entry.Address, space, key, value, out header, isListed: true);
    }

    private Outcome SearchUntilUndisturbed(
        StoreSpace space, ReadOnlySpan<byte> key, PooledBuffer? value, out RecordHeader header, out IndexEntry entry)
    {
        using var repeated = writes.RepeatedReads.Enter();
        for (var wait = default(SpinWait); ; wait.SpinOnce())
        {
            if (Search(space, key, value, out header, out entry) is var outcome and not Outcome.Disturbed)
                return outcome;
        }
    }

    /// <param name="isListed">True if the address comes from the key index, and so needs no check.</param>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private Outcome CopyFromPages(long address, StoreSpace space, ReadOnlySpan<byte> key, PooledBuffer? value, out RecordHeader header, bool isListed)
    {
        header = default;
        if (address < log.HeadAddress)
            return Outcome.NotInPages;
        ProcessorCache.PrefetchStart(memory.At(address, PrefetchedBytes));
        using var epoch = memory.Protect();
        if (address < log.HeadAddress || !(isListed || (memory.HasKey(address, space.Incarnation, key) && !space.Removed.Contains(key, address))))
            return Outcome.NotInPages;
        var stored = memory.StoredValueAt(address);
        var isMutable = stored.Length <= StoreFunctions.MaxInPlace && address >= log.SafeReadOnlyAddress;
        Volatile.ReadBarrier();
        var (overwrites, length) = (isMutable ? writes.Overwrites.Ended : 0, value?.Length ?? 0);
        header = Copy(stored, value);
        if (!isMutable || writes.Overwrites.IsUnchangedSince(overwrites))
            return Outcome.Copied;
        value?.SetLength(length);
        header = default;
        return Outcome.Disturbed;
    }
}
