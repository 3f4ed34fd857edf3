using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.Store;

/// <summary>The keys of one group. Used by the shard's thread only, except for members that are marked as thread-safe.</summary>
public interface IGroupState
{
    uint Group { get; }

    /// <summary>
    /// Position after the last completed entry. Thread-safe: other threads see a position that is at most as new as the data.
    /// </summary>
    AppliedPosition Applied { get; }

    /// <summary>
    /// Reads a record and appends its value to <paramref name="value"/>.
    /// False if there is none. Ignores the expiry time.
    /// Thread-safe: returns a whole record that was current during the call.
    /// </summary>
    bool Read(Space space, ReadOnlySpan<byte> key, PooledBuffer value, out RecordHeader header);

    /// <summary>
    /// Finds a record, or its absence, in memory and without a copy. The view is valid until the next call of the store. False if the caller
    /// must use <see cref="Read"/>, which is always possible.
    /// </summary>
    bool TryPeek(Space space, ReadOnlySpan<byte> key, out PeekedRecord record)
    {
        record = default;
        return false;
    }

    /// <summary>
    /// True if <see cref="Read"/> of this key needs no disk. Thread-safe. The answer may be outdated at once, so use
    /// it only to choose the thread that reads.
    /// </summary>
    bool IsInMemory(Space space, ReadOnlySpan<byte> key) => true;

