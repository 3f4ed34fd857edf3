using System.IO.Hashing;

namespace RaftKv.Hosting.Indexes;

/// <summary>The records that a scan has listed. A write can move their entries ahead of the scan, which must not list them again.</summary>
/// <param name="earlier">The records of the previous page, which stay as they are.</param>
internal sealed class ListedRecords(ListedRecords? earlier = null)
{
    // The keys' hashes with their numbers. Pages share the table, and each one sees the numbers below its count.
    private Dictionary<UInt128, int> _numbers = earlier?._numbers ?? [];

    public int Count { get; private set; } = earlier?.Count ?? 0;

    public bool Contains(ReadOnlyMemory<byte> key) => _numbers.TryGetValue(XxHash128.HashToUInt128(key.Span), out var number) && number < Count;

    /// <summary>Returns false if the record was listed before.</summary>
    public bool Add(ReadOnlyMemory<byte> key)
    {
        // The same continuation was used twice.
        if (_numbers.Count > Count)
            _numbers = _numbers.Where(pair => pair.Value < Count).ToDictionary();
        var isNew = _numbers.TryAdd(XxHash128.HashToUInt128(key.Span), Count);
        Count = _numbers.Count;
        return isNew;
    }
}
