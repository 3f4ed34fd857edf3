using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// The collection that a command has opened: names with values, in the byte order of the names. It hides whether the collection is one record
/// or many (<see cref="CollectionHead"/>, <see cref="RunReader"/>). An absent key is an empty collection.
/// </summary>
/// <remarks>
/// Invariant: elements are reached only through the record of their key. So expiry, guards and the holds of transactions need not know them
/// (<c>HashCommandTests</c>).
/// </remarks>
internal sealed class CollectionReader(CommandContext context, StagedState state, CommandMeter meter) : IDisposable
{
    private const long NoPosition = -1;

    /// <summary>Feature level from which a prepared transaction counts the same accesses as a batch in one partition.</summary>
    private const int EqualCountLevel = 4;

    private readonly PooledBuffer _record = new();
    private readonly PooledBuffer _value = new();
    private PooledBuffer _key = new();
    private PooledBuffer _next = new();
    private long? _first;
    private IElementView? _view;

    // Position of the element in _key, if it was found by its position.
    private long _position;

    /// <summary>Header of the key; all 0 if the key is absent.</summary>
    public RecordHeader Header { get; private set; }

    /// <summary>Null for a small collection.</summary>
    public CollectionHead? Head { get; private set; }

    public long Count => Head?.Count ?? _view?.Count ?? CountSmall();

    /// <summary>Bytes that the value of the key counts against a quota.</summary>
    public long Bytes => _record.Length + (Head?.Bytes ?? _view?.Bytes ?? 0);

    /// <summary>The value of the key, for <see cref="Open"/>.</summary>
    public ReadOnlySpan<byte> Record => _record.Span;

    /// <summary>The elements of a small collection.</summary>
    public ElementList Small => new(_record.Span is [CollectionHead.SmallForm, .. var elements] ? elements : []);

    public RunReader Runs { get; } = new(state);

    public Space Elements => new(context.PartitionNumber, Keyspace.Elements);

    /// <summary>Position of the first element of a large collection among all elements of the partition.</summary>
    public long First => _first ??= FindFirst();

    /// <summary>
    /// Opens the collection of a key; of any kind if <paramref name="kind"/> is null. Returns false if the command ends here; its result is written
    /// then. A command that has saved changes must open the collection again before it reads.
    /// </summary>
    public bool TryOpen(ReadOnlySpan<byte> key, ValueKind? kind)
    {
        if (context.Reply.RefusesSize(key.Length, 0))
            return false;
        _record.Clear();
        kind ??= context.Keys.TryGetHeader(key, out var found) && found.Kind.HasElements() ? found.Kind : ValueKind.Hash;
        context.Keys.TryRead(key, kind.Value, _record, out var header);
        Begin(header);
        if (meter.IsExceeded)
            context.Reply.Write(ResultStatus.LimitExceeded);
        return !meter.IsExceeded && !context.Reply.IsRefused;
    }

    /// <summary>Opens a collection whose record the command has read.</summary>
    public void Open(in RecordHeader header, ReadOnlySpan<byte> value)
    {
        _record.Clear();
        _record.Write(value);
        Begin(header);
    }

    /// <summary>Opens computed elements, which can only be read. The reader disposes the view.</summary>
    public void OpenView(in RecordHeader header, IElementView view)
    {
        Open(header, []);
        _view = view;
    }

    /// <summary>Begins an Ok result: <see cref="CollectionResult"/>. Returns the position of its body.</summary>
    /// <param name="count">Number of elements as users count them, if that is not <see cref="Count"/>.</param>
    public int WriteResult(long? count = null)
    {
        context.Reply.Write(ResultStatus.Ok, Header.Revision);
        context.Reply.ShowsExpiry = true;
        var body = context.Reply.Buffer.Length;
        CollectionResult.WriteHead(context.Reply.Buffer, Header.Kind, Head is not null || _view is not null, Header.ExpireAt, count ?? Count, Bytes);
        return body;
    }

    /// <summary>Finds the value of an element. It is valid until the next call.</summary>
    public bool TryGet(scoped ReadOnlySpan<byte> name, out ReadOnlySpan<byte> value)
    {
        value = default;
        return meter.CountAccess() && (Head is null ? TryFindSmall(name, out value) : SetKey(name) && TryReadLarge(out value))
            && meter.CountRead(name.Length + (long)value.Length);
    }

