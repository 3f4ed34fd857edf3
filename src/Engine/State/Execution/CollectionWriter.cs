using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Changes the collection that a command has opened. The changes are collected, and <see cref="Save"/> checks all of them before it writes the
/// first. The command needs the trait <c>ChangesSeveral</c>.
/// </summary>
/// <remarks>
/// Invariant: each change of an element writes the record of its key first. So the key's revision and watches show the change, and a guard or
/// the quota refuses it before an element is written (<c>HashCommandTests</c>).
/// Invariant: a collection without elements is an absent key (<c>HashCommandTests</c>).
/// </remarks>
internal sealed class CollectionWriter(CommandContext context, CollectionReader opened, CommandMeter meter) : IDisposable
{
    /// <summary>
    /// A collection is one record up to these limits, and never becomes one again. Each change of length appends the whole record to the store's
    /// log. Constants of the format: all replicas must decide the same.
    /// </summary>
    public const int MaxSmallCount = 64, MaxSmallBytes = 1024;

    /// <summary>
    /// Values that a trim copies by choice. Each may be on disk, whereas a removal needs only names, which are in memory. A constant of the format.
    /// </summary>
    public const int FewValues = 1_000;

    /// <summary>Elements from which a range is cheaper to remove than each of them. A constant of the format.</summary>
    public const int MinRange = 16;

    /// <summary>Accesses for a key and the search of a range, and bytes that any record takes. Constants of the format, too.</summary>
    private const int KeyAccesses = 8, RecordBytes = 64;

    /// <summary>So many elements of a range count as one access. A constant of the format.</summary>
    private const int RangeElementsPerAccess = 1_024;

    private readonly ElementChanges _changes = new();
    private readonly RunWriter _runs = new(context, opened.Runs);

    // Ranges to remove, by their positions among all records with elements of the partition.
    private readonly List<(long First, long Records, long Count, long Bytes)> _ranges = [];
    private readonly PooledBuffer _merged = new();
    private readonly PooledBuffer _key = new();
    private ValueKind _kind;
    private bool _isTooLarge;

    /// <summary>Number of elements that the last <see cref="Save"/> has added.</summary>
    public long Added { get; private set; }

    /// <summary>Number of elements that it has removed.</summary>
    public long Removed { get; private set; }

    /// <summary>True if <see cref="RemoveRange"/> is possible. A transaction that is being prepared must name each element.</summary>
    public bool CanRemoveRange => opened.Head is not null && context.Level >= RecordWriter.RangeLevel && !context.Staged.IsActive;

    /// <summary>True if a command may have so many accesses to elements.</summary>
    public static bool CanAccess(long accesses) => accesses <= CommandLimits.AccessCeiling - KeyAccesses;

    /// <summary>Returns the bytes up to which a copy of the elements that stay writes less than the removal of the others.</summary>
    public static long MaxRestBytes(long removed, long kept) => (removed - kept) * RecordBytes;

    /// <summary>Like <see cref="CollectionReader.TryOpen"/>, for a command that may change the collection.</summary>
    public bool TryOpen(ReadOnlySpan<byte> key, ValueKind kind)
    {
        Begin(kind);
        return opened.TryOpen(key, kind);
    }

    /// <summary>Saves the opened collection as another kind. It keeps its elements.</summary>
    public void ChangeKind(ValueKind kind) => _kind = kind;

    /// <summary>Sets the value of an element. Returns false if the command should stop collecting changes and call <see cref="Save"/>.</summary>
    /// <param name="isCopy">True if the value is stored already and only changes its place. A lowered quota for values does not refuse it.</param>
    public bool Put(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value, bool isCopy = false)
    {
        _isTooLarge |= name.Length > CommandLimits.NameCeiling || value.Length > CommandLimits.ValueCeiling;
        return !_isTooLarge && TryAdd(name, value, isRemoval: false, isCopy);
    }

    /// <summary>Like <see cref="Put"/>, for a removal.</summary>
    public bool Remove(ReadOnlySpan<byte> name) => name.Length > CommandLimits.NameCeiling || TryAdd(name, [], isRemoval: true, isCopy: false);

    /// <summary>
    /// Removes any number of elements at consecutive positions. Ranges must be added in ascending order, and no other change may name their
    /// elements. A move of the partition starts again.
    /// </summary>
    public void RemoveRange(long first, long count)
    {
        if (count <= 0 || !meter.CountAccess(1 + (int)(count / RangeElementsPerAccess)))
            return;
        // The runs at both ends may keep some of their elements.
        var leading = opened.FindRecord(first, _key) is { Before: > 0 } front ? front.After + 1 : 0;
        var start = context.Staged.CountBelow(opened.Elements, _key.Span) + (leading > 0 ? 1 : 0);
        var trailing = opened.FindRecord(first + count - 1, _key) is { After: > 0 } back ? back.Before + 1 : 0;
        var records = context.Staged.CountBelow(opened.Elements, _key.Span) + (trailing > 0 ? 0 : 1) - start;
        if (records < Math.Min(count, MinRange))
        {
            RemoveEach(first, count);
            return;
        }

        RemoveEach(first, leading);
        RemoveEach(first + count - trailing, trailing);
        var bytes = context.Staged.RangeBytes(opened.Elements, start, records) - (records * CollectionHead.IdSize);
        _ranges.Add((start, records, count - leading - trailing, bytes));
    }

