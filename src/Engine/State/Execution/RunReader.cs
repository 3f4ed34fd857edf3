using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Shows a large collection with runs (<see cref="ElementRun"/>) as if each element had a record under its own key. A record that is no run
/// counts as a run of one, and its value is read only on demand. The reader keeps its current record, so neighbours need no further step in
/// the store.
/// </summary>
internal sealed class RunReader(StagedState state) : IDisposable
{
    private const long Unknown = long.MinValue / 2;

    // Key and value of the current record. The key is empty before the first record, and the value is empty unless it is a run.
    private readonly PooledBuffer _key = new();
    private readonly PooledBuffer _run = new();

    // No other record has a key from _key up to this one. Empty if none is known.
    private readonly PooledBuffer _reach = new();
    private readonly PooledBuffer _sought = new();
    private readonly PooledBuffer _found = new();

    // Offset of each element in _run, and of their end.
    private readonly int[] _offsets = new int[RunHead.MaxCount + 1];
    private Space _space;
    private ValueKind _kind;
    private CollectionHead _head;

    // Position of the current record's first element in the collection.
    private long _start;

    // The element of the current record that was used last.
    private int _index;

    /// <summary>True if the opened collection can have runs.</summary>
    public bool IsActive { get; private set; }

    /// <summary>Key of the current record; empty if <see cref="MoveTo"/> has found none.</summary>
    public ReadOnlySpan<byte> Key => _key.Span;

    /// <summary>Number of elements in the current record.</summary>
    public int Count { get; private set; }

    public bool IsRun => _run.Length > 0;

    /// <summary>Length of the current run's value, with its zeros.</summary>
    public int RunLength => _run.Length;

    /// <summary>Revision of the current run.</summary>
    public ulong RunRevision { get; private set; }

    /// <summary>True if the current record is a run that a query has not fetched yet.</summary>
    public bool IsPlaceholder { get; private set; }

    private StagedElements? Staged => state.FindElements(_space.Partition);

    /// <param name="head">Null for a small collection.</param>
    public void Open(Space elements, ValueKind kind, CollectionHead? head, int level)
    {
        IsActive = head is not null && kind is ValueKind.List or ValueKind.Stream && level >= ElementRun.Level;
        if (!IsActive)
            return;
        (_space, _kind, _head) = (elements, kind, head.GetValueOrDefault());
        Forget();
    }

    /// <summary>True if an element with this name may be in a run. The other parts of a stream change at any place, and stay single.</summary>
    public bool Covers(ReadOnlySpan<byte> name) => IsActive && (_kind == ValueKind.List || (name.Length > 1 && name[0] == StreamNames.Entries[0]));

    /// <summary>Call it when records of the collection have changed.</summary>
    public void Forget()
    {
        _key.Clear();
        _run.ClearAndTrim();
        _reach.Clear();
        (Count, _index, _start, IsPlaceholder) = (0, 0, Unknown, false);
    }

    /// <summary>Returns the length of an element's value; -1 if there is no such element.</summary>
    public int GetValueLength(ReadOnlySpan<byte> key) =>
        Find(key) < 0 ? -1 : IsRun ? ElementRun.ValueAt(_run.Span, _offsets[_index]).Length : state.GetValueLength(_space, key);

    /// <summary>Appends the value of an element. Returns false if there is no such element.</summary>
    public bool Read(ReadOnlySpan<byte> key, PooledBuffer value)
    {
        if (Find(key) < 0)
            return false;
        if (!IsRun)
            return state.Read(_space, key, value, out _);
        value.Write(ElementRun.ValueAt(_run.Span, _offsets[_index]));
        return true;
    }

    /// <summary>Returns the number of the partition's elements before a key, of any collection.</summary>
    public long CountBelow(ReadOnlySpan<byte> key)
    {
        var index = Find(key);
        return CountInRecordsBelow(Count == 0 ? key : Key) + (index < 0 ? ~index : index);
    }

