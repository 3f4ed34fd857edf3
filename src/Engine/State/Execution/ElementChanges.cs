using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.State.Execution;

/// <summary>The elements that a command puts and removes, until it saves its collection.</summary>
internal sealed class ElementChanges : IDisposable
{
    private readonly PooledBuffer _bytes = new();
    private readonly PooledList<Change> _changes = new();
    private readonly Comparison<Change> _order;

    // The later change of a name comes first.
    public ElementChanges() => _order = (a, b) => NameOf(a).SequenceCompareTo(NameOf(b)) is var order and not 0 ? order : b.Number - a.Number;

    public int Count => _changes.Count;

    public ReadOnlySpan<byte> NameAt(int index) => NameOf(_changes[index]);

    /// <summary>Returns the new value; empty for a removal.</summary>
    public ReadOnlySpan<byte> ValueAt(int index) =>
        _changes[index] is { ValueLength: > 0 } change ? _bytes.Span.Slice(change.Start + change.NameLength, change.ValueLength) : [];

    public bool IsRemovalAt(int index) => _changes[index].ValueLength < 0;

    public bool IsCopyAt(int index) => _changes[index].IsCopy;

    public void Add(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value, bool isRemoval, bool isCopy)
    {
        _changes.Add(new Change(_changes.Count, _bytes.Length, name.Length, isRemoval ? -1 : value.Length, isCopy));
        _bytes.Write(name);
        _bytes.Write(value);
    }

    /// <summary>Orders the changes by name, and keeps the last one of each name.</summary>
    public void Sort()
    {
        if (_changes.Count < 2)
            return;
        var changes = _changes.Span;
        changes.Sort(_order);
        var kept = 1;
        foreach (var change in changes[1..])
        {
            if (!NameOf(change).SequenceEqual(NameOf(changes[kept - 1])))
                changes[kept++] = change;
        }

        _changes.Count = kept;
    }

    public void Clear()
    {
        _changes.Clear();
        _bytes.ClearAndTrim();
    }

    public void Dispose()
    {
        _changes.Dispose();
        _bytes.Dispose();
    }

    private ReadOnlySpan<byte> NameOf(Change change) => _bytes.Span.Slice(change.Start, change.NameLength);

    /// <param name="ValueLength">-1 for a removal.</param>
    private readonly record struct Change(int Number, int Start, int NameLength, int ValueLength, bool IsCopy);
}
