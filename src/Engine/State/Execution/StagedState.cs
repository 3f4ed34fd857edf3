using System.Runtime.InteropServices;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// The group's state as a command sees it. While a transaction is being prepared, this class keeps its writes to user keys and elements in
/// memory: the transaction reads its own writes, and no other request sees them.
/// </summary>
/// <remarks>Operations on all keys of a partition ignore staged writes. A transaction that uses them is refused: see
/// <see cref="KeyTracker.IsPartitionWide"/>. Only a script's rehearsal lists them, with <see cref="TryListNextStagedKey"/>.</remarks>
internal sealed class StagedState(SlicedState state) : IGroupState
{
    /// <summary>Each group keeps the memory for this many changes between two transactions.</summary>
    private const int KeptChanges = 1024;

    /// <summary>Bytes of runs that a vote keeps in memory. No ceiling counts their unchanged elements, so further runs go to the store.</summary>
    private const int MaxRunBytes = 4 << 20;

    private static readonly Comparer<byte[]> ByteOrder = Comparer<byte[]>.Create(static (a, b) => a.AsSpan().SequenceCompareTo(b));

    private readonly List<(PreparedChange Change, int Previous)> _changes = [];

    // Position of the last change whose key has this hash. Each change links to the previous one with the same hash.
    private readonly Dictionary<ulong, int> _last = [];
    private readonly List<PartitionGrowth> _growth = [];

    // By partition.
    private readonly Dictionary<uint, StagedElements> _elements = [];
    private PreparedTransactions? _prepared;
    private long _runBytes;

    // The staged keys with a value, in order; null until a listing needs them.
    private List<byte[]>? _sortedKeys;

    public bool IsActive { get; private set; }

    public int ChangeCount => _changes.Count;

    /// <summary>Records on disk that a query has read before; null if the present entry or query waits for the disk.</summary>
    public FetchedRecords? Fetched { get; set; }

    /// <inheritdoc cref="SlicedState.IsAttempt"/>
    public bool IsAttempt => state.IsAttempt;

    public uint Group => state.Group;

    public AppliedPosition Applied => state.Applied;

    public IReadOnlyList<uint> Partitions => state.Partitions;

    public long EarliestExpiry => state.EarliestExpiry;

    /// <param name="prepared">Saves the runs beyond <see cref="MaxRunBytes"/>. Null for a preview, which must not write to the store.</param>
    public void Begin(PreparedTransactions? prepared = null) => (IsActive, _prepared, _runBytes) = (true, prepared, 0);

    /// <summary>
    /// Ends staging. Returns the staged writes, each key once and in key order, and the growth of each partition. The state is as it was
    /// before <see cref="Begin"/>, except for the records of changes with a <see cref="PreparedChange.SavedLength"/>.
    /// </summary>
    public (List<PreparedChange> Changes, List<PartitionGrowth> Growth) End()
    {
        var taken = (_changes.ConvertAll(c => c.Change), new List<PartitionGrowth>(_growth));
        // The same order as in the saved state, so that every replica writes the records in the same order.
        taken.Item1.Sort(static (a, b) =>
            (a.IsElement, a.Partition).CompareTo((b.IsElement, b.Partition)) is var order and not 0 ? order : ByteOrder.Compare(a.Key, b.Key));
        IsActive = false;
        _changes.Clear();
        _last.Clear();
        if (_changes.Capacity > KeptChanges)
        {
            _changes.TrimExcess();
            _last.TrimExcess();
        }

        _growth.Clear();
        _elements.Clear();
        _sortedKeys = null;
        return taken;
    }

    /// <summary>Lets the writes reach the store until <see cref="Resume"/>, which gets the returned value.</summary>
    public bool Suspend()
    {
        var wasActive = IsActive;
        IsActive = false;
        return wasActive;
    }

    public void Resume(bool wasActive) => IsActive = wasActive;

