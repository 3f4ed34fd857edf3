using RaftKv.Redis.Execution;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for hashes.</summary>
internal static class HashRows
{
    public static RespCommand[] Create() =>
    [
        OnHash("hset", -4, FastGrow, "Sets fields of a hash.", HashCommands.HSet),
        OnHash("hmset", -4, FastGrow, "Sets fields of a hash.", HashCommands.HMSet),
        OnHash("hsetnx", 4, FastGrow, "Sets a field if it does not exist.", HashCommands.HSetNx, "RW insert"),
        OnHash("hdel", -3, FastWrite, "Removes fields, and the key with its last field.", HashCommands.HDel, "RW delete"),
        OnHash("hincrby", 4, FastGrow, "Adds to an integer in a field.", HashCommands.HIncrBy, "RW access update"),
        OnHash("hincrbyfloat", 4, FastGrow, "Adds to a decimal number in a field.", HashCommands.HIncrByFloat, "RW access update"),
        OnHash("hget", 3, FastRead, "Gets the value of a field.", HashCommands.HGet),
        OnHash("hmget", -3, FastRead, "Gets the values of several fields.", HashCommands.HMGet),
        OnHash("hlen", 2, FastRead, "Counts the fields of a hash.", HashCommands.HLen, "RO"),
        OnHash("hexists", 3, FastRead, "Returns whether a field exists.", HashCommands.HExists, "RO"),
        OnHash("hstrlen", 3, FastRead, "Returns the length of a field's value.", HashCommands.HStrLen, "RO"),
        OnHash("hgetall", 2, Read, "Lists all fields with their values.", HashCommands.HGetAll),
        OnHash("hkeys", 2, Read, "Lists all fields.", HashCommands.HKeys),
        OnHash("hvals", 2, Read, "Lists the values of all fields.", HashCommands.HVals),
        OnHash("hrandfield", -2, Read, "Returns random fields.", HashCommands.HRandField),
        OnHash("hscan", -3, Read, "Lists fields with their values a page at a time.", HashCommands.Scan.Encode) with
        {
            TryPrepare = CollectionScan.TryPrepare,
            IsScan = true,
        },
    ];

    private static RespCommand OnHash(string name, int arity, CommandFlags flags, string summary, CommandEncoder encode, string? keyUse = null) =>
        OnCollection(new(name, arity, flags, OneKey, "hash", summary) { KeyUse = keyUse }, encode,
            flags == FastGrow ? HashCommands.CheckLevelAndFields : CollectionLevel.Check);
}