    /// <summary>Returns the length of an element's value; -1 if there is no such element. Reads only runs from disk.</summary>
    public int GetLength(ReadOnlySpan<byte> name) =>
        Head is null ? (TryFindSmall(name, out var value) ? value.Length : -1) : SetKey(name) ? GetLargeLength() : -1;

    /// <summary>
    /// Appends the elements of a page as an <see cref="ElementList"/>. A page has at least one, and all that match of a small collection. Returns
    /// true if more follow.
    /// </summary>
    public bool WritePage(in ElementPage page, PooledBuffer into)
    {
        var fromPrefix = page.From.SequenceCompareTo(page.Prefix) < 0;
        var from = fromPrefix ? page.Prefix : page.From;
        var exclusive = page.Exclusive && !fromPrefix;
        if (_view is not null)
            return WriteViewPage(page, CountBelow(exclusive ? [.. from, 0] : from), into);
        if (Head is not { } head)
        {
            for (var small = Small; small.MoveNext();)
            {
                if (small.Name.StartsWith(page.Prefix) && small.Name.SequenceCompareTo(from) >= (exclusive ? 1 : 0))
                    ElementList.Write(into, small.Name, page.NamesOnly ? [] : small.Value);
            }

            return false;
        }

        _position = NoPosition;
        CollectionHead.WriteElementKey(_key, head.Id, from);
        var start = into.Length;
        for (var count = 0L; TryMoveNext(exclusive || count > 0) && _key.Span[CollectionHead.IdSize..].StartsWith(page.Prefix); count++)
        {
            if (count > 0 && (count >= page.MaxCount || into.Length - start >= page.MaxBytes))
                return true;
            if (!TryWriteLarge(page.NamesOnly, into))
                break;
        }

        return false;
    }

    /// <summary>Returns the number of elements whose names come before <paramref name="name"/>: the position that it has or would get.</summary>
    public long CountBelow(ReadOnlySpan<byte> name)
    {
        meter.CountAccess();
        var count = 0L;
        if (Head is { } head)
        {
            CollectionHead.WriteElementKey(_next, head.Id, name);
            count = Runs.Covers(name) ? Runs.CountBelow(_next.Span) : CountKeysBelow(_next.Span);
            return count - First;
        }

        if (_view is not null)
            return _view.CountBelow(name);
        for (var small = Small; small.MoveNext() && small.Name.SequenceCompareTo(name) < 0;)
            count++;
        return count;
    }

    /// <summary>
    /// Finds the name at a position. It is valid until the next call. False if there is none, or a ceiling is exceeded. Ascending positions are
    /// the cheapest.
    /// </summary>
    public bool TryGetNameAt(long position, out ReadOnlySpan<byte> name) => TryGetAt(position, namesOnly: true, out name, out _);

    /// <summary>Like <see cref="TryGetNameAt"/>, with the value.</summary>
    public bool TryGetAt(long position, out ReadOnlySpan<byte> name, out ReadOnlySpan<byte> value) =>
        TryGetAt(position, namesOnly: false, out name, out value);

    /// <summary>
    /// Like <see cref="TryGetNameAt"/>, for a search by value. Only a value of the same length is read. Also returns false if a query should first
    /// fetch the values that it has met on disk.
    /// </summary>
    public bool TryCompareAt(long position, ReadOnlySpan<byte> sought, out ReadOnlySpan<byte> name, out bool isEqual)
    {
        var isFound = TryGetAt(position, namesOnly: Head is not null, out name, out var value);
        if (isFound && Runs is { IsActive: true, IsPlaceholder: true })
        {
            isEqual = false;
            return state.Fetched is not { ShouldEndSearch: true };
        }

        isEqual = isFound && (Head is null ? value.SequenceEqual(sought) : GetLargeLength() == sought.Length);
        if (!isEqual || Head is null || sought.IsEmpty)
            return isFound;
        isEqual = TryReadLarge(out value) && value.SequenceEqual(sought) && !state.IsPlaceholder(Elements, _key.Span);
        return (isEqual ? meter.CountRead(value.Length) : meter.CountPassed(value.Length)) && state.Fetched is not { ShouldEndSearch: true };
    }

