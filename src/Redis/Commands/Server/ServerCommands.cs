using System.Globalization;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>Commands about the server that Redis clients and tools expect.</summary>
internal static class ServerCommands
{
    public static void Time(RespSession session, RespArguments a)
    {
        var now = session.Server.Clock.GetUtcNow() - DateTimeOffset.UnixEpoch;
        var microseconds = now.Ticks / TimeSpan.TicksPerMicrosecond;
        session.Writer.Array(2);
        session.Writer.Bulk((microseconds / 1_000_000).ToString(CultureInfo.InvariantCulture));
        session.Writer.Bulk((microseconds % 1_000_000).ToString(CultureInfo.InvariantCulture));
    }

    /// <summary>SAVE has no effect: a write is answered when it is on the disks of a majority.</summary>
    public static void Save(RespSession session, RespArguments a) => session.Writer.Ok();

    /// <summary>SHUTDOWN is refused: any client could stop a node that serves all tenants.</summary>
    public static void Shutdown(RespSession session, RespArguments a) =>
        session.Writer.Error("ERR SHUTDOWN is not supported; send SIGTERM to the node's process");

    /// <summary>
    /// WAIT returns at once: a write is answered when it is on a majority. The reply is the number of these nodes
    /// without the leader.
    /// </summary>
    public static void Wait(RespSession session, RespArguments a)
    {
        if (!RespNumbers.TryParse(a[1], out _))
        {
            session.Writer.Error(Replies.NotAnInteger);
            return;
        }
        if (!RespNumbers.TryParse(a[2], out var timeout))
        {
            session.Writer.Error("ERR timeout is not an integer or out of range");
            return;
        }
        if (timeout < 0)
        {
            session.Writer.Error("ERR timeout is negative");
            return;
        }
        var group = session.Server.Describe().Groups.FirstOrDefault(g => g.Id == session.Keys.RouteOfPartition(0).Group);
        session.Writer.Integer(group is null ? 0 : group.Voters.Count / 2);
    }
}
