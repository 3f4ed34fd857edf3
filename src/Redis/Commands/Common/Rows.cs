using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>Flags, key positions and builders that the rows of all families of commands share.</summary>
internal static class Rows
{
    // Flags as redis-server 7.0 reports them. "Always" commands run while a Redis server loads data or has lost its master.
    public const CommandFlags Read = CommandFlags.ReadOnly;
    public const CommandFlags FastRead = CommandFlags.ReadOnly | CommandFlags.Fast;
    public const CommandFlags Write = CommandFlags.Write;
    public const CommandFlags Grow = CommandFlags.Write | CommandFlags.DenyOom;
    public const CommandFlags FastGrow = CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast;
    public const CommandFlags FastWrite = CommandFlags.Write | CommandFlags.Fast;
    public const CommandFlags AlwaysFast = CommandFlags.Loading | CommandFlags.Stale | CommandFlags.Fast;
    public const CommandFlags Subscription = CommandFlags.NoScript | CommandFlags.Loading | CommandFlags.Stale | CommandFlags.NoMulti;
    public const CommandFlags Always = CommandFlags.Loading | CommandFlags.Stale;
    public const CommandFlags AlwaysNoScript = CommandFlags.Loading | CommandFlags.Stale | CommandFlags.NoScript;
    public const CommandFlags Blocks = CommandFlags.Blocking | CommandFlags.NoScript;

    /// <summary><see cref="RespCommand.KeyUse"/> of a pop.</summary>
    public const string Takes = "RW access delete";

    public static readonly KeyPositions NoKeys = new(0, 0, 0), OneKey = new(1, 1, 1), TwoKeys = new(1, 2, 1);
    public static readonly KeyPositions AllKeys = new(1, -1, 1), KeyValuePairs = new(1, -1, 2);

    public delegate void ReadEncoder(RespSession session, CommandSink sink, ReadOnlySpan<byte> key);

    public static RespCommand OnGroup(
        string name, int arity, CommandFlags flags, KeyPositions keys, string group, string summary, CommandEncoder encode, string? keyUse = null) =>
        new(name, arity, flags, keys, group, summary) { Encode = encode, KeyUse = keyUse };

    /// <summary>A command that reads one record: a plain value, unless <paramref name="read"/> encodes another read.</summary>
    public static RespCommand OnGroup(
        string name, int arity, CommandFlags flags, KeyPositions keys, string group, string summary, ReadPreparer prepare, string? keyUse = null,
        ReadEncoder? read = null) =>
        new(name, arity, flags, keys, group, summary)
        {
            KeyUse = keyUse,
            PrepareRead = prepare,
            Encode = (session, arguments, sink) =>
            {
                var plan = prepare(arguments);
                if (plan.Error is not null)
                    return plan;
                if (read is null)
                    GetCommand.Encode(sink.BeginCommand(), arguments[keys.First]);
                else
                    read(session, sink, arguments[keys.First]);
                return plan;
            },
        };

    /// <summary>A command for collections. A refusal that Redis does not have discards a whole MULTI, as a key that is too long does.</summary>
    /// <param name="check">Returns such a refusal, or null. It must include <see cref="CollectionLevel.Check"/>.</param>
    public static RespCommand OnCollection(RespCommand command, CommandEncoder encode, Func<RespSession, RespArguments, string?> check) =>
        command with
        {
            TryPrepare = CollectionLevel.TryAwait,
            RefusalInMulti = check,
            Encode = (session, arguments, sink) => check(session, arguments) is { } error ? ReplyPlan.Fail(error) : encode(session, arguments, sink),
        };

    public static RespCommand OnNode(string name, int arity, CommandFlags flags, string group, string summary, LocalHandler handler) =>
        new(name, arity, flags, NoKeys, group, summary) { Handle = handler };

    /// <summary>A command with subcommands, to which HELP is added.</summary>
    public static RespCommand Container(string name, string group, string summary, IReadOnlyList<RespCommand> subcommands)
    {
        var all = new List<RespCommand>();
        var help = Subcommand($"{name}|help", 2, Always, "", "Prints this help.", (session, _) => WriteHelp(session, name, all));
        all.AddRange(subcommands.Append(help).Select(s => s with { Group = group }));
        return new(name, -2, CommandFlags.None, NoKeys, group, summary) { Subcommands = new CommandIndex(all) };
    }

    public static RespCommand Subcommand(string name, int arity, CommandFlags flags, string usage, string summary, LocalHandler handler) =>
        OnNode(name, arity, flags, "", summary, handler) with { Usage = usage };

    /// <summary>Like <see cref="OnCollection"/>, for one command of the state machine with several keys.</summary>
    public static RespCommand InOnePartition(RespCommand command, CommandEncoder encode)
    {
        return OnCollection(command, Encode, CollectionLevel.Check) with
        {
            RefusalInMulti = (s, a) => CollectionLevel.Check(s, a) ?? CheckKeys(s.KeysOf(s.MultiExec.QueuedDatabase ?? s.Database), a),
        };

        ReplyPlan Encode(RespSession session, RespArguments a, CommandSink sink) =>
            !sink.IsOnePartition && CheckKeys(session.Keys, a) is { } error ? ReplyPlan.Fail(error) : encode(session, a, sink);

        string? CheckKeys(IKeyRouter router, RespArguments a)
        {
            var keys = new RequestKeys(router);
            return command.TryAddKeys(a, ref keys) ? null : Replies.KeysApart;
        }
    }

    /// <summary>A command that reads its first key, and writes only if an option names a target.</summary>
    /// <param name="findTarget">Returns the index of the target; 0 if there is none.</param>
    public static RespCommand MayStore(RespCommand command, Func<RespArguments, int> findTarget) => command with
    {
        KeyUse = "RO access, OW update",
        FindKeys = a => findTarget(a) is var target and > 0 ? new(1, target, target - 1) : OneKey,
        ReadsBeforeWriting = true,
        WritesWhen = a => findTarget(a) > 0,
    };

    /// <summary>HELP of a command with subcommands: two lines for each, as in Redis.</summary>
    private static void WriteHelp(RespSession session, string name, List<RespCommand> subcommands)
    {
        session.Writer.Array(1 + (2 * subcommands.Count));
        session.Writer.Simple(Encoding.ASCII.GetBytes($"{name.ToUpperInvariant()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"));
        foreach (var command in subcommands)
        {
            session.Writer.Simple(Encoding.ASCII.GetBytes($"{command.Name[(name.Length + 1)..].ToUpperInvariant()} {command.Usage}".TrimEnd()));
            session.Writer.Simple(Encoding.ASCII.GetBytes("    " + command.Summary));
        }
    }
}
