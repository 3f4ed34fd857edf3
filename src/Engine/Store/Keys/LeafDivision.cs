namespace RaftKv.Engine.Store.Keys;

/// <summary>
/// Finds the division of a leaf's keys that takes the least memory. Each part stores its own prefix once, and costs another leaf.
/// Leaves are divided so before they grow, so the memory of an index hardly depends on the order in which its keys have arrived.
/// </summary>
internal static class LeafDivision
{
    /// <summary>Memory of another leaf: its object, its separator, and its share of an inner node.</summary>
    public const int LeafBytes = 224;

    /// <summary>Returns the number of keys in the first part; null if no division saves more than some bytes.</summary>
    /// <param name="shared">For each key but the last: the bytes that a prefix would save if the next key shared it.</param>
    /// <param name="fewBytes">Savings that are not worth the new arrays.</param>
    public static int? FindFirstPart(ReadOnlySpan<byte> shared, int fewBytes)
    {
        var count = shared.Length + 1;
        // For each key: the most that it and the keys behind it can save, if a part begins with it.
        Span<int> savings = stackalloc int[count + 1];
        savings[count] = 0;
        // The best end for a part without a prefix of its own.
        var plain = (Savings: 0, End: count);
        var best = plain;
        for (var first = count - 1; first >= 0; first--)
        {
            best = plain;
            for (var (last, prefix) = (first + 1, int.MaxValue); last < count; last++)
            {
                prefix = Math.Min(prefix, shared[last - 1]);
                if ((count - first) * prefix <= LeafBytes / 2)
                    break;
                if (((last - first) * prefix) + savings[last + 1] is var saved && saved >= best.Savings)
                    best = (saved, last + 1);
            }

            savings[first] = best.Savings - LeafBytes;
            if (savings[first] > plain.Savings)
                plain = (savings[first], first);
        }

        // Each part must pay for its leaf, also the first. Otherwise the last part's savings would count again when further keys join it.
        return best.End < count && savings[0] > fewBytes ? best.End : null;
    }
}
