using System.ComponentModel;
using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Transport.Liveness;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;

namespace RaftKv.Consensus.Transport;

/// <summary>
/// Accepts connections and performs the handshake. Unknown clients can use only a limited number of sockets and small
/// buffers, for a limited time: if too many connections have no complete handshake, the oldest is closed. A real
/// handshake needs only milliseconds.
/// Invariant: at most <see cref="TransportOptions.MaxPendingHandshakes"/> connections are without a complete
/// handshake (HostileConnectionTests).
/// </summary>
/// <remarks>
/// Closing new connections instead of the oldest would let silent sockets lock the peers out.
/// </remarks>
internal sealed class Listener : IAsyncDisposable
{
    private static readonly TimeSpan PauseAfterFailure = TimeSpan.FromMilliseconds(100);
    private const long LogInterval = 60_000;
    private const int MaxJoins = 2;
    private const int MaxLoggedRefusals = 64;

    private const string NoTlsHere =
        "this node does not use TLS: start it with the cluster's secret (--cluster-secret) or a certificate (--peer-cert)";

    /// <summary>
    /// Maximum number of connections without a handshake while the process is short of descriptors. Peers can still
    /// connect.
    /// </summary>
    private const int MaxPendingWhenShort = 4;

    private readonly TransportOptions _options;
    private readonly Handshake? _handshake;
    private readonly Func<ulong, Peer?> _findPeer;
    private readonly ITransportHandler _handler;
    private readonly ILogger _logger;
    private readonly Socket _socket;
    private readonly CancellationTokenSource _stopping = new();
    private readonly SemaphoreSlim _joins = new(MaxJoins);
    private readonly Lock _gate = new();
    private readonly List<Connection> _pending = [];
    private Task _accepting = Task.CompletedTask;
    private long _nextLogAt;
    private readonly Dictionary<(IPAddress Address, string Reason), long> _loggedRefusals = [];

    /// <summary>Binds the listening port. Without a handshake, it answers join requests only: the node has no identity yet.</summary>
    /// <exception cref="SocketException">The address is in use, or does not belong to this machine.</exception>
    public Listener(TransportOptions options, Handshake? handshake, Func<ulong, Peer?> findPeer, ITransportHandler handler, ILogger logger)
    {
        (_options, _handshake, _findPeer, _handler, _logger) = (options, handshake, findPeer, handler, logger);
        _socket = options.Bound ?? Bind(options.Listen);
        EndPoint = (IPEndPoint)_socket.LocalEndPoint!;
    }

    /// <summary>Returns a listening socket. Connections wait until a listener accepts them.</summary>
    /// <exception cref="SocketException">The address is in use, or does not belong to this machine.</exception>
    public static Socket Bind(IPEndPoint address)
    {
        var socket = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            // The IPv6 wildcard address includes all IPv4 addresses.
            if (address.Address.Equals(IPAddress.IPv6Any))
                socket.DualMode = true;
            socket.Bind(address);
            socket.Listen(backlog: 128);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    public IPEndPoint EndPoint { get; }

    public int PendingCount
    {
        get
        {
            lock (_gate)
                return _pending.Count;
        }
    }

    public void Start() => _accepting = BackgroundTask.Run(AcceptForeverAsync);

    /// <summary>Stops accepting and closes all connections without a complete handshake.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        _socket.Dispose();
        await _accepting;
        lock (_gate)
        {
            foreach (var connection in _pending)
                connection.Close("this node is stopping");
        }

        // The token source is not disposed, because pending handshakes may still use it.
    }

