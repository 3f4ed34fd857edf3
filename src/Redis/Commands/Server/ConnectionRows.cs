using RaftKv.Redis.Execution;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for the connection.</summary>
internal static class ConnectionRows
{
    /// <summary>Above this number of clients, CLIENT LIST is too slow for a thread that serves sockets.</summary>
    private const int ManyClients = 100;

    public static RespCommand[] Create() =>
    [
        OnNode("ping", -1, CommandFlags.Fast, "connection", "Returns PONG or the argument.", ConnectionCommands.Ping) with
        {
            IsIndependent = true,
            IsAllowedWhileSubscribed = true,
        },
        OnNode("echo", 2, CommandFlags.Fast, "connection", "Returns the argument.", ConnectionCommands.Echo) with { IsIndependent = true },
        OnNode("hello", -1, AlwaysFast | CommandFlags.NoScript | CommandFlags.NoMulti, "connection",
            "Selects the protocol version, and optionally a tenant.", ConnectionCommands.Hello) with
        {
            Encode = AuthCommands.Hello,
            NeedsGroupWhen = static (_, a) => ConnectionCommands.HasAuth(a),
            IsAllowedWithoutToken = true,
        },
        OnGroup("auth", -2, AlwaysFast | CommandFlags.NoScript | CommandFlags.NoMulti, NoKeys, "connection",
            "Authenticates the connection with the name and a token of a tenant.", AuthCommands.Auth) with
        {
            IsAllowedWithoutToken = true,
        },
        OnNode("select", 2, AlwaysFast, "connection", "Selects one of the tenant's databases, 0 to 15.", ConnectionCommands.Select) with
        {
            IsSelect = true,
        },
        OnNode("quit", -1, AlwaysFast | CommandFlags.NoScript, "connection", "Closes the connection.", ConnectionCommands.Quit) with
        {
            RunsInsideMulti = true,
            IsAllowedWithoutToken = true,
            IsAllowedWhileSubscribed = true,
        },
        OnNode("reset", 1, AlwaysFast | CommandFlags.NoScript, "connection", "Resets the state of the connection.", ConnectionCommands.Reset) with
        {
            RunsInsideMulti = true,
            IsAllowedWithoutToken = true,
            IsAllowedWhileSubscribed = true,
        },
        Container("client", "connection", "Describes clients and changes their settings.",
        [
            Subcommand("client|getname", 2, AlwaysNoScript, "", "Returns the name of the connection.", ClientCommands.GetName),
            Subcommand("client|id", 2, AlwaysNoScript, "", "Returns the number of the connection.", ClientCommands.Id),
            Subcommand("client|info", 2, AlwaysNoScript, "", "Describes the connection.", ClientCommands.Info),
            Subcommand("client|list", -2, CommandFlags.Admin | AlwaysNoScript,
                "[TYPE <normal|master|replica|pubsub>] [ID <id> ...]", "Describes the tenant's connections.", ClientCommands.List) with
            {
                IsSlowWhen = static (s, _) => s.Clients.Count > ManyClients,
            },
            Subcommand("client|no-evict", 3, CommandFlags.Admin | AlwaysNoScript, "<ON|OFF>",
                "No effect: clients are not evicted in favour of keys.", ClientCommands.Ignore),
            Subcommand("client|no-touch", 3, AlwaysNoScript, "<ON|OFF>", "No effect: the last use of a key is not recorded.", ClientCommands.Ignore),
            Subcommand("client|reply", 3, AlwaysNoScript, "<ON|OFF|SKIP>", "Turns replies on or off.", ClientCommands.Reply),
            Subcommand("client|setinfo", 4, AlwaysNoScript,
                "<LIB-NAME|LIB-VER> <value>", "Sets the name or version of the client's library.", ClientCommands.SetInfo),
            Subcommand("client|setname", 3, AlwaysNoScript, "<name>", "Sets the name of the connection.", ClientCommands.SetName),
            Subcommand("client|unblock", -3, CommandFlags.Admin | AlwaysNoScript,
                "<id> [TIMEOUT|ERROR]", "Ends the wait of a client of the tenant for data.", ClientCommands.Unblock) with
            {
                IsSlowWhen = static (s, _) => s.Clients.Count > ManyClients,
                NeedsWriteAccess = true,
            },
        ]),
    ];
}