    /// <summary>Writes the changes; the key keeps its expiry. Returns false if the command ends here; its result is written then.</summary>
    public bool Save(ReadOnlySpan<byte> key) => Save(key, Expiry.Keep, opened.Header);

    /// <summary>Like <see cref="Save(ReadOnlySpan{byte})"/>, with an expiry for the key.</summary>
    public bool Save(ReadOnlySpan<byte> key, Expiry expiry) => Save(key, expiry, opened.Header);

    /// <summary>
    /// Like <see cref="Save(ReadOnlySpan{byte})"/>, for a new collection in the place of any value. <paramref name="whole"/> comes from
    /// <see cref="CollectionReader.TryWriteWhole"/>.
    /// </summary>
    public bool Replace(ReadOnlySpan<byte> key, ValueKind kind, Expiry expiry, in RecordHeader before, ReadOnlySpan<byte> whole)
    {
        if (whole is not [CollectionHead.SmallForm, .. var elements] || !ElementList.TryCount(elements, out var count) || count == 0)
            return !context.Reply.Write(ResultStatus.Malformed);
        Begin(kind);
        opened.Open(default, []);
        for (var list = new ElementList(elements); list.MoveNext() && Put(list.Name, list.Value);)
        {
        }

        return Save(key, expiry, before);
    }

    /// <summary>Like <see cref="Save(ReadOnlySpan{byte})"/>, but the changes are the whole collection. The old elements become garbage.</summary>
    public bool SaveAsNew(ReadOnlySpan<byte> key)
    {
        var before = opened.Header;
        opened.Open(default, []);
        return Save(key, Expiry.Keep, before);
    }

    /// <summary>Returns large buffers to the pool.</summary>
    public void Trim()
    {
        _changes.Clear();
        _merged.ClearAndTrim();
        _key.ClearAndTrim();
    }

    public void Dispose()
    {
        _changes.Dispose();
        _runs.Dispose();
        _merged.Dispose();
        _key.Dispose();
    }

    private void Begin(ValueKind kind)
    {
        _changes.Clear();
        _ranges.Clear();
        (_kind, _isTooLarge, Added, Removed) = (kind, false, 0, 0);
    }

    /// <summary>Removes the elements of a few runs by their names. As for the rest of a range, they count as few accesses.</summary>
    private void RemoveEach(long first, long count)
    {
        if (!opened.Runs.IsActive || !meter.CountAccess((int)(count / MinRange)))
            return;
        for (var i = 0L; i < count && opened.Runs.TryGetKeyAt(first + i, _key); i++)
            _changes.Add(_key.Span[CollectionHead.IdSize..], [], isRemoval: true, isCopy: false);
    }

    private bool TryAdd(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value, bool isRemoval, bool isCopy)
    {
        if (meter.CountAccess() && meter.CountWritten(name.Length + (long)value.Length))
            _changes.Add(name, value, isRemoval, isCopy);
        return !meter.IsExceeded;
    }

    private bool Save(ReadOnlySpan<byte> key, Expiry expiry, in RecordHeader before)
    {
        if (_isTooLarge)
            return !context.Reply.Write(ResultStatus.TooLarge);
        if (!meter.IsExceeded && context.Keys.GuardsAllow(key))
        {
            context.Work.Expect((long)SlicedState.ChangeWork * _changes.Count);
            _changes.Sort();
            if (opened.Head is { } head)
                SaveLarge(key, expiry, before, head);
            else
                SaveSmall(key, expiry, before);
        }

        if (meter.IsExceeded)
            context.Reply.Write(ResultStatus.LimitExceeded);
        return !IsStopped;
    }

    private bool IsStopped => meter.IsExceeded || context.Reply.IsRefused;

    private void SaveSmall(ReadOnlySpan<byte> key, Expiry expiry, in RecordHeader before)
    {
        _merged.Clear();
        _merged.WriteByte(CollectionHead.SmallForm);
        var (count, bytes, isChanged) = (0L, 0L, false);
        var old = opened.Small;
        var hasOld = old.MoveNext();
        for (var i = 0; hasOld || i < _changes.Count;)
        {
            var order = !hasOld ? 1 : i == _changes.Count ? -1 : old.Name.SequenceCompareTo(_changes.NameAt(i));
            if (order >= 0)
                isChanged |= Note(i, order == 0 ? old.Value.Length : -1);
            if (order < 0 || !_changes.IsRemovalAt(i))
            {
                var name = order < 0 ? old.Name : _changes.NameAt(i);
                var value = order < 0 ? old.Value : _changes.ValueAt(i);
                ElementList.Write(_merged, name, value);
                (count, bytes) = (count + 1, bytes + name.Length + value.Length);
            }

            hasOld = order > 0 ? hasOld : old.MoveNext();
            i += order >= 0 ? 1 : 0;
        }

        if (!isChanged || IsStopped)
            return;
        if (count == 0)
        {
            context.Keys.Remove(key);
        }
        else if (count <= MaxSmallCount && _merged.Length <= MaxSmallBytes)
        {
            context.Keys.Write(key, _kind, expiry, before, _merged.Span);
        }
        // Each old element gets a record, too.
        else if (meter.CountAccess((int)(count - Added)) && new CollectionHead(context.LargeCollections.NewId(), count, bytes) is var head
            && TryWriteHead(key, expiry, before, head))
        {
            opened.Runs.Open(opened.Elements, _kind, head, context.Level);
            _runs.Begin(head.Id);
            if (opened.Runs.IsActive)
                _runs.WriteAll(new ElementList(_merged.Span[1..]));
            for (var list = new ElementList(_merged.Span[1..]); !opened.Runs.IsActive && list.MoveNext();)
                WriteElement(head.Id, list.Name, list.Value);
            context.Garbage.MakeRoom(context.PartitionNumber, count, bytes + _runs.Padding);
        }
    }

