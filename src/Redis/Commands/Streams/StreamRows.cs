using RaftKv.Redis.Execution;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for streams.</summary>
internal static class StreamRows
{
    public static RespCommand[] Create() =>
    [
        OnStream("xadd", -5, FastGrow, "Appends an entry to a stream.", StreamCommands.XAdd),
        OnStream("xlen", 2, FastRead, "Counts the entries of a stream.", StreamCommands.XLen, "RO"),
        OnStream("xrange", -4, Read, "Lists the entries between two ids.", StreamCommands.XRange),
        OnStream("xrevrange", -4, Read, "Lists the entries between two ids, the last one first.", StreamCommands.XRevRange),
        OnStream("xdel", -3, FastWrite, "Removes entries.", StreamCommands.XDel, "RW delete"),
        OnStream("xtrim", -4, Write, "Removes the oldest entries.", StreamCommands.XTrim, "RW delete"),
        OnStream("xsetid", -3, FastGrow, "Sets the last id of a stream.", StreamCommands.XSetId),
        OnStreams("xread", -4, Read, "Lists the entries of streams after ids.", StreamRead.XRead),
        OnStreams("xreadgroup", -7, Write, "Delivers entries of streams to a consumer of a group.", StreamRead.XReadGroup),
        OnConsumers("xack", -4, FastWrite, "Acknowledges pending entries.", StreamPendingCommands.XAck),
        OnConsumers("xpending", -3, Read, "Describes the pending entries of a group.", StreamPendingCommands.XPending),
        OnConsumers("xclaim", -6, FastWrite, "Gives pending entries to a consumer.", StreamPendingCommands.XClaim),
        OnConsumers("xautoclaim", -6, FastWrite, "Finds idle entries and gives them to a consumer.", StreamPendingCommands.XAutoClaim, "RW delete"),
        Container("xgroup", "stream", "Changes the consumer groups of a stream.",
        [
            OnConsumers("xgroup|create", -5, Grow, "Creates a group.", StreamGroupCommands.Create, "RW insert",
                "<key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <count>]"),
            OnConsumers("xgroup|setid", -5, Write, "Sets the last delivered id of a group.", StreamGroupCommands.SetId, null,
                "<key> <group> <id|$> [ENTRIESREAD <count>]"),
            OnConsumers("xgroup|destroy", 4, Write, "Removes a group.", StreamGroupCommands.Destroy, "RW delete", "<key> <group>"),
            OnConsumers("xgroup|createconsumer", 5, Grow, "Creates a consumer.", StreamGroupCommands.CreateConsumer, "RW insert",
                "<key> <group> <consumer>"),
            OnConsumers("xgroup|delconsumer", 5, Write, "Removes a consumer and its pending entries.", StreamGroupCommands.DelConsumer, "RW delete",
                "<key> <group> <consumer>"),
        ]),
        Container("xinfo", "stream", "Describes a stream.",
        [
            OnConsumers("xinfo|stream", -3, Read, "Describes a stream.", StreamInfoCommands.Stream, null, "<key> [FULL [COUNT <count>]]"),
            OnConsumers("xinfo|groups", 3, Read, "Describes the groups of a stream.", StreamInfoCommands.Groups, null, "<key>"),
            OnConsumers("xinfo|consumers", 4, Read, "Describes the consumers of a group.", StreamInfoCommands.Consumers, null, "<key> <group>"),
        ]),
    ];

    private static RespCommand OnStream(string name, int arity, CommandFlags flags, string summary, CommandEncoder encode, string? keyUse = null) =>
        OnCollection(new(name, arity, flags, OneKey, "stream", summary) { KeyUse = keyUse }, encode, CollectionLevel.Check);

    private static RespCommand OnStreams(string name, int arity, CommandFlags flags, string summary, CommandEncoder encode) =>
        OnCollection(
            new(name, arity, flags | CommandFlags.Blocking, NoKeys, "stream", summary)
            {
                KeyUse = "RO access", FindKeys = StreamRead.FindKeys, WaitsWhen = StreamRead.HasBlock,
            },
            encode,
            static (s, a) => StreamArguments.CheckRead(s, a, StreamRead.FindKeys(a)));

    /// <summary>A command that may name a group and a consumer. It is a subcommand if it has a <paramref name="usage"/>.</summary>
    private static RespCommand OnConsumers(
        string name, int arity, CommandFlags flags, string summary, CommandEncoder encode, string? keyUse = null, string usage = "")
    {
        var key = usage.Length == 0 ? 1 : 2;
        return OnCollection(new(name, arity, flags, new(key, key, 1), "stream", summary) { KeyUse = keyUse, Usage = usage }, encode,
            (s, a) => StreamArguments.CheckLevelAndNames(s, a, key + 1, a.Count));
    }
}