    public bool Read(Space space, ReadOnlySpan<byte> key, PooledBuffer value, out RecordHeader header)
    {
        if (FindStaged(space, key) is not { } change)
        {
            return Fetched is not null && state.MustReadDisk(space, key, out var record) && Fetched.CanServe(record)
                ? Fetched.Read(record, value, out header) : state.Read(space, key, value, out header);
        }

        header = change.Value is null ? default : change.Header;
        value.Write(change.SavedLength is null ? change.Value : _prepared!.ReadStaged(change));
        return change.Value is not null;
    }

    public bool TryGetHeader(Space space, ReadOnlySpan<byte> key, out RecordHeader header)
    {
        if (FindStaged(space, key) is not { } change)
        {
            return Fetched is not null && state.MustReadDisk(space, key, out var record) && Fetched.CanServe(record)
                ? Fetched.Read(record, null, out header) : state.TryGetHeader(space, key, out header);
        }

        header = change.Value is null ? default : change.Header;
        return change.Value is not null;
    }

    public bool TryPeek(Space space, ReadOnlySpan<byte> key, out PeekedRecord record)
    {
        record = default;
        return FindStaged(space, key) is null && state.TryPeek(space, key, out record);
    }

    public bool TryGetListed(Space space, ReadOnlySpan<byte> key, out ListedKey listed)
    {
        if (FindStaged(space, key) is not { } change)
            return state.TryGetListed(space, key, out listed);
        listed = change.Value is null ? default : ListedKey.Of(change.Header);
        return change.Value is not null;
    }

    /// <summary>True if a query has fetched records before, and this one is on disk and not among them.</summary>
    public bool IsLeftOnDisk(Space space, ReadOnlySpan<byte> key) => Fetched is { HasAny: true } && IsUnfetched(space, key);

    /// <summary>True if a query has read a placeholder for this record. A record that has left the memory since it was read is none.</summary>
    public bool IsPlaceholder(Space space, ReadOnlySpan<byte> key) => Fetched is { HasMissing: true } && IsUnfetched(space, key);

    public int GetValueLength(Space space, ReadOnlySpan<byte> key) =>
        FindStaged(space, key) is { } change ? change.Length : state.GetValueLength(space, key);

    public bool Write(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
    {
        if (!IsActive)
            return state.Write(space, key, header, value);
        var isNew = GetValueLength(space, key) < 0;
        Stage(space, key, header, value.ToArray());
        return isNew;
    }

    public void Add(Space space, in NewRecords records)
    {
        Invariant.That(!IsActive, "a transaction that is being prepared adds records together");
        state.Add(space, records);
    }

    public bool Remove(Space space, ReadOnlySpan<byte> key)
    {
        if (!IsActive)
            return state.Remove(space, key);
        var existed = GetValueLength(space, key) >= 0;
        Stage(space, key, default, null);
        return existed;
    }

    /// <summary>Adds events to the staged change of a key.</summary>
    public void AddEvents(Space space, ReadOnlySpan<byte> key, ReadOnlySpan<byte> events)
    {
        if (!events.IsEmpty && FindStaged(space, key) is { } change)
            (change.Events ??= []).AddRange(events);
    }

    public Action Clear(Space space)
    {
        Invariant.That(!IsActive, "a transaction that is being prepared removes all of a partition");
        return state.Clear(space);
    }

    public Action RemoveRange(Space space, long first, long count)
    {
        Invariant.That(!IsActive, "a transaction that is being prepared removes a range");
        return state.RemoveRange(space, first, count);
    }

    public long RangeBytes(Space space, long first, long count) => state.RangeBytes(space, first, count);

    public void Move(Space source, Space target) => state.Move(source, target);

    public long Count(Space space) => state.Count(space) + GrowthOf(space).Keys;

    public long DataBytes(Space space) => state.DataBytes(space) + GrowthOf(space).Bytes;

    /// <summary>Returns the number of elements that the staged keys of a partition have gained.</summary>
    public long AddedElements(uint partition) => _growth.Count > 0 && PlaceOfGrowth(partition) is var place and >= 0 ? _growth[place].Elements : 0;

    /// <summary>Counts data as removed that the commit removes without a staged write.</summary>
    public void WillRemove(uint partition, int keys, long bytes, long elements) => AddGrowth(partition, -keys, -bytes, -elements);

    public CapturedRecord CaptureRecord(Space space, ReadOnlySpan<byte> key, PooledBuffer copy) => state.CaptureRecord(space, key, copy);

    public void RestoreRecord(Space space, ReadOnlySpan<byte> key, in CapturedRecord captured, ReadOnlySpan<byte> copied) =>
        state.RestoreRecord(space, key, captured, copied);

    public bool IsInMemory(Space space, ReadOnlySpan<byte> key) => state.IsInMemory(space, key);

    public bool MustReadDisk(Space space, ReadOnlySpan<byte> key, out DiskRecord record) => state.MustReadDisk(space, key, out record);

    public IPinnedRecords PinRecords() => state.PinRecords();

    public bool TryGetNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key) =>
        state.TryGetNextKey(space, from, exclusive, key);

