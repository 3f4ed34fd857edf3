using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Sets;

/// <summary>Estimates the work on the members of a set, in bytes.</summary>
internal static class SetCost
{
    /// <summary>Returns the cost of reading or changing up to <paramref name="count"/> members. It is above 0 also for an absent key.</summary>
    public static long OfMembers(StoredRecords records, ReadOnlySpan<byte> key, long count = long.MaxValue)
    {
        if (records.FindHead(key) is not { } head)
            return records.GetChangeCost(key, 1) + records.GetLength(key);
        count = Math.Clamp(Math.Min(count, head.Count), 1, CommandLimits.AccessCeiling);
        return records.GetChangeCost(key, count) + Math.Max(records.GetWrittenLength(key, count, CommandLimits.NameCeiling), 0);
    }
}
