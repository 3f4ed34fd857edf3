using Microsoft.Extensions.Caching.Memory;

namespace RaftKv.Caching;

/// <summary>Drops the copies that <c>HybridCache</c> keeps in the application's memory cache when their keys change. Thread-safe.</summary>
/// <remarks>
/// Invariant: a copy does not stay if its key changed after the start of its load: <c>LocalCopyTests</c>.
/// Invariant: each expected echo is a change that the watch will report. So a change of another instance that is taken for an echo only delays
/// the drop until the real echo: <c>LocalCopyTests</c>.
/// Invariant: a key takes memory here only while it is loaded or written: <c>LocalCopyTests</c>.
/// </remarks>
internal sealed class LocalCopies
{
    private const int FirstSweep = 1024;

    private readonly IMemoryCache _memory;
    private readonly AsyncLocal<Load?> _load;
    private readonly Lock _gate = new();

    // HybridCache does not report the end of a load. The garbage collector finds the states that no load or write uses any more.
    private readonly Dictionary<string, WeakReference<KeyState>> _states = [];

    // Number of own writes of each key that the watch has not reported yet.
    private readonly Dictionary<string, int> _echoes = [];
    private int _nextSweep = FirstSweep;
    private bool _isWatched;

    public LocalCopies(IMemoryCache memory) => (_memory, _load) = (memory, new(OnContextChanged));

    /// <summary>Number of keys that take memory here.</summary>
    public int Count
    {
        get
        {
            lock (_gate)
                return _states.Count + _echoes.Count;
        }
    }

    /// <summary>True if the object has a type of Microsoft's <c>HybridCache</c>.</summary>
    public static bool IsOfHybridCache(object? value) => value is not null && IsTypeOfHybridCache(value.GetType());

    public static bool IsTypeOfHybridCache(Type type) =>
        type.Namespace?.StartsWith("Microsoft.Extensions.Caching.Hybrid", StringComparison.Ordinal) == true;

    /// <summary>Begins a load in the caller's execution context. No async method may stand between <c>HybridCache</c> and this call.</summary>
    /// <remarks>
    /// <c>HybridCache</c> (1) reads the key, (2) may call the factory, (3) stores the copy, (4) writes the factory's value, all in one async
    /// method. A change that arrives before step 3 finds no copy to drop. So the load is checked whenever a thread leaves that method.
    /// </remarks>
    /// <param name="key">The key.</param>
    /// <param name="invalidations">The present <see cref="LocalTags.Invalidations"/>.</param>
    public Load BeginLoad(string key, long invalidations)
    {
        Load load;
        lock (_gate)
        {
            var state = StateOf(key);
            // The load may get the value from before an own write. The echo of that write must then drop the copy.
            if (state.Writes > 0)
                _echoes.Remove(key);
            load = new Load(key, state, state.Changes, invalidations);
        }

        return _load.Value = load;
    }

    /// <summary>Ends and returns the load whose factory has made the value that the caller writes. Returns null if there is none.</summary>
    public Load? EndLoad(string key)
    {
        if (_load.Value is not { HasEnded: false } load || load.Key != key)
            return null;
        load.HasEnded = true;
        return load;
    }

    /// <summary>Runs an own write, which keeps the copy that was stored for it.</summary>
    /// <param name="key">The key.</param>
    /// <param name="write">Changes the key once and returns true, or returns false.</param>
    public async Task WriteAsync(string key, Func<Task<bool>> write)
    {
        var copy = Find(key);
        KeyState state;
        bool expectsEcho, isCopyOfOther;
        lock (_gate)
        {
            state = StateOf(key);
            state.Changes++;
            // The order of concurrent writes is unknown, so their echoes drop the copy.
            expectsEcho = ++state.Writes == 1 && _isWatched;
            if (expectsEcho)
                _echoes[key] = _echoes.GetValueOrDefault(key) + 1;
            // Another load or write may have replaced the copy of this write.
            isCopyOfOther = state.LastCopy is not null && state.LastCopy == Find(key);
            state.LastCopy = copy;
        }

        var hasChanged = false;
        try
        {
            if (isCopyOfOther)
                Drop(key);
            hasChanged = await write().ConfigureAwait(false);
        }
        finally
        {
            lock (_gate)
                state.Writes--;
            // Takes the expected echo back. If a change has taken its place, that change drops the copy now.
            if (expectsEcho && !hasChanged)
                OnChanged(key);
        }
    }

