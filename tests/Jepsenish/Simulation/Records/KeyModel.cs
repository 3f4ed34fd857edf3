namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>The rows that one key can have. Overlapping changes take effect in any order; without them the key has one row.</summary>
internal sealed class KeyModel(string key, IEnumerable<Row> rows)
{
    // A state has a bit for each running change, which is set if the change has taken effect.
    private readonly List<Change?> _running = [];
    private readonly List<(Row Row, ulong Applied)> _states = [.. rows.Select(row => (row, 0ul))];
    private readonly List<(Row Row, long Until)> _past = [];

    public void Begin(Change change, long now)
    {
        Expire(now);
        if (!_running.Contains(null))
            _running.Add(null);
        _running[_running.IndexOf(null)] = change;
        Explore(now);
    }

    /// <summary>Returns false if no order of the changes explains this outcome.</summary>
    public bool TryEnd(Change change, bool isDone, long now)
    {
        Expire(now);
        var slot = _running.IndexOf(change);
        var bit = 1ul << slot;
        var kept = _states.FindAll(state => (state.Applied & bit) != 0 == isDone);
        var next = (kept is [] ? _states : kept).Select(state => (state.Row, state.Applied & ~bit)).Distinct().ToList();
        _past.AddRange(_states.Select(state => (state.Row, now)).Distinct());
        _running[slot] = null;
        _states.Clear();
        _states.AddRange(next);
        return kept is not [];
    }

    /// <summary>Returns each row that the key can have had since a time.</summary>
    public List<Row> RowsSince(long since, long now)
    {
        Expire(now);
        List<Row> found = [];
        foreach (var (row, _) in _states)
            AddOnce(found, row);
        foreach (var (row, until) in _past)
        {
            if (until > since)
                AddOnce(found, row);
        }

        return found;
    }

    private static void AddOnce<T>(List<T> items, T item)
    {
        if (!items.Contains(item))
            items.Add(item);
    }

    private void Expire(long now)
    {
        if (!_states.Exists(state => state.Row.Expiry?.Earliest <= now))
            return;
        Explore(now);
        foreach (var state in _states.FindAll(state => state.Row.Expiry?.Latest < now))
        {
            AddOnce(_past, (state.Row, state.Row.Expiry!.Latest));
            _states.Remove(state);
        }
    }

    /// <summary>Adds all states to which expiry and the running changes can lead.</summary>
    private void Explore(long now)
    {
        for (var i = 0; i < _states.Count; i++)
        {
            var (row, applied) = _states[i];
            if (row.Expiry?.Earliest <= now)
                AddOnce(_states, (default, applied));
            for (var slot = 0; slot < _running.Count; slot++)
            {
                if (_running[slot] is not { } change || (!change.Repeats && (applied & (1ul << slot)) != 0))
                    continue;
                foreach (var next in change.Apply(key, row))
                    AddOnce(_states, (next, applied | (1ul << slot)));
            }
        }
    }
}