    /// <summary>Replaces a key by that of the first element at or after it. Returns false if there is none.</summary>
    public bool TryGetNextKey(PooledBuffer key, bool exclusive)
    {
        var index = Find(key.Span);
        index = index < 0 ? ~index : exclusive ? index + 1 : index;
        return index < Count ? TryCopyKey(index, key)
            : TryFindNext(Count == 0 ? key.Span : Key, exclusive: true, out var listed) && Load(listed) && TryCopyKey(0, key);
    }

    /// <summary>Copies the key of the element at a position. Neither the ends nor the neighbours of the current record need ranks.</summary>
    public bool TryGetKeyAt(long position, PooledBuffer key) =>
        ((position >= _start && position < _start + Count) || TryMoveToPosition(position)) && TryCopyKey((int)(position - _start), key);

    /// <summary>Moves to the last record whose key is not above an element's key. Only that record can hold the element.</summary>
    public void MoveTo(ReadOnlySpan<byte> key)
    {
        if (Reaches(key, out var listed))
            return;
        Load(listed);
        _reach.Write(key);
    }

    /// <summary>True if <see cref="MoveTo"/> would stay at the current record.</summary>
    public bool Reaches(ReadOnlySpan<byte> key) => Reaches(key, out _);

    /// <summary>Returns the index of a name in the current record. If it is absent, returns the complement of the index that it would get.</summary>
    public int IndexOf(ReadOnlySpan<byte> name)
    {
        var (low, high) = (0, Count);
        for (var probe = _index; low < high; probe = (low + high) / 2)
        {
            var order = NameAt(probe).SequenceCompareTo(name);
            _index = probe;
            if (order == 0)
                return probe;
            (low, high) = order < 0 ? (probe + 1, high) : (low, probe);
        }

        return ~low;
    }

    /// <summary>Returns the encoded elements of the current run, from one index to before another.</summary>
    public ReadOnlySpan<byte> Slice(int from, int to) => _run.Span[_offsets[from].._offsets[to]];

    /// <summary>True if a list has a record before or after a key, or a stream one with entries.</summary>
    public bool HasNeighbour(ReadOnlySpan<byte> key, bool after) =>
        (after ? TryFindNext(key, exclusive: true, out _) : TryFindPrevious(key, out _)) && Covers(_found.Span[CollectionHead.IdSize..]);

    public void Dispose()
    {
        _key.Dispose();
        _run.Dispose();
        _reach.Dispose();
        _sought.Dispose();
        _found.Dispose();
    }

    private ReadOnlySpan<byte> NameAt(int index) => IsRun ? ElementRun.NameAt(_run.Span, _offsets[index]) : Key[CollectionHead.IdSize..];

    private int Find(ReadOnlySpan<byte> key)
    {
        MoveTo(key);
        return IndexOf(key[CollectionHead.IdSize..]);
    }

    private bool TryCopyKey(int index, PooledBuffer key)
    {
        if (index >= Count)
            return false;
        CollectionHead.WriteElementKey(key, _head.Id, NameAt(_index = index));
        return true;
    }

    /// <summary>If it returns false, <see cref="_found"/> has the key of the right record, or is empty.</summary>
    private bool Reaches(ReadOnlySpan<byte> key, out ListedKey listed)
    {
        listed = default;
        if (key.SequenceCompareTo(Key) >= 0 && (_start + Count == _head.Count || key.SequenceCompareTo(_reach.Span) <= 0
            || (Count > 0 && key[CollectionHead.IdSize..].SequenceCompareTo(NameAt(Count - 1)) <= 0)))
            return true;
        if (!TryFindPrevious(Behind(key), out listed))
            _found.Clear();
        if (!_found.Span.SequenceEqual(Key))
            return false;
        _reach.Clear();
        _reach.Write(key);
        return true;
    }

