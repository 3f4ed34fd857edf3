using RaftKv.Redis.Execution;
using RaftKv.Redis.Scripts;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The rows of EVAL and SCRIPT in the command table.</summary>
internal static class ScriptRows
{
    private const CommandFlags Flags = CommandFlags.NoScript | CommandFlags.Stale;

    public static RespCommand[] Create() =>
    [
        Eval("eval", Flags, "RW access update", "Runs a Lua script atomically."),
        Eval("evalsha", Flags, "RW access update", "Runs a known Lua script atomically."),
        Eval("eval_ro", Flags | Read, "RO access", "Runs a Lua script that only reads."),
        Eval("evalsha_ro", Flags | Read, "RO access", "Runs a known Lua script that only reads."),
        Container("script", "scripting", "Manages the tenant's Lua scripts.",
        [
            Subcommand("script|exists", -3, CommandFlags.NoScript, "<sha1> ...", "Tells which scripts are known.", ScriptCommands.Exists) with
            {
                TryPrepare = static (s, a) => ScriptService.Of(s).TryFetch(s, a, 2, a.Count - 2),
            },
            OnAllNodes("script|flush", -2, CommandFlags.NoScript, "[ASYNC|SYNC]", "Forgets all scripts.", ScriptCommands.Flush) with
            {
                NeedsWriteAccess = true,
            },
            Subcommand("script|kill", 2, CommandFlags.NoScript, "", "Ends the long script that runs on this node.", ScriptCommands.Kill) with
            {
                NeedsWriteAccess = true,
                IsSlow = true,
            },
            OnAllNodes("script|load", 3, Flags, "<script>", "Keeps a script for EVALSHA.", ScriptCommands.Load) with
            {
                HasSource = true,
                TryPrepare = ScriptService.TryPrepare,
                IsSlow = true,
            },
        ]),
    ];

    private static RespCommand Eval(string name, CommandFlags flags, string keyUse, string summary) =>
        OnGroup(name, -3, flags, NoKeys, "scripting", summary, static (s, a, _) => ScriptService.Of(s).Plan(s, s.LastCommand!, a), keyUse) with
        {
            IsScript = true,
            HasSource = true,
            FindKeys = static a => KeyPositions.Counted(a, 2),
            TryPrepare = ScriptService.TryPrepare,
            IsSlowWhen = static (s, a) => ScriptService.Of(s).IsSlow(s, a),
            RefusalInMulti = static (s, _) => ScriptService.Of(s).DescribeRefusal(),
        };

    /// <summary>Outside of MULTI, the reply waits until the other nodes have repeated the command.</summary>
    private static RespCommand OnAllNodes(string name, int arity, CommandFlags flags, string usage, string summary, ScriptCommands.Shared run) =>
        Subcommand(name, arity, flags, usage, summary, (s, a) => run(s, a).Write(s.Writer)) with
        {
            AsksNodesWhen = static (s, _) => s.Server.Channels.Nodes.HasPeers,
            AskNodes = (session, a) =>
            {
                var (write, question) = run(session, a);
                return new ReplyPlan
                {
                    IsLocal = true,
                    Write = (RespSession s, RespOperation operation, in ReplyPlan _, ref ResultCursor _) =>
                    {
                        if (question is { HasEnded: false } && operation.WaitsFor(question))
                            return false;
                        write(s.Writer);
                        return true;
                    },
                };
            },
        };
}
