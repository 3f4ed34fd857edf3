using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// The keys of one group in a <see cref="FasterStateStore"/>. A space exists from its first record until it is cleared.
/// </summary>
/// <remarks>
/// Invariant: a reader sees the keys of one snapshot only. An installed snapshot replaces the table of spaces by one reference. A
/// reader that finds no record checks whether the table has changed, and tries again if so (InterposedReadTests).
/// Invariant: <see cref="_earliestExpiries"/> contains the earliest expiry time of each space that has one
/// (StoreEquivalenceProperties).
/// </remarks>
internal sealed class FasterGroupState : IGroupState, IDisposable
{
    private const int WrittenSpaces = 8;

    /// <summary>An entry that has copied so many bytes for its undo log makes the older records immutable, so that their addresses suffice.</summary>
    private const int MaxCapturedBytes = 8 << 20;

    private readonly FasterStateStore _store;
    private readonly PublishedPosition _applied = new();
    private readonly PooledBuffer _scratch = new();
    private readonly PooledBuffer _firstExpiry = new();
    private readonly KeyIndex _earliestExpiries = new();
    private readonly byte[] _earliestExpiryKey = new byte[StoreSpace.ExpiryPrefix + sizeof(ulong)];

    // By Space.Order. The shard's thread writes, any thread reads.
    private ConcurrentDictionary<ulong, StoreSpace> _spaces;
    private FasterOpenCommand? _command;

    // The spaces that were written last, by keyspace. Most accesses concern them, and need no search in the table.
    private readonly StoreSpace?[] _written = new StoreSpace?[WrittenSpaces];

    // Null unless the present entry has removed a range.
    private RangeRemovals? _rangeRemovals;
    private long _capturedBytes;

    public FasterGroupState(FasterStateStore store, uint group, AppliedPosition applied, IEnumerable<StoreSpace> spaces)
    {
        _store = store;
        Group = group;
        _applied.Value = applied;
        _spaces = TableOf(spaces);
    }

    public uint Group { get; }

    public AppliedPosition Applied => _applied.Value;

    /// <summary>The current spaces, in any order.</summary>
    public IEnumerable<StoreSpace> Spaces => _spaces.Values;

    private IEnumerable<StoreSpace> OrderedSpaces => Spaces.OrderBy(space => space.Name.Order);

    public long EarliestExpiry { get; private set; } = long.MaxValue;

    public bool Read(Space space, ReadOnlySpan<byte> key, PooledBuffer value, out RecordHeader header) =>
        TryReadRecord(space, key, value, out header);

    public bool TryPeek(Space space, ReadOnlySpan<byte> key, out PeekedRecord record)
    {
        var isKnown = TryFind(GetSpace(space), key, out var address);
        record = isKnown ? _store.Resident.At(address) : default;
        return isKnown;
    }

