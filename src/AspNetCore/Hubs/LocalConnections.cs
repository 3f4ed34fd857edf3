using Microsoft.AspNetCore.SignalR;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>The connections of a hub in this instance, by id, group and user. Only this instance knows their groups. Thread-safe.</summary>
internal sealed class LocalConnections
{
    private readonly Lock _gate = new();
    private readonly Dictionary<string, LocalConnection> _byId = new(StringComparer.Ordinal);
    private readonly Dictionary<string, HashSet<LocalConnection>> _byGroup = new(StringComparer.Ordinal), _byUser = new(StringComparer.Ordinal);

    public void Add(LocalConnection connection)
    {
        lock (_gate)
        {
            _byId[connection.Context.ConnectionId] = connection;
            if (connection.User is { } user)
                AddTo(_byUser, user, connection);
        }
    }

    public void Remove(string id)
    {
        lock (_gate)
        {
            if (!_byId.Remove(id, out var connection))
                return;
            if (connection.User is { } user)
                RemoveFrom(_byUser, user, connection);
            foreach (var group in connection.Groups)
                RemoveFrom(_byGroup, group, connection);
        }
    }

    public LocalConnection? Find(string id)
    {
        lock (_gate)
            return _byId.GetValueOrDefault(id);
    }

    /// <summary>Adds a connection to a group, or removes it. Returns false if this instance does not have the connection.</summary>
    public bool TryChangeGroup(Envelope envelope)
    {
        var group = envelope.Subject;
        lock (_gate)
        {
            if (!_byId.TryGetValue(envelope.Targets[0], out var connection))
                return false;
            if (envelope.Kind == EnvelopeKind.AddToGroup && connection.Groups.Add(group))
                AddTo(_byGroup, group, connection);
            else if (envelope.Kind == EnvelopeKind.RemoveFromGroup && connection.Groups.Remove(group))
                RemoveFrom(_byGroup, group, connection);
            return true;
        }
    }

    /// <summary>Queues a message for the connections that it addresses, and waits for none. Returns true if there are any.</summary>
    public bool Deliver(Envelope envelope)
    {
        var receivers = ListReceivers(envelope);
        if (receivers.Count == 0)
            return false;
        var message = new SerializedHubMessage(envelope.Payloads);
        var excluded = envelope.Excluded.Count == 0 ? null : envelope.Excluded.ToHashSet(StringComparer.Ordinal);
        foreach (var connection in receivers)
        {
            if (excluded?.Contains(connection.Context.ConnectionId) is not true)
                _ = connection.WriteAsync(message);
        }

        return true;
    }

    private static void AddTo(Dictionary<string, HashSet<LocalConnection>> index, string name, LocalConnection connection)
    {
        if (!index.TryGetValue(name, out var connections))
            index.Add(name, connections = []);
        connections.Add(connection);
    }

    private static void RemoveFrom(Dictionary<string, HashSet<LocalConnection>> index, string name, LocalConnection connection)
    {
        if (index.TryGetValue(name, out var connections) && connections.Remove(connection) && connections.Count == 0)
            index.Remove(name);
    }

    private List<LocalConnection> ListReceivers(Envelope envelope)
    {
        var targets = envelope.Targets.Distinct(StringComparer.Ordinal);
        lock (_gate)
        {
            return envelope.Kind switch
            {
                EnvelopeKind.SendToAll => [.. _byId.Values],
                EnvelopeKind.SendToGroups => [.. targets.SelectMany(group => _byGroup.GetValueOrDefault(group) ?? [])],
                EnvelopeKind.SendToUsers => [.. targets.SelectMany(user => _byUser.GetValueOrDefault(user) ?? [])],
                EnvelopeKind.SendToConnections => [.. targets.Select(id => _byId.GetValueOrDefault(id)).OfType<LocalConnection>()],
                // A kind of a later version.
                _ => [],
            };
        }
    }
}
