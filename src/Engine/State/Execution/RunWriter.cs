using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Merges changes into the runs of a collection. The store overwrites a record in place only if its key and length stay, so:
/// 1. A run at an end of the collection is filled with zeros to the greatest length.
/// 2. A run keeps its key when it loses elements, and the run that grows at the front of a list has the smallest key.
/// 3. A run elsewhere keeps its length while it is at least half full.
/// These rules belong to the format: all replicas must decide the same.
/// </summary>
internal sealed class RunWriter(CommandContext context, RunReader runs) : IDisposable
{
    private const int Capacity = RunHead.MaxLength - RunHead.Size;

    // Encoded elements that are not written yet.
    private readonly PooledBuffer _pending = new();
    private readonly PooledList<int> _offsets = new();
    private readonly PooledBuffer _key = new();
    private readonly PooledBuffer _value = new();
    private int _count;
    private ulong _id;

    // True until the merge has written a record. The first one takes the place of the old run.
    private bool _isFirst;

    // True if the merge adds elements before the first one of a list.
    private bool _isPrepending;

    /// <summary>Zeros in the runs that were created since <see cref="Begin"/>.</summary>
    public long Padding { get; private set; }

    private static ReadOnlySpan<byte> FrontName => [0];

    private Space Elements => new(context.PartitionNumber, Keyspace.Elements);

    public void Begin(ulong id) => (_id, Padding) = (id, 0);

    /// <summary>Writes all elements of a new collection.</summary>
    public void WriteAll(ElementList elements)
    {
        BeginMerge(isPrepending: false);
        while (elements.MoveNext())
            Add(elements.Name, elements.Value);
        EndMerge();
    }

    /// <summary>Writes one of the sorted changes, and the next ones for the same record. Returns the index of the last of them.</summary>
    public int Merge(ElementChanges changes, int first)
    {
        runs.MoveTo(KeyOf(changes.NameAt(first)));
        var place = runs.IndexOf(changes.NameAt(first));
        if (place < 0 && changes.IsRemovalAt(first))
            return first;
        if (place >= 0 && !runs.IsRun)
        {
            if (changes.IsRemovalAt(first))
                context.Records.Remove(Elements, runs.Key, context.Revision);
            else
                Write(runs.Key, ValueKind.Bytes, changes.ValueAt(first));
            runs.Forget();
            return first;
        }

        if (runs.Count == 0)
            ShrinkFirstRun();
        var end = first + 1;
        while (end < changes.Count && runs.Covers(changes.NameAt(end)) && runs.Reaches(KeyOf(changes.NameAt(end))))
            end++;
        BeginMerge(isPrepending: place == ~0 && runs.Covers(FrontName));
        var copied = 0;
        for (var i = first; i < end; i++)
        {
            var index = runs.IndexOf(changes.NameAt(i));
            AddOld(copied, index < 0 ? ~index : index);
            copied = index < 0 ? ~index : index + 1;
            if (!changes.IsRemovalAt(i))
                Add(changes.NameAt(i), changes.ValueAt(i));
        }

        AddOld(copied, runs.Count);
        EndMerge();
        return end - 1;
    }

    public void Dispose()
    {
        _pending.Dispose();
        _offsets.Dispose();
        _key.Dispose();
        _value.Dispose();
    }

    /// <summary>Applies rule 3 to the first run of a list, before which a new record is about to be written.</summary>
    private void ShrinkFirstRun()
    {
        if (runs.TryGetKeyAt(0, _key) && runs.IsRun && runs.Slice(0, runs.Count) is var elements
            && 2 * (RunHead.Size + elements.Length) < runs.RunLength)
            WriteRun(runs.Key, elements, runs.Count, RunHead.Size + elements.Length);
        runs.Forget();
    }

    private void BeginMerge(bool isPrepending)
    {
        _pending.Clear();
        (_count, _isFirst, _isPrepending) = (0, true, isPrepending);
    }

    private void EndMerge()
    {
        Flush(isLast: true);
        runs.Forget();
    }

