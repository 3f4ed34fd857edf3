using System.Diagnostics.CodeAnalysis;
using System.Text;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>COMMAND and its subcommands, answered from the table of commands.</summary>
internal sealed class IntrospectionCommands(Func<CommandIndex> commands)
{
    /// <summary>
    /// Maximum number of names in one request; there are fewer commands. Describing them takes time on a shared thread.
    /// </summary>
    private const int MaxNames = 1_000;

    private static readonly (CommandFlags Flag, string Name)[] FlagNames =
    [
        (CommandFlags.Write, "write"), (CommandFlags.ReadOnly, "readonly"), (CommandFlags.DenyOom, "denyoom"), (CommandFlags.Admin, "admin"),
        (CommandFlags.NoScript, "noscript"), (CommandFlags.Blocking, "blocking"),
        (CommandFlags.Loading, "loading"), (CommandFlags.Stale, "stale"), (CommandFlags.Fast, "fast"),
            (CommandFlags.NoMulti, "no_multi"),
    ];

    public void Command(RespSession session, RespArguments a) => WriteInfo(session.Writer, commands().All);

    public void Count(RespSession session, RespArguments a) => session.Writer.Integer(commands().All.Count);

    /// <summary>
    /// COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN pattern]: names of commands and subcommands.
    /// </summary>
    public void List(RespSession session, RespArguments a)
    {
        var names = commands().All.SelectMany(c => (c.Subcommands?.All ?? []).Prepend(c));
        if (a.Count == 5 && a.Is(2, "FILTERBY"u8) && a.Is(3, "MODULE"u8))
            names = [];
        else if (a.Count == 5 && a.Is(2, "FILTERBY"u8) && a.Is(3, "ACLCAT"u8))
        {
            var category = Encoding.Latin1.GetString(a[4]);
            names = names.Where(c => c.Group.Equals(category, StringComparison.OrdinalIgnoreCase));
        }
        else if (a.Count == 5 && a.Is(2, "FILTERBY"u8) && a.Is(3, "PATTERN"u8) && a[4].Length <= GlobPattern.MaxBytes)
        {
            var pattern = new GlobPattern(Encoding.Latin1.GetBytes(Encoding.Latin1.GetString(a[4]).ToLowerInvariant()));
            names = names.Where(c => pattern.Matches(Encoding.ASCII.GetBytes(c.Name)));
        }
        else if (a.Count != 2)
        {
            session.Writer.Error(Replies.Syntax);
            return;
        }

        var found = names.ToList();
        session.Writer.Set(found.Count);
        foreach (var command in found)
            session.Writer.Bulk(command.Name);
    }

    public void Info(RespSession session, RespArguments a)
    {
        if (TryChoose(session, a, out var chosen))
            WriteInfo(session.Writer, chosen);
    }

    public void Docs(RespSession session, RespArguments a)
    {
        if (!TryChoose(session, a, out var chosen))
            return;
        var known = chosen.OfType<RespCommand>().ToList();
        session.Writer.Map(known.Count);
        foreach (var command in known)
            WriteDocs(session.Writer, command);
    }

    /// <summary>COMMAND GETKEYS command [argument ...]: the keys among the arguments.</summary>
    public void GetKeys(RespSession session, RespArguments a)
    {
        if (!TryFindKeys(session, a, out _, out var places))
            return;
        session.Writer.Array(places.Count);
        foreach (var place in places)
            session.Writer.Bulk(a[place]);
    }

    /// <summary>COMMAND GETKEYSANDFLAGS command [argument ...]: the keys with their flags.</summary>
    public void GetKeysAndFlags(RespSession session, RespArguments a)
    {
        if (!TryFindKeys(session, a, out var command, out var places))
            return;
        var uses = (command.KeyUse ?? (command.IsWrite ? "RW update" : "RO access")).Split(", ");
        session.Writer.Array(places.Count);
        for (var i = 0; i < places.Count; i++)
        {
            var flags = uses[Math.Min(i, uses.Length - 1)].Split(' ');
            session.Writer.Array(2);
            session.Writer.Bulk(a[places[i]]);
            session.Writer.Set(flags.Length);
            foreach (var flag in flags)
                session.Writer.Simple(Encoding.ASCII.GetBytes(flag));
        }
    }

    private bool TryFindKeys(RespSession session, RespArguments a, [NotNullWhen(true)] out RespCommand? command, out List<int> places)
    {
        places = [];
        command = commands().Find(a.From(2));
        var problem = command switch
        {
            null => "ERR Invalid command specified",
            { Keys.First: 0, FindKeys: null } => "ERR The command has no key arguments",
            _ when !command.AcceptsCount(a.Count - 2) => "ERR Invalid number of arguments specified for command",
            _ when !command.TryGetFirstKey(a.From(2), out _) => "ERR Invalid arguments specified for command",
            _ => null,
        };
        if (problem is null)
            command!.AddKeyIndexes(a.From(2), places, 2);
        else
            session.Writer.Error(problem);
        return problem is null;
    }

    private bool TryChoose(RespSession session, RespArguments a, out IReadOnlyList<RespCommand?> chosen)
    {
        var named = new List<RespCommand?>();
        chosen = named;
        if (a.Count > 2 + MaxNames)
        {
            session.Writer.Error($"ERR COMMAND describes at most {MaxNames} commands by name");
            return false;
        }

        if (a.Count == 2)
            named.AddRange(commands().All);
        for (var i = 2; i < a.Count; i++)
            named.Add(commands().FindByFullName(a[i]));
        return true;
    }

    private static void WriteInfo(RespWriter writer, IReadOnlyList<RespCommand?> commands)
    {
        writer.Array(commands.Count);
        foreach (var command in commands)
        {
            if (command is null)
                writer.Null();
            else
                WriteInfo(writer, command);
        }
    }

    private static void WriteInfo(RespWriter writer, RespCommand command)
    {
        writer.Array(10);
        writer.Bulk(command.Name);
        writer.Integer(command.Arity);
        var flags = FlagNames.Where(f => (command.Flags & f.Flag) != 0).ToList();
        if (command.FindKeys is not null)
            flags.Add((CommandFlags.None, "movablekeys"));
        writer.Set(flags.Count);
        foreach (var (_, name) in flags)
            writer.Simple(Encoding.ASCII.GetBytes(name));
        var keys = command.Keys;
        writer.Integer(keys.First);
        writer.Integer(keys.Last);
        writer.Integer(keys.Step);
        writer.Set(1);
        writer.Simple(Encoding.ASCII.GetBytes("@" + command.Group));
        writer.Array(0);
        writer.Array(0);
        WriteInfo(writer, command.Subcommands?.All ?? []);
    }

    private static void WriteDocs(RespWriter writer, RespCommand command)
    {
        writer.Bulk(command.Name);
        writer.Map(command.Subcommands is null ? 2 : 3);
        writer.Bulk("summary"u8);
        writer.Bulk(command.Summary);
        writer.Bulk("group"u8);
        writer.Bulk(command.Group);
        if (command.Subcommands is not { } subcommands)
            return;
        writer.Bulk("subcommands"u8);
        writer.Map(subcommands.All.Count);
        foreach (var subcommand in subcommands.All)
            WriteDocs(writer, subcommand);
    }
}
