using RaftKv.Engine;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Scripts.Interpreter;

namespace RaftKv.Redis.Scripts;

/// <summary>
/// Compiles scripts into the cache. A long source can take a second, and the slow commands of all tenants share one thread. So a command with
/// long sources gets a thread of its own while its connection pauses, and a tenant has at most one such thread, and one for its readers.
/// Thread-safe.
/// </summary>
internal sealed class ScriptCompiler(ServerContext server, KnownScripts scripts)
{
    /// <summary>Memory of the scripts that one EXEC may compile. A compiled script can be thirty times as large as its source.</summary>
    public const long MaxExecBytes = 16 << 20;

    private const int ShortSourceBytes = 8 << 10;

    private readonly Lock _gate = new();
    private readonly Dictionary<string, Task> _running = [];

    public ScriptGarbage Garbage { get; set; } = ScriptGarbage.Current;

    /// <summary>False if the connection must pause before <see cref="Load"/>, and then ask again.</summary>
    public bool TryPrepare(RespSession session, ReadOnlySpan<byte> source) =>
        (session.Prepared is null && (source.Length <= ShortSourceBytes || !IsNew(session, source))) || TryPrepareAll(session, [source.ToArray()]);

    /// <summary>Like <see cref="TryPrepare"/>, for all sources of a command.</summary>
    public bool TryPrepareAll(RespSession session, List<byte[]> sources)
    {
        if (session.Prepared is Compilation begun)
        {
            session.PauseUntil(begun.Work);
            if (!begun.Work.IsCompleted)
                return false;
            session.CountOperations((int)begun.UnchargedTime.TotalMilliseconds);
            begun.UnchargedTime = default;
            return true;
        }

        if (sources.Sum(static source => source.Length) <= ShortSourceBytes || !sources.Exists(source => IsNew(session, source)))
            return true;
        var (tenant, scope) = (session.Tenant, KnownScripts.ScopeOf(session));
        lock (_gate)
        {
            if (!_running.TryGetValue(scope, out var task))
            {
                var compilation = new Compilation(server, tenant);
                session.Prepared = compilation;
                task = compilation.Work = FullHeap.RunOnThread(
                    () => CompileAll(tenant, scope, sources, compilation), TaskCreationOptions.RunContinuationsAsynchronously);
                _running.Add(scope, task);
            }

            session.PauseUntil(task);
        }

        return false;
    }

    /// <summary>Returns a prepared or cached script, or compiles and adds it. Returns null after an error.</summary>
    /// <param name="compiledBytes">The memory of the script if it was compiled for this command, or of the compiler if it failed.</param>
    public CompiledScript? Load(RespSession session, ReadOnlySpan<byte> source, out string? error, out long compiledBytes)
    {
        var (sha, prepared, scope) = (ShaOf(source), session.Prepared as Compilation, KnownScripts.ScopeOf(session));
        (var script, error, compiledBytes) = prepared?.Outcomes.GetValueOrDefault(sha, new(null, prepared.Refusal, 0))
            ?? FindOrCompile(session.Tenant, scope, sha, source);
        if (prepared is not null && script is not null)
        {
            // A repeated script counts once. An EVALSHA may follow, and the cache may have dropped the script.
            prepared.Outcomes[sha] = new(script, null, 0);
            scripts.CompiledOf(scope).Add(scope, script, source);
        }

        return script;
    }

    /// <summary>True if <see cref="Load"/> would compile a source.</summary>
    public bool IsNew(RespSession session, ReadOnlySpan<byte> source) => source.Length <= CompiledScript.MaxSourceBytes
        && KnownScripts.ScopeOf(session) is var scope && scripts.CompiledOf(scope).Find(scope, ShaOf(source))?.Script is null;

    private static string ShaOf(ReadOnlySpan<byte> source) => source.Length <= CompiledScript.MaxSourceBytes ? CompiledScript.ShaOf(source) : "";

    private void CompileAll(string tenant, string scope, List<byte[]> sources, Compilation compilation)
    {
        var (began, deadline, bytes) = (server.Clock.GetTimestamp(), server.Executor.Now + server.RequestTimeoutNanoseconds, 0L);
        try
        {
            foreach (var source in sources.TakeWhile(_ => server.Executor.Now < deadline))
            {
                var sha = ShaOf(source);
                if (compilation.Outcomes.ContainsKey(sha))
                    continue;
                var outcome = FindOrCompile(tenant, scope, sha, source, hasOwnThread: true);
                if (bytes > MaxExecBytes || !compilation.Memory.TryAdd(outcome.Script?.Size ?? 2L * outcome.Error!.Length))
                {
                    compilation.Refusal = ScriptMemory.Refusal;
                    return;
                }

                compilation.Outcomes.Add(sha, outcome);
                bytes += outcome.Bytes;
            }
        }
        catch (OutOfMemoryException)
        {
            compilation.Refusal = ScriptMemory.Refusal;
        }
        finally
        {
            lock (_gate)
                _running.Remove(scope);
            compilation.UnchargedTime = server.Clock.GetElapsedTime(began);
        }
    }

    private Outcome FindOrCompile(string tenant, string scope, string sha, ReadOnlySpan<byte> source, bool hasOwnThread = false)
    {
        var cache = scripts.CompiledOf(scope);
        if (cache.Find(scope, sha)?.Script is { } known)
            return new(known, null, 0);
        using var memory = new ScriptMemory(server.Memory, tenant);
        var bytes = CompiledScript.CompileBytes(source.Length);
        if (!memory.TryAdd(bytes))
            return new(null, ScriptMemory.Refusal, bytes);
        var script = CompiledScript.Compile(source, out var error);
        if (hasOwnThread)
            Garbage.CollectIfShortAsync(bytes).GetAwaiter().GetResult();
        if (script is null)
            return new(null, error, bytes);
        cache.Add(scope, script, source);
        return new(script, null, script.Size);
    }

    private readonly record struct Outcome(CompiledScript? Script, string? Error, long Bytes);

    /// <summary>The scripts of one command. The compiler's thread owns them until <see cref="Work"/> ends.</summary>
    private sealed class Compilation(ServerContext server, string tenant) : IDisposable
    {
        public Task Work { get; set; } = Task.CompletedTask;

        public ScriptMemory Memory { get; } = new(server.Memory, tenant);

        public Dictionary<string, Outcome> Outcomes { get; } = [];

        /// <summary>The error of each source without an outcome.</summary>
        public string Refusal { get; set; } = ScriptAttempt.TimedOut;

        public TimeSpan UnchargedTime { get; set; }

        public void Dispose()
        {
            if (Work.IsCompleted)
                Memory.Dispose();
            else
                _ = Work.ContinueWith(_ => Memory.Dispose(), TaskScheduler.Default);
        }
    }
}