    public bool IsInMemory(Space space, ReadOnlySpan<byte> key) =>
        !Volatile.Read(ref _spaces).TryGetValue(space.Order, out var found) || _store.IsInMemory(found, key);

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public bool TryReadAtOnce(Space space, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
    {
        _store.ThrowIfFailed();
        (found, header) = (false, default);
        var searched = FindPublished(space);
        return (searched is null || _store.KeySearch.TryRead(searched, key, value, out found, out header))
            && (found || FindPublished(space) == searched);
    }

    public bool TryGetHeader(Space space, ReadOnlySpan<byte> key, out RecordHeader header) => TryReadRecord(space, key, null, out header);

    public bool TryGetListed(Space space, ReadOnlySpan<byte> key, out ListedKey listed)
    {
        if (TryPeek(space, key, out var record))
        {
            listed = ListedKey.Of(record.Header);
            return record.Exists;
        }

        var entry = default(IndexEntry);
        var isListed = GetSpace(space)?.Keys.TryGet(key, out entry) is true;
        listed = new ListedKey(entry.ExpireAt, entry.Kind);
        return isListed;
    }

    public bool HasRecordsOnDisk => !_store.IsWholeInMemory;

    public bool MustReadDisk(Space space, ReadOnlySpan<byte> key, out DiskRecord record)
    {
        record = default;
        if (_store.IsWholeInMemory || GetSpace(space) is not { } found || TryFind(found, key, out _))
            return false;
        if (found.Keys.TryGet(key, out var entry))
            record = new DiskRecord(entry.Address, entry.ValueLength, new ListedKey(entry.ExpireAt, entry.Kind));
        return true;
    }

    public bool TryReadCached(long address, PooledBuffer? value, out RecordHeader header) =>
        _store.TryReadEvicted(address, canWait: false, value, out header);

    public bool TryPauseForDisk() => PageCache.TryPause();

    public IPinnedRecords PinRecords() => _command?.Pin() ?? _store.PinRecords();

    public IOpenCommand OpenCommand() => _command = new FasterOpenCommand(_store, () => _command = null);

    public int GetValueLength(Space space, ReadOnlySpan<byte> key)
    {
        // The record is in the processor's cache after the prefetch; the key index is not.
        if (TryPeek(space, key, out var record))
            return record.Exists ? record.Value.Length : -1;
        return GetSpace(space)!.Keys.TryGet(key, out var entry) ? entry.ValueLength : -1;
    }

    public bool Write(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
    {
        var target = FindWritten(space) ?? BeginWriting(space);
        using var change = ChangeCount.Begin(ref target.Keys.Changes);
        if (TryFind(target, key, out var address) && !_store.IsCheckpointRunning && _store.Resident.TryOverwrite(address, header, value))
        {
            if (header.Kind == ValueKind.Run)
                target.Set(key, IndexEntry.Of(address, header, value, value.Length));
            return false;
        }

        _rangeRemovals?.OnWriting(target, key);
        var hadExpiry = RemoveExpiry(target, key);
        var count = target.Keys.Count;
        _store.PutRecord(target, key, header, value, hadExpiry, address);
        if (hadExpiry || header.ExpireAt != 0)
            UpdateEarliestExpiry(target);
        return target.Keys.Count > count;
    }

    public void Add(Space space, in NewRecords records)
    {
        if (_rangeRemovals is null && _store.TryAddRecords(FindWritten(space) ?? BeginWriting(space), records))
            return;
        for (var i = 0; i < records.Count; i++)
            Write(space, records.KeyAt(i), records.HeaderAt(i), records.ValueAt(i));
    }

    public void QueuePrefetch(Space space, ReadOnlySpan<byte> key, int valueLength)
    {
        if (GetSpace(space) is { } target)
            _store.QueuePrefetch(target.Incarnation, key, valueLength);
    }

    public bool IsCold => _store.IsCold;

    public void RequestFromDisk(Space space, ReadOnlySpan<byte> key)
    {
        if (GetSpace(space) is { } found)
            _store.RequestFromDisk(found, key);
    }

    public void PrepareWrite(int bytes) => _store.PrepareWrite(bytes);

    public void PrefetchQueued() => _store.PrefetchQueued();

    public bool Remove(Space space, ReadOnlySpan<byte> key)
    {
        if (GetSpace(space) is not { } target || !(TryFind(target, key, out var address) ? address != 0 : target.Keys.TryGet(key, out _)))
            return false;
        using var change = ChangeCount.Begin(ref target.Keys.Changes);
        var hadExpiry = RemoveExpiry(target, key);
        _store.Delete(target, key, address);
        if (hadExpiry)
            UpdateEarliestExpiry(target);
        return true;
    }

    public Action RemoveRange(Space space, long first, long count)
    {
        _command?.HoldCompaction();
        _rangeRemovals ??= new RangeRemovals(_store);
        return _rangeRemovals.Remove(_spaces[space.Order], first, count);
    }

    public long RangeBytes(Space space, long first, long count) => GetSpace(space)?.Keys.SumLengths(first, count) ?? 0;

    public Action Clear(Space space)
    {
        if (GetSpace(space) is not { } cleared)
            return static () => { };
        _command?.HoldCompaction();
        RemoveSpace(cleared);
        return () =>
        {
            // Records written since the clear are in another incarnation.
            if (GetSpace(space) is { } later)
                RemoveSpace(later);
            _store.RestoreSpace(cleared);
            _spaces[space.Order] = cleared;
            UpdateEarliestExpiry(cleared);
        };
    }

    public void Move(Space source, Space target)
    {
        Invariant.That(Count(target) == 0, $"group {Group}: records move into {target}, which is not empty");
        if (GetSpace(target) is { } empty)
            RemoveSpace(empty);
        if (!_spaces.TryRemove(source.Order, out var moved))
            return;
        // The records name the incarnation only. The next checkpoint has its new name.
        SetEarliestExpiry(moved, long.MaxValue);
        moved.Name = target;
        _spaces[target.Order] = moved;
        UpdateEarliestExpiry(moved);
    }

    public CapturedRecord CaptureRecord(Space space, ReadOnlySpan<byte> key, PooledBuffer copy)
    {
        if (GetSpace(space) is not { } found)
            return default;
        if (!TryFind(found, key, out var address))
            return new CapturedRecord(found.Keys.TryGet(key, out var entry), default, entry.Address);
        // Compaction moves the log's begin only between entries, so the address stays valid until the entry is complete.
        if (address == 0 || _store.IsImmutable(address))
            return new CapturedRecord(address != 0, default, address);
        var record = _store.Resident.At(address);
        var header = record.Header;
        copy.Write(record.Value);
        _capturedBytes += record.Value.Length;
        if (_capturedBytes > MaxCapturedBytes)
            _store.MakeImmutable();
        return new CapturedRecord(true, header, 0);
    }

    public void RestoreRecord(Space space, ReadOnlySpan<byte> key, in CapturedRecord captured, ReadOnlySpan<byte> copied)
    {
        if (!captured.Existed)
        {
            Remove(space, key);
            return;
        }

        if (captured.Address == 0)
        {
            Write(space, key, captured.Header, copied);
            return;
        }

        using var value = new PooledBuffer();
        var header = _store.ReadAt(captured.Address, value);
        Write(space, key, header, value.Span);
    }

    public void CompleteEntry(AppliedPosition position)
    {
        Invariant.That(position.Index > _applied.Value.Index, $"group {Group}: entry {position.Index} completed after {_applied.Value.Index}");
        _applied.Value = position;
        _rangeRemovals = null;
        _capturedBytes = 0;
        _store.OnEntryApplied();
    }

    public long Count(Space space) => GetSpace(space)?.Keys.Count ?? 0;

    public long CountOfKind(Space space, ValueKind kind) => GetSpace(space)?.CountOfKind(kind) ?? 0;

    public long DataBytes(Space space) => GetSpace(space)?.DataBytes ?? 0;

    public long IndexBytesOf(Space space) => GetSpace(space)?.Usage.IndexBytes ?? 0;

    public long LegacyIndexBytesOf(Space space) => GetSpace(space)?.LegacyIndexBytes ?? 0;

    public IReadOnlyList<uint> Partitions =>
        [.. _spaces.Values.Where(space => space.Keys.Count > 0).Select(space => space.Name.Partition).Distinct().Order()];

    public bool TryGetNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key)
    {
        key.Clear();
        return GetSpace(space)?.Keys.TryGetNext(from, exclusive, key, out _) is true;
    }

    public bool TryListNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key, out ListedKey listed)
    {
        key.Clear();
        var entry = default(IndexEntry);
        var exists = GetSpace(space)?.Keys.TryGetNext(from, exclusive, key, out entry) is true;
        listed = new ListedKey(entry.ExpireAt, entry.Kind);
        return exists;
    }