    private void AddOld(int from, int to)
    {
        if (!runs.IsRun)
            return;
        _pending.Write(runs.Slice(from, to));
        _count += to - from;
    }

    private void Add(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value)
    {
        if (ElementRun.Fits(name, value) && runs.Covers(name))
        {
            ElementRun.Write(_pending, name, value);
            _count++;
            return;
        }

        Flush(isLast: false);
        Write(KeyOf(name), ValueKind.Bytes, value);
    }

    /// <param name="isLast">True if the merge writes nothing afterwards.</param>
    private void Flush(bool isLast)
    {
        if (_count > RunHead.MaxCount || _pending.Length > Capacity)
            WriteSeveral(isLast);
        else if (_count > 0)
            WriteRun(_pending.Span, _count, isLast);
        else if (_isFirst && runs.IsRun)
            context.Records.Remove(Elements, runs.Key, context.Revision);
        _pending.ClearAndTrim();
        (_count, _isFirst) = (0, false);
    }

    /// <summary>Fills all runs but the one at which the collection grows.</summary>
    private void WriteSeveral(bool isLast)
    {
        _offsets.Clear();
        _offsets.Add(0);
        for (var i = 0; i < _count; i++)
            _offsets.Add(ElementRun.EndOf(_pending.Span, _offsets[i]));
        var firstEnd = _count;
        for (var i = _count - 1; _isPrepending && i >= 0; i--)
            firstEnd = FitsOneRun(i, firstEnd) ? firstEnd : i + 1;
        for (int from = 0, to = 1; from < _count; to++)
        {
            if (to < (from == 0 ? firstEnd : _count) && FitsOneRun(from, to + 1))
                continue;
            WriteRun(_pending.Span[_offsets[from].._offsets[to]], to - from, isLast && to == _count);
            from = to;
        }

        _offsets.Clear();
    }

    private bool FitsOneRun(int from, int to) => to - from <= RunHead.MaxCount && _offsets[to] - _offsets[from] <= Capacity;

    private void WriteRun(ReadOnlySpan<byte> elements, int count, bool isLast)
    {
        var oldLength = _isFirst ? runs.RunLength : 0;
        var key = oldLength > 0 ? runs.Key : KeyOf(_isFirst && _isPrepending ? FrontName : ElementRun.NameAt(elements, 0));
        var used = RunHead.Size + elements.Length;
        var fitsOld = used <= oldLength;
        var keepsLength = fitsOld && (2 * used >= oldLength || (isLast && elements.Length >= runs.Slice(0, runs.Count).Length));
        var length = keepsLength ? oldLength : !IsAtEnd(key, isLast) ? used : fitsOld ? oldLength : RunHead.MaxLength;
        WriteRun(key, elements, count, length);
        if (length != oldLength || runs.RunRevision != context.Revision)
            context.Meter.CountRun(length);
        Padding += length == oldLength ? 0 : length - used;
        _isFirst = false;
    }

    private void WriteRun(ReadOnlySpan<byte> key, ReadOnlySpan<byte> elements, int count, int length)
    {
        var value = _value.GetSpan(length)[..length];
        new RunHead(count, elements.Length - (count * ElementRun.LengthBytes)).Write(value);
        elements.CopyTo(value[RunHead.Size..]);
        value[(RunHead.Size + elements.Length)..].Clear();
        Write(key, ValueKind.Run, value);
    }

    private bool IsAtEnd(ReadOnlySpan<byte> key, bool isLast) =>
        (isLast && !runs.HasNeighbour(key, after: true)) || (_isFirst && !runs.HasNeighbour(key, after: false));

    private void Write(ReadOnlySpan<byte> key, ValueKind kind, ReadOnlySpan<byte> value) =>
        context.Records.Write(Elements, key, new RecordHeader(context.Revision, 0, kind), value);

    private ReadOnlySpan<byte> KeyOf(ReadOnlySpan<byte> name)
    {
        CollectionHead.WriteElementKey(_key, _id, name);
        return _key.Span;
    }
}
