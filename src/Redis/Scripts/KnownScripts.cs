using RaftKv.Engine.Budgets;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Scripts;

/// <summary>
/// The scripts that a node knows: the sources from SCRIPT LOAD, and the compiled code of the scripts that have run here. Thread-safe.
/// </summary>
/// <remarks>
/// Each load and each flush has a time, which is later than all times that its node has seen. A script exists if its latest load is later than its
/// tenant's latest flush. So nodes can learn of these changes in any order, and any number of times.
/// Clients with a read-only token add scripts to a scope and to caches of their own. They also find the scripts of their tenant's writers.
/// Invariant: a reader's script displaces only readers' scripts (ReaderTests).
/// Invariant: only a loaded script displaces a loaded script (LoadedScriptTests).
/// Invariant: a node that knows of a flush accepts no script that was loaded before it (LoadedScriptTests).
/// </remarks>
internal sealed class KnownScripts
{
    /// <summary>Ends the scope of a tenant's readers. A tenant's own scope ends with its id.</summary>
    private const string ReadersSuffix = ":r";

    private readonly Lock _gate = new();
    private readonly ScriptCache _loaded, _compiled, _loadedByReaders, _compiledForReaders;

    // Time of the latest flush, by the scope of its tenant.
    private readonly Dictionary<string, long> _flushedAt = [];
    private long _latestTime;

    public KnownScripts(RequestMemory memory)
    {
        _loaded = new(memory);
        _compiled = new(memory, _loaded);
        _loadedByReaders = new(memory, _loaded, _compiled);
        _compiledForReaders = new(memory, _loaded, _compiled, _loadedByReaders);
    }

    /// <summary>Returns the scope to which a client adds its scripts.</summary>
    public static string ScopeOf(RespSession session) => session.IsReader ? session.ChannelScope + ReadersSuffix : session.ChannelScope;

    public ScriptCache CompiledOf(string scope) => IsOfReaders(scope) ? _compiledForReaders : _compiled;

    /// <summary>Returns the compiled code of a script, or else its source. Null if the script is unknown.</summary>
    public ScriptCache.Entry? Find(string scope, string sha)
    {
        // Both searches count as a use.
        var loaded = FindLoaded(scope, sha);
        return CompiledOf(scope).Find(scope, sha) ?? _compiled.Find(TenantOf(scope), sha) ?? loaded;
    }

    /// <summary>Returns the latest load of a script, or the latest flush for an empty SHA-1. Null if there is none.</summary>
    public ScriptChange? FindChange(string scope, string sha)
    {
        if (sha.Length > 0)
            return FindLoaded(scope, sha) is { } entry ? new(scope, sha, entry.LoadedAt, entry.Source) : null;
        lock (_gate)
            return _flushedAt.TryGetValue(TenantOf(scope), out var time) ? new(TenantOf(scope), sha, time) : null;
    }

    /// <summary>True for the load of a script that this node lacks and would accept.</summary>
    public bool IsMissing(ScriptChange change)
    {
        lock (_gate)
        {
            return !change.IsFlush && change.Time > _flushedAt.GetValueOrDefault(TenantOf(change.Scope))
                && !LoadedOf(change.Scope).Contains(change.Scope, change.Sha);
        }
    }

    /// <summary>Returns the changes behind a given one, without their sources. They are ordered by scope and SHA-1, so a flush is first.</summary>
    public IEnumerable<ScriptChange> ListAfter(ScriptChange last, int count)
    {
        string[] scopes;
        lock (_gate)
            scopes = [.. _flushedAt.Keys.Union(_loaded.ListScopes()).Union(_loadedByReaders.ListScopes())];
        return scopes.Where(scope => string.CompareOrdinal(scope, last.Scope) >= 0).Order(StringComparer.Ordinal).SelectMany(ListTenant).Take(count);

        IEnumerable<ScriptChange> ListTenant(string scope)
        {
            var loads = LoadedOf(scope).List(scope).Where(entry => scope != last.Scope || string.CompareOrdinal(entry.Sha, last.Sha) > 0)
                .OrderBy(static entry => entry.Sha, StringComparer.Ordinal).Take(count)
                .Select(entry => new ScriptChange(scope, entry.Sha, entry.LoadedAt));
            return scope != last.Scope && !IsOfReaders(scope) && FindChange(scope, "") is { } flush ? loads.Prepend(flush) : loads;
        }
    }

    /// <summary>Applies a new change. Returns it with its time, which is raised if this node has seen that time or a later one.</summary>
    public ScriptChange ApplyNew(ScriptChange change)
    {
        lock (_gate)
        {
            change = change with { Time = Math.Max(change.Time, _latestTime + 1) };
            Apply(change);
            return change;
        }
    }

    /// <summary>Applies a change of any node, unless a later flush is known.</summary>
    /// <param name="canDisplace">False to add a script only if there is room for it.</param>
    public void Apply(ScriptChange change, bool canDisplace = true)
    {
        var (scope, sha, time, source) = change;
        lock (_gate)
        {
            _latestTime = Math.Max(_latestTime, time);
            if (time <= _flushedAt.GetValueOrDefault(TenantOf(scope)))
                return;
            if (change.IsFlush)
            {
                _flushedAt[TenantOf(scope)] = time;
                Flush(scope, time);
                Flush(OtherScopeOf(scope), time);
                return;
            }

            var (entry, loaded) = (new ScriptCache.Entry(sha, null, source, time), LoadedOf(scope));
            if (loaded.Find(scope, sha) is { } known ? known.LoadedAt < time : canDisplace || loaded.HasRoom(scope, entry))
                loaded.Add(scope, entry);
            _compiled.Trim();
            _loadedByReaders.Trim();
            _compiledForReaders.Trim();
        }
    }

    /// <summary>Returns the number and the memory of a tenant's scripts.</summary>
    public (int Count, long Bytes) Measure(string scope)
    {
        var readers = OtherScopeOf(scope);
        ScriptCache.Entry[] all =
            [.. _loaded.List(scope), .. _compiled.List(scope), .. _loadedByReaders.List(readers), .. _compiledForReaders.List(readers)];
        return (all.DistinctBy(static entry => entry.Sha).Count(), all.Sum(static entry => entry.Bytes));
    }

    private static bool IsOfReaders(string scope) => scope.EndsWith(ReadersSuffix, StringComparison.Ordinal);

    private static string TenantOf(string scope) => IsOfReaders(scope) ? scope[..^ReadersSuffix.Length] : scope;

    private static string OtherScopeOf(string scope) => IsOfReaders(scope) ? TenantOf(scope) : scope + ReadersSuffix;

    private ScriptCache LoadedOf(string scope) => IsOfReaders(scope) ? _loadedByReaders : _loaded;

    private ScriptCache.Entry? FindLoaded(string scope, string sha) => LoadedOf(scope).Find(scope, sha) ?? _loaded.Find(TenantOf(scope), sha);

    private void Flush(string scope, long time)
    {
        var loaded = LoadedOf(scope);
        var later = Array.FindAll(loaded.List(scope), entry => entry.LoadedAt > time);
        loaded.Clear(scope);
        CompiledOf(scope).Clear(scope);
        foreach (var entry in later)
            loaded.Add(scope, entry);
    }
}
