using FASTER.core;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Finds, reads and overwrites the records in the memory of FASTER's log, without a session. For the shard's thread only. No other thread
/// changes records or the hash index, or moves the log's head, so this one needs no epoch, and no lock to read. <see cref="LogScan"/>
/// describes the bytes of a record.
/// </summary>
/// <remarks>
/// Invariant: a search finds the same record as a read by FASTER (StoreEquivalenceProperties).
/// Invariant: a reader on another thread never sees a part of an overwritten record (ResidentRecordsTests).
/// Invariant: an overwrite changes no record of a snapshot or a checkpoint (ResidentRecordsTests).
/// </remarks>
internal sealed unsafe class ResidentRecords(LogAccessor<SpanByte, SpanByte> log, HashIndex index, LogMemory memory)
{
    private const int Word = 8, KeyOffset = Word + sizeof(int);

    public RecentKeys Recent { get; } = new();

    /// <summary>Number of searches in the hash index.</summary>
    public long Searches { get; private set; }

    /// <summary>Number of overwritten records.</summary>
    public long Overwrites { get; private set; }

    /// <summary>Finds the address of a key's record; 0 if there is none. False if the search would have to continue on disk.</summary>
    public bool TryFind(StoreSpace space, ReadOnlySpan<byte> key, out long address)
    {
        if (!Recent.TryGet(space.Incarnation, key, out address))
        {
            address = Search(space.Incarnation, key);
            Recent.Set(space.Incarnation, key, address);
        }

        var isLogged = address >= log.BeginAddress;
        if (isLogged && address < log.HeadAddress)
            return false;
        if (!isLogged || space.Removed.Contains(key, address))
            address = 0;
        return true;
    }

    /// <summary>Returns the record that <see cref="TryFind"/> has just found.</summary>
    public PeekedRecord At(long address) => address == 0 ? default : new PeekedRecord(StoredValueOf(memory.PointerTo(address)));

    /// <summary>
    /// Overwrites a mutable record if length, kind and expiry stay the same. No checkpoint may be running: it can
    /// make records immutable from another thread.
    /// </summary>
    public bool TryOverwrite(long address, in RecordHeader header, ReadOnlySpan<byte> value)
    {
        if (address < log.ReadOnlyAddress)
            return false;
        var record = memory.PointerTo(address);
        var stored = StoredValueOf(record);
        ref var info = ref *(RecordInfo*)record;
        if (stored.Length != RecordHeader.Size + value.Length || stored.Length > StoreFunctions.MaxInPlace
            || ListedKey.Of(RecordHeader.Read(stored)) != ListedKey.Of(header) || !info.TryLockExclusive())
            return false;
        header.Write(stored);
        value.CopyTo(stored[RecordHeader.Size..]);
        // The lock is released with an ordinary store, which Arm may show to a reader before the bytes.
        Volatile.WriteBarrier();
        info.UnlockExclusive();
        Overwrites++;
        return true;
    }

    private static Span<byte> StoredValueOf(byte* record)
    {
        var value = record + ((KeyOffset + *(int*)(record + Word) + Word - 1) & -Word);
        return new Span<byte>(value + sizeof(int), *(int*)value);
    }

    /// <summary>Returns the address of a key's record, 0 for a tombstone, or else the address at which the key's chain leaves the memory.</summary>
    private long Search(Incarnation space, ReadOnlySpan<byte> key)
    {
        Searches++;
        var address = index.Find(index.HashOf(space, key));
        for (var first = Math.Max(log.HeadAddress, log.BeginAddress); address >= first;)
        {
            var record = memory.PointerTo(address);
            var info = *(RecordInfo*)record;
            var stored = new ReadOnlySpan<byte>(record + KeyOffset, *(int*)(record + Word));
            if (!info.Invalid && Incarnation.Read(stored) == space && stored[Incarnation.Size..].SequenceEqual(key))
                return info.Tombstone ? 0 : address;
            address = info.PreviousAddress;
        }

        return address;
    }
}