    /// <summary>
    /// Like <see cref="Read"/>, without any wait. Returns false, and appends nothing, unless the record is in memory, short and in the
    /// system's page cache, or known to be absent. May also return false during a write. Thread-safe.
    /// </summary>
    bool TryReadAtOnce(Space space, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
    {
        header = default;
        var isInMemory = IsInMemory(space, key);
        found = isInMemory && Read(space, key, value, out header);
        return isInMemory;
    }

    /// <summary>True if some records of the store may be on disk only. Differs between replicas.</summary>
    bool HasRecordsOnDisk => false;

    /// <summary>Reads the header of a record. Thread-safe.</summary>
    bool TryGetHeader(Space space, ReadOnlySpan<byte> key, out RecordHeader header);

    /// <summary>Returns what is known of a record without reading it from disk. False if there is none.</summary>
    bool TryGetListed(Space space, ReadOnlySpan<byte> key, out ListedKey listed)
    {
        var exists = TryGetHeader(space, key, out var header);
        listed = ListedKey.Of(header);
        return exists;
    }

    /// <summary>True if <see cref="Read"/> of this key would wait for the disk.</summary>
    /// <param name="record">The record.</param>
    bool MustReadDisk(Space space, ReadOnlySpan<byte> key, out DiskRecord record)
    {
        record = default;
        return false;
    }

    /// <summary>
    /// Reads a record that <see cref="MustReadDisk"/> has just found, if the system's page cache has it. Appends the value to
    /// <paramref name="value"/> unless that is null. Never waits for the disk.
    /// </summary>
    bool TryReadCached(long address, PooledBuffer? value, out RecordHeader header)
    {
        header = default;
        return false;
    }

    /// <summary>Gives the disk about 0.1 ms for the record that <see cref="TryReadCached"/> has missed. False, at once, if that is useless.</summary>
    bool TryPauseForDisk() => false;

    /// <summary>
    /// Lets other threads read the records that <see cref="MustReadDisk"/> has found since the last entry. Dispose the result soon: it delays
    /// compaction.
    /// </summary>
    IPinnedRecords PinRecords() => throw new InvariantViolationException("this store has no records on disk");

    /// <summary>Returns the length of a record's value from memory; -1 if there is no record.</summary>
    int GetValueLength(Space space, ReadOnlySpan<byte> key);

    /// <summary>Writes or replaces a record. False if it has replaced one.</summary>
    bool Write(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value);

    /// <summary>Writes records that are neighbours: the space has no key from their first one to their last one.</summary>
    void Add(Space space, in NewRecords records)
    {
        for (var i = 0; i < records.Count; i++)
            Write(space, records.KeyAt(i), records.HeaderAt(i), records.ValueAt(i));
    }

    /// <summary>Requests the memory for a long record from the system, so that its write is quick. Has no visible effect. Any thread.</summary>
    void PrepareWrite(int bytes)
    {
    }

    /// <summary>True if the system's page cache has lately lacked records, so that <see cref="RequestFromDisk"/> is worth its cost.</summary>
    bool IsCold => false;

    /// <summary>Lets the disk read a record that is needed soon, without waiting for it. Has no visible effect.</summary>
    void RequestFromDisk(Space space, ReadOnlySpan<byte> key)
    {
    }

    /// <summary>Adds a record to the next prefetch, because it is about to be written. Has no visible effect.</summary>
    void QueuePrefetch(Space space, ReadOnlySpan<byte> key, int valueLength)
    {
    }

    /// <summary>
    /// Prefetches the hash buckets of the records that were added since the last call, and the records that were added before it.
    /// </summary>
    void PrefetchQueued()
    {
    }

    /// <summary>Removes a record. False if there is none.</summary>
    bool Remove(Space space, ReadOnlySpan<byte> key);

    /// <summary>Removes all records of a space in constant time.</summary>
    /// <returns>An action that restores the records. Call it before the entry is complete, after undoing all later writes.</returns>
    Action Clear(Space space);

    /// <summary>
    /// Removes the records at consecutive positions of a space without expiry times. The store of a node writes nothing, and takes a few
    /// nanoseconds for each record. Programs below feature level 4 cannot open it afterwards.
    /// </summary>
    /// <returns>An action that restores the records. Call it before the entry is complete, after undoing all later writes.</returns>
    Action RemoveRange(Space space, long first, long count)
    {
        using var key = new PooledBuffer();
        using var value = new PooledBuffer();
        var removed = new List<(byte[] Key, RecordHeader Header, byte[] Value)>();
        for (var position = first + count - 1; position >= first && TryGetKeyAt(space, position, key); position--)
        {
            value.Clear();
            Read(space, key.Span, value, out var header);
            removed.Add((key.Span.ToArray(), header, value.Span.ToArray()));
        }

        removed.ForEach(record => Remove(space, record.Key));
        removed.Reverse();
        return () => removed.ForEach(record => Write(space, record.Key, record.Header, record.Value));
    }

    /// <summary>
    /// Like <see cref="DataBytes"/>, for the records at consecutive positions. A run counts as its <see cref="RunHead.RangeBytes"/>. The store of
    /// a node does not read from disk.
    /// </summary>
    long RangeBytes(Space space, long first, long count)
    {
        using var key = new PooledBuffer();
        using var value = new PooledBuffer();
        var bytes = 0L;
        for (var position = first; position < first + count && TryGetKeyAt(space, position, key); position++)
        {
            value.Clear();
            Read(space, key.Span, value, out var header);
            bytes += RunHead.TryRead(header.Kind, value.Span, value.Length, out var run) ? run.RangeBytes : key.Length + value.Length;
        }

        return bytes;
    }

    /// <summary>Moves all records of a space into an empty one. The store of a node takes constant time.</summary>
    void Move(Space source, Space target)
    {
        using var key = new PooledBuffer();
        using var value = new PooledBuffer();
        for (var position = 0L; TryGetKeyAt(source, position, key); position++)
        {
            value.Clear();
            Read(source, key.Span, value, out var header);
            Write(target, key.Span, header, value.Span);
        }

        Clear(source);
    }

    /// <summary>
    /// Captures a record for <see cref="RestoreRecord"/>, until the entry is complete. Copies the value to
    /// <paramref name="copy"/> if the record may be overwritten in place. Does not read from disk.
    /// </summary>
    CapturedRecord CaptureRecord(Space space, ReadOnlySpan<byte> key, PooledBuffer copy) =>
        new(Read(space, key, copy, out var header), header, 0);

    /// <summary>
    /// Restores a captured record. <paramref name="copied"/> contains the bytes that <see cref="CaptureRecord"/> appended.
    /// </summary>
    void RestoreRecord(Space space, ReadOnlySpan<byte> key, in CapturedRecord captured, ReadOnlySpan<byte> copied)
    {
        if (captured.Existed)
            Write(space, key, captured.Header, copied);
        else
            Remove(space, key);
    }

    /// <summary>Announces a command that runs in slices. Returns null if the store need not know.</summary>
    IOpenCommand? OpenCommand() => null;

    /// <summary>Completes an entry. Checkpoints and snapshots contain whole entries only.</summary>
    void CompleteEntry(AppliedPosition position);

    /// <summary>Returns the number of records, including expired ones that were not removed yet.</summary>
    long Count(Space space);

    /// <summary>Like <see cref="Count"/>, for the records of one kind. The store of a node takes constant time.</summary>
    long CountOfKind(Space space, ValueKind kind)
    {
        using var key = new PooledBuffer();
        var count = 0L;
        for (var position = 0L; TryGetKeyAt(space, position, key); position++)
            count += TryGetListed(space, key.Span, out var listed) && listed.Kind == kind ? 1 : 0;
        return count;
    }

    /// <summary>
    /// Returns the bytes of all keys and values of a space, including expired ones that were not removed yet. Equal on
    /// all replicas.
    /// </summary>
    long DataBytes(Space space);

    /// <summary>Returns the memory that the keys of a space take. Differs between replicas.</summary>
    long IndexBytesOf(Space space) => 64 * Count(space);

    /// <summary>Returns the memory that a program below <see cref="StateSize.RealIndexLevel"/> counts for the keys of a space.</summary>
    long LegacyIndexBytesOf(Space space) => IndexBytesOf(space);

    /// <summary>Partitions with records, in ascending order.</summary>
    IReadOnlyList<uint> Partitions { get; }

    /// <summary>
    /// Copies the first key at or after <paramref name="from"/> to <paramref name="key"/>, in byte order. With
    /// <paramref name="exclusive"/>, the first key after it. False if there is none.
    /// </summary>
    bool TryGetNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key);

