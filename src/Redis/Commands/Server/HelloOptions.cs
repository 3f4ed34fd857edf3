using System.Diagnostics.CodeAnalysis;
using System.Text;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>Arguments of HELLO [version [AUTH tenant token] [SETNAME name]].</summary>
/// <param name="Name">Name of the client; null to keep it.</param>
/// <param name="Auth">Index of the argument with the tenant, which the token follows; 0 without AUTH.</param>
internal sealed record HelloOptions(long Version, string? Name, int Auth)
{
    /// <summary>Reads the arguments, or returns an error text.</summary>
    public static bool TryRead(RespSession session, RespArguments a, [NotNullWhen(true)] out HelloOptions? options,
        [NotNullWhen(false)] out string? problem)
    {
        options = null;
        var version = (long)session.Writer.Protocol;
        if (a.Count >= 2 && !RespNumbers.TryParse(a[1], out version))
            problem = "ERR Protocol version is not an integer or out of range";
        else if (version is not (2 or 3))
            problem = "NOPROTO unsupported protocol version";
        else
            problem = ReadRest(a, version, out options);
        return problem is null;
    }

    public void Apply(RespSession session)
    {
        session.Name = Name ?? session.Name;
        var writer = session.Writer;
        writer.Protocol = (int)Version;
        writer.Map(7);
        writer.Bulk("server"u8);
        writer.Bulk("redis"u8);
        writer.Bulk("version"u8);
        writer.Bulk(ConnectionCommands.RedisVersion);
        writer.Bulk("proto"u8);
        writer.Integer(Version);
        writer.Bulk("id"u8);
        writer.Integer(session.Id);
        writer.Bulk("mode"u8);
        writer.Bulk("standalone"u8);
        writer.Bulk("role"u8);
        writer.Bulk("master"u8);
        writer.Bulk("modules"u8);
        writer.Array(0);
    }

    private static string? ReadRest(RespArguments a, long version, out HelloOptions? options)
    {
        options = null;
        var (name, auth) = ((string?)null, 0);
        for (var i = 2; i < a.Count; i++)
        {
            if (a.Is(i, "AUTH"u8) && i + 2 < a.Count)
            {
                auth = i + 1;
                i += 2;
                continue;
            }

            if (!a.Is(i, "SETNAME"u8) || i + 1 >= a.Count)
                return $"ERR Syntax error in HELLO option '{CommandIndex.Quote(a[i])}'";
            if (!ClientCommands.IsName(a[++i]))
                return ClientCommands.BadName;
            if (a[i].Length > ClientCommands.MaxNameBytes)
                return ClientCommands.NameTooLong(a[i].Length);
            name = Encoding.ASCII.GetString(a[i]);
        }

        options = new HelloOptions(version, name, auth);
        return null;
    }
}
