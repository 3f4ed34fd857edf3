using System.Text;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

internal static class ClientCommands
{
    public const string BadName = "ERR Client names cannot contain spaces, newlines or special characters.";

    /// <summary>
    /// Longest name of a client or its library, bytes. The server keeps the names, and CLIENT LIST returns those of all
    /// clients.
    /// </summary>
    public const int MaxNameBytes = 256;

    public static string NameTooLong(int length) => $"ERR the name of the client or library has {length} bytes; the limit is {MaxNameBytes} bytes";

    /// <summary>True if a name is printable and without spaces, so that CLIENT LIST stays unambiguous.</summary>
    public static bool IsName(ReadOnlySpan<byte> name) => name.IndexOfAnyExceptInRange((byte)'!', (byte)'~') < 0;

    public static void GetName(RespSession session, RespArguments a)
    {
        if (session.Name.Length == 0)
            session.Writer.Null();
        else
            session.Writer.Bulk(session.Name);
    }

    public static void Id(RespSession session, RespArguments a) => session.Writer.Integer(session.Id);

    public static void Info(RespSession session, RespArguments a) => session.Writer.Text(ClientDescription.Of(session) + "\n");

    public static void SetName(RespSession session, RespArguments a)
    {
        if (!IsName(a[2]))
        {
            session.Writer.Error(BadName);
            return;
        }
        if (a[2].Length > MaxNameBytes)
        {
            session.Writer.Error(NameTooLong(a[2].Length));
            return;
        }
        session.Name = Encoding.ASCII.GetString(a[2]);
        session.Writer.Ok();
    }

    public static void SetInfo(RespSession session, RespArguments a)
    {
        if (!a.Is(2, "LIB-NAME"u8) && !a.Is(2, "LIB-VER"u8))
        {
            session.Writer.Error($"ERR Unrecognized option '{CommandIndex.Quote(a[2])}'");
            return;
        }
        if (!IsName(a[3]))
        {
            session.Writer.Error($"ERR {Encoding.ASCII.GetString(a[2]).ToLowerInvariant()} cannot contain spaces, newlines or special characters.");
            return;
        }
        if (a[3].Length > MaxNameBytes)
        {
            session.Writer.Error(NameTooLong(a[3].Length));
            return;
        }
        if (a.Is(2, "LIB-NAME"u8))
            session.LibraryName = Encoding.ASCII.GetString(a[3]);
        else
            session.LibraryVersion = Encoding.ASCII.GetString(a[3]);
        session.Writer.Ok();
    }

    /// <summary>CLIENT LIST [TYPE normal|master|replica|pubsub] [ID id ...]</summary>
    public static void List(RespSession session, RespArguments a)
    {
        // Where no token is required, each client is an operator until it enters another tenant.
        var seesAll = session.Grant is { IsAdministrator: true } || (!session.Server.RequiresToken && session.TenantId == 0);
        var clients = session.Clients.Sessions.Where(s => seesAll || (!s.NeedsAuthentication && s.ChannelScope == session.ChannelScope));
        if (a.Count == 4 && a.Is(2, "TYPE"u8))
        {
            if (!a.Is(3, "NORMAL"u8) && !a.Is(3, "PUBSUB"u8) && !a.Is(3, "MASTER"u8) && !a.Is(3, "REPLICA"u8) && !a.Is(3, "SLAVE"u8))
            {
                session.Writer.Error($"ERR Unknown client type '{CommandIndex.Quote(a[3])}'");
                return;
            }

            // No connection replicates: nodes use separate ports.
            var (isNormal, isPubSub) = (a.Is(3, "NORMAL"u8), a.Is(3, "PUBSUB"u8));
            clients = clients.Where(s => s.Subscriber.Count > 0 ? isPubSub : isNormal);
        }
        else if (a.Count > 3 && a.Is(2, "ID"u8))
        {
            var ids = new HashSet<long>();
            for (var i = 3; i < a.Count; i++)
            {
                if (!RespNumbers.TryParse(a[i], out var id))
                {
                    session.Writer.Error("ERR Invalid client ID");
                    return;
                }

                ids.Add(id);
            }

            clients = clients.Where(s => ids.Contains(s.Id));
        }
        else if (a.Count != 2)
        {
            session.Writer.Error(Replies.Syntax);
            return;
        }

        var text = new StringBuilder();
        foreach (var client in clients.OrderBy(s => s.Id))
            text.Append(ClientDescription.Of(client)).Append('\n');
        session.Writer.Text(text.ToString());
    }

    /// <summary>CLIENT UNBLOCK id [TIMEOUT|ERROR]. It does not end a wait for a lock.</summary>
    public static void Unblock(RespSession session, RespArguments a)
    {
        var isError = a.Count == 4 && a.Is(3, "ERROR"u8);
        if (a.Count > 4)
            session.Writer.Error($"ERR unknown subcommand or wrong number of arguments for '{CommandIndex.Quote(a[1])}'. Try CLIENT HELP.");
        else if (a.Count == 4 && !isError && !a.Is(3, "TIMEOUT"u8))
            session.Writer.Error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
        else if (!RespNumbers.TryParse(a[2], out var id))
            session.Writer.Error(Replies.NotAnInteger);
        else
        {
            var blocked = session.Clients.Sessions.FirstOrDefault(s => s.Id == id && s.ChannelScope == session.ChannelScope)?.Blocked;
            blocked?.Interrupt(isError ? "UNBLOCKED client unblocked via CLIENT UNBLOCK" : null);
            session.Writer.Integer(blocked is null ? 0 : 1);
        }
    }

    public static void Reply(RespSession session, RespArguments a)
    {
        if (a.Is(2, "ON"u8))
        {
            session.Channel.EnableReplies();
            session.Writer.Ok();
        }
        else if (a.Is(2, "OFF"u8))
            session.Channel.DisableReplies();
        else if (a.Is(2, "SKIP"u8))
            session.Channel.SkipNext();
        else
            session.Writer.Error(Replies.Syntax);
    }

    /// <summary>
    /// CLIENT NO-EVICT and NO-TOUCH have no effect: no key is evicted, and the time of the last use is not recorded.
    /// </summary>
    public static void Ignore(RespSession session, RespArguments a)
    {
        if (a.Is(2, "ON"u8) || a.Is(2, "OFF"u8))
            session.Writer.Ok();
        else
            session.Writer.Error(Replies.Syntax);
    }
}
