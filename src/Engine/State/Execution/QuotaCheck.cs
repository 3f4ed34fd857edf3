using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Checks a command's writes against the quota of its partition.
/// Invariant: the writes of a prepared transaction count as made, so they fit when it commits (<c>TransactionCommandTests</c>).
/// </summary>
internal sealed class QuotaCheck(StagedState state, KeyHolds holds, LargeCollections collections, CollectionGarbage garbage)
{
    private QuotaKind _exceeded;
    private long _freed;
    private long _shrunk;
    private long _movedElements;
    private bool _mayOverdraw;
    private bool _isReserved;
    private bool _isWaived;
    private bool _hasAllowance;

    /// <summary>True if a <see cref="TransactionQuota"/> judges the keys, bytes and elements after the last command.</summary>
    public bool IsDeferred { get; set; }

    /// <summary>True if a write was admitted only because the check is deferred.</summary>
    public bool HasOverdraft { get; set; }

    /// <summary>True if a group of this feature level reports and reserves numbers of elements.</summary>
    public static bool CountsElements(int level) => level >= PartitionQuota.ElementsLevel;

    public void Reset()
    {
        (_freed, _shrunk, _movedElements) = (0, 0, 0);
        _mayOverdraw = _isReserved = _isWaived = _hasAllowance = false;
    }

    /// <summary>Admits all writes of the command.</summary>
    public void Waive() => _isWaived = _isReserved = true;

    /// <summary>Lets the command fill the partition to twice its keys, bytes and elements.</summary>
    public void Allow() => _hasAllowance = true;

    /// <summary>
    /// True if the partition has room for this growth. The command's writes are then admitted, so that it cannot fail between two of them.
    /// </summary>
    public bool Reserve(Partition partition, int keys, long bytes, long elements)
    {
        var quota = _isWaived ? default : LimitsOf(partition);
        if (quota.MaxBytes != 0 && UsedBytesOf(partition) is var used && !Fits(quota.MaxBytes, used, used + bytes) && !TryOverdraw(QuotaKind.Bytes))
            return false;
        if (quota.MaxKeys != 0 && UsedKeysOf(partition) is var count && !Fits(quota.MaxKeys, count, count + keys) && !TryOverdraw(QuotaKind.Keys))
            return false;
        return _isReserved = quota.MaxElements == 0 || AdmitsElements(partition, elements);
    }

    /// <summary>
    /// Lets the command fill the partition to twice its bytes and elements, because a client needs the command in order to free space. Returns
    /// the bytes that are left until then.
    /// </summary>
    public long AllowOverdraft(Partition partition)
    {
        _mayOverdraw = true;
        return partition.Quota.MaxBytes == 0 ? long.MaxValue : MaxBytesOf(partition.Quota) - UsedBytesOf(partition);
    }

    /// <summary>Returns how many of the wanted elements the command may add. Negative if the partition has too many already.</summary>
    public long RoomForElements(Partition partition, long wanted)
    {
        var quota = LimitsOf(partition).MaxElements;
        if (quota == 0)
            return wanted;
        // A moved element can make its target large, so that all elements there begin to count.
        var limit = _mayOverdraw || _movedElements > 0 ? Twice(quota) : quota;
        // Staged removals add room, which must not overflow.
        var room = Math.Min(limit, long.MaxValue / 2) - state.AddedElements(partition.Number) - holds.GrowthOf(partition.Number).Elements;
        return Math.Min(wanted, room - garbage.CountLiveElements(partition.Number, enough: room - wanted));
    }

    /// <summary>Returns how many of the wanted commands would fit, if each adds these bytes and elements to the same new keys.</summary>
    public long CountFitting(Partition partition, int keys, long bytes, long elements, int valueLength, long wanted)
    {
        var quota = partition.Quota;
        if (!Fits(quota.MaxValueBytes, 0, valueLength) || (quota.MaxKeys != 0 && UsedKeysOf(partition) + keys > quota.MaxKeys))
            return 0;
        var count = quota.MaxBytes == 0 ? wanted : Math.Clamp((quota.MaxBytes - UsedBytesOf(partition)) / bytes, 0, wanted);
        return Math.Max(RoomForElements(partition, count * elements) / elements, 0);
    }

    /// <summary>Counts a record of this size as removed, because the command removes it after its write.</summary>
    public void WillRemove(long bytes) => _freed = bytes;

    /// <summary>Counts records of a large collection as removed, because the command only moves them to the key that it writes.</summary>
    public void WillMoveRecords(long elements) => _movedElements = elements;

    /// <summary>
    /// Like <see cref="WillRemove"/>, for an element that moves to another collection, so that workers can go on at a full quota. In a target that
    /// exists the element may take a few bytes more: the lengths in a small collection, or the head of one that becomes large.
    /// </summary>
    /// <param name="elementBytes">Bytes of its name and value.</param>
    /// <param name="removedBytes">Bytes of the source's key and value if this is its last element; otherwise 0.</param>
    /// <param name="hasTarget">True if the target exists.</param>
    public void WillMoveElement(long elementBytes, long removedBytes, bool hasTarget) =>
        (_freed, _shrunk) = (removedBytes, (removedBytes > 0 ? 0 : elementBytes) + (hasTarget ? CollectionHead.Size : 0));

