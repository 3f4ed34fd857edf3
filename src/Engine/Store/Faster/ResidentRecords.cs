using FASTER.core;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Finds, reads and overwrites the records in the memory of FASTER's log, without a session. For the shard's thread only. No other thread
/// changes records, or moves the log's head, so this one needs no epoch.
/// </summary>
/// <remarks>
/// Invariant: a search finds the record that the key index names (StoreEquivalenceProperties).
/// Invariant: a reader on another thread never sees a part of an overwritten record (ResidentRecordsTests).
/// Invariant: an overwrite changes no record of a snapshot or a checkpoint (ResidentRecordsTests).
/// </remarks>
internal sealed class ResidentRecords(LogAccessor<SpanByte, SpanByte> log, AddressCache cache, LogMemory memory, StoreFunctions writes)
{
    private readonly RecentKeys _recent = new();

    /// <summary>Number of searches in the address cache.</summary>
    public long Searches { get; private set; }

    /// <summary>Number of overwritten records.</summary>
    public long Overwrites { get; private set; }

    /// <summary>Finds the address of a key's record; 0 if there is none. False if the record has left the pages.</summary>
    public bool TryFind(StoreSpace space, ReadOnlySpan<byte> key, out long address)
    {
        var hash = AddressCache.HashOf(space.Incarnation, key);
        if (!_recent.TryGet(hash, space.Incarnation, key, out address))
        {
            address = Search(hash, space, key);
            _recent.Set(hash, space.Incarnation, key, address);
        }

        if (address < log.BeginAddress || space.Removed.Contains(key, address))
            address = 0;
        return address == 0 || address >= log.HeadAddress;
    }

    /// <summary>Returns the record that <see cref="TryFind"/> has just found.</summary>
    public PeekedRecord At(long address) => address == 0 ? default : new PeekedRecord(memory.StoredValueAt(address));

    /// <summary>
    /// Overwrites a mutable record if length, kind and expiry stay the same. No checkpoint may be running: it can
    /// make records immutable from another thread.
    /// </summary>
    public bool TryOverwrite(long address, in RecordHeader header, ReadOnlySpan<byte> value)
    {
        if (address < log.ReadOnlyAddress || writes.RepeatedReads.Count > 0)
            return false;
        var stored = memory.StoredValueAt(address);
        if (stored.Length != RecordHeader.Size + value.Length || stored.Length > StoreFunctions.MaxInPlace
            || ListedKey.Of(RecordHeader.Read(stored)) != ListedKey.Of(header))
            return false;
        using var change = ChangeCount.Begin(ref writes.Overwrites);
        header.Write(stored);
        value.CopyTo(stored[RecordHeader.Size..]);
        Overwrites++;
        return true;
    }

    /// <summary>Call it whenever a key gets another record; with 0 after a tombstone.</summary>
    public void OnMoved(Incarnation space, ReadOnlySpan<byte> key, long address)
    {
        var hash = AddressCache.HashOf(space, key);
        _recent.Set(hash, space, key, address);
        cache.Set(hash, address);
    }

    private long Search(uint hash, StoreSpace space, ReadOnlySpan<byte> key)
    {
        Searches++;
        var address = cache.Find(hash);
        if (address >= log.HeadAddress && memory.HasKey(address, space.Incarnation, key))
            return address;
        if (space.Keys.TryGet(key, out var entry) && entry.Address >= log.HeadAddress)
            cache.Set(hash, entry.Address);
        return entry.Address;
    }
}
