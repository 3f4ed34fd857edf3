using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>One incarnation of a group's space, with the indexes of its keys and expiry times.</summary>
/// <remarks>
/// Invariant: <see cref="Keys"/> contains exactly the live keys, each with the address of its newest record
/// (StoreEquivalenceProperties).
/// Invariant: <see cref="Expiries"/> contains <c>expireAt (8, big-endian) key</c> for exactly the live records with
/// an expiry time (StoreEquivalenceProperties).
/// </remarks>
internal sealed class StoreSpace(Incarnation incarnation, uint group, Space name, LogUsage log)
{
    /// <summary>Memory of a space without its keys. A node can have thousands with one key each.</summary>
    public const long OwnBytes = 1288;

    // A buffer for each space would keep the length of its longest key, which no budget counts.
    [ThreadStatic]
    private static byte[]? s_expiryKey;

    // By kind, which has 4 bits.
    private readonly long[] _counts = new long[16];

    /// <summary>Prefix of the keys in FASTER.</summary>
    public Incarnation Incarnation { get; } = incarnation;

    public uint Group => group;

    /// <summary>Partition and keyspace.</summary>
    public Space Name { get; set; } = name;

    public KeyIndex Keys { get; } = new();

    public KeyIndex Expiries { get; } = new();

    /// <summary>Records that are removed although the log has no tombstones for them.</summary>
    public RemovedRanges Removed { get; init; } = new([]);

    /// <summary>Live bytes in the log.</summary>
    public LogUsage Usage { get; } = new(log.PageBytes);

    public long DataBytes { get; private set; }

    /// <inheritdoc cref="IGroupState.LegacyIndexBytesOf"/>
    public long LegacyIndexBytes { get; private set; }

    /// <summary>The earliest expiry time, as last noted by the group.</summary>
    public long EarliestExpiry { get; set; } = long.MaxValue;

    /// <summary>Returns the bytes of a record in FASTER's log: header, key and value, padded to multiples of 8.</summary>
    public static long RecordSize(int keyLength, int valueLength) =>
        8 + ((4 + Incarnation.Size + keyLength + 7) & ~7) + ((4 + RecordHeader.Size + valueLength + 7) & ~7);

    /// <summary>Returns the number of keys with a kind of value.</summary>
    public long CountOfKind(ValueKind kind) => _counts[(int)kind];

    /// <summary>Counts a key of the tree that <see cref="LoadKeys"/> will get.</summary>
    public void CountLoaded(int keyLength, in IndexEntry entry)
    {
        Usage.Add(entry.Address, RecordSize(keyLength, entry.ValueLength));
        DataBytes += (long)keyLength + entry.ValueLength;
        LegacyIndexBytes += LegacyIndexSize(keyLength, entry.HasExpiry);
        _counts[(int)entry.Kind]++;
    }

    /// <summary>Fills an empty space with a tree whose keys were counted.</summary>
    public void LoadKeys(IndexNode root)
    {
        Keys.Load(root);
        log.Add(Usage);
        MeasureIndexes();
    }

    public void LoadExpiries(IndexNode root)
    {
        Expiries.Load(root);
        MeasureIndexes();
    }

    /// <summary>Adds a key or replaces its entry. Returns its former address; 0 for a new key.</summary>
    public long Set(ReadOnlySpan<byte> key, IndexEntry entry)
    {
        UpdateUsage(key.Length, entry, 1);
        if (Keys.Set(key, entry, out var old))
            UpdateUsage(key.Length, old, -1);
        MeasureIndexes();
        return old.Address;
    }

    /// <summary>Adds new neighbouring keys, whose records take some bytes of one page.</summary>
    public void Add(in NewRecords records, ReadOnlySpan<long> addresses, int logBytes)
    {
        Usage.Add(addresses[0], logBytes);
        log.Add(addresses[0], logBytes);
        DataBytes += records.Bytes;
        for (var i = 0; i < records.Count; i++)
            LegacyIndexBytes += LegacyIndexSize(records.KeyAt(i).Length, hasExpiry: false);
        _counts[(int)ValueKind.Bytes] += records.Count;
        Keys.Add(records, addresses);
        MeasureIndexes();
    }

    public void Remove(ReadOnlySpan<byte> key)
    {
        if (Keys.Remove(key, out var old))
            UpdateUsage(key.Length, old, -1);
        MeasureIndexes();
    }

