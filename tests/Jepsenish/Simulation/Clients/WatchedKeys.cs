using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>Writes to the watched keys of a group, the reports of their watch, and the comparison of both.</summary>
internal sealed class WatchedKeys(uint group)
{
    private readonly Dictionary<string, WatchedWrite> _writes = [];
    private readonly HashSet<(string Key, string Value)> _heard = [];

    // Last reported value of each key; missing if unknown.
    private readonly SortedDictionary<string, string?> _now = new(StringComparer.Ordinal);

    // For each key, the reported write that began last.
    private readonly Dictionary<string, WatchedWrite> _latest = [];

    // Writes that began earlier may not be reported.
    private long _since = long.MaxValue;

    /// <summary>
    /// True if the last write must have been reported. If the group has lost too many disks to serve requests at the end, acknowledged
    /// writes may be missing.
    /// </summary>
    public bool IsComplete { get; set; }

    /// <summary>Position of the watch.</summary>
    public string? Position { get; private set; }

    /// <summary>Keys with a known value.</summary>
    public IReadOnlyList<string> Keys => [.. _now.Keys];

    /// <summary>Records the start of a write.</summary>
    public WatchedWrite Begin(string value, string[] keys, bool isOneEntry, long position)
    {
        var write = new WatchedWrite(value, keys, isOneEntry, position);
        // A removal has no value by which it could be found.
        _writes.Add(value, write);
        return write;
    }

    /// <summary>
    /// Returns an acknowledged write that was not reported yet; null if there is none. Writes before the start of the watch or before a gap
    /// may never be reported.
    /// </summary>
    public WatchedWrite? FindUntold() =>
        _writes.Values.FirstOrDefault(w => w.Outcome == EventType.Ok
            && (Position is null || (w.Began > _since && !w.Keys.All(k => _heard.Contains((k, w.Value))))));

    /// <summary>True if a value equals the last reported one.</summary>
    public bool IsNow(string key, string? value) => !_now.TryGetValue(key, out var known) || known == value;

    /// <summary>Describes the last report of a key.</summary>
    public string Describe(string key) => _now.TryGetValue(key, out var known) ? known ?? "that it is gone" : "nothing";

    /// <summary>Handles reported changes.</summary>
    public void Hear(ChangeBatch batch, long position)
    {
        if (Position is null)
            _since = position;
        Position = batch.Position;
        foreach (var change in batch.Changes)
        {
            var value = change.Entry?.Text;
            // A removal of an absent key is not reported, so the key existed between two reported removals.
            if (value is null && _now.TryGetValue(change.Name, out var known) && known is null)
                throw new SimulationViolationException(
                    $"group {group}: the watcher was told twice that {change.Name} is gone, the second time as {change.Type}");
            _now[change.Name] = value;
            if (value is not null)
                Hear(batch, change.Name, value);
        }
    }

    /// <summary>Handles a gap.</summary>
    public void Miss(string firstAvailable, long position)
    {
        (Position, _since) = (firstAvailable, position);
        _now.Clear();
    }

    /// <summary>Checks at the end that every acknowledged write was reported and no refused one.</summary>
    public void Check()
    {
        foreach (var write in _writes.Values)
        {
            foreach (var key in write.Keys)
            {
                if (IsComplete && write.Outcome == EventType.Ok && write.Began > _since && !_heard.Contains((key, write.Value)))
                    throw new SimulationViolationException($"group {group}: {write} was acknowledged, and the watcher was never told of {key}");
                if (write.Outcome == EventType.Fail && _heard.Contains((key, write.Value)))
                    throw new SimulationViolationException($"group {group}: {write} was refused, and the watcher was told of {key}");
            }
        }
    }

    private void Hear(ChangeBatch batch, string key, string value)
    {
        if (!_heard.Add((key, value)))
            throw new SimulationViolationException($"group {group}: the watcher was told twice of {key} = {value}");
        if (!_writes.TryGetValue(value, out var write) || !write.Keys.Contains(key))
            throw new SimulationViolationException($"group {group}: the watcher was told of {key} = {value}, which nobody wrote");
        if (write.IsOneEntry && write.Keys.Any(k => !batch.Changes.Any(c => c.Name == k && c.Entry?.Text == value)))
            throw new SimulationViolationException($"group {group}: the watcher was told of a part of {write} alone");
        if (_latest.TryGetValue(key, out var latest) && write.Ended < latest.Began)
            throw new SimulationViolationException($"group {group}: the watcher was told of {write} after {latest}, which began when that had ended");
        if (latest is null || write.Began > latest.Began)
            _latest[key] = write;
    }
}

/// <summary>A write of one or two keys.</summary>
internal sealed class WatchedWrite(string value, string[] keys, bool isOneEntry, long began)
{
    public string Value => value;

    public string[] Keys => keys;

    /// <summary>True if the write is atomic.</summary>
    public bool IsOneEntry => isOneEntry;

    public long Began => began;

    /// <summary>Position of the acknowledgement; the maximum value for an unknown outcome.</summary>
    public long Ended { get; private set; } = long.MaxValue;

    /// <summary>Outcome of the write.</summary>
    public EventType Outcome { get; private set; } = EventType.Info;

    public void End(EventType outcome, long position) => (Outcome, Ended) = (outcome, outcome == EventType.Ok ? position : long.MaxValue);

    public override string ToString() => $"{string.Join(" and ", keys)} = {value}";
}
