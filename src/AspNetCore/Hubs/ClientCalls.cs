using System.Buffers;
using System.Collections.Concurrent;
using Microsoft.AspNetCore.SignalR;
using Microsoft.AspNetCore.SignalR.Protocol;
using RaftKv.Engine;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>The calls of a hub that wait for the result of a client, in this instance or another one. Thread-safe.</summary>
/// <remarks>
/// The instance with the connection does not know the result's type, so it returns the result in the client's protocol.
/// <para>Invariant: a call ends when its connection or that connection's instance does (<c>BackplaneFaultTests</c>).</para>
/// </remarks>
internal sealed class ClientCalls(string hub, Backplane backplane, LocalConnections connections, IHubProtocolResolver protocols)
{
    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(1);

    private readonly ConcurrentDictionary<string, Call> _open = new(StringComparer.Ordinal);

    /// <summary>Returns the type of an open call's result; null if the call is unknown.</summary>
    public Type? FindResultType(string id) => _open.GetValueOrDefault(id)?.ResultType;

    /// <summary>Sends a call to a client, and returns its result. The exceptions have the types that SignalR's own backplanes throw.</summary>
    /// <param name="serialize">Returns a message in all protocols of the hub.</param>
    public async Task<T> InvokeAsync<T>(
        string connectionId, string method, object?[] arguments, Func<HubMessage, SerializedMessage[]> serialize, CancellationToken cancellationToken)
    {
        var (id, call) = (Ambient.NewGuid().ToString("N"), new Call(connectionId, typeof(T)));
        var payloads = serialize(new InvocationMessage(id, method, arguments));
        var envelope = new Envelope(hub, EnvelopeKind.Call) { Targets = [connectionId], Subject = id, Payloads = payloads };
        _open[id] = call;
        try
        {
            cancellationToken.ThrowIfCancellationRequested();
            var result = connections.Find(connectionId) is { } local
                ? await CallLocalAsync(local, envelope, call).WaitAsync(cancellationToken)
                    ?? throw new IOException($"Connection {connectionId} has ended before its client returned a result.")
                : await CallRemoteAsync(envelope, call, cancellationToken);
            return result.HasResult ? (T)result.Result! : throw new HubException(result.Error ?? "The client has returned no result.");
        }
        catch (OperationCanceledException e) when (cancellationToken.IsCancellationRequested)
        {
            throw new HubException("The wait for the client's result was cancelled.", e);
        }
        finally
        {
            call.Result.TrySetResult(null);
            _open.TryRemove(id, out _);
        }
    }

    /// <summary>Takes the result of a client. One that comes after the end of its call is ignored.</summary>
    /// <exception cref="InvalidOperationException">The call went to another connection.</exception>
    public void Complete(string connectionId, CompletionMessage result)
    {
        if (!_open.TryGetValue(result.InvocationId!, out var call))
            return;
        if (call.ConnectionId != connectionId)
            throw new InvalidOperationException($"Connection {connectionId} has answered a call that went to another connection.");
        call.Result.TrySetResult(result);
    }

    /// <summary>Handles another node's envelope about a call. Returns true if this instance has the connection or the call.</summary>
    public bool Handle(ulong peer, Envelope envelope)
    {
        if (envelope.Kind == EnvelopeKind.Call)
        {
            if (connections.Find(envelope.Targets[0]) is not { } connection)
                return false;
            _ = RelayAsync(peer, connection, envelope);
            return true;
        }

        if (!_open.TryGetValue(envelope.Subject, out var call))
            return false;
        if (envelope.Kind == EnvelopeKind.CancelCall)
            call.Result.TrySetResult(null);
        else if (envelope.Kind == EnvelopeKind.Result)
            call.Result.TrySetResult(Parse(envelope, call));
        return true;
    }

    /// <summary>Returns null if the connection has ended, or the call was cancelled.</summary>
    private static async Task<CompletionMessage?> CallLocalAsync(LocalConnection connection, Envelope envelope, Call call)
    {
        using var onEnd = connection.Context.ConnectionAborted.Register(() => call.Result.TrySetResult(null));
        _ = connection.WriteAsync(new(envelope.Payloads));
        return await call.Result.Task;
    }

    private async Task<CompletionMessage> CallRemoteAsync(Envelope envelope, Call call, CancellationToken cancellationToken)
    {
        var check = new Envelope(hub, EnvelopeKind.CheckCall) { Subject = envelope.Subject };
        Task ended = call.Result.Task;
        try
        {
            var owner = await backplane.AskOwnerAsync(envelope, cancellationToken)
                ?? throw new IOException($"No instance has the connection {call.ConnectionId}.");
            while (true)
            {
                await ended.WaitAsync(CheckInterval, Ambient.Time, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                if (ended.IsCompleted)
                    return (await call.Result.Task)!;
                cancellationToken.ThrowIfCancellationRequested();
                if (await backplane.AskAsync(owner, check).WaitAsync(cancellationToken) != Delivery.Found && !ended.IsCompleted)
                    throw new IOException($"The instance of connection {call.ConnectionId} was lost before the client's result arrived.");
            }
        }
        catch (Exception e) when (e is OperationCanceledException or IOException)
        {
            backplane.Broadcast(check with { Kind = EnvelopeKind.CancelCall });
            throw;
        }
    }

    /// <summary>The call stays open until its caller has the result. Otherwise a check that overtakes the result would fail the call.</summary>
    private async Task RelayAsync(ulong caller, LocalConnection connection, Envelope envelope)
    {
        var (id, call, protocol) = (envelope.Subject, new Call(envelope.Targets[0], typeof(RawResult)), connection.Context.Protocol);
        _open[id] = call;
        try
        {
            await ReturnAsync(await CallLocalAsync(connection, envelope, call)
                ?? CompletionMessage.WithError(id, $"Connection {call.ConnectionId} has ended before its client returned a result."));
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            await ReturnAsync(CompletionMessage.WithError(id, $"The client's result cannot be passed on. {e.Message}"));
        }
        finally
        {
            _open.TryRemove(id, out _);
        }

        Task ReturnAsync(CompletionMessage result) => backplane.AskAsync(
            caller, new Envelope(hub, EnvelopeKind.Result) { Subject = id, Payloads = [new(protocol.Name, protocol.GetMessageBytes(result))] });
    }

    private CompletionMessage Parse(Envelope envelope, Call call)
    {
        var (name, bytes) = (envelope.Payloads[0].ProtocolName, new ReadOnlySequence<byte>(envelope.Payloads[0].Serialized));
        try
        {
            return protocols.GetProtocol(name, null) is { } protocol && protocol.TryParseMessage(ref bytes, call, out var message)
                ? (CompletionMessage)message
                : CompletionMessage.WithError(envelope.Subject, $"The client's result has the protocol {name}, which this instance cannot read.");
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return CompletionMessage.WithError(envelope.Subject, $"The client's result cannot be read as {call.ResultType.Name}. {e.Message}");
        }
    }

    private sealed class Call(string connectionId, Type resultType) : IInvocationBinder
    {
        public string ConnectionId => connectionId;

        public Type ResultType => resultType;

        /// <summary>Null if the call has ended without an answer.</summary>
        public TaskCompletionSource<CompletionMessage?> Result { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public Type GetReturnType(string invocationId) => resultType;

        public IReadOnlyList<Type> GetParameterTypes(string methodName) => throw new NotSupportedException();

        public Type GetStreamItemType(string streamId) => throw new NotSupportedException();
    }
}
