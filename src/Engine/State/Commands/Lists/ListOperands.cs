using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Lists;

/// <summary>Reads and interprets the operands that several commands on lists have.</summary>
internal static class ListOperands
{
    public static bool TryReadEnd(scoped ref ByteReader reader, out ListEnd end)
    {
        var isRead = reader.TryReadByte(out var number);
        end = (ListEnd)number;
        return isRead && end <= ListEnd.Last;
    }

    /// <summary>Returns the index of the element that has <paramref name="distance"/> others between it and an end.</summary>
    public static long IndexFrom(this ListEnd end, long distance, long count) => end == ListEnd.First ? distance : count - 1 - distance;

    /// <summary>Returns the part of a list between two indexes, both included. Negative indexes count from the last element, which is -1.</summary>
    public static (long First, long Count) Resolve(long start, long stop, long count)
    {
        (start, stop) = (Math.Max(0, start < 0 ? start + count : start), Math.Min(count - 1, stop < 0 ? stop + count : stop));
        return start > stop ? (0, 0) : (start, stop - start + 1);
    }

    /// <summary>Returns the cost of reading or changing up to a number of a list's elements.</summary>
    public static long GetListCost(this StoredRecords records, ReadOnlySpan<byte> key, long elements) =>
        GetCostInMemory(records, key, elements) + records.GetDiskCost(key, elements);

    /// <summary>Returns the cost of keeping a number of elements. The count of all is that of <see cref="StoredRecords.FindHead"/>.</summary>
    public static long GetTrimCost(this StoredRecords records, ReadOnlySpan<byte> key, long count, long kept)
    {
        var removed = kept == 0 && !records.IsHeadOnDisk(key) ? 0 : records.GuessRange(key, count - kept);
        return GetCostInMemory(records, key, removed) + records.GetDiskCost(key, ListEditor.MayCopy(removed, kept) ? kept : 0);
    }

    private static long GetCostInMemory(StoredRecords records, ReadOnlySpan<byte> key, long elements)
    {
        var count = records.FindHead(key)?.Count ?? 0;
        elements = Math.Clamp(Math.Min(elements, count), 0, CommandLimits.AccessCeiling);
        // A command that cannot remove so many elements copies the others.
        var touched = elements < CommandLimits.AccessCeiling / 4 ? elements : count;
        return records.GetChangeCost(key, elements) + records.GetAverageLength(key, touched);
    }

    public static KeyEvent PushEvent(this ListEnd end) => end == ListEnd.First ? KeyEvent.LPush : KeyEvent.RPush;

    public static KeyEvent PopEvent(this ListEnd end) => end == ListEnd.First ? KeyEvent.LPop : KeyEvent.RPop;
}
