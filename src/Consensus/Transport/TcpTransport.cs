using System.Net.Sockets;
using System.Net;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Consensus.Transport.Liveness;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;

namespace RaftKv.Consensus.Transport;

/// <summary>
/// <see cref="ITransport"/> over TCP. Two nodes share one connection, which the node with the smaller number dials,
/// so they cannot dial each other at the same time. Frames have checksums and limited lengths. A
/// <see cref="Handshake"/> precedes them. Thread-safe.
/// </summary>
public sealed class TcpTransport : ITransport
{
    private readonly OwnIdentity _own;
    private readonly ulong _self;
    private readonly TransportOptions _options;
    private readonly ITransportHandler _handler;
    private readonly ILogger _logger;
    private readonly Handshake _handshake;
    private readonly Listener _listener;
    private readonly Lock _gate = new();
    // ManualResetEventSlim would spin before it waits, and nearly every wait lasts for the full time.
    private readonly ManualResetEvent _stopping = new(initialState: false);
    private readonly Thread _liveness;
    private readonly SilenceHistory _silenceHistory;

    // Replaced on changes, so that senders need no lock.
    private volatile Dictionary<ulong, Peer> _peers = [];
    private bool _started;
    private bool _stopped;

    /// <summary>Binds the listening port. <see cref="Start"/> accepts and dials.</summary>
    /// <exception cref="SocketException">The address is in use, or does not belong to this machine.</exception>
    public TcpTransport(OwnIdentity own, TransportOptions options, IPeerRegistry registry, PeerVersions versions, StartRegistry starts,
        ITransportHandler handler, ILogger<TcpTransport> logger)
    {
        (_own, _self, _options, _handler, _logger) = (own, own.Current.Number, options, handler, logger);
        _silenceHistory = new SilenceHistory(options);
        _handshake = new Handshake(new HandshakeRules(own, registry, versions, starts) { UsesTls = options.Security is not null });
        _listener = new Listener(options, _handshake, FindPeer, handler, logger);
        _handshake.ListenEndPoint = _listener.EndPoint;
        // Keep-alives have their own thread, so that a busy thread pool does not delay them.
        _liveness = new Thread(FullHeap.Restarting(WatchLiveness)) { IsBackground = true, Name = "raftkv-liveness" };
    }

