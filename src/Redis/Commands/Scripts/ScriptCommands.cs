using RaftKv.Redis.Channels;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using RaftKv.Redis.Scripts;

namespace RaftKv.Redis.Commands;

/// <summary>The subcommands of SCRIPT.</summary>
internal static class ScriptCommands
{
    /// <summary>Executes a command that the other nodes repeat. Returns its reply, and the question to them.</summary>
    public delegate (Action<RespWriter> Write, NodeQuestion? Question) Shared(RespSession session, RespArguments arguments);

    public static (Action<RespWriter>, NodeQuestion?) Load(RespSession session, RespArguments a)
    {
        var scripts = ScriptService.Of(session);
        var error = scripts.DescribeRefusal() ?? session.DescribeQuotaRefusal();
        if (error is null)
            session.CountOperation(a[2].Length);
        if (error is not null || scripts.Compiler.Load(session, a[2], out error, out _)?.Sha is not { } sha)
            return (writer => writer.Error(error!), null);
        return (writer => writer.Bulk(sha), scripts.Exchange.Load(KnownScripts.ScopeOf(session), sha, a[2].ToArray()));
    }

    public static (Action<RespWriter>, NodeQuestion?) Flush(RespSession session, RespArguments a)
    {
        if (a.Count > 3 || (a.Count == 3 && !a.Is(2, "SYNC"u8) && !a.Is(2, "ASYNC"u8)))
            return (static writer => writer.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option"), null);
        return (static writer => writer.Ok(), ScriptService.Of(session).Flush(session));
    }

    public static void Exists(RespSession session, RespArguments a)
    {
        session.Writer.Array(a.Count - 2);
        for (var i = 2; i < a.Count; i++)
            session.Writer.Integer(ScriptService.Of(session).Find(session, a[i]) is null ? 0 : 1);
    }

    public static void Kill(RespSession session, RespArguments a)
    {
        if (ScriptService.Of(session).Lanes.FindLongLane(session.ChannelScope)?.TryKill() is true)
            session.Writer.Ok();
        else
            session.Writer.Error("NOTBUSY No scripts in execution right now.");
    }
}
