using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Streams;

namespace RaftKv.Engine.State.Commands.Streams;

/// <summary>Estimates for commands on streams. They count the selected elements, so that polling a long stream stays cheap.</summary>
internal static class StreamCost
{
    /// <summary>Bytes that a pending entry takes beside the names of its group and its consumer.</summary>
    private const int PendingBytes = 64;

    public static long Count(this StoredRecords records, ReadOnlySpan<byte> key, ReadOnlySpan<byte> prefix) =>
        records.CountElements(key, prefix, StreamNames.After(prefix));

    public static long Count(this StoredRecords records, ReadOnlySpan<byte> key, ReadOnlySpan<byte> list, StreamRange range) =>
        Math.Min(range.MaxCount, records.CountElements(key, StreamNames.Of(list, range.From), StreamNames.After(StreamNames.Of(list, range.To))));

    /// <summary>Returns the cost of reading a number of elements.</summary>
    public static long OfRead(this StoredRecords records, ReadOnlySpan<byte> key, long count, uint maxBytes = uint.MaxValue) =>
        records.FindHead(key) is null ? records.GetLength(key)
        : Math.Min(records.GetAverageLength(key, count), maxBytes + records.GetAverageLength(key, 1));

    /// <summary>Returns the cost of changing a number of elements, and one that describes them. Many removals may copy the rest.</summary>
    public static long OfChanges(this StoredRecords records, ReadOnlySpan<byte> key, long count) =>
        records.GetChangeCost(key, Math.Min(count, CommandLimits.AccessCeiling) + 1)
        + (count > StreamChanges.MaxKept ? records.GetWrittenLength(key, 1, StreamChanges.MaxKeptBytes) : 0)
        + (count > StreamChanges.MaxKept && records.FindHead(key)?.Count - count is { } kept && StreamChanges.ShouldCopy(count, kept)
            ? records.GetDiskCost(key, kept) : 0);

    /// <summary>Returns the cost of changing a number of pending entries. Each has two elements, which repeat the names.</summary>
    public static long OfPending(this StoredRecords records, ReadOnlySpan<byte> key, long count, int namesLength) =>
        records.OfChanges(key, 2 * count) + Math.Min(CommandLimits.WriteCeiling, 2 * count * (PendingBytes + namesLength));

    public static long OfTrim(this StoredRecords records, ReadOnlySpan<byte> key, StreamTrim trim) => records.OfChanges(key, 1 + trim.Count(
        trim is { MaxLength: null, MinId: (0, 0) } ? 0 : records.CountElements(key, StreamNames.Entries, StreamNames.Groups),
        trim.MinId == default ? 0 : records.Count(key, StreamNames.Entries, new(default, trim.MinId.Previous))));
}
