using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Redis.Execution;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for sorted sets.</summary>
internal static class SortedSetRows
{
    private const string SortedSetGroup = "sorted-set";

    public static RespCommand[] Create() =>
    [
        OnSortedSet("zadd", -4, FastGrow, "Adds members to a sorted set, or changes their scores.", SortedSetCommands.ZAdd),
        OnSortedSet("zincrby", 4, FastGrow, "Adds to the score of a member.", SortedSetCommands.ZIncrBy, "RW access update"),
        OnSortedSet("zrem", -3, FastWrite, "Removes members, and the key with its last member.", SortedSetCommands.ZRem, "RW delete"),
        OnSortedSet("zpopmin", -2, FastWrite, "Removes and returns the lowest members.", SortedSetPops.Pop(highest: false), Takes),
        OnSortedSet("zpopmax", -2, FastWrite, "Removes and returns the highest members.", SortedSetPops.Pop(highest: true), Takes),
        OnSortedSets("zmpop", -4, Write, "Pops members from the first sorted set that exists.", SortedSetPops.MultiPop(waits: false), Takes),
        BlockingPopOfSortedSets("bzpopmin", "Waits for a member and takes the lowest one.", highest: false),
        BlockingPopOfSortedSets("bzpopmax", "Waits for a member and takes the highest one.", highest: true),
        OnSortedSets("bzmpop", -5, Write | CommandFlags.Blocking, "Like ZMPOP, and waits for members.", SortedSetPops.MultiPop(waits: true), Takes,
            countAt: 2),
        OnSortedSet("zcard", 2, FastRead, "Counts the members of a sorted set.", SortedSetCommands.ZCard, "RO"),
        OnSortedSet("zscore", 3, FastRead, "Gets the score of a member.", SortedSetCommands.ZScore),
        OnSortedSet("zmscore", -3, FastRead, "Gets the scores of several members.", SortedSetCommands.ZMScore),
        OnSortedSet("zrank", 3, FastRead, "Returns the index of a member, from the lowest score.", SortedSetCommands.ZRank),
        OnSortedSet("zrevrank", 3, FastRead, "Returns the index of a member, from the highest score.", SortedSetCommands.ZRevRank),
        OnSortedSet("zrandmember", -2, Read, "Returns random members.", SortedSetCommands.ZRandMember),
        OnSortedSet("zscan", -3, Read, "Lists members with their scores a page at a time.", SortedSetCommands.Scan.Encode) with
        {
            TryPrepare = CollectionScan.TryPrepare,
            IsScan = true,
        },
        OnSortedSet("zrange", -4, Read, "Lists a range of indexes, scores or members.", SortedSetRanges.ZRange),
        OnSortedSet("zrevrange", -4, Read, "Lists a range of indexes, from the highest score.", SortedSetRanges.Lister(RangeBy.Index, true)),
        OnSortedSet("zrangebyscore", -4, Read, "Lists a range of scores.", SortedSetRanges.Lister(RangeBy.Score, false)),
        OnSortedSet("zrevrangebyscore", -4, Read, "Lists a range of scores, the highest first.", SortedSetRanges.Lister(RangeBy.Score, true)),
        OnSortedSet("zrangebylex", -4, Read, "Lists a range of members in byte order.", SortedSetRanges.Lister(RangeBy.Member, false)),
        OnSortedSet("zrevrangebylex", -4, Read, "Lists a range of members in reverse byte order.", SortedSetRanges.Lister(RangeBy.Member, true)),
        OnSortedSet("zcount", 4, FastRead, "Counts the members in a range of scores.", SortedSetRanges.Counter(RangeBy.Score)),
        OnSortedSet("zlexcount", 4, FastRead, "Counts the members in a range in byte order.", SortedSetRanges.Counter(RangeBy.Member)),
        OnSortedSet("zremrangebyrank", 4, Write, "Removes a range of indexes.", SortedSetRanges.Remover(RangeBy.Index), "RW delete"),
        OnSortedSet("zremrangebyscore", 4, Write, "Removes a range of scores.", SortedSetRanges.Remover(RangeBy.Score), "RW delete"),
        OnSortedSet("zremrangebylex", 4, Write, "Removes a range of members in byte order.", SortedSetRanges.Remover(RangeBy.Member), "RW delete"),
        InOnePartition(new("zrangestore", -5, Grow, TwoKeys, SortedSetGroup, "Stores a range of a sorted set.") { KeyUse = "OW update, RO access" },
            SortedSetRanges.ZRangeStore),
        OnSortedSets("zunion", -3, Read, "Lists the union of sorted sets.", SortedSetCombinations.Lister(CombineOperation.Union)),
        OnSortedSets("zinter", -3, Read, "Lists the intersection of sorted sets.", SortedSetCombinations.Lister(CombineOperation.Intersection)),
        OnSortedSets("zdiff", -3, Read, "Lists the difference of sorted sets.", SortedSetCombinations.Lister(CombineOperation.Difference)),
        OnSortedSets("zintercard", -3, Read, "Counts the members that are in all of the sorted sets.", SortedSetCombinations.ZInterCard),
        StoreOfSortedSets("zunionstore", "Stores the union of sorted sets.", CombineOperation.Union),
        StoreOfSortedSets("zinterstore", "Stores the intersection of sorted sets.", CombineOperation.Intersection),
        StoreOfSortedSets("zdiffstore", "Stores the difference of sorted sets.", CombineOperation.Difference),
    ];

    private static RespCommand OnSortedSet(string name, int arity, CommandFlags flags, string summary, CommandEncoder encode, string? use = null) =>
        OnCollection(new(name, arity, flags, OneKey, SortedSetGroup, summary) { KeyUse = use }, encode,
            flags == FastGrow ? SortedSetCommands.CheckLevelAndMembers : CollectionLevel.Check);

    private static RespCommand OnSortedSets(
        string name, int arity, CommandFlags flags, string summary, CommandEncoder encode, string? use = null, int countAt = 1) => InOnePartition(
        new(name, arity, flags, NoKeys, SortedSetGroup, summary) { FindKeys = a => KeyPositions.Counted(a, countAt), KeyUse = use }, encode);

    private static RespCommand BlockingPopOfSortedSets(string name, string summary, bool highest) =>
        InOnePartition(new(name, -3, FastWrite | Blocks, new(1, -2, 1), SortedSetGroup, summary) { KeyUse = Takes },
            SortedSetPops.BlockingPop(highest));

    private static RespCommand StoreOfSortedSets(string name, string summary, CombineOperation operation) => InOnePartition(
        new(name, -4, Grow, OneKey, SortedSetGroup, summary)
        {
            FindKeys = static a => KeyPositions.Counted(a, 2), HasTarget = true, KeyUse = "OW update, RO access",
        },
        SortedSetCombinations.Storer(operation));
}
