using System.Diagnostics.CodeAnalysis;
using Microsoft.AspNetCore.SignalR;
using Microsoft.AspNetCore.SignalR.Protocol;
using Microsoft.Extensions.Options;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>Turns each operation of a hub into an <see cref="Envelope"/>, for this instance's connections and the others. Thread-safe.</summary>
/// <remarks>Invariant: the messages of one instance reach a connection in their order, and at most once (<c>BackplaneTests</c>).</remarks>
internal sealed class BackplaneLifetimeManager<THub> : HubLifetimeManager<THub>
    where THub : Hub
{
    private readonly string _hub = typeof(THub).ToString();
    private readonly LocalConnections _connections = new();
    private readonly Backplane _backplane;
    private readonly ClientCalls _calls;
    private readonly IHubProtocol[] _protocols;

    public BackplaneLifetimeManager(
        Backplane backplane, IHubProtocolResolver protocols, IOptions<HubOptions> globalOptions, IOptions<HubOptions<THub>> hubOptions)
    {
        var supported = (hubOptions.Value.SupportedProtocols ?? globalOptions.Value.SupportedProtocols)?.ToList();
        _protocols = [.. protocols.AllProtocols.Where(protocol => supported?.Contains(protocol.Name, StringComparer.OrdinalIgnoreCase) ?? true)];
        (_backplane, _calls) = (backplane, new(_hub, backplane, _connections, protocols));
        backplane.Register(_hub, Handle);
    }

    /// <summary>This method is not async, so that the caller's id flows into the rest of the connection.</summary>
    public override Task OnConnectedAsync(HubConnectionContext connection)
    {
        _backplane.CallerId.Value = connection.ConnectionId;
        var local = new LocalConnection(connection, _backplane.Unread, _backplane.Logger);
        _backplane.Unread.Add(local);
        _connections.Add(local);
        return Task.CompletedTask;
    }

    public override Task OnDisconnectedAsync(HubConnectionContext connection)
    {
        _connections.Find(connection.ConnectionId)?.TryEnd();
        _connections.Remove(connection.ConnectionId);
        return Task.CompletedTask;
    }

    public override Task SendAllAsync(string methodName, object?[] args, CancellationToken cancellationToken = default) =>
        Send(EnvelopeKind.SendToAll, [], methodName, args, null, cancellationToken);

    public override Task SendAllExceptAsync(
        string methodName, object?[] args, IReadOnlyList<string> excludedConnectionIds, CancellationToken cancellationToken = default) =>
        Send(EnvelopeKind.SendToAll, [], methodName, args, excludedConnectionIds, cancellationToken);

    /// <summary>A hub method waits for its own client, as it does for its result. So a client that reads nothing slows only itself.</summary>
    public override Task SendConnectionAsync(string connectionId, string methodName, object?[] args, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(connectionId);
        if (_connections.Find(connectionId) is not { } local)
            return Send(EnvelopeKind.SendToConnections, [connectionId], methodName, args, null, cancellationToken);
        var written = local.WriteAsync(new([Serialize(new InvocationMessage(methodName, args), local.Context.Protocol)]));
        return connectionId == _backplane.CallerId.Value ? written.WaitAsync(cancellationToken) : Task.CompletedTask;
    }

    public override Task SendConnectionsAsync(
        IReadOnlyList<string> connectionIds, string methodName, object?[] args, CancellationToken cancellationToken = default) =>
        Send(EnvelopeKind.SendToConnections, connectionIds, methodName, args, null, cancellationToken);

    public override Task SendGroupAsync(string groupName, string methodName, object?[] args, CancellationToken cancellationToken = default) =>
        Send(EnvelopeKind.SendToGroups, [groupName], methodName, args, null, cancellationToken);

    public override Task SendGroupsAsync(
        IReadOnlyList<string> groupNames, string methodName, object?[] args, CancellationToken cancellationToken = default) =>
        Send(EnvelopeKind.SendToGroups, groupNames, methodName, args, null, cancellationToken);

    public override Task SendGroupExceptAsync(
        string groupName, string methodName, object?[] args, IReadOnlyList<string> excludedConnectionIds,
        CancellationToken cancellationToken = default) =>
        Send(EnvelopeKind.SendToGroups, [groupName], methodName, args, excludedConnectionIds, cancellationToken);

    /// <summary>Accepts null, which is the id of an anonymous user and addresses no connection.</summary>
    public override Task SendUserAsync(string userId, string methodName, object?[] args, CancellationToken cancellationToken = default) =>
        SendUsersAsync([userId], methodName, args, cancellationToken);

    public override Task SendUsersAsync(
        IReadOnlyList<string> userIds, string methodName, object?[] args, CancellationToken cancellationToken = default) =>
        Send(EnvelopeKind.SendToUsers, [.. userIds.OfType<string>()], methodName, args, null, cancellationToken);

    public override Task AddToGroupAsync(string connectionId, string groupName, CancellationToken cancellationToken = default) =>
        ChangeGroupAsync(EnvelopeKind.AddToGroup, connectionId, groupName, cancellationToken);

    public override Task RemoveFromGroupAsync(string connectionId, string groupName, CancellationToken cancellationToken = default) =>
        ChangeGroupAsync(EnvelopeKind.RemoveFromGroup, connectionId, groupName, cancellationToken);

    public override Task<T> InvokeConnectionAsync<T>(string connectionId, string methodName, object?[] args, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(connectionId);
        return _calls.InvokeAsync<T>(connectionId, methodName, args, Serialize, cancellationToken);
    }

    public override Task SetConnectionResultAsync(string connectionId, CompletionMessage result)
    {
        _calls.Complete(connectionId, result);
        return Task.CompletedTask;
    }

    public override bool TryGetReturnType(string invocationId, [NotNullWhen(true)] out Type? type) =>
        (type = _calls.FindResultType(invocationId)) is not null;

    private static SerializedMessage Serialize(HubMessage message, IHubProtocol protocol) => new(protocol.Name, protocol.GetMessageBytes(message));

    private SerializedMessage[] Serialize(HubMessage message) => Array.ConvertAll(_protocols, protocol => Serialize(message, protocol));

    private Task Send(
        EnvelopeKind kind, IReadOnlyList<string> targets, string method, object?[] arguments, IReadOnlyList<string>? excluded,
        CancellationToken cancellationToken)
    {
        var payloads = Serialize(new InvocationMessage(method, arguments));
        var envelope = new Envelope(_hub, kind) { Targets = targets, Excluded = excluded ?? [], Payloads = payloads };
        var room = _backplane.BroadcastAsync(envelope);
        _connections.Deliver(envelope);
        return room.WaitAsync(cancellationToken);
    }

    private Task ChangeGroupAsync(EnvelopeKind kind, string connectionId, string groupName, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(connectionId);
        ArgumentNullException.ThrowIfNull(groupName);
        var envelope = new Envelope(_hub, kind) { Targets = [connectionId], Subject = groupName };
        return _connections.TryChangeGroup(envelope) ? Task.CompletedTask : _backplane.AskOwnerAsync(envelope, cancellationToken);
    }

    private bool Handle(ulong peer, Envelope envelope) => envelope.Kind switch
    {
        EnvelopeKind.AddToGroup or EnvelopeKind.RemoveFromGroup => _connections.TryChangeGroup(envelope),
        EnvelopeKind.Call or EnvelopeKind.CheckCall or EnvelopeKind.CancelCall or EnvelopeKind.Result => _calls.Handle(peer, envelope),
        _ => _connections.Deliver(envelope),
    };
}