    private async Task AcceptForeverAsync()
    {
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                var socket = await _socket.AcceptAsync(_stopping.Token);
                Admit(socket);
            }
            catch (Exception e) when (e is OperationCanceledException or ObjectDisposedException)
            {
                // The listener is stopping.
            }
            catch (SocketException e)
            {
                // For example no descriptors are left. Without a pause this loop would keep a processor busy.
                DescriptorReserve.Update();
                if (Environment.TickCount64 >= _nextLogAt)
                {
                    _nextLogAt = Environment.TickCount64 + LogInterval;
                    TransportLog.AcceptFailed(_logger, e.Message);
                }

                await Task.Delay(PauseAfterFailure, _stopping.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    private void Admit(Socket socket)
    {
        Connection connection;
        try
        {
            connection = new Connection(socket, _options);
        }
        catch (Win32Exception)
        {
            // The client is gone, or the system can watch no more sockets.
            socket.Dispose();
            return;
        }

        Connection? oldest = null;
        var most = DescriptorReserve.IsShort ? Math.Min(MaxPendingWhenShort, _options.MaxPendingHandshakes) : _options.MaxPendingHandshakes;
        lock (_gate)
        {
            if (_pending.Count >= most)
            {
                // Peers keep their place if strangers take all others.
                var index = Math.Max(0, _pending.FindIndex(c => _options.Security?.IsKnown(c) != true));
                oldest = _pending[index];
                _pending.RemoveAt(index);
            }

            _pending.Add(connection);
        }

        oldest?.Close($"more than {most} connections are without a handshake; the oldest is closed");
        _ = BackgroundTask.Run(() => AcceptHandshakeAsync(connection));
    }

    /// <summary>
    /// Logs a failed handshake. Health checks connect every few seconds, so only connections of nodes cause a
    /// warning.
    /// </summary>
    private void LogFailedHandshake(Connection connection, bool isNode, string reason)
    {
        if (isNode)
            TransportLog.HandshakeFailed(_logger, connection.RemoteEnd, reason);
        else
            TransportLog.NoNode(_logger, connection.RemoteEnd, reason);
    }

    /// <summary>
    /// Warns of a refusal, but only once a minute for the same address and reason: a refused node tries again. With
    /// <see cref="PeerSecurity"/>, strangers cannot cause more than 64 warnings a minute.
    /// </summary>
    private void LogRefusal(Connection connection, RefusalException refusal)
    {
        if (refusal.IsDoubtful)
        {
            TransportLog.Refused(_logger, LogLevel.Debug, connection.RemoteEnd, refusal.Message);
            return;
        }

        var level = LogLevel.Warning;
        lock (_gate)
        {
            var now = Environment.TickCount64;
            foreach (var (old, at) in _loggedRefusals)
            {
                if (now - at >= LogInterval)
                    _loggedRefusals.Remove(old);
            }

            var isNew = _loggedRefusals.Count < MaxLoggedRefusals && _loggedRefusals.TryAdd((connection.RemoteAddress, refusal.Message), now);
            if (!isNew && (refusal.Sender != 0 || refusal.Code == RefusalCode.Identity || _options.Security is not null))
                level = LogLevel.Debug;
        }

        if (refusal.IsByPeer)
            LogFailedHandshake(connection, level == LogLevel.Warning, $"it refuses this node: {refusal.Message}");
        else
            TransportLog.Refused(_logger, level, connection.RemoteEnd, refusal.Message);
    }

    private async Task AcceptHandshakeAsync(Connection connection)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(_stopping.Token);
        timeout.CancelAfter(_options.HandshakeTimeout);
        Peer? peer = null;
        var isNode = false;
        try
        {
            if (_options.Security is { } security)
                await security.AcceptAsync(connection, timeout.Token);
            else if (await connection.BeginsWithTlsAsync(timeout.Token))
                throw new RefusalException(RefusalCode.Identity, NoTlsHere);
            var (type, payload) = await connection.ReceiveAsync(timeout.Token);
            isNode = true;
            if (type == FrameType.Join)
            {
                timeout.CancelAfter(_options.JoinTimeout);
                await AnswerJoinAsync(connection, payload, timeout.Token);
                return;
            }

            if (_handshake is null)
            {
                payload?.Dispose();
                connection.Dispose();
                return;
            }

            if (type == FrameType.DialRequest)
            {
                var request = _handshake.AcceptDialRequest(connection, payload, number => _findPeer(number) is not null);
                if (_findPeer(request.Other.Number) is { } requester)
                {
                    // A peer can send this request while this node is dialling it. The same start is the same
                    // process.
                    if (requester.StartInUse is { } inUse && inUse != request.Extensions.Start)
                        await requester.RefuseCopyAsync(request, timeout.Token);
                    requester.DialNow();
                }

                await connection.SendLastAsync(FrameType.Closing, null, "it asked to be dialled", timeout.Token);
                connection.Dispose();
                return;
            }

            if (type == FrameType.LivenessConnection)
            {
                _ = BackgroundTask.Run(() => AttachLivenessConnectionAsync(connection, payload));
                return;
            }

            var result = _handshake.AcceptHello(connection, type, payload, number => _findPeer(number) is not null);
            peer = _findPeer(result.Other.Number)
                ?? throw new RefusalException(RefusalCode.Unknown, $"{result.Other.DisplayName} has just been removed");
            var before = await peer.RefuseCopyAsync(result, timeout.Token);
            await _handshake.WelcomeAsync(connection, result, timeout.Token);
            _ = peer.AdoptAsync(connection, result, before);
            return;
        }
        catch (RefusalException e) when (e.IsByPeer)
        {
            if (peer is not null)
                await peer.ReportRefusalAsync(e, connection.RemoteEnd);
            else
                LogRefusal(connection, e);
        }
        catch (RefusalException e)
        {
            LogRefusal(connection, e);
            await connection.RefuseAsync(e, timeout.Token);
            if (e.OwnFault is { } fault)
                _handler.OnRefused(e.Sender, fault, e.Message);
            if (_findPeer(e.Sender) is { } disagreeing)
                await disagreeing.ReportDisagreementAsync(e, connection.RemoteEnd);
        }
        catch (Exception e) when (e is FrameException or EndOfStreamException or SocketException or ObjectDisposedException or IOException)
        {
            LogFailedHandshake(connection, isNode, connection.ClosedBecause ?? e.Message);
        }
        catch (OperationCanceledException)
        {
            LogFailedHandshake(connection, isNode, "no handshake in time");
        }
#pragma warning disable CA1031 // a client that reveals a defect loses its connection, and does not end the node
        catch (Exception e)
#pragma warning restore CA1031
        {
            LogRefusal(connection, RefusalException.ForDefect(e));
        }
        finally
        {
            lock (_gate)
                _pending.Remove(connection);
        }

        connection.Dispose();
    }

    /// <summary>
    /// Attaches a liveness connection to the connection with its number. A client that does not know the number has
    /// no effect.
    /// </summary>
    private Task AttachLivenessConnectionAsync(Connection connection, PooledBuffer? payload)
    {
        using (payload)
        {
            // Not awaited: the runtime would compile the continuation in the first failover, because the warm-up has no listener.
            if (payload?.Length == LivenessConnection.Bytes && LivenessConnection.Read(payload.Span) is var (number, sender)
                && _findPeer(sender) is { } peer)
                return peer.WatchLivenessConnectionAsync(connection, number);
        }

        connection.Dispose();
        return Task.CompletedTask;
    }

    private async Task AnswerJoinAsync(Connection connection, PooledBuffer? request, CancellationToken cancellation)
    {
        using (request)
        {
            // Join requests may resolve names and write to the catalogue, so only a few run at a time. An empty
            // answer means: try again.
            var canAnswer = _joins.Wait(0, CancellationToken.None);
            byte[] answer;
            try
            {
                answer = canAnswer
                    ? await _handler.OnJoinAsync(request is null ? default : request.Span.ToArray(), connection.CertifiedNames, cancellation)
                    : [];
            }
            finally
            {
                if (canAnswer)
                    _joins.Release();
            }

            var payload = new PooledBuffer(answer.Length);
            payload.Write(answer);
            await connection.SendLastAsync(FrameType.Joined, payload, "it asked to join and was answered", cancellation);
        }

        connection.Dispose();
    }
}
