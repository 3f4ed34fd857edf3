using System.Text;
using RaftKv.Engine.State;
using RaftKv.Hosting.Requests;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using RaftKv.Redis.Scripts.Interpreter;

namespace RaftKv.Redis.Scripts;

/// <summary>Turns the commands of clients into <see cref="ScriptJob"/>s, and keeps the scripts. See docs/inside/scripts.md. Thread-safe.</summary>
internal sealed class ScriptService : IScripts
{
    private const int ShaLength = 40;

    /// <summary>A thread that serves sockets hashes no longer source.</summary>
    private const int ShortSourceBytes = 16 << 10;

    /// <summary>Number of SET and GET in a row that run like scripts. Further ones wait for the replies, and take their own, faster way.</summary>
    private const int MaxFollowers = 64;

    private static readonly int Level = FeatureLevel.Of(CommandKind.Expected);

    public ScriptService(ServerContext server, CommandIndex commands)
    {
        (Server, Commands, Known) = (server, commands, new(server.Memory));
        (Compiler, Exchange) = (new(server, Known), new(server, Known));
    }

    public ServerContext Server { get; }

    public CommandIndex Commands { get; }

    public KnownScripts Known { get; }

    public ScriptCompiler Compiler { get; }

    public ScriptExchange Exchange { get; }

    public ScriptLanes Lanes { get; } = new();

    public ClientContext Requests => field ??= new(ClientClock.Of(Server.Executor));

    public static ScriptService Of(RespSession session) => (ScriptService)session.Server.Scripts!;

    /// <summary>See <see cref="RespCommand.TryPrepare"/>: waits for the feature level, for nodes with the script, and for the compiler.</summary>
    public static bool TryPrepare(RespSession session, RespArguments a)
    {
        if (session.Server.Executor.FeatureLevel < Level)
            return session.Server.Level is not { } gate || gate.IsBlocked(Level) || !TryPause(session, gate);
        var (service, isLoad) = (Of(session), !session.LastCommand!.IsScript);
        var known = HasSha(a[0]) ? service.Find(session, a[1]) : null;
        if (HasSha(a[0]) && known is null && !service.TryFetch(session, a, 1, 1))
            return false;
        if (!session.Server.AllowsScripts || session.MultiExec.IsOpen)
            return true;
        return (isLoad && session.Prepared is null && session.DescribeQuotaRefusal() is not null)
            || service.Compiler.TryPrepare(session, isLoad ? a[2] : HasSha(a[0]) ? known?.Source : a[1]);
    }

    /// <summary>Asks the other nodes, once for each command, for the unknown scripts among its arguments. False if the connection pauses.</summary>
    public bool TryFetch(RespSession session, RespArguments a, int first, int count)
    {
        if (session.HasAskedNodes || !Server.AllowsScripts || !Exchange.CanFetch)
            return true;
        var unknown = new HashSet<string>();
        for (var i = first; i < first + count; i++)
        {
            if (ReadSha(a[i]) is { } sha && Known.Find(KnownScripts.ScopeOf(session), sha) is null)
                unknown.Add(sha);
        }

        if (unknown.Count == 0)
            return true;
        session.CountOperation(ShaLength * unknown.Count);
        session.PauseForNodes(Exchange.FetchAsync(KnownScripts.ScopeOf(session), unknown));
        return false;
    }

    public bool TryPrepareExec(RespSession session)
    {
        if (DescribeRefusal() is not null)
            return true;
        var (sources, compiled) = (new List<byte[]>(), new List<string>());
        for (var i = 0; i < session.MultiExec.Count && session.Prepared is null; i++)
        {
            var arguments = session.MultiExec.GetQueued(i, out var command);
            if (!command.HasSource)
                continue;
            if ((HasSha(arguments[0]) ? Find(session, arguments[1])?.Source : arguments[command.IsScript ? 1 : 2].ToArray()) is { } source)
                sources.Add(source);
            else if (ReadSha(arguments[1]) is { } sha)
                compiled.Add(sha);
        }

        // The new scripts may displace the compiled code of a loaded one.
        if (sources.Count > 0)
            sources.AddRange(compiled.Select(sha => Known.FindChange(KnownScripts.ScopeOf(session), sha)?.Source).OfType<byte[]>());
        return Compiler.TryPrepareAll(session, [.. sources.Distinct()]);
    }

    /// <summary>Returns why this node runs no scripts, or null.</summary>
    public string? DescribeRefusal() =>
        !Server.AllowsScripts ? "ERR scripts are turned off on this node"
        : Server.Executor.FeatureLevel >= Level ? null
        : Server.Level is { } gate && !gate.IsBlocked(Level)
            ? $"CLUSTERDOWN scripts need feature level {Level}, which the cluster does not have yet: {gate.DescribeObstacle(Level)}"
            : $"ERR scripts need feature level {Level}, and the cluster has level {Server.Executor.FeatureLevel}: finish the upgrade of all nodes";

