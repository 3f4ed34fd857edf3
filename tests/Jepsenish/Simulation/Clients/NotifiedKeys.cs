using System.Globalization;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Changes of a group's keys and the subscriptions that report them. Each change has an event of its own, because a key is set once, and
/// removed or expired once.
/// </summary>
internal sealed class NotifiedKeys(uint group, ClientHistory history)
{
    /// <summary>Prefix of all checked keys.</summary>
    public const string Prefix = "noted";

    private readonly Dictionary<(string Key, string Event), NotifiedChange> _changes = [];
    private readonly List<KeySubscription> _subscriptions = [];
    private int _keys;

    /// <summary>Returns an unused key whose name contains the group.</summary>
    public string NewKey() => string.Create(CultureInfo.InvariantCulture, $"{Prefix}{group}:{++_keys}");

    /// <summary>Records the request for a change.</summary>
    public NotifiedChange Begin(string key, string name)
    {
        var change = new NotifiedChange(key, name, history.Position());
        _changes.Add((key, name), change);
        return change;
    }

    /// <summary>Creates a subscription for a client.</summary>
    public KeySubscription Subscribe(Client client)
    {
        _subscriptions.RemoveAll(s => s.IsOver);
        var subscription = new KeySubscription(this, client, history);
        _subscriptions.Add(subscription);
        return subscription;
    }

    /// <summary>Returns the change that a notification reports.</summary>
    /// <exception cref="SimulationViolationException">No client of the group has requested it.</exception>
    public NotifiedChange Find(string key, string name) =>
        _changes.GetValueOrDefault((key, name))
        ?? throw new SimulationViolationException($"group {group}: a subscriber was told {name} of {key}, which no client of the group did");

    /// <summary>Describes an acknowledged change that a subscription has not reported yet; null if there is none.</summary>
    public string? FindMissing() =>
        _subscriptions.Where(s => s.IsActive).SelectMany(s => _changes.Values.Where(s.Misses).Select(c => $"{s} was not told {c}")).FirstOrDefault();

    /// <summary>Checks at the end that no refused change was reported.</summary>
    public void Check()
    {
        if (_changes.Values.FirstOrDefault(c => c.IsTold && c.Outcome == EventType.Fail) is { } refused)
            throw new SimulationViolationException($"group {group}: {refused} was refused, and a subscriber was told of it");
    }
}

/// <summary>A change of one key.</summary>
internal sealed class NotifiedChange(string key, string name, long began)
{
    public long Began => began;

    /// <summary>Outcome of the command.</summary>
    public EventType Outcome { get; set; } = EventType.Info;

    /// <summary>True if a subscription has reported the change.</summary>
    public bool IsTold { get; set; }

    public override string ToString() => $"{name} of {key}";
}
