using RaftKv.Redis.Execution;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for strings.</summary>
internal static class StringRows
{
    public static RespCommand[] Create() =>
    [
        OnGroup("get", 2, FastRead, OneKey, "string", "Gets the value of a key.", StringCommands.Get),
        OnGroup("set", -3, Grow, OneKey, "string", "Sets the value of a key, with optional conditions and expiry.", StringCommands.Set, "OW update"),
        OnGroup("setnx", 3, FastGrow, OneKey, "string", "Sets the value of a key if it does not exist.", StringCommands.SetNx, "OW insert"),
        OnGroup("setex", 4, Grow, OneKey, "string", "Sets the value of a key and its expiry in seconds.", StringCommands.SetEx, "OW update"),
        OnGroup("psetex", 4, Grow, OneKey, "string", "Sets the value of a key and its expiry in milliseconds.", StringCommands.PSetEx, "OW update"),
        OnGroup("getset", 3, FastGrow, OneKey, "string",
            "Sets the value of a key and returns the previous value.", StringCommands.GetSet, "RW access update"),
        OnGroup("getdel", 2, FastWrite, OneKey, "string", "Gets the value of a key and deletes it.", StringCommands.GetDel, "RW access delete"),
        OnGroup("getex", -2, FastWrite, OneKey, "string",
            "Gets the value of a key and changes its expiry.", StringCommands.GetEx, "RW access update"),
        OnGroup("mget", -2, FastRead, AllKeys, "string", "Gets the values of several keys atomically.", StringCommands.MGet),
        OnGroup("mset", -3, Grow, KeyValuePairs, "string", "Sets several keys atomically.", StringCommands.MSet, "OW update"),
        OnGroup("msetnx", -3, Grow | CommandFlags.NoMulti, KeyValuePairs, "string",
            "Sets several keys atomically if none of them exists.", StringCommands.MSetNx, "OW insert"),
        OnGroup("append", 3, FastGrow, OneKey, "string", "Appends to the value of a key.", StringCommands.Append, "RW insert"),
        OnGroup("strlen", 2, FastRead, OneKey, "string", "Returns the length of a value.", StringCommands.StrLen, "RO"),
        OnGroup("getrange", 4, Read, OneKey, "string", "Returns a part of a value.", StringCommands.GetRange),
        OnGroup("substr", 4, Read, OneKey, "string", "Returns a part of a value.", StringCommands.GetRange),
        OnGroup("setrange", 4, Grow, OneKey, "string", "Overwrites a part of a value.", StringCommands.SetRange),
        OnGroup("incr", 2, FastGrow, OneKey, "string", "Adds one to an integer.", StringCommands.Incr, "RW access update"),
        OnGroup("decr", 2, FastGrow, OneKey, "string", "Subtracts one from an integer.", StringCommands.Decr, "RW access update"),
        OnGroup("incrby", 3, FastGrow, OneKey, "string", "Adds to an integer.", StringCommands.IncrBy, "RW access update"),
        OnGroup("decrby", 3, FastGrow, OneKey, "string", "Subtracts from an integer.", StringCommands.DecrBy, "RW access update"),
        OnGroup("incrbyfloat", 3, FastGrow, OneKey, "string", "Adds to a decimal number.", StringCommands.IncrByFloat, "RW access update"),

        OnGroup("lcs", -3, Read | CommandFlags.NoMulti, TwoKeys, "string",
            "Returns the longest common subsequence of two values.", LcsCommand.Encode),
    ];
}