    public bool CanFollow(RespSession session, RespCommand command) => ScriptClient.Of(session) is { ShouldChangeLane: false } client
        && (command.IsScript || (command.Name is "set" or "get" && client.Followers < MaxFollowers));

    /// <summary>True if EVAL or EVALSHA may have to compile its script.</summary>
    public bool IsSlow(RespSession session, RespArguments a) => a.Count > 1 && (HasSha(a[0])
        ? Find(session, a[1]) is { Script: null }
        : a[1].Length > ShortSourceBytes || Compiler.IsNew(session, a[1]));

    public ReplyPlan Plan(RespSession session, RespCommand command, RespArguments arguments)
    {
        var client = ScriptClient.Of(session);
        client.Followers = command.IsScript ? 0 : client.Followers + 1;
        var step = ReadStep(session, command, arguments.ToArrays());
        return step.Error is { } error ? ReplyPlan.Fail(error) : new ScriptJob(session, [step], watched: null).FirstPlan;
    }

    public ReplyPlan PlanExec(RespSession session, List<(RespCommand Command, byte[][] Arguments)> queued, WatchedRevision[] watched)
    {
        var steps = new ScriptStep[queued.Count];
        var compiled = 0L;
        for (var i = 0; i < steps.Length; i++)
        {
            var step = steps[i] = ReadStep(session, queued[i].Command, queued[i].Arguments);
            var refusal = (compiled += step.CompiledBytes) > ScriptCompiler.MaxExecBytes
                ? $"EXECABORT the new scripts of the transaction need more than {ScriptCompiler.MaxExecBytes >> 20} MiB; nothing was changed"
                : step.Error is ScriptMemory.Refusal or ScriptAttempt.TimedOut ? step.Error : null;
            if (refusal is not null)
                return new ScriptJob(session, [new(step.Command, step.Arguments) { Error = refusal }], watched: null).FirstPlan;
        }

        return new ScriptJob(session, steps, watched).FirstPlan;
    }

    public ScriptCache.Entry? Find(RespSession session, ReadOnlySpan<byte> sha) =>
        ReadSha(sha) is { } text ? Known.Find(KnownScripts.ScopeOf(session), text) : null;

    /// <summary>Removes a tenant's scripts from all nodes.</summary>
    public NodeQuestion? Flush(RespSession session) => Exchange.Flush(session.ChannelScope, tellsPeers: Server.Executor.FeatureLevel >= Level);

    public (int Count, long Bytes) MeasureCache(RespSession session) => Known.Measure(session.ChannelScope);

    public byte[] Answer(ReadOnlySpan<byte> question) => Server.AllowsScripts ? Exchange.Answer(question) : [];

    /// <summary>Returns an argument in lower case; null if it cannot be a SHA-1.</summary>
    private static string? ReadSha(ReadOnlySpan<byte> sha)
    {
        Span<char> text = stackalloc char[ShaLength];
        Ascii.ToLower(sha, text, out var length);
        return sha.Length == ShaLength && length == ShaLength ? new string(text) : null;
    }

    private static bool TryPause(RespSession session, LevelGate gate) =>
        session.TryPauseForLevel(gate, () => gate.Current >= Level || gate.IsBlocked(Level));

    private static bool HasSha(ReadOnlySpan<byte> name) => name is [_, _, _, _, (byte)'s' or (byte)'S', ..];

    private ScriptStep ReadStep(RespSession session, RespCommand command, byte[][] a)
    {
        var (step, compiled) = (new ScriptStep(command, a), 0L);
        // In an EXEC it runs after the commit, but a later EVALSHA of the queue needs its script now.
        if (command is { HasSource: true, IsScript: false })
            Compiler.Load(session, a[2], out _, out compiled);
        if (!command.IsScript)
            return step with { CompiledBytes = compiled };
        var isNumber = RespNumbers.TryParse(a[2], out var keys);
        var error = DescribeRefusal() ?? (!isNumber ? Replies.NotAnInteger
            : keys > a.Length - 3 ? "ERR Number of keys can't be greater than number of args"
            : keys < 0 ? "ERR Number of keys can't be negative" : null);
        var script = error is not null ? null
            : !HasSha(a[0]) ? Compiler.Load(session, a[1], out error, out compiled)
            : Find(session, a[1]) is { } entry ? entry.Script ?? Compiler.Load(session, entry.Source, out error, out compiled) : null;
        if (script is null)
            return step with { Error = error ?? "NOSCRIPT No matching script. Please use EVAL.", CompiledBytes = compiled };
        if (command.Flags.HasFlag(CommandFlags.ReadOnly) && (script.Traits & (ScriptTraits.Shebang | ScriptTraits.NoWrites)) == ScriptTraits.Shebang)
            return step with { Error = "ERR Can not execute a script with write flag using *_ro command.", CompiledBytes = compiled };
        return step with { Script = script, KeyCount = (int)keys, CompiledBytes = compiled };
    }
}