    public IRangeReader? TryOpenRange(Space space, ReadOnlySpan<byte> from, bool exclusive, bool isReverse = false) =>
        FindPublished(space) is { } found ? RangeReader.TryOpen(this, space, found, _store.Copier, from, exclusive, isReverse) : null;

    /// <summary>Returns the present incarnation of a space, or null. Any thread.</summary>
    public StoreSpace? FindPublished(Space space) => Volatile.Read(ref _spaces).TryGetValue(space.Order, out var found) ? found : null;

    public bool TryGetKeyAt(Space space, long position, PooledBuffer key)
    {
        key.Clear();
        return GetSpace(space)?.Keys.TryGetAt(position, key) is true;
    }

    public long CountBelow(Space space, ReadOnlySpan<byte> key) => GetSpace(space)?.Keys.CountBelow(key) ?? 0;

    public long CountElements(Space space) => GetSpace(space)?.Keys.Elements ?? 0;

    public long CountElementsBelow(Space space, ReadOnlySpan<byte> key) => GetSpace(space)?.Keys.CountElementsBelow(key) ?? 0;

    public bool TryGetElementAt(Space space, long position, PooledBuffer key, out ElementPlace place)
    {
        key.Clear();
        place = default;
        return GetSpace(space)?.Keys.TryGetElementAt(position, key, out place) is true;
    }