    /// <summary>
    /// Sends a join request to a member of a cluster. <see cref="ITransportHandler.OnJoinAsync"/> answers it there.
    /// </summary>
    /// <param name="member">An <see cref="IPEndPoint"/>, or a <see cref="DnsEndPoint"/>, of which each address is tried.</param>
    /// <exception cref="IOException">No node answers at this address. The message gives the reason.</exception>
    public static async Task<byte[]> RequestJoinAsync(EndPoint member, ReadOnlyMemory<byte> request, TransportOptions options,
        CancellationToken cancellationToken)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        timeout.CancelAfter(options.JoinTimeout);
        try
        {
            using var connection = await PeerSecurity.ConnectAsync(() => OpenAsync(member, options, timeout.Token), options, timeout.Token);
            return await Handshake.RequestJoinAsync(connection, request, timeout.Token);
        }
        catch (Exception e) when (e is SocketException or RefusalException or FrameException or EndOfStreamException or ObjectDisposedException
            || (e is OperationCanceledException && !cancellationToken.IsCancellationRequested))
        {
            throw new IOException(e switch
            {
                OperationCanceledException => $"no answer within {options.JoinTimeout.TotalSeconds} s",
                // The address belongs to another server. Details of its answer would not help.
                FrameException => "the address does not belong to a RaftKv node; "
                    + "--join (Join) needs the peer address of a member, as in --cluster (Members), not its RESP or HTTP port",
                _ => e.Message,
            }, e);
        }
    }

    /// <summary>Address at which the node listens.</summary>
    public IPEndPoint LocalEndPoint => _listener.EndPoint;

    /// <summary>Number of accepted connections without a complete handshake.</summary>
    internal int PendingHandshakes => _listener.PendingCount;

    /// <summary>Starts to accept connections and to dial the known peers.</summary>
    public void Start()
    {
        lock (_gate)
        {
            Invariant.That(!_started && !_stopped, "the transport was started twice, or after its end");
            _started = true;
            TransportLog.Listening(_logger, Connection.Format(LocalEndPoint),
                _options.Reactor is null ? "the runtime's event loop" : "the shards' threads (epoll)");
            if (_options.Security is { } security)
            {
                TransportLog.Secured(_logger, security.Description);
                security.Start(_logger);
            }

            _listener.Start();
            _liveness.Start();
            foreach (var peer in _peers.Values)
                peer.StartDialling();
        }
    }

    public void SetPeer(PeerAddress address)
    {
        Invariant.That(address.Number != _self && address.Number != 0, $"node {address.Number} cannot be a peer of node {_self}");
        lock (_gate)
        {
            if (_stopped)
                return;
            if (_peers.TryGetValue(address.Number, out var known))
            {
                known.Address = address;
                return;
            }

            var peer = new Peer(address, _options, _handshake, _own, _handler, _silenceHistory, _logger);
            _peers = new Dictionary<ulong, Peer>(_peers) { [address.Number] = peer };
            if (_started)
                peer.StartDialling();
        }
    }

    public async Task RemovePeerAsync(ulong peer)
    {
        Peer? removed;
        lock (_gate)
        {
            var rest = new Dictionary<ulong, Peer>(_peers);
            if (_stopped || !rest.Remove(peer, out removed))
                return;
            _peers = rest;
        }

        await removed.DisposeAsync();
    }

    public bool Send(ulong peer, PooledBuffer frame, bool isBulk = false)
    {
        if (frame.Length > _options.MaxFrameBytes)
        {
            // No caller sends such a frame. If one did, the peer would treat it as damage.
            TransportLog.FrameTooLong(_logger, peer, frame.Length, _options.MaxFrameBytes);
            frame.Dispose();
            return false;
        }

        if (_peers.TryGetValue(peer, out var known) && known.Active is { } connection)
            return connection.Send(FrameType.Data, frame, isBulk);
        frame.Dispose();
        return false;
    }

    public int MaxFrameBytes => _options.MaxFrameBytes;

    public long FreeBytes(ulong peer) => _peers.TryGetValue(peer, out var known) && known.Active is { } connection ? connection.FreeBytes : 0;

    public long QueuedBytes(ulong peer) => _peers.TryGetValue(peer, out var known) && known.Active is { } connection ? connection.QueuedBytes : 0;

    public bool IsConnected(ulong peer) => _peers.TryGetValue(peer, out var known) && known.Active is { ClosedBecause: null };

    /// <summary>
    /// Closes all connections. The handler is not called after the task has ended, so a call of the handler must not
    /// wait for it.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        lock (_gate)
        {
            if (_stopped)
                return;
            _stopped = true;
        }

        _stopping.Set();
        await _listener.DisposeAsync();
        await Task.WhenAll(_peers.Values.Select(peer => peer.DisposeAsync().AsTask()));
        if (_started)
            _liveness.Join();
        _stopping.Dispose();
        _options.Security?.Dispose();
    }

    private static async Task<Connection> OpenAsync(EndPoint member, TransportOptions options, CancellationToken cancellation) =>
        new(await (member is DnsEndPoint name
            ? HostDialler.ConnectAsync(options.Resolver, name.Host, name.Port, null, cancellation)
            : AsyncSocket.ConnectAsync((IPEndPoint)member, null, cancellation)), options);

    private Peer? FindPeer(ulong number) => _peers.GetValueOrDefault(number);

    private void WatchLiveness()
    {
        var schedule = new KeepAliveSchedule(_options, _options.Clock());
        var isShort = false;
        while (!_stopping.WaitOne((int)schedule.Pause))
        {
            schedule.BeginCheck(_options.Clock());
            var isAnyOverdue = false;
            foreach (var peer in _peers.Values)
                isAnyOverdue |= peer.Watched is { } connection && connection.CheckLiveness(schedule);
            schedule.EndCheck(isAnyOverdue);
            isShort = UpdateDescriptorReserve(isShort);
        }
    }

    /// <summary>Returns true if the process is short of descriptors. Logs a change.</summary>
    private bool UpdateDescriptorReserve(bool wasShort)
    {
        DescriptorReserve.Update();
        var isShort = DescriptorReserve.IsShort;
        if (isShort && !wasShort)
            TransportLog.ShortOfDescriptors(_logger);
        else if (wasShort && !isShort)
            TransportLog.EnoughDescriptors(_logger);
        return isShort;
    }
}
