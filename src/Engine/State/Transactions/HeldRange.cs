namespace RaftKv.Engine.State.Transactions;

/// <summary>The keys of a partition from one key to before another. An empty end stands for no end.</summary>
internal readonly record struct HeldRange(uint Partition, byte[] From, byte[] End)
{
    public static bool IsBeforeEnd(ReadOnlySpan<byte> key, ReadOnlySpan<byte> end) => end.IsEmpty || key.SequenceCompareTo(end) < 0;

    public bool BeginsAfter(uint partition, ReadOnlySpan<byte> key) =>
        Partition == partition ? key.SequenceCompareTo(From) < 0 : Partition > partition;

    public bool EndsBefore(uint partition, ReadOnlySpan<byte> key) => Partition == partition ? !IsBeforeEnd(key, End) : Partition < partition;

    /// <summary>Returns the first change of a key in the range; null if there is none.</summary>
    /// <param name="changes">The changes of a vote, ordered by partition and key. Elements come last.</param>
    public PreparedChange? FindChange(IReadOnlyList<PreparedChange> changes)
    {
        var (low, high) = (0, changes.Count);
        while (low < high)
        {
            var middle = (low + high) / 2;
            var change = changes[middle];
            (low, high) = !change.IsElement && BeginsAfter(change.Partition, change.Key) ? (middle + 1, high) : (low, middle);
        }

        return low < changes.Count && changes[low] is { IsElement: false } first && !EndsBefore(first.Partition, first.Key) ? first : null;
    }
}