    /// <summary>
    /// Returns the bytes of the names and values of consecutive elements, and reads only runs from disk. It stops when they exceed
    /// <paramref name="maxBytes"/>. A small collection counts as 0. The accesses are not counted: the caller must go on to change as many elements.
    /// </summary>
    public long CountBytes(long first, long count, long maxBytes, bool namesOnly = false)
    {
        var bytes = 0L;
        for (var i = 0L; Head is not null && i < count && bytes <= maxBytes && TryMoveTo(first + i) && meter.CountPassed(_key.Length); i++)
            bytes += _key.Length - CollectionHead.IdSize + (namesOnly ? 0 : GetLargeLength());
        return bytes;
    }

    /// <summary>
    /// Appends the whole collection in the form of a small one, for a copy. Returns false if the command ends here, because that is longer than
    /// a value may be or exceeds a ceiling; its result is written then.
    /// </summary>
    public bool TryWriteWhole(PooledBuffer into)
    {
        if (context.Reply.RefusesSize(0, Head?.Bytes ?? 0))
            return false;
        if (Count > CommandLimits.CopiedElementsCeiling)
            meter.Exceed(CeilingKind.CopiedElements);
        into.WriteByte(CollectionHead.SmallForm);
        WritePage(ElementPage.All, into);
        if (meter.IsExceeded)
            context.Reply.Write(ResultStatus.LimitExceeded);
        return !meter.IsExceeded && !context.Reply.RefusesSize(0, into.Length);
    }

    /// <summary>Returns the place of an element of a large collection in its record, and copies the key of that. Does not read from disk.</summary>
    public ElementPlace FindRecord(long position, PooledBuffer key)
    {
        _ = state.FindElements(context.PartitionNumber) is { } staged
            ? staged.TryGetAt(First + position, key, out var place) : state.TryGetElementAt(Elements, First + position, key, out place);
        return place;
    }

    /// <summary>Returns large buffers to the pool.</summary>
    public void Trim()
    {
        CloseView();
        _value.ClearAndTrim();
        _record.ClearAndTrim();
        _key.ClearAndTrim();
        _next.ClearAndTrim();
        Runs.Forget();
    }

    public void Dispose()
    {
        CloseView();
        _record.Dispose();
        _value.Dispose();
        _key.Dispose();
        _next.Dispose();
        Runs.Dispose();
    }

    private void CloseView()
    {
        _view?.Dispose();
        _view = null;
    }

    private bool WriteViewPage(in ElementPage page, long first, PooledBuffer into)
    {
        var start = into.Length;
        for (var at = first; TryGetAt(at, page.NamesOnly, out var name, out var value) && name.StartsWith(page.Prefix); at++)
        {
            if (at > first && (at - first >= page.MaxCount || into.Length - start >= page.MaxBytes))
                return true;
            ElementList.Write(into, name, value);
        }

        return false;
    }

    private void Begin(in RecordHeader header)
    {
        CloseView();
        (Header, Head) = (header, CollectionHead.TryRead(header.Kind, _record.Span, out var head) ? head : null);
        (_first, _position) = (null, NoPosition);
        Runs.Open(Elements, header.Kind, Head, context.Level);
    }

    private int CountSmall()
    {
        var count = 0;
        for (var small = Small; small.MoveNext();)
            count++;
        return count;
    }

    private bool TryFindSmall(scoped ReadOnlySpan<byte> name, out ReadOnlySpan<byte> value)
    {
        if (_view?.Find(name) is { } computed)
        {
            value = computed;
            return true;
        }

        for (var small = Small; small.MoveNext();)
        {
            value = small.Value;
            if (small.Name.SequenceEqual(name))
                return true;
        }

        value = default;
        return false;
    }

    /// <summary>Returns false if no element can have so long a name.</summary>
    private bool SetKey(ReadOnlySpan<byte> name)
    {
        if (name.Length > CommandLimits.NameCeiling)
            return false;
        _position = NoPosition;
        CollectionHead.WriteElementKey(_key, Head!.Value.Id, name);
        return true;
    }