    private bool TryMoveToPosition(long position)
    {
        var isLast = position == _head.Count - 1 && position > 0 && _head.Id < ulong.MaxValue;
        CollectionHead.WriteElementKey(_sought, isLast ? _head.Id + 1 : _head.Id, []);
        var isBackwards = isLast || position == _start - 1;
        var place = default(ElementPlace);
        var isFound = isBackwards ? TryFindPrevious(isLast ? _sought.Span : Key, out var listed)
            : position == 0 ? TryFindNext(_sought.Span, exclusive: false, out listed)
            : position == _start + Count ? TryFindNext(Key, exclusive: true, out listed)
            : TryFindAt(CountInRecordsBelow(_sought.Span) + position, out place, out listed);
        if (isFound && Load(listed))
            _start = position - (isBackwards ? Count - 1 : place.Before);
        return isFound;
    }

    /// <summary>Makes the record in <see cref="_found"/> the current one. Returns false if there is none.</summary>
    private bool Load(ListedKey listed)
    {
        Forget();
        _key.Swap(_found);
        Count = Math.Min(_key.Length, 1);
        if (Count == 0 || listed.Kind != ValueKind.Run)
            return Count > 0;
        state.Read(_space, Key, _run, out var header);
        RunRevision = header.Revision;
        IsPlaceholder = !RunHead.TryRead(ValueKind.Run, _run.Span, _run.Length, out var head);
        Count = IsPlaceholder ? FillPlaceholder() : head.Count;
        var run = _run.Span;
        var offset = _offsets[0] = RunHead.Size;
        foreach (ref var end in _offsets.AsSpan(1, Count))
            end = offset = ElementRun.EndOf(run, offset);
        return true;
    }

    /// <summary>
    /// Invents the elements of a run that a query has not fetched yet, and returns their number. So the query goes on, and notes all the runs
    /// that it needs at once (<see cref="FetchedRecords"/>).
    /// </summary>
    private int FillPlaceholder()
    {
        var count = (int)(CountInRecordsBelow(Behind(Key)) - CountInRecordsBelow(Key));
        var name = _sought.WritableSpan[CollectionHead.IdSize..];
        var value = new byte[Math.Clamp((_run.Length / count) - ElementRun.LengthBytes - name.Length, 0, byte.MaxValue)];
        _run.SetLength(RunHead.Size);
        for (; name[^1] < count; name[^1]++)
            ElementRun.Write(_run, name, value);
        return count;
    }

    /// <summary>Returns the smallest key above another one.</summary>
    private ReadOnlySpan<byte> Behind(ReadOnlySpan<byte> key)
    {
        _sought.Clear();
        _sought.Write(key);
        _sought.WriteByte(0);
        return _sought.Span;
    }

    private long CountInRecordsBelow(ReadOnlySpan<byte> key) => Staged?.CountBelow(key) ?? state.CountElementsBelow(_space, key);

    private bool TryFindNext(ReadOnlySpan<byte> from, bool exclusive, out ListedKey listed)
    {
        listed = default;
        if (Staged is not { } staged)
            return state.TryListNextKey(_space, from, exclusive, _found, out listed) && HasFoundOwn();
        return staged.TryGetNext(from, exclusive, _found, out var isRemoved) && (isRemoved
            ? TryFindAt(staged.CountBelow(_found.Span), out _, out listed) : HasFoundOwn() && state.TryGetListed(_space, _found.Span, out listed));
    }

    private bool TryFindPrevious(ReadOnlySpan<byte> before, out ListedKey listed) => Staged is { } staged
        ? TryFindAt(staged.CountBelow(before) - 1, out _, out listed)
        : state.TryListPreviousKey(_space, before, _found, out listed) && HasFoundOwn();

    private bool TryFindAt(long position, out ElementPlace place, out ListedKey listed)
    {
        listed = default;
        return (Staged is { } staged ? staged.TryGetAt(position, _found, out place) : state.TryGetElementAt(_space, position, _found, out place))
            && HasFoundOwn() && state.TryGetListed(_space, _found.Span, out listed);
    }

    private bool HasFoundOwn() => CollectionHead.IdOf(_found.Span) == _head.Id;
}
