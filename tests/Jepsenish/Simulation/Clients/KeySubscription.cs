using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Checks one subscription: it reports each change once, reports every change acknowledged after the reply to PSUBSCRIBE, and reports
/// nothing after the reply to the command that ends it.
/// </summary>
internal sealed class KeySubscription(NotifiedKeys keys, Client client, ClientHistory history)
{
    private const string Channel = "__keyspace@0__:";

    private readonly HashSet<NotifiedChange> _told = [];
    private readonly Process _process = client.Connection!.Process;
    private long _since = long.MaxValue;

    /// <summary>True between the start and the end of the subscription.</summary>
    public bool IsActive => _since < long.MaxValue && !IsOver;

    /// <summary>True after the end of the subscription.</summary>
    public bool IsOver { get; private set; }

    /// <summary>Handles the reply to PSUBSCRIBE.</summary>
    public void Begin() => _since = history.Position();

    /// <summary>Handles the end of the subscription or of its connection.</summary>
    public void End() => IsOver = true;

    /// <summary>
    /// True if the subscription must still report a change. Changes that began before the node lost its history may be missing.
    /// </summary>
    public bool Misses(NotifiedChange change) =>
        change.Outcome == EventType.Ok
        && change.Began > Math.Max(_since, _process.ForgottenAt.GetValueOrDefault(client.Group))
        && !_told.Contains(change);

    /// <summary>Handles a channel message.</summary>
    public void Hear(RespReply message)
    {
        if (message.Items is not [_, _, { Text: { } channel }, { Text: { } name }] || !channel.StartsWith(Channel, StringComparison.Ordinal))
            throw new SimulationViolationException($"{this} was sent what is no keyspace notification");
        var key = channel[Channel.Length..];
        client.Cluster.Story.Tell(client, () => $"is told {name} of {key}");
        if (!IsActive)
            throw new SimulationViolationException($"{this} was told {name} of {key} {(IsOver ? "after it had ended" : "before it began")}");
        if (!key.StartsWith(NotifiedKeys.Prefix, StringComparison.Ordinal))
            return;
        var change = keys.Find(key, name);
        if (!_told.Add(change))
            throw new SimulationViolationException($"{this} was told {change} twice");
        change.IsTold = true;
        history.Count("notification", EventType.Ok);
    }

    public override string ToString() => $"the subscription of {client.Name} at {_process.Machine.Name}";
}
