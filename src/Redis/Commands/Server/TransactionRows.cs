using RaftKv.Redis.Execution;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for transactions.</summary>
internal static class TransactionRows
{
    public static RespCommand[] Create() =>
    [
        OnNode("multi", 1, AlwaysNoScript | CommandFlags.Fast, "transactions", "Begins a transaction.", MultiExecCommands.Multi) with
        {
            IsIndependent = true,
            RunsInsideMulti = true,
        },
        new RespCommand("exec", 1, AlwaysNoScript, NoKeys, "transactions", "Executes the transaction as one log entry.")
        {
            IsExec = true,
            TryPrepare = static (session, _) =>
                session.MultiExec.HasSources ? session.Server.Scripts!.TryPrepareExec(session) : PubSubQueries.TryPrepareExec(session),
            RunsInsideMulti = true,
            IsSlowWhen = static (session, _) => session.MultiExec.IsSlow(session),
        },
        OnNode("discard", 1, AlwaysNoScript | CommandFlags.Fast, "transactions", "Discards the transaction.", MultiExecCommands.Discard) with
        {
            IsIndependent = true,
            RunsInsideMulti = true,
        },
        OnGroup("watch", -2, AlwaysNoScript | CommandFlags.Fast, AllKeys,
            "transactions", "Makes EXEC fail if one of the keys changes.", MultiExecCommands.Watch) with
        {
            Handle = MultiExecCommands.WatchInside,
            KeyUse = "RO",
            IsWatch = true,
            RunsInsideMulti = true,
        },
        OnNode("unwatch", 1, AlwaysNoScript | CommandFlags.Fast, "transactions", "Removes all watched keys.", MultiExecCommands.Unwatch) with
        {
            IsIndependent = true,
        },
    ];
}
