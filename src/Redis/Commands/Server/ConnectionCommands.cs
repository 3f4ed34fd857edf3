using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

internal static class ConnectionCommands
{
    /// <summary>Version of Redis whose behaviour the commands follow. Clients derive the available commands from it.</summary>
    public const string RedisVersion = "7.0.15";

    public static void Ping(RespSession session, RespArguments a)
    {
        if (a.Count > 2)
            session.Writer.Error("ERR wrong number of arguments for 'ping' command");
        else if (session.IsInSubscribeMode)
        {
            session.Writer.Array(2);
            session.Writer.Bulk("pong"u8);
            session.Writer.Bulk(a.Count == 2 ? a[1] : default);
        }
        else if (a.Count == 2)
            session.Writer.Bulk(a[1]);
        else
            session.Writer.Simple("PONG"u8);
    }

    public static void Echo(RespSession session, RespArguments a) => session.Writer.Bulk(a[1]);

    public static void Select(RespSession session, RespArguments a)
    {
        if (session.TrySelect(a[1]) is { } problem)
            session.Writer.Error(problem);
        else
            session.Writer.Ok();
    }

    public static void Quit(RespSession session, RespArguments a)
    {
        session.ClosesAfterReply = true;
        session.Writer.Ok();
    }

    public static void Reset(RespSession session, RespArguments a)
    {
        session.Reset();
        session.Writer.Simple("RESET"u8);
    }

    /// <summary>HELLO without AUTH, see <see cref="HelloOptions"/>.</summary>
    public static void Hello(RespSession session, RespArguments a)
    {
        if (session.NeedsAuthentication)
            session.Writer.Error(Replies.HelloNotAuthenticated);
        else if (HelloOptions.TryRead(session, a, out var options, out var problem))
            options.Apply(session);
        else
            session.Writer.Error(problem);
    }

    public static bool HasAuth(RespArguments a)
    {
        for (var i = 2; i + 2 < a.Count; i++)
        {
            if (a.Is(i, "AUTH"u8))
                return true;
        }

        return false;
    }
}
