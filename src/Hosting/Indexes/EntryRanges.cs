using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>The entries of one combination of equal values.</summary>
/// <param name="Whole">All their keys.</param>
/// <param name="Rest">The keys behind the continuation.</param>
/// <param name="PrefixLength">Length of the index's head and the equal values.</param>
internal readonly record struct EntryBranch(KeyRange Whole, KeyRange Rest, int PrefixLength)
{
    public ReadOnlySpan<byte> Prefix => Whole.From.Span[..PrefixLength];
}

/// <summary>The entries that a read asks for, and their order: by the bytes behind the equal values, and then by those values.</summary>
/// <remarks>Invariant: the key of one entry is a position in all branches, so a continuation needs no more (<c>ListScreenTests</c>).</remarks>
internal sealed class EntryRanges(IndexDefinition index, EntryBranch[] branches, bool isReverse)
{
    public IndexDefinition Index => index;

    public EntryBranch[] Branches => branches;

    /// <summary>True if the start of the only branch is its only possible key, so that a get replaces the scan.</summary>
    public bool IsSingle { get; init; }

    /// <summary>True if the ranges can have several elements of one record's list.</summary>
    public bool MayRepeat { get; init; }

    /// <summary>Limits the rest of each branch to the entries behind a key. False if the key has no place in the order.</summary>
    public bool TryContinueAfter(ReadOnlySpan<byte> key)
    {
        if (branches is [var only])
        {
            branches[0] = only with { Rest = only.Whole.After(key, isReverse) };
            return true;
        }

        var from = BranchOf(key);
        for (var i = 0; from >= 0 && i < branches.Length; i++)
        {
            var (whole, twin) = (branches[i].Whole, Translate(key, from, i));
            var rest = Compare(twin, i, key, from) <= 0 ? whole.After(twin, isReverse)
                : whole.Intersect(isReverse ? KeyRange.Between(default, (byte[])[.. twin, 0]) : KeyRange.Between(twin, default));
            branches[i] = branches[i] with { Rest = rest };
        }

        return from >= 0;
    }

    /// <summary>Returns a key with the equal values of another branch.</summary>
    public byte[] Translate(ReadOnlySpan<byte> key, int from, int to) => [.. branches[to].Prefix, .. key[branches[from].PrefixLength..]];

    /// <summary>Compares keys in the order of the scan.</summary>
    public int Compare(ReadOnlySpan<byte> one, int branch, ReadOnlySpan<byte> other, int otherBranch)
    {
        var order = one[branches[branch].PrefixLength..].SequenceCompareTo(other[branches[otherBranch].PrefixLength..]);
        return (order != 0 ? order : one.SequenceCompareTo(other)) * (isReverse ? -1 : 1);
    }

    /// <summary>True if a hit is the record's first one, earlier pages included.</summary>
    public bool IsFirstHit(RecordKeys keys, ReadOnlyMemory<byte> entryKey, KeyEntry record)
    {
        if (!MayRepeat)
            return true;
        var own = BranchOf(entryKey.Span);
        foreach (var other in keys.EntryKeys([index], record.Key, record.Entry.Value))
        {
            if (BranchOf(other.Key) is >= 0 and var branch && branches[branch].Whole.Contains(other.Key)
                && Compare(other.Key, branch, entryKey.Span, own) < 0)
                return false;
        }

        return true;
    }

    /// <summary>Merges a window of each branch, as far as all of them are complete.</summary>
    public RangeWindow Merge(RangeWindow[] windows, int limit)
    {
        var (entries, through) = windows is [var only] ? only : MergeAll(windows);
        return entries.Count > limit ? new([.. entries.Take(limit)], entries[limit - 1].Key) : new(entries, through);
    }

    private RangeWindow MergeAll(RangeWindow[] windows)
    {
        var order = Comparer<(ReadOnlyMemory<byte> Key, int Branch)>.Create((a, b) => Compare(a.Key.Span, a.Branch, b.Key.Span, b.Branch));
        (ReadOnlyMemory<byte> Key, int Branch)? end = null;
        for (var i = 0; i < windows.Length; i++)
        {
            if (windows[i].Through is { } through && (end is null || order.Compare((through, i), end.Value) < 0))
                end = (through, i);
        }

        var all = windows.SelectMany(static (window, i) => window.Entries.Select(entry => (Entry: entry, Place: (entry.Key, i))))
            .Where(item => end is null || order.Compare(item.Place, end.Value) <= 0);
        return new([.. all.OrderBy(static item => item.Place, order).Select(static item => item.Entry)], end?.Key);
    }

    private int BranchOf(ReadOnlySpan<byte> key)
    {
        var i = branches.Length - 1;
        while (i >= 0 && !key.StartsWith(branches[i].Prefix))
            i--;
        return i;
    }
}