    /// <summary>True if the partition may store a value under the key, in place of the current one.</summary>
    public bool Admits(Partition partition, ReadOnlySpan<byte> key, ValueKind kind, ReadOnlySpan<byte> value)
    {
        var quota = LimitsOf(partition);
        if (quota == default || _isReserved)
            return true;
        var users = new Space(partition.Number, Keyspace.User);
        var valueLength = CollectionHead.BytesOf(kind, value);
        if (quota.MaxValueBytes != 0 && valueLength > quota.MaxValueBytes && !kind.HasElements() && valueLength > state.GetValueLength(users, key))
            return TryOverdraw(QuotaKind.ValueBytes);
        if (quota.MaxElements != 0 && CollectionHead.TryRead(kind, value, out var head))
        {
            CollectionHead.TryReadStored(state, users, key, out var before);
            if (!AdmitsElements(partition, head.Count - before.Count - _movedElements))
                return false;
        }

        // Reserve the growth of prepared transactions: their commit cannot be refused.
        var (keys, bytes) = (UsedKeysOf(partition), UsedBytesOf(partition));
        var (keysAfter, bytesAfter) = (keys + (_freed > 0 ? 0 : 1), bytes + key.Length + valueLength - _freed - _shrunk);
        if (Fits(quota.MaxKeys, keys, keysAfter) && Fits(MaxBytesOf(quota), bytes, bytesAfter))
            return true;
        // A write that replaces a record adds less, or nothing.
        if (CollectionHead.BytesOfStored(state, users, key, out _) is var replaced and >= 0)
            (keysAfter, bytesAfter) = (keysAfter - 1, bytesAfter - key.Length - replaced);
        if (!Fits(MaxBytesOf(quota), bytes, bytesAfter))
            return TryOverdraw(QuotaKind.Bytes);
        return Fits(quota.MaxKeys, keys, keysAfter) || TryOverdraw(QuotaKind.Keys);
    }

    /// <summary>True if <see cref="Admits"/> would admit all of these new keys without an overdraft.</summary>
    public bool HasRoomFor(Partition partition, in NewRecords records)
    {
        var quota = partition.Quota;
        for (var i = 0; quota.MaxValueBytes != 0 && i < records.Count; i++)
        {
            if (records.ValueAt(i).Length > quota.MaxValueBytes)
                return false;
        }

        return (quota.MaxKeys == 0 || UsedKeysOf(partition) + records.Count <= quota.MaxKeys)
            && (quota.MaxBytes == 0 || UsedBytesOf(partition) + records.Bytes <= quota.MaxBytes);
    }

    /// <summary>True if an element of a collection may get a value of this length. <see cref="Admits"/> checks the whole collection.</summary>
    public bool AdmitsElement(Partition partition, int length, int replaced) =>
        _isWaived || Fits(partition.Quota.MaxValueBytes, replaced, length) || TryOverdraw(QuotaKind.ValueBytes);

    /// <summary>Returns numbers that change like the usage of a partition. Only their differences have a meaning.</summary>
    public PartitionGrowth ReadCounters(Partition partition) => new(
        partition.Number, partition.Quota.MaxKeys == 0 ? 0 : UsedKeysOf(partition), partition.Quota.MaxBytes == 0 ? 0 : UsedBytesOf(partition),
        collections.AddedElements + state.AddedElements(partition.Number));

    public long UsageOf(Partition partition, QuotaKind quota) => quota switch
    {
        QuotaKind.Bytes => UsedBytesOf(partition),
        QuotaKind.Keys => UsedKeysOf(partition),
        _ => garbage.CountLiveElements(partition.Number) + state.AddedElements(partition.Number) + holds.GrowthOf(partition.Number).Elements,
    };

    /// <summary>Appends the exceeded quota and its limit to the result.</summary>
    public void WriteRefusal(PooledBuffer result, PartitionQuota quota)
    {
        result.WriteByte((byte)_exceeded);
        result.WriteInt64(quota.LimitOf(_exceeded));
    }

    /// <summary>
    /// True if the quota is kept or the write does not increase the count. An administrator may lower a quota below the current use.
    /// </summary>
    private static bool Fits(long quota, long before, long after) => quota == 0 || after <= quota || after <= before;

    private static long Twice(long quota) => 2 * Math.Min(quota, long.MaxValue / 2);

    private PartitionQuota LimitsOf(Partition partition) => _hasAllowance && partition.Quota is var quota
        ? quota with { MaxKeys = Twice(quota.MaxKeys), MaxBytes = Twice(quota.MaxBytes), MaxElements = Twice(quota.MaxElements) }
        : partition.Quota;

    private bool AdmitsElements(Partition partition, long added) =>
        added <= 0 || RoomForElements(partition, added) == added || TryOverdraw(QuotaKind.Elements);

    private long MaxBytesOf(PartitionQuota quota) => _mayOverdraw ? Twice(quota.MaxBytes) : quota.MaxBytes;

    private long UsedKeysOf(Partition partition) => state.Count(new Space(partition.Number, Keyspace.User)) + holds.GrowthOf(partition.Number).Keys;

    private long UsedBytesOf(Partition partition) =>
        state.DataBytes(new Space(partition.Number, Keyspace.User)) + collections.BytesOf(partition.Number) + holds.GrowthOf(partition.Number).Bytes;

    /// <summary>Notes an exceeded quota. Returns true if the write is admitted for now.</summary>
    private bool TryOverdraw(QuotaKind quota)
    {
        if (IsDeferred && quota != QuotaKind.ValueBytes)
            return HasOverdraft = true;
        _exceeded = quota;
        return false;
    }
}
