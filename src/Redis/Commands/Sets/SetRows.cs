using RaftKv.Engine.State.Commands.Sets;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for sets.</summary>
internal static class SetRows
{
    public static RespCommand[] Create() =>
    [
        OnCollection(new("sadd", -3, FastGrow, OneKey, "set", "Adds members to a set.") { KeyUse = "RW insert" }, SetCommands.SAdd,
            SetCommands.CheckLevelAndMembers),
        OnSet("srem", -3, FastWrite, "Removes members, and the key with its last member.", SetCommands.SRem, "RW delete"),
        OnSet("spop", -2, FastWrite, "Removes random members and returns them.", SetCommands.SPop, "RW access delete"),
        OnSet("scard", 2, FastRead, "Counts the members of a set.", SetCommands.SCard, "RO"),
        OnSet("sismember", 3, FastRead, "Returns whether a set has a member.", SetCommands.SIsMember, "RO"),
        OnSet("smismember", -3, FastRead, "Returns whether a set has each of several members.", SetCommands.SMIsMember),
        OnSet("smembers", 2, Read, "Lists all members.", SetCommands.SMembers),
        OnSet("srandmember", -2, Read, "Returns random members.", SetCommands.SRandMember),
        OnSet("sscan", -3, Read, "Lists members a page at a time.", SetCommands.Scan.Encode) with
        {
            TryPrepare = CollectionScan.TryPrepare,
            IsScan = true,
        },
        InOnePartition(new("smove", 4, FastWrite, TwoKeys, "set", "Moves a member to another set.") { KeyUse = "RW access delete, RW insert" },
            SetCommands.SMove),
        Combination("sinter", "Lists the members that are in all of the sets.", SetOperator.Intersection),
        Combination("sunion", "Lists the members that are in any of the sets.", SetOperator.Union),
        Combination("sdiff", "Lists the members of the first set that are in no other.", SetOperator.Difference),
        StoredCombination("sinterstore", "Stores the intersection of sets.", SetOperator.Intersection, "RW update, RO access"),
        StoredCombination("sunionstore", "Stores the union of sets.", SetOperator.Union, "OW update, RO access"),
        StoredCombination("sdiffstore", "Stores the difference of sets.", SetOperator.Difference, "OW update, RO access"),
        InOnePartition(new("sintercard", -3, Read, NoKeys, "set", "Counts the members that are in all of the sets.") { FindKeys = CountedKeys },
            SetCommands.SInterCard),
    ];

    private static KeyPositions CountedKeys(RespArguments a) => KeyPositions.Counted(a, 1);

    private static RespCommand OnSet(string name, int arity, CommandFlags flags, string summary, CommandEncoder encode, string? keyUse = null) =>
        OnCollection(new(name, arity, flags, OneKey, "set", summary) { KeyUse = keyUse }, encode, CollectionLevel.Check);

    private static RespCommand Combination(string name, string summary, SetOperator operation) =>
        InOnePartition(new(name, -2, Read, AllKeys, "set", summary), SetCommands.Combine(operation));

    private static RespCommand StoredCombination(string name, string summary, SetOperator operation, string keyUse) =>
        InOnePartition(new(name, -3, Grow, AllKeys, "set", summary) { KeyUse = keyUse }, SetCommands.Store(operation));
}
