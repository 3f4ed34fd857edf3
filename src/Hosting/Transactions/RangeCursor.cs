namespace RaftKv.Hosting.Transactions;

/// <summary>The position of one scan in a transaction.</summary>
internal sealed class RangeCursor(RangeRead read, ScanOptions options)
{
    public RangeRead Read => read;

    public ScanOptions Options => options;

    /// <summary>Index of the next stored record.</summary>
    public int Index { get; set; }

    public ReadOnlyMemory<byte>? LastKey { get; set; }

    /// <summary>True if the next stored record has a key.</summary>
    public bool IsAt(ReadOnlyMemory<byte> key) => Index < read.Entries.Count && read.Entries[Index].Key.Span.SequenceEqual(key.Span);

    /// <summary>Makes the attempt depend on the gap up to a key, inclusive. The scan's next key must be known, and not before that one.</summary>
    public void PassGap(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte>? next)
    {
        if (!read.Query.Range.Contains(key.Span))
            return;
        read.Consume(IsAt(key) ? Index + 1 : Index, key);
        if (next?.Span.SequenceEqual(key.Span) is not true)
            LastKey = key;
    }
}

/// <summary>The first records of a range.</summary>
/// <param name="Entries">The records, in the order of the scan.</param>
/// <param name="Through">The key up to which the list is complete; null if it has the whole range.</param>
internal readonly record struct RangeWindow(IReadOnlyList<KeyEntry> Entries, ReadOnlyMemory<byte>? Through);
