using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Consensus.Transport.Liveness;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Sockets;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Lets the transport lose peers and dial them in vain. That needs real sockets, so both ends of each connection belong to this object.
/// The caller's thread serves them.
/// </summary>
/// <param name="rules">The identity of node 2 of a cluster.</param>
/// <param name="cancellation">Ends the waits.</param>
internal sealed class WarmUpConnections(HandshakeRules rules, CancellationToken cancellation) : ITransportHandler, IDisposable
{
    private const long PollInterval = 2_000_000;
    private const int MaxPolls = 10_000;

    private readonly Reactor _reactor = new();

    /// <summary>Loses one peer by the end of its liveness connection, and one by a reset.</summary>
    public void LosePeers()
    {
        LosePeer(1, isReset: false);
        LosePeer(3, isReset: true);
    }

    public void Dispose() => _reactor.Dispose();

    void ITransportHandler.OnConnected(ulong peer) => _reactor.Wake();

    void ITransportHandler.OnDisconnected(ulong peer) => _reactor.Wake();

    void ITransportHandler.OnRefused(ulong peer, RefusalCode code, string reason) => _reactor.Wake();

    void ITransportHandler.OnFrame(ulong peer, PooledBuffer frame) => frame.Dispose();

    private static Socket CreateSocket() => new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { SendTimeout = 1_000 };

    /// <summary>Connects a socket to a new one, which it returns. The listener exists only during this call.</summary>
    private static Socket CreateOtherEnd(Socket socket)
    {
        using var listener = Listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        socket.Connect(listener.LocalEndPoint!);
        if (!listener.Poll(TimeSpan.FromSeconds(1), SelectMode.SelectRead))
            throw new TimeoutException("A connection of the warm-up has not arrived.");
        var accepted = listener.Accept();
        if (Equals(accepted.RemoteEndPoint, socket.LocalEndPoint))
            return accepted;
        accepted.Dispose();
        throw new IOException("Another program has connected to the socket of the warm-up.");
    }

    private void LosePeer(ulong number, bool isReset)
    {
        var self = rules.Own.Current;
        // The peer's port is reserved and does not listen, so dialling reaches no other program.
        using Socket port = CreateSocket(), remote = CreateSocket(), remoteLiveness = CreateSocket();
        port.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        var options = new TransportOptions { Listen = (IPEndPoint)port.LocalEndPoint!, Reactor = () => _reactor };
        var log = new WarmUpLogger();
        using var loggers = new QueuedLoggerFactory(log);
        var address = PeerAddress.Parse(number, options.Listen.ToString());
        var peer = new Peer(address, options, new Handshake(rules), rules.Own, this, new SilenceHistory(options), loggers.CreateLogger<Peer>());
        var watching = Task.CompletedTask;
        try
        {
            var connection = new Connection(CreateOtherEnd(remote), options);
            var served = peer.AdoptAsync(connection, new HandshakeResult(self, new NodeIdentity(self.Cluster, number, "peer", number)), before: null);
            ServeUntil(() => remote.Available > 0, cancellation);
            watching = peer.WatchLivenessConnectionAsync(new Connection(CreateOtherEnd(remoteLiveness), options), connection.Number);
            if (!isReset)
            {
                remoteLiveness.Dispose();
                ServeUntil(() => watching.IsCompleted, cancellation);
                connection.Close("its process has ended");
            }

            remote.Close(timeout: 0);
            connection.Send(FrameType.KeepAlive, null);
            ServeUntil(() => served.IsCompleted, cancellation);
            peer.StartDialling();
            // The first pause comes before the third attempt.
            ServeUntil(() => log.FailedDials >= 3, cancellation);
        }
        finally
        {
            remoteLiveness.Dispose();
            var stopping = peer.DisposeAsync().AsTask();
            ServeUntil(() => stopping.IsCompleted && watching.IsCompleted, CancellationToken.None);
        }
    }

    private void ServeUntil(Func<bool> isDone, CancellationToken cancellationToken)
    {
        for (var polls = 0; !isDone(); polls++)
        {
            cancellationToken.ThrowIfCancellationRequested();
            if (polls == MaxPolls)
                throw new TimeoutException("A connection of the warm-up has not ended.");
            _reactor.Wait(PollInterval, static () => true);
            _reactor.Dispatch();
            _reactor.RunPosted();
        }
    }
}