    private void SaveLarge(ReadOnlySpan<byte> key, Expiry expiry, in RecordHeader before, CollectionHead head)
    {
        var bytes = head.Bytes;
        var isChanged = _ranges.Count > 0;
        foreach (var range in _ranges)
        {
            Removed += range.Count;
            bytes -= range.Bytes;
        }

        for (var i = 0; i < _changes.Count; i++)
        {
            var name = _changes.NameAt(i);
            var length = opened.GetLength(name);
            isChanged |= Note(i, length);
            bytes += (_changes.IsRemovalAt(i) ? 0 : name.Length + _changes.ValueAt(i).Length) - (length < 0 ? 0 : name.Length + length);
        }

        if (!isChanged || IsStopped)
            return;
        var count = head.Count + Added - Removed;
        if (count <= 0)
        {
            // The last elements are garbage, like those of any deleted collection.
            context.Keys.Remove(key);
            return;
        }

        if (!TryWriteHead(key, expiry, before, head with { Count = count, Bytes = bytes }))
            return;
        // From the end, and before the other changes, so that the positions stay valid.
        for (var i = _ranges.Count - 1; i >= 0; i--)
            context.Records.RemoveRange(opened.Elements, _ranges[i].First, _ranges[i].Records);
        if (_ranges.Count > 0)
            opened.Runs.Forget();
        _runs.Begin(head.Id);
        for (var i = 0; i < _changes.Count; i++)
        {
            if (opened.Runs.Covers(_changes.NameAt(i)))
                i = _runs.Merge(_changes, i);
            else if (_changes.IsRemovalAt(i))
                RemoveElement(head.Id, _changes.NameAt(i));
            else
                WriteElement(head.Id, _changes.NameAt(i), _changes.ValueAt(i));
        }

        context.Garbage.MakeRoom(context.PartitionNumber, Added, bytes - head.Bytes + _runs.Padding);
        if (_ranges.Count > 0)
            context.Records.RestartExport(context.PartitionNumber);
    }

    /// <summary>Counts a change of an element whose value has a length, or -1 if it is absent. Returns false if the change has no effect.</summary>
    private bool Note(int change, int length)
    {
        if (_changes.IsRemovalAt(change))
        {
            Removed += length < 0 ? 0 : 1;
            return length >= 0;
        }

        Added += length < 0 ? 1 : 0;
        if (!_changes.IsCopyAt(change) && HasUserValue(_changes.NameAt(change))
            && !context.Quota.AdmitsElement(context.Partition, _changes.ValueAt(change).Length, length))
            context.Reply.Refuse(ResultStatus.QuotaExceeded);
        // As in Redis, a member that a set already has is no change for WATCH and notifications, but the same value of a field is one.
        return _kind != ValueKind.Set || length != 0 || !_changes.ValueAt(change).IsEmpty;
    }

    /// <summary>False for a score, and for a stream's records other than entries. The quota for the length of values does not concern them.</summary>
    private bool HasUserValue(ReadOnlySpan<byte> name) =>
        _kind != ValueKind.SortedSet && (_kind != ValueKind.Stream || name.StartsWith(StreamNames.Entries));

    private bool TryWriteHead(ReadOnlySpan<byte> key, Expiry expiry, in RecordHeader before, CollectionHead head)
    {
        Span<byte> value = stackalloc byte[CollectionHead.Size];
        head.Write(value);
        context.Keys.Write(key, _kind, expiry, before, value);
        return !IsStopped;
    }

    private void WriteElement(ulong id, ReadOnlySpan<byte> name, ReadOnlySpan<byte> value)
    {
        CollectionHead.WriteElementKey(_key, id, name);
        context.Records.Write(new Space(context.PartitionNumber, Keyspace.Elements), _key.Span, new RecordHeader(context.Revision, 0), value);
    }

    private void RemoveElement(ulong id, ReadOnlySpan<byte> name)
    {
        CollectionHead.WriteElementKey(_key, id, name);
        context.Records.Remove(new Space(context.PartitionNumber, Keyspace.Elements), _key.Span, context.Revision);
    }
}