    /// <summary>Drops the copy of a key that has changed, unless the change is the echo of an own write.</summary>
    public void OnChanged(string key)
    {
        lock (_gate)
        {
            if (_echoes.Remove(key, out var echoes))
            {
                if (echoes > 1)
                    _echoes[key] = echoes - 1;
                return;
            }

            if (_states.TryGetValue(key, out var weak) && weak.TryGetTarget(out var state))
                state.Changes++;
        }

        Drop(key);
    }

    /// <summary>Sets whether a watch reports all writes that begin from now on.</summary>
    public void SetWatched(bool isWatched)
    {
        lock (_gate)
        {
            _isWatched = isWatched;
            if (isWatched)
                _echoes.Clear();
        }
    }

    /// <summary>Drops the copy of a key. An entry of the application with the same key stays.</summary>
    public void Drop(string key)
    {
        if (Find(key) is not null)
            _memory.Remove(key);
    }

    /// <summary>Drops all copies, also those of running loads. Returns false if the memory cache cannot list its keys.</summary>
    public bool TryDropAll()
    {
        lock (_gate)
        {
            foreach (var weak in _states.Values)
            {
                if (weak.TryGetTarget(out var state))
                    state.Changes++;
            }
        }

        if (_memory is not MemoryCache memory)
            return false;
        // Without the list, the loop would also drop copies that are made while it runs.
        foreach (var key in memory.Keys.OfType<string>().ToList())
            Drop(key);
        return true;
    }

    private object? Find(string key) => _memory.TryGetValue(key, out var value) && IsOfHybridCache(value) ? value : null;

    /// <summary>Returns the state of a key. The caller holds the lock.</summary>
    private KeyState StateOf(string key)
    {
        if (_states.TryGetValue(key, out var known) && known.TryGetTarget(out var state))
            return state;
        if (_states.Count >= _nextSweep)
        {
            foreach (var (unused, _) in _states.Where(s => !s.Value.TryGetTarget(out _)))
                _states.Remove(unused);
            _nextSweep = Math.Max(FirstSweep, 2 * _states.Count);
        }

        state = new KeyState();
        _states[key] = new(state);
        return state;
    }

    private void OnContextChanged(AsyncLocalValueChangedArgs<Load?> change)
    {
        if (!change.ThreadContextChanged || change.PreviousValue is not { HasEnded: false } load)
            return;
        try
        {
            var copy = Find(load.Key);
            lock (_gate)
                load.State.LastCopy = copy;
            if (load.IsOutdated)
                Drop(load.Key);
        }
#pragma warning disable CA1031 // an exception here would end the process; a disposed memory cache throws one
        catch (Exception)
#pragma warning restore CA1031
        {
            load.HasEnded = true;
        }
    }

    /// <summary>A read of <c>HybridCache</c>, with the factory that may follow it.</summary>
    internal sealed class Load(string key, KeyState state, int changes, long invalidations)
    {
        public string Key => key;

        public KeyState State => state;

        /// <summary><see cref="LocalTags.Invalidations"/> at the start.</summary>
        public long Invalidations => invalidations;

        /// <summary>True if the key has changed since the start.</summary>
        public bool IsOutdated => state.Changes != changes;

        /// <summary>Revision that the read has found; 0 for a missing key. Null if the read has failed.</summary>
        public ulong? Revision { get; set; }

        public bool HasEnded { get; set; }
    }

    /// <summary>State that the loads and writes of one key share. Changed under the lock.</summary>
    internal sealed class KeyState
    {
        /// <summary>Number of changes of the key, including own writes that have begun.</summary>
        public int Changes { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

        /// <summary>Number of own writes under way.</summary>
        public int Writes { get; set; }

        /// <summary>The copy that a load or write has seen last.</summary>
        public object? LastCopy { get; set; }
    }
}
