using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.SortedSets;

/// <summary>Work of commands on sorted sets: estimates for the shard, and refusals before a command has delayed its group.</summary>
internal static class SortedSetCost
{
    /// <summary>Accesses to copy or remove a member: it is read, and its two elements are written.</summary>
    public const int AccessesPerChange = 3;

    /// <summary>Returns true, and ends the command as LimitExceeded, if it cannot have so many accesses.</summary>
    public static bool Refuses(CommandContext context, long accesses)
    {
        if (accesses >= CommandLimits.AccessCeiling)
            context.Meter.Exceed(CeilingKind.Accesses);
        return context.Meter.IsExceeded && context.Reply.Write(ResultStatus.LimitExceeded);
    }

    /// <summary>Returns the number of members in a range of a large set, and in all of it. Both are upper bounds without its head.</summary>
    public static (long Selected, long All) CountMembers(StoredRecords records, ReadOnlySpan<byte> key, in MemberRange range)
    {
        if (records.FindHead(key) is not { } head)
            return (CollectionWriter.MaxSmallCount / 2, CollectionWriter.MaxSmallCount / 2);
        var members = SortedSetFormat.CountMembers(head.Count);
        if (records.IsHeadOnDisk(key))
            return (range.CountAtMost(members), members);
        // A name of one byte is the start of a half, which needs no search.
        var (_, selected) = range.Find(members, (records, head, members),
            static (set, name) => name is [var half] ? half * set.members : set.records.CountElementsBelow(set.head, name));
        return (selected, members);
    }

    public static long OfReading(StoredRecords records, ReadOnlySpan<byte> key, long members) =>
        records.FindHead(key) is null ? records.GetLength(key) : records.GetAverageLength(key, Math.Min(members, CommandLimits.AccessCeiling));

    /// <summary>Returns the cost of copying or removing members.</summary>
    public static long OfChanging(StoredRecords records, ReadOnlySpan<byte> key, long members) =>
        (AccessesPerChange * (records.FindHead(key) is null ? records.GetLength(key)
            : records.GetWrittenLength(key, Math.Min(members, CommandLimits.AccessCeiling), CommandLimits.NameCeiling)))
        + records.GetChangeCost(key, Math.Min(2 * members, CommandLimits.AccessCeiling));

    /// <summary>Like the other overload, for members of a range. In the order of the members, their scores may be on disk.</summary>
    public static long OfChanging(StoredRecords records, ReadOnlySpan<byte> key, long members, in MemberRange range) =>
        OfChanging(records, key, members) + (range.IsByScore ? 0 : records.GetDiskCost(key, members));
}