    /// <inheritdoc cref="KeyIndex.RemoveRange(long, long)"/>
    public List<IndexLeaf> RemoveRange(long first, long count)
    {
        var leaves = Keys.RemoveRange(first, count);
        foreach (var leaf in leaves)
        {
            for (var i = 0; i < leaf.Count; i++)
                UpdateUsage(leaf.KeyLengthAt(i), leaf.EntryAt(i), -1);
        }

        MeasureIndexes();
        return leaves;
    }

    /// <summary>Adds the expiry time of a record.</summary>
    public void AddExpiry(long expireAt, ReadOnlySpan<byte> key, int valueLength, ValueKind kind)
    {
        Expiries.Set(ExpiryKey(expireAt, key), new IndexEntry(0, valueLength, ExpireAt: 0, kind), out _);
        MeasureIndexes();
    }

    /// <summary>Removes the expiry time of a record.</summary>
    public void RemoveExpiry(long expireAt, ReadOnlySpan<byte> key)
    {
        var removed = Expiries.Remove(ExpiryKey(expireAt, key), out _);
        Invariant.That(removed, $"group {group}: expiry {expireAt} of a key is not in the index");
        MeasureIndexes();
    }

    /// <summary>
    /// Returns the earliest expiry time, and copies it and its key to <paramref name="into"/>. Returns
    /// <see cref="long.MaxValue"/> if no record expires.
    /// </summary>
    public long ReadEarliestExpiry(PooledBuffer into)
    {
        into.Clear();
        return Expiries.TryGetAt(0, into) ? ReadExpiry(into.Span) : long.MaxValue;
    }

    /// <summary>Copies the first expiry time at or behind a time and key to <paramref name="into"/>. False if there is none.</summary>
    public bool TryGetNextExpiry(long expireAt, ReadOnlySpan<byte> key, PooledBuffer into)
    {
        into.Clear();
        // Usually the first expiry of all.
        return expireAt < EarliestExpiry ? Expiries.TryGetAt(0, into) : Expiries.TryGetNext(ExpiryKey(expireAt, key), exclusive: false, into, out _);
    }

    /// <summary>Bytes of the expiry time before the key.</summary>
    public const int ExpiryPrefix = 8;

    /// <summary>Writes an expiry time so that its bytes sort like the numbers: big-endian, with the sign bit flipped.</summary>
    public static void WriteExpiry(Span<byte> into, long expireAt) => BinaryPrimitives.WriteUInt64BigEndian(into, (ulong)expireAt ^ SignBit);

    /// <summary>Reads an expiry time that <see cref="WriteExpiry"/> wrote.</summary>
    public static long ReadExpiry(ReadOnlySpan<byte> from) => (long)(BinaryPrimitives.ReadUInt64BigEndian(from) ^ SignBit);

    /// <summary>Returns the memory that version 0.5 counts for a key. The formula is that version's, and must not change.</summary>
    private static long LegacyIndexSize(int keyLength, bool hasExpiry)
    {
        var separator = keyLength < 2048 ? (keyLength * keyLength) >> 11 : 1024 + (keyLength / 2);
        return hasExpiry ? (3 * (16 + ExpiryPrefix + keyLength)) + (2 * separator) : (3 * (16 + keyLength) / 2) + separator;
    }

    private void MeasureIndexes()
    {
        var growth = Keys.Bytes + Expiries.Bytes - Usage.IndexBytes;
        Usage.IndexBytes += growth;
        log.IndexBytes += growth;
        Usage.CopiedIndexBytes += Keys.CopiedBytes + Expiries.CopiedBytes;
        Keys.CopiedBytes = Expiries.CopiedBytes = 0;
    }

    private void UpdateUsage(int keyLength, in IndexEntry entry, int times)
    {
        var size = times * RecordSize(keyLength, entry.ValueLength);
        Usage.Add(entry.Address, size);
        log.Add(entry.Address, size);
        DataBytes += times * ((long)keyLength + entry.ValueLength);
        LegacyIndexBytes += times * LegacyIndexSize(keyLength, entry.HasExpiry);
        _counts[(int)entry.Kind] += times;
    }

    private const ulong SignBit = 1UL << 63;

    private static ReadOnlySpan<byte> ExpiryKey(long expireAt, ReadOnlySpan<byte> key)
    {
        var length = ExpiryPrefix + key.Length;
        var buffer = s_expiryKey;
        if (buffer is null || buffer.Length < length)
            s_expiryKey = buffer = new byte[length * 2];
        WriteExpiry(buffer, expireAt);
        key.CopyTo(buffer.AsSpan(ExpiryPrefix));
        return buffer.AsSpan(0, length);
    }
}