    /// <summary>Returns the order of a partition's elements if the transaction has changed any; otherwise the stored order counts.</summary>
    public StagedElements? FindElements(uint partition) => _elements.Count == 0 ? null : _elements.GetValueOrDefault(partition);

    public bool TryListNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key, out ListedKey listed) =>
        state.TryListNextKey(space, from, exclusive, key, out listed);

    /// <summary>Like <see cref="TryListNextKey"/>, with the staged writes. All listings of one staging must be in the same space.</summary>
    public bool TryListNextStagedKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key, out ListedKey listed)
    {
        _sortedKeys ??= [.. _changes.Select(c => c.Change).Where(c => c.Space == space && c.Value is not null).Select(c => c.Key).Order(ByteOrder)];
        var place = _sortedKeys.BinarySearch(from.ToArray(), ByteOrder);
        var staged = _sortedKeys.ElementAtOrDefault(place < 0 ? ~place : exclusive ? place + 1 : place);
        while (state.TryListNextKey(space, from, exclusive, key, out listed) && (staged is null || key.Span.SequenceCompareTo(staged) < 0))
        {
            if (FindStaged(space, key.Span) is not { } removed)
                return true;
            from = removed.Key;
            exclusive = true;
        }

        key.Clear();
        key.Write(staged);
        return staged is not null && TryGetListed(space, staged, out listed);
    }

    public bool TryGetKeyAt(Space space, long position, PooledBuffer key) => state.TryGetKeyAt(space, position, key);

    public long CountBelow(Space space, ReadOnlySpan<byte> key) => state.CountBelow(space, key);

    public long CountElements(Space space) => state.CountElements(space);

    public long CountElementsBelow(Space space, ReadOnlySpan<byte> key) => state.CountElementsBelow(space, key);

    public bool TryGetElementAt(Space space, long position, PooledBuffer key, out ElementPlace place) =>
        state.TryGetElementAt(space, position, key, out place);

    public bool TryListPreviousKey(Space space, ReadOnlySpan<byte> before, PooledBuffer key, out ListedKey listed) =>
        state.TryListPreviousKey(space, before, key, out listed);

    public bool TryMoveToNextExpiry(long time, ExpiryCursor cursor, bool inSpace = false) => state.TryMoveToNextExpiry(time, cursor, inSpace);

    public void CompleteEntry(AppliedPosition position) => state.CompleteEntry(position);

    public ulong ComputeHash() => state.ComputeHash();

    public IFrozenState Freeze() => state.Freeze();

    public ISnapshotReader OpenSnapshot(int level = int.MaxValue) => state.OpenSnapshot(level);

    public ISnapshotWriter BeginInstall() => state.BeginInstall();

    private bool IsUnfetched(Space space, ReadOnlySpan<byte> key) => state.MustReadDisk(space, key, out var record) && !Fetched!.Contains(record);

    private void Stage(Space space, ReadOnlySpan<byte> key, RecordHeader header, byte[]? value)
    {
        // Other keyspaces are not staged. The lease clock, the only such record, is loaded again after the entry.
        if (space.Keyspace is not (Keyspace.User or Keyspace.Elements))
            return;
        _sortedKeys = null;
        // The key of a collection counts the bytes of its elements.
        var isElement = space.Keyspace == Keyspace.Elements;
        if (isElement)
        {
            (CollectionsMarshal.GetValueRefOrAddDefault(_elements, space.Partition, out _) ??= new(state, space))
                .Set(key, value is null ? 0 : RunHead.CountOf(header.Kind, value));
        }
        else
        {
            Grow(space.Partition, key.Length, CollectionHead.BytesOfStored(this, space, key, out var elements),
                value is null ? -1 : CollectionHead.BytesOf(header.Kind, value), CollectionHead.ElementsOf(header.Kind, value) - elements);
        }

        var hash = HeldKey.HashOf(space.Partition, key);
        var last = _last.GetValueOrDefault(hash, -1);
        var place = PlaceOf(last, space, key);
        var old = place < 0 ? null : _changes[place].Change;
        var change = old is null ? new PreparedChange(space.Partition, key.ToArray(), header, value) { IsElement = isElement }
            : old with { Header = header, Value = value };
        _runBytes += RunBytesOf(change) - RunBytesOf(old);
        if (change.SavedLength is not null || (header.Kind == ValueKind.Run && _runBytes > MaxRunBytes && _prepared is not null))
            change = Save(change);
        if (place >= 0)
        {
            _changes[place] = (change, _changes[place].Previous);
            return;
        }

        _last[hash] = _changes.Count;
        _changes.Add((change, last));
    }

    private static int RunBytesOf(PreparedChange? change) => change is { Header.Kind: ValueKind.Run, Value: { } value } ? value.Length : 0;

    /// <summary>Moves the value of a change to the store. That write is not staged, and a rollback of the entry undoes it.</summary>
    private PreparedChange Save(PreparedChange change)
    {
        IsActive = false;
        try
        {
            _prepared!.SaveStaged(change);
        }
        finally
        {
            IsActive = true;
        }

        _runBytes -= RunBytesOf(change);
        return change with { Value = change.Value is null ? null : [], SavedLength = change.Value?.Length ?? 0 };
    }

    private PreparedChange? FindStaged(Space space, ReadOnlySpan<byte> key)
    {
        if (_changes.Count == 0)
            return null;
        var place = PlaceOf(_last.GetValueOrDefault(HeldKey.HashOf(space.Partition, key), -1), space, key);
        return place < 0 ? null : _changes[place].Change;
    }

    private int PlaceOf(int place, Space space, ReadOnlySpan<byte> key)
    {
        while (place >= 0 && (_changes[place].Change.Space != space || !key.SequenceEqual(_changes[place].Change.Key)))
            place = _changes[place].Previous;
        return place;
    }

    private void Grow(uint partition, int keyLength, long before, long after, long elements)
    {
        var keys = (after >= 0 ? 1 : 0) - (before >= 0 ? 1 : 0);
        var bytes = ((long)keys * keyLength) + Math.Max(0, after) - Math.Max(0, before);
        AddGrowth(partition, keys, bytes, elements);
    }

    private void AddGrowth(uint partition, int keys, long bytes, long elements)
    {
        var place = PlaceOfGrowth(partition);
        if (place < 0)
            _growth.Add(new PartitionGrowth(partition, keys, bytes, elements));
        else
            _growth[place] = new(partition, _growth[place].Keys + keys, _growth[place].Bytes + bytes, _growth[place].Elements + elements);
    }

    private (long Keys, long Bytes) GrowthOf(Space space)
    {
        var place = _growth.Count > 0 && space.Keyspace == Keyspace.User ? PlaceOfGrowth(space.Partition) : -1;
        return place < 0 ? default : (_growth[place].Keys, _growth[place].Bytes);
    }

    private int PlaceOfGrowth(uint partition)
    {
        var place = _growth.Count - 1;
        while (place >= 0 && _growth[place].Partition != partition)
            place--;
        return place;
    }
}