    /// <summary>Same as <see cref="TryGetNextKey"/>, with properties of the record. Does not read from disk.</summary>
    bool TryListNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key, out ListedKey listed)
    {
        var exists = TryGetNextKey(space, from, exclusive, key);
        listed = exists && TryGetHeader(space, key.Span, out var header) ? ListedKey.Of(header) : default;
        return exists;
    }

    /// <summary>
    /// Opens a reader whose first key is that of <see cref="TryGetNextKey"/>. Thread-safe. Null if the keys must be read one by one, which is
    /// always possible. A reverse reader begins at the key of <see cref="TryListPreviousKey"/>.
    /// </summary>
    IRangeReader? TryOpenRange(Space space, ReadOnlySpan<byte> from, bool exclusive, bool isReverse = false) => null;

    /// <summary>Copies the key at a position between 0 and Count - 1 to <paramref name="key"/>.</summary>
    bool TryGetKeyAt(Space space, long position, PooledBuffer key);

    /// <summary>Returns the number of keys before <paramref name="key"/>, which need not exist.</summary>
    long CountBelow(Space space, ReadOnlySpan<byte> key);

    /// <summary>Like <see cref="Count"/>, for a space of <see cref="Keyspace.Elements"/>: a run counts as the number of its elements.</summary>
    long CountElements(Space space);

    /// <summary>Like <see cref="CountElements"/>, for the records before <paramref name="key"/>.</summary>
    long CountElementsBelow(Space space, ReadOnlySpan<byte> key);

    /// <summary>Copies the key of the record that holds the element at a position between 0 and CountElements - 1.</summary>
    bool TryGetElementAt(Space space, long position, PooledBuffer key, out ElementPlace place);

    /// <summary>Like <see cref="TryListNextKey"/>, for the last key before another one.</summary>
    bool TryListPreviousKey(Space space, ReadOnlySpan<byte> before, PooledBuffer key, out ListedKey listed)
    {
        listed = default;
        return TryGetKeyAt(space, CountBelow(space, before) - 1, key) && TryGetListed(space, key.Span, out listed);
    }

    /// <summary>The earliest expiry time of all records, or <see cref="long.MaxValue"/>.</summary>
    long EarliestExpiry { get; }

    /// <summary>
    /// Moves a cursor to the first record at or behind it that expires at <paramref name="time"/> or earlier. False
    /// if there is none; the cursor stays.
    /// </summary>
    /// <param name="time">The latest expiry time.</param>
    /// <param name="inSpace">True to consider only the cursor's space.</param>
    bool TryMoveToNextExpiry(long time, ExpiryCursor cursor, bool inSpace = false);

    /// <summary>
    /// Returns a hash of all records and of <see cref="Applied"/>, which does not depend on their order. Equal on all
    /// replicas at the same index. Slow: reads all records.
    /// </summary>
    ulong ComputeHash();

    /// <summary>
    /// Returns the current state, which never changes. Takes constant time for each space. Other threads can read it while entries are applied.
    /// </summary>
    IFrozenState Freeze();

    /// <summary>Opens a snapshot of the current state. Other threads can read it while entries are applied.</summary>
    /// <param name="level">
    /// Feature level that the receiver supports; it selects the format version. Defaults to the newest version, for a copy within this
    /// program.
    /// </param>
    ISnapshotReader OpenSnapshot(int level = int.MaxValue);

    /// <summary>
    /// Starts the installation of a snapshot that will replace the group's state at <see cref="ISnapshotWriter.Complete"/>.
    /// </summary>
    ISnapshotWriter BeginInstall();
}
