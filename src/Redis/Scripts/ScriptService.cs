using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using RaftKv.Redis.Scripts.Interpreter;

namespace RaftKv.Redis.Scripts;

/// <summary>Turns the commands of clients into <see cref="ScriptJob"/>s, and keeps the scripts. See docs/inside/scripts.md. Thread-safe.</summary>
internal sealed class ScriptService(ServerContext server, CommandIndex commands) : IScripts
{
    private const int ShaLength = 40;

    /// <summary>A thread that serves sockets hashes no longer source.</summary>
    private const int ShortSourceBytes = 16 << 10;

    /// <summary>Number of SET and GET in a row that run like scripts. Further ones wait for the replies, and take their own, faster way.</summary>
    private const int MaxFollowers = 64;

    private const byte LoadAction = 1, FlushAction = 2;

    private static readonly int Level = FeatureLevel.Of(CommandKind.Expected);

    private readonly ScriptCache _cache = new(server.Memory);

    public ServerContext Server => server;

    public CommandIndex Commands => commands;

    public ScriptCompiler Compiler => field ?? Interlocked.CompareExchange(ref field, new(server, _cache), null) ?? field;

    public ScriptLanes Lanes { get; } = new();

    public ClientContext Requests => field ??= new(ClientClock.Of(server.Executor));

    public static ScriptService Of(RespSession session) => (ScriptService)session.Server.Scripts!;

    /// <summary>See <see cref="RespCommand.TryPrepare"/>: waits for the feature level if it can come by itself, and for the compiler.</summary>
    public static bool TryPrepare(RespSession session, RespArguments a)
    {
        if (session.Server.Executor.FeatureLevel < Level)
            return session.Server.Level is not { } gate || gate.IsBlocked(Level) || !TryPause(session, gate);
        if (!session.Server.AllowsScripts || session.MultiExec.IsOpen)
            return true;
        var (service, isLoad) = (Of(session), !session.LastCommand!.IsScript);
        return (isLoad && session.Prepared is null && session.DescribeQuotaRefusal() is not null)
            || service.Compiler.TryPrepare(session, isLoad ? a[2] : HasSha(a[0]) ? service.Find(session, a[1])?.Source : a[1]);
    }

    public bool TryPrepareExec(RespSession session)
    {
        if (DescribeRefusal() is not null)
            return true;
        var sources = new List<byte[]>();
        for (var i = 0; i < session.MultiExec.Count && session.Prepared is null; i++)
        {
            var arguments = session.MultiExec.GetQueued(i, out var command);
            if (!command.HasSource)
                continue;
            if ((HasSha(arguments[0]) ? Find(session, arguments[1])?.Source : arguments[command.IsScript ? 1 : 2].ToArray()) is { } source)
                sources.Add(source);
        }

        return Compiler.TryPrepareAll(session, [.. sources.Distinct()]);
    }

    /// <summary>Returns why this node runs no scripts, or null.</summary>
    public string? DescribeRefusal() =>
        !server.AllowsScripts ? "ERR scripts are turned off on this node"
        : server.Executor.FeatureLevel >= Level ? null
        : server.Level is { } gate && !gate.IsBlocked(Level)
            ? $"CLUSTERDOWN scripts need feature level {Level}, which the cluster does not have yet: {gate.DescribeObstacle(Level)}"
            : $"ERR scripts need feature level {Level}, and the cluster has level {server.Executor.FeatureLevel}: finish the upgrade of all nodes";

    public bool CanFollow(RespSession session, RespCommand command) => ScriptClient.Of(session) is { ShouldChangeLane: false } client
        && (command.IsScript || (command.Name is "set" or "get" && client.Followers < MaxFollowers));

    /// <summary>True if EVAL or EVALSHA may have to compile its script.</summary>
    public bool IsSlow(RespSession session, RespArguments a) => a.Count > 1 && (HasSha(a[0])
        ? Find(session, a[1]) is { Script: null }
        : a[1].Length > ShortSourceBytes || _cache.Find(session.ChannelScope, CompiledScript.ShaOf(a[1]))?.Script is null);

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

    public ScriptCache.Entry? Find(RespSession session, ReadOnlySpan<byte> sha)
    {
        Span<char> text = stackalloc char[ShaLength];
        Ascii.ToLower(sha, text, out var length);
        return sha.Length == ShaLength && length == ShaLength ? _cache.Find(session.ChannelScope, new string(text)) : null;
    }

    /// <summary>Sends a script to the other nodes, because a client's next connection may reach one of them.</summary>
    public NodeQuestion? Share(RespSession session, ReadOnlySpan<byte> source) => Ask(session, LoadAction, source);

    /// <summary>Removes a tenant's scripts from all nodes.</summary>
    public NodeQuestion? Flush(RespSession session)
    {
        _cache.Clear(session.ChannelScope);
        return server.Executor.FeatureLevel >= Level ? Ask(session, FlushAction, []) : null;
    }

    public (int Count, long Bytes) MeasureCache(RespSession session) => _cache.Measure(session.ChannelScope);

    public byte[] Answer(ReadOnlySpan<byte> question)
    {
        var reader = new ByteReader(question[1..]);
        if (!server.AllowsScripts || !reader.TryReadByte(out var action) || !reader.TryReadBytes(out var scope))
            return [];
        if (action == LoadAction)
            _cache.Add(Encoding.ASCII.GetString(scope), new(CompiledScript.ShaOf(reader.Rest), null, reader.Rest.ToArray()));
        else if (action == FlushAction)
            _cache.Clear(Encoding.ASCII.GetString(scope));
        return [];
    }

    private static bool TryPause(RespSession session, LevelGate gate) =>
        session.TryPauseForLevel(gate, () => gate.Current >= Level || gate.IsBlocked(Level));

    private static bool HasSha(ReadOnlySpan<byte> name) => name is [_, _, _, _, (byte)'s' or (byte)'S', ..];

    private NodeQuestion? Ask(RespSession session, byte action, ReadOnlySpan<byte> source)
    {
        using var question = new PooledBuffer();
        question.Write([IScripts.Mark, action]);
        question.WriteBytes(Encoding.ASCII.GetBytes(session.ChannelScope));
        question.Write(source);
        return server.Channels.Nodes.AskAll(question.Span.ToArray(), TimeSpan.Zero);
    }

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