    public bool TryListPreviousKey(Space space, ReadOnlySpan<byte> before, PooledBuffer key, out ListedKey listed)
    {
        key.Clear();
        var entry = default(IndexEntry);
        var exists = GetSpace(space)?.Keys.TryGetPrevious(before, key, out entry) is true;
        listed = new ListedKey(entry.ExpireAt, entry.Kind);
        return exists;
    }

    public bool TryMoveToNextExpiry(long time, ExpiryCursor cursor, bool inSpace = false)
    {
        var (from, own) = (cursor.ExpireAt, cursor.Space.Order);
        if (inSpace)
        {
            var isThere = GetSpace(cursor.Space)?.TryGetNextExpiry(from, cursor.Key.Span, _scratch) is true
                && StoreSpace.ReadExpiry(_scratch.Span) <= time;
            if (isThere)
                MoveTo(cursor, cursor.Space, _scratch.Span);
            return isThere;
        }

        var first = (ExpireAt: time, Space: ulong.MaxValue);
        // Spaces are ordered by their earliest expiry. If that is later than the best candidate, so are all further spaces.
        for (var i = 0; TryReadEarliest(i, out var due) && due.CompareTo(first) < 0; i++)
        {
            // At the cursor's own time, the spaces before the cursor's are already done.
            if (!_spaces[due.Space].TryGetNextExpiry(due.Space < own ? from + 1 : from, due.Space == own ? cursor.Key.Span : [], _scratch))
                continue;
            var found = (StoreSpace.ReadExpiry(_scratch.Span), due.Space);
            if (found.CompareTo(first) >= 0)
                continue;
            first = found;
            _firstExpiry.Clear();
            _firstExpiry.Write(_scratch.Span);
        }

        if (first.Space != ulong.MaxValue)
            MoveTo(cursor, _spaces[first.Space].Name, _firstExpiry.Span);
        return first.Space != ulong.MaxValue;
    }

    public ulong ComputeHash()
    {
        var hash = new RecordsHash(Applied);
        using var value = new PooledBuffer();
        foreach (var space in _spaces.Values)
        {
            for (var cursor = space.Keys.First(); cursor.IsValid; cursor.Next())
            {
                value.Clear();
                var header = _store.ReadAt(cursor.Entry.Address, value);
                hash.Add(space.Name, cursor.Key, header, value.Span);
            }
        }
        return hash.Value;
    }

    public IFrozenState Freeze() => _store.Freeze(Applied, OrderedSpaces, GetSpace);

    public ISnapshotReader OpenSnapshot(int level = int.MaxValue) => _store.OpenSnapshot(Applied, level, OrderedSpaces);

    public ISnapshotWriter BeginInstall() => new FasterSnapshotWriter(_store, this);

    public void Dispose()
    {
        _scratch.Dispose();
        _firstExpiry.Dispose();
    }

    /// <summary>Replaces the state with that of a snapshot.</summary>
    public void Install(IEnumerable<StoreSpace> spaces, AppliedPosition position)
    {
        var old = _spaces;
        Volatile.Write(ref _spaces, TableOf(spaces));
        foreach (var space in old.Values)
            DropSpace(space);
        UpdateEarliestExpiries();
        _applied.Value = position;
    }

    /// <summary>Updates the earliest expiry of all spaces after they were filled.</summary>
    public void UpdateEarliestExpiries()
    {
        foreach (var space in _spaces.Values)
            UpdateEarliestExpiry(space);
    }

    private StoreSpace? GetSpace(Space space) => FindWritten(space) ?? (_spaces.TryGetValue(space.Order, out var found) ? found : null);

