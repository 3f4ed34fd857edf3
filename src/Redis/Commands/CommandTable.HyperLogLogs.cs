using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Commands;

/// <content>The commands for HyperLogLogs.</content>
internal static partial class CommandTable
{
    private static RespCommand[] HyperLogLogRows() =>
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
