using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

internal static class DatabaseCommands
{
    /// <summary>MOVE key db</summary>
    public static ReplyPlan Move(RespSession session, RespArguments a, CommandSink sink)
    {
        if (Replies.ReadDatabase(a[2], out var database) is { } problem)
            return ReplyPlan.Fail(problem);
        if (database == session.Database)
            return ReplyPlan.Fail(Replies.SameObjects);
        return new KeyTransfer(session, a[1].ToArray(), database, a[1].ToArray()) { DeletesSource = true }.Begin(sink);
    }

    /// <summary>Refuses COPY to another database inside MULTI, where no command can read before it writes.</summary>
    public static string? RefuseCopyInMulti(RespSession session, RespArguments a)
    {
        for (var i = 3; i + 1 < a.Count; i++)
        {
            if (a.Is(i, "DB"u8) && Replies.ReadDatabase(a[i + 1], out var database) is null
                && database != (session.MultiExec.QueuedDatabase ?? session.Database))
                return "ERR Inside MULTI a key cannot be copied to another database";
        }

        return null;
    }

    /// <summary>SWAPDB is refused: database 0 is the tenant itself, which .NET and HTTP clients use at the same time.</summary>
    public static void SwapDb(RespSession session, RespArguments a) =>
        session.Writer.Error("ERR SWAPDB is not supported; MOVE moves single keys to another database");
}
