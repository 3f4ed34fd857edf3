using RaftKv.Redis.Execution;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for the node and its table of commands.</summary>
internal static class ServerRows
{
    /// <param name="commands">Returns all commands. It is not called before the table is complete.</param>
    public static RespCommand[] Create(Func<CommandIndex> commands) => Create(new IntrospectionCommands(commands));

    private static RespCommand[] Create(IntrospectionCommands introspection) =>
    [
        Container("command", "server", "Describes commands.",
        [
            Subcommand("command|count", 2, Always, "", "Counts the commands.", introspection.Count),
            Subcommand("command|docs", -2, Always, "[<command> ...]", "Returns the documentation of commands.", introspection.Docs),
            Subcommand("command|getkeys", -4, Always,
                "<command> <arg> ...", "Returns the keys among the arguments of a command.", introspection.GetKeys),
            Subcommand("command|getkeysandflags", -4, Always,
                "<command> <arg> ...", "Returns the keys among the arguments of a command, with their flags.", introspection.GetKeysAndFlags),
            Subcommand("command|info", -2, Always, "[<command> ...]", "Returns arity, flags and key positions.", introspection.Info),
            Subcommand("command|list", -2, Always,
                "[FILTERBY <MODULE|ACLCAT|PATTERN> <value>]", "Lists the names of commands.", introspection.List),
        ]) with { Arity = -1, Flags = Always, Handle = introspection.Command },
        Container("config", "server", "Returns settings.",
        [
            Subcommand("config|get", -3, CommandFlags.Admin | AlwaysNoScript,
                "<pattern> ...", "Returns settings and their values.", ConfigCommands.Get),
            Subcommand("config|resetstat", 2, CommandFlags.Admin | AlwaysNoScript, "",
                "No effect: the counters belong to all tenants.", ConfigCommands.ResetStat),
            Subcommand("config|set", -4, CommandFlags.Admin | AlwaysNoScript,
                "<setting> <value> ...", "Accepts only the value that a setting already has.", ConfigCommands.Set),
        ]) with { Flags = CommandFlags.Admin | AlwaysNoScript },
        Container("function", "scripting", "Functions are not supported.",
        [
            Subcommand("function|dump", 2, CommandFlags.NoScript, "", "Returns an empty dump.", FunctionCommands.Dump),
            Subcommand("function|flush", -2, CommandFlags.NoScript, "[ASYNC|SYNC]", "No effect: there are no functions.", FunctionCommands.Flush),
            Subcommand("function|list", -2, CommandFlags.NoScript,
                "[LIBRARYNAME <pattern>] [WITHCODE]", "Returns an empty list.", FunctionCommands.List),
            Subcommand("function|stats", 2, CommandFlags.NoScript, "", "Reports that no function runs.", FunctionCommands.Stats),
        ]),
        OnNode("info", -1, Always, "server", "Returns information about the node.", InfoCommand.Info) with
        {
            Encode = InfoCommand.InfoWithKeys,
            NeedsGroupWhen = InfoCommand.CanCountKeys,
            IsLocalInMulti = true,
        },
        OnNode("save", 1, CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti, "server",
            "Returns OK, because every answered write is on disk.", ServerCommands.Save),
        OnNode("shutdown", -1, CommandFlags.Admin | AlwaysNoScript | CommandFlags.NoMulti, "server", "Not supported.", ServerCommands.Shutdown),
        OnNode("time", 1, AlwaysFast, "server", "Returns the node's wall clock.", ServerCommands.Time),
        OnNode("wait", 3, CommandFlags.NoScript, "generic", "Returns the number of other nodes that have every answered write.", ServerCommands.Wait),
    ];
}