    private StoreSpace? FindWritten(Space space) =>
        _written[(int)space.Keyspace % WrittenSpaces] is { } written && written.Name.Order == space.Order ? written : null;

    private StoreSpace BeginWriting(Space space) =>
        _written[(int)space.Keyspace % WrittenSpaces] = GetSpace(space) ?? (_spaces[space.Order] = _store.CreateSpace(Group, space));

    private bool TryFind(StoreSpace? space, ReadOnlySpan<byte> key, out long address)
    {
        _store.ThrowIfFailed();
        address = 0;
        return space is null || _store.Resident.TryFind(space, key, out address);
    }

    // Only one thread writes. More locks would cost memory in every group.
    private static ConcurrentDictionary<ulong, StoreSpace> TableOf(IEnumerable<StoreSpace> spaces) =>
        new(concurrencyLevel: 1, spaces.Select(space => KeyValuePair.Create(space.Name.Order, space)), comparer: null);

    private void RemoveSpace(StoreSpace space)
    {
        _spaces.TryRemove(space.Name.Order, out _);
        DropSpace(space);
    }

    private void DropSpace(StoreSpace space)
    {
        SetEarliestExpiry(space, long.MaxValue);
        Array.Clear(_written);
        _store.DropSpace(space);
    }

    private bool TryReadRecord(Space space, ReadOnlySpan<byte> key, PooledBuffer? value, out RecordHeader header)
    {
        while (true)
        {
            var spaces = Volatile.Read(ref _spaces);
            header = default;
            if (spaces.TryGetValue(space.Order, out var found) && _store.Read(found, key, value, out header))
                return true;
            if (spaces == Volatile.Read(ref _spaces) && spaces.GetValueOrDefault(space.Order) == found)
                return false;
        }
    }

    private void UpdateEarliestExpiry(StoreSpace space) => SetEarliestExpiry(space, space.ReadEarliestExpiry(_scratch));

    private void SetEarliestExpiry(StoreSpace space, long earliest)
    {
        if (earliest == space.EarliestExpiry)
            return;
        if (space.EarliestExpiry != long.MaxValue)
            _earliestExpiries.Remove(EarliestExpiryKey(space), out _);
        space.EarliestExpiry = earliest;
        if (earliest != long.MaxValue)
            _earliestExpiries.Set(EarliestExpiryKey(space), default, out _);
        EarliestExpiry = TryReadEarliest(0, out var due) ? due.ExpireAt : long.MaxValue;
    }

    private static void MoveTo(ExpiryCursor cursor, Space space, ReadOnlySpan<byte> expiry) =>
        cursor.MoveTo(StoreSpace.ReadExpiry(expiry), space, expiry[StoreSpace.ExpiryPrefix..]);

    /// <summary>Reads an entry of <see cref="_earliestExpiries"/>.</summary>
    private bool TryReadEarliest(long position, out (long ExpireAt, ulong Space) due)
    {
        _scratch.Clear();
        var exists = _earliestExpiries.TryGetAt(position, _scratch);
        due = exists
            ? (StoreSpace.ReadExpiry(_scratch.Span), BinaryPrimitives.ReadUInt64BigEndian(_scratch.Span[StoreSpace.ExpiryPrefix..]))
            : default;
        return exists;
    }

    private ReadOnlySpan<byte> EarliestExpiryKey(StoreSpace space)
    {
        StoreSpace.WriteExpiry(_earliestExpiryKey, space.EarliestExpiry);
        BinaryPrimitives.WriteUInt64BigEndian(_earliestExpiryKey.AsSpan(StoreSpace.ExpiryPrefix), space.Name.Order);
        return _earliestExpiryKey;
    }

    /// <summary>Removes a key from the expiry index. True if the key had an expiry time.</summary>
    private bool RemoveExpiry(StoreSpace space, ReadOnlySpan<byte> key)
    {
        if (space.Expiries.Count == 0 || !TryGetListed(space.Name, key, out var listed) || listed.ExpireAt == 0)
            return false;
        space.RemoveExpiry(listed.ExpireAt, key);
        return true;
    }
}