    /// <summary>True if the element in <see cref="_key"/> may be in a run.</summary>
    private bool IsCovered => Runs.Covers(_key.Span[CollectionHead.IdSize..]);

    private int GetLargeLength() => IsCovered ? Runs.GetValueLength(_key.Span) : state.GetValueLength(Elements, _key.Span);

    private bool TryReadLarge(out ReadOnlySpan<byte> value)
    {
        _value.Clear();
        var found = IsCovered ? Runs.Read(_key.Span, _value) : state.Read(Elements, _key.Span, _value, out _);
        value = _value.Span;
        return found;
    }

    private bool TryWriteLarge(bool namesOnly, PooledBuffer into)
    {
        var value = ReadOnlySpan<byte>.Empty;
        if (!meter.CountAccess() || (!namesOnly && !TryReadLarge(out value)) || !meter.CountRead(_key.Length + (long)value.Length))
            return false;
        ElementList.Write(into, _key.Span[CollectionHead.IdSize..], value);
        return true;
    }

    private bool TryMoveNext(bool exclusive)
    {
        if (Runs.IsActive)
            return Runs.TryGetNextKey(_key, exclusive);
        var staged = state.FindElements(context.PartitionNumber);
        var isRemoved = false;
        for (; staged?.TryGetNext(_key.Span, exclusive, _next, out isRemoved) ?? state.TryGetNextKey(Elements, _key.Span, exclusive, _next);
            exclusive = true)
        {
            (_key, _next) = (_next, _key);
            // One search passes any number of removed elements.
            if (isRemoved && context.Level >= EqualCountLevel)
                return staged!.TryGetAt(staged.CountBelow(_key.Span), _key, out _) && CollectionHead.IdOf(_key.Span) == Head!.Value.Id;
            if (CollectionHead.IdOf(_key.Span) != Head!.Value.Id || (isRemoved && !(meter.CountAccess() && meter.CountRead(_key.Length))))
                return false;
            if (!isRemoved)
                return true;
        }

        return false;
    }

    private bool TryGetAt(long position, bool namesOnly, out ReadOnlySpan<byte> name, out ReadOnlySpan<byte> value)
    {
        name = value = default;
        if (position < 0 || !meter.CountAccess())
            return false;
        if (_view?.GetNameAt(position) is { } computed)
        {
            name = computed;
            value = namesOnly ? [] : _view.Find(computed);
        }
        else if (Head is null)
        {
            var small = Small;
            for (var i = 0L; i <= position; i++)
            {
                if (!small.MoveNext())
                    return false;
            }

            name = small.Name;
            value = namesOnly ? [] : small.Value;
        }
        else
        {
            if (position >= Count || !TryMoveTo(position) || (!namesOnly && !TryReadLarge(out value)))
                return false;
            name = _key.Span[CollectionHead.IdSize..];
        }

        return meter.CountRead(name.Length + (long)value.Length);
    }

    private bool TryMoveTo(long position)
    {
        if (Runs.IsActive)
            return Runs.TryGetKeyAt(position, _key);
        // The search among staged changes has many steps. The next element needs none.
        var staged = state.FindElements(context.PartitionNumber);
        var found = staged is null ? state.TryGetElementAt(Elements, First + position, _key, out _)
            : position > 0 && position == _position + 1 ? TryMoveNext(exclusive: true)
            : (context.Level >= EqualCountLevel || meter.CountAccess(staged.SearchSteps)) && staged.TryGetAt(First + position, _key, out _);
        found = found && CollectionHead.IdOf(_key.Span) == Head!.Value.Id;
        _position = found ? position : NoPosition;
        return found;
    }

    private long CountKeysBelow(ReadOnlySpan<byte> key) =>
        state.FindElements(context.PartitionNumber)?.CountBelow(key) ?? state.CountElementsBelow(Elements, key);

    private long FindFirst()
    {
        CollectionHead.WriteElementKey(_next, Head!.Value.Id, []);
        return CountKeysBelow(_next.Span);
    }
}
