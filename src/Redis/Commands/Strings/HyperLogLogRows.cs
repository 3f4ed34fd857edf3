using RaftKv.Redis.Execution;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for HyperLogLogs.</summary>
internal static class HyperLogLogRows
{
    public static RespCommand[] Create() =>
    [
        OnCollection(new("pfadd", -2, FastGrow, OneKey, "hyperloglog", "Adds elements to a HyperLogLog.") { KeyUse = "RW insert" },
            HyperLogLogCommands.PfAdd, CollectionLevel.Check),
        OnGroup("pfcount", -2, Read, AllKeys, "hyperloglog", "Estimates the number of different elements.", HyperLogLogCommands.PfCount) with
        {
            PrepareRead = HyperLogLogCommands.PfCountOne,
            ReadArity = 2,
        },
        InOnePartition(new("pfmerge", -2, Grow, AllKeys, "hyperloglog", "Adds HyperLogLogs to another.") { KeyUse = "RW access insert, RO access" },
            HyperLogLogCommands.PfMerge),
    ];
}
