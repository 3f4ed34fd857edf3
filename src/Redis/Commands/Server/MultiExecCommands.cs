using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>MULTI, DISCARD, WATCH and UNWATCH. <see cref="MultiExec"/> implements EXEC.</summary>
internal static class MultiExecCommands
{
    public static void Multi(RespSession session, RespArguments a)
    {
        if (session.MultiExec.IsOpen)
        {
            session.Writer.Error("ERR MULTI calls can not be nested");
            return;
        }
        session.MultiExec.Open();
        session.Writer.Ok();
    }

    public static void Discard(RespSession session, RespArguments a)
    {
        if (!session.MultiExec.IsOpen)
        {
            session.Writer.Error("ERR DISCARD without MULTI");
            return;
        }
        session.MultiExec.Discard();
        session.Writer.Ok();
    }

    public static ReplyPlan Watch(RespSession session, RespArguments a, CommandSink sink) => session.MultiExec.Watch(session, a, sink);

    public static void WatchInside(RespSession session, RespArguments a) => session.Writer.Error("ERR WATCH inside MULTI is not allowed");

    public static void Unwatch(RespSession session, RespArguments a)
    {
        session.MultiExec.Unwatch();
        session.Writer.Ok();
    }
}
