using RaftKv.Engine.Budgets;

namespace RaftKv.Redis.Scripts;

/// <summary>
/// The scripts that a node knows: the sources from SCRIPT LOAD, and the compiled code of the scripts that have run here. Thread-safe.
/// </summary>
/// <remarks>
/// Each load and each flush has a time, which is later than all times that its node has seen. A script exists if its latest load is later than its
/// tenant's latest flush. So nodes can learn of these changes in any order, and any number of times.
/// Invariant: only a loaded script displaces a loaded script (LoadedScriptTests).
/// Invariant: a node that knows of a flush accepts no script that was loaded before it (LoadedScriptTests).
/// </remarks>
internal sealed class KnownScripts
{
    private readonly Lock _gate = new();
    private readonly ScriptCache _loaded;

    // Time of the latest flush, by the scope of its tenant.
    private readonly Dictionary<string, long> _flushedAt = [];
    private long _latestTime;

    public KnownScripts(RequestMemory memory)
    {
        _loaded = new(memory);
        Compiled = new(memory, preferred: _loaded);
    }

    public ScriptCache Compiled { get; }

    /// <summary>Returns the compiled code of a script, or else its source. Null if the script is unknown.</summary>
    public ScriptCache.Entry? Find(string scope, string sha)
    {
        // Both searches count as a use.
        var loaded = _loaded.Find(scope, sha);
        return Compiled.Find(scope, sha) ?? loaded;
    }

    /// <summary>Returns the latest load of a script, or the latest flush for an empty SHA-1. Null if there is none.</summary>
    public ScriptChange? FindChange(string scope, string sha)
    {
        if (sha.Length > 0)
            return _loaded.Find(scope, sha) is { } entry ? new(scope, sha, entry.LoadedAt, entry.Source) : null;
        lock (_gate)
            return _flushedAt.TryGetValue(scope, out var time) ? new(scope, sha, time) : null;
    }

    /// <summary>True for the load of a script that this node lacks and would accept.</summary>
    public bool IsMissing(ScriptChange change)
    {
        lock (_gate)
            return !change.IsFlush && change.Time > _flushedAt.GetValueOrDefault(change.Scope) && !_loaded.Contains(change.Scope, change.Sha);
    }

    /// <summary>Returns the changes behind a given one, without their sources. They are ordered by scope and SHA-1, so a flush is first.</summary>
    public IEnumerable<ScriptChange> ListAfter(ScriptChange last, int count)
    {
        string[] scopes;
        lock (_gate)
            scopes = [.. _flushedAt.Keys.Union(_loaded.ListScopes()).Where(scope => string.CompareOrdinal(scope, last.Scope) >= 0)];
        return scopes.Order(StringComparer.Ordinal).SelectMany(ListTenant).Take(count);

        IEnumerable<ScriptChange> ListTenant(string scope)
        {
            var loads = _loaded.List(scope).Where(entry => scope != last.Scope || string.CompareOrdinal(entry.Sha, last.Sha) > 0)
                .OrderBy(static entry => entry.Sha, StringComparer.Ordinal).Take(count)
                .Select(entry => new ScriptChange(scope, entry.Sha, entry.LoadedAt));
            return scope != last.Scope && FindChange(scope, "") is { } flush ? loads.Prepend(flush) : loads;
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
            if (time <= _flushedAt.GetValueOrDefault(scope))
                return;
            if (change.IsFlush)
            {
                Flush(scope, time);
                return;
            }

            var entry = new ScriptCache.Entry(sha, null, source, time);
            if (_loaded.Find(scope, sha) is { } known ? known.LoadedAt < time : canDisplace || _loaded.HasRoom(scope, entry))
                _loaded.Add(scope, entry);
            Compiled.Trim();
        }
    }

    /// <summary>Returns the number and the memory of a tenant's scripts.</summary>
    public (int Count, long Bytes) Measure(string scope)
    {
        var (count, bytes) = _loaded.Measure(scope);
        return (count + Compiled.List(scope).Count(entry => !_loaded.Contains(scope, entry.Sha)), bytes + Compiled.Measure(scope).Bytes);
    }

    private void Flush(string scope, long time)
    {
        _flushedAt[scope] = time;
        var later = Array.FindAll(_loaded.List(scope), entry => entry.LoadedAt > time);
        _loaded.Clear(scope);
        Compiled.Clear(scope);
        foreach (var entry in later)
            _loaded.Add(scope, entry);
    }
}
