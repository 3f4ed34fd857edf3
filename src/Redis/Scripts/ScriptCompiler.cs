using RaftKv.Redis.Execution;
using RaftKv.Redis.Scripts.Interpreter;

namespace RaftKv.Redis.Scripts;

/// <summary>
/// Compiles scripts into the cache. A long source can take a second, and the slow commands of all tenants share one thread. So a long source
/// gets a thread of its own while its connection pauses, and a tenant has at most one such thread. Thread-safe.
/// </summary>
internal sealed class ScriptCompiler(ServerContext server, ScriptCache cache)
{
    private const int ShortSourceBytes = 8 << 10;

    private readonly Lock _gate = new();
    private readonly Dictionary<string, Task> _running = [];

    /// <summary>False if the connection must pause before <see cref="Load"/>, and then ask again.</summary>
    public bool TryPrepare(RespSession session, ReadOnlySpan<byte> source)
    {
        if (source.Length is <= ShortSourceBytes or > CompiledScript.MaxSourceBytes)
            return true;
        var (client, sha) = (ScriptClient.Of(session), CompiledScript.ShaOf(source));
        if (client.Compilation?.Sha == sha || cache.Find(session.ChannelScope, sha)?.Script is not null)
            return true;
        lock (_gate)
        {
            if (!_running.TryGetValue(session.ChannelScope, out var task))
                _running.Add(session.ChannelScope, task = StartAsync(session.Tenant, session.ChannelScope, client, sha, source.ToArray()));
            session.PauseUntil(task);
        }

        return false;
    }

    /// <summary>Returns a script from the cache, or compiles and adds it. Returns null after an error.</summary>
    /// <param name="compiledBytes">The memory of the script if it was compiled for this command, or of the compiler if it failed.</param>
    public CompiledScript? Load(RespSession session, ReadOnlySpan<byte> source, out string? error, out long compiledBytes)
    {
        var (client, sha) = (ScriptClient.Of(session), source.Length <= CompiledScript.MaxSourceBytes ? CompiledScript.ShaOf(source) : "");
        var prepared = client.Compilation?.Sha == sha ? client.Compilation : null;
        (client.Compilation, error) = (null, prepared?.Error);
        if (prepared is not null)
            session.CountOperations((int)prepared.Time.TotalMilliseconds);
        var known = error is null ? cache.Find(session.ChannelScope, sha)?.Script : null;
        var script = known ?? (error is null ? Compile(session.Tenant, session.ChannelScope, source, out error) : null);
        compiledBytes = known is not null && prepared is null ? 0 : script?.Size ?? CompiledScript.CompileBytes(source.Length);
        return script;
    }

    private Task StartAsync(string tenant, string scope, ScriptClient client, string sha, byte[] source) => Task.Factory.StartNew(() =>
    {
        var began = server.Clock.GetTimestamp();
        string? error = null;
        try
        {
            Compile(tenant, scope, source, out error);
        }
        catch (OutOfMemoryException)
        {
            error = ScriptMemory.Refusal;
        }
        finally
        {
            lock (_gate)
                _running.Remove(scope);
            client.Compilation = new(sha, error, server.Clock.GetElapsedTime(began));
        }
    }, CancellationToken.None, TaskCreationOptions.LongRunning | TaskCreationOptions.RunContinuationsAsynchronously, TaskScheduler.Default);

    private CompiledScript? Compile(string tenant, string scope, ReadOnlySpan<byte> source, out string? error)
    {
        using var memory = new ScriptMemory(server.Memory, tenant);
        error = ScriptMemory.Refusal;
        if (!memory.TryAdd(CompiledScript.CompileBytes(source.Length)) || CompiledScript.Compile(source, out error) is not { } script)
            return null;
        cache.Add(scope, new(script.Sha, script));
        return script;
    }

    /// <summary>The outcome for a long source. The script itself is in the cache, where its memory counts.</summary>
    internal sealed record Outcome(string Sha, string? Error, TimeSpan Time);
}
