using RaftKv.Consensus.Groups.Clock;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>The tickets of the tenant as a dictionary. It knows nothing of indexes, JSON or partitions.</summary>
internal sealed class TicketModel(Scheduler scheduler, Findings findings)
{
    private readonly List<Change> _ofAllKeys = [];
    private Dictionary<string, KeyModel> _keys = [];

    public long Now => scheduler.Now;

    /// <summary>Begins a change. One with an unknown outcome gets no end, and can take effect until <see cref="Settle"/>.</summary>
    public Change Begin(Change change)
    {
        foreach (var key in KeysOf(change))
            ModelOf(key).Begin(change, Now);
        if (change.IsOfAllKeys)
            _ofAllKeys.Add(change);
        return change;
    }

    public void End(Change change, bool isDone)
    {
        _ofAllKeys.Remove(change);
        foreach (var key in KeysOf(change))
        {
            if (!_keys[key].TryEnd(change, isDone, Now))
                findings.Add("lost update", $"{change} cannot have followed {Describe(key, Now)}");
        }
    }

    public List<Row> RowsOf(string key, long since) => ModelOf(key).RowsSince(since, Now);

    /// <summary>Returns the rows that each key can have had since a time.</summary>
    public IEnumerable<(string Key, List<Row> Rows)> RowsSince(long since) => _keys.Select(key => (key.Key, key.Value.RowsSince(since, Now)));

    public string Describe(string key, long since) =>
        $"{key} = {string.Join(" or ", RowsOf(key, since).Select(row => row.Ticket?.ToString() ?? "nothing"))}";

    /// <summary>Decides all open outcomes by the stored tickets. No call may run.</summary>
    public void Settle(Dictionary<string, Ticket> stored, long since) => _keys = stored.ToDictionary(
        record => record.Key,
        record => new KeyModel(record.Key, RowsOf(record.Key, since).Where(row => row.Ticket == record.Value).DefaultIfEmpty(new(record.Value))));

    /// <summary>Keys live longer by a stop of all nodes: see "Accuracy" in docs/inside/time.md.</summary>
    public void OnAllNodesStopped()
    {
        foreach (var expiry in RowsSince(Now).SelectMany(key => key.Rows).Select(row => row.Expiry).OfType<Expiry>().ToHashSet())
            expiry.Latest += ClockMemory.Tolerance * 1000;
    }

    private List<string> KeysOf(Change change) => [.. change.IsOfAllKeys ? change.Keys.Union(_keys.Keys) : change.Keys];

    private KeyModel ModelOf(string key)
    {
        if (_keys.TryGetValue(key, out var model))
            return model;
        model = _keys[key] = new KeyModel(key, [default]);
        _ofAllKeys.ForEach(change => model.Begin(change, Now));
        return model;
    }
}
