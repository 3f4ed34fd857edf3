using System.Collections.Concurrent;
using System.Net;
using System.Text;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.Sockets;
using RaftKv.Engine.Buffers;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Groups;

namespace RaftKv.Tests.Unit.Transport;

/// <summary>Transport of one node on a free port of 127.0.0.1, with its handler, logger and files.</summary>
internal sealed class TestNode : IAsyncDisposable
{
    private static long _starts = 100;

    public TestNode(ulong number, ulong cluster = 7, ulong? incarnation = null, string? name = null, TransportOptions? options = null,
        IPeerRegistry? registry = null, PeerVersions? versions = null, StartRegistry? starts = null)
        : this(new OwnIdentity(new NodeIdentity(cluster, number, name ?? $"n{number}", incarnation ?? (number * 1000)), (_, _) => { }),
            options, registry, versions, starts)
    {
    }

    public TestNode(OwnIdentity own, TransportOptions? options = null, IPeerRegistry? registry = null, PeerVersions? versions = null,
        StartRegistry? starts = null)
    {
        Identity = own.Current;
        Registry = registry ?? new MemoryRegistry();
        Versions = versions ?? new PeerVersions();
        // Without its own disk, a restarted node continues under its previous start.
        Starts = starts ?? StartRegistry.Begin(new MemoryFiles(), "/starts", Identity.Incarnation);
        // Every second node receives on a reactor, so that each test covers both ways.
        Func<Reactor>? reactorOf = own.Current.Number % 2 == 0 && ReactorThread.Shared is { } reactor ? () => reactor : null;
        Transport = new TcpTransport(own, (options ?? Options) with { Reactor = reactorOf }, Registry, Versions, Starts, Handler, Logger);
    }

    /// <summary>Short pauses, and long timeouts, so that a busy machine disconnects no peer.</summary>
    public static TransportOptions Options { get; } = new()
    {
        Listen = new IPEndPoint(IPAddress.Loopback, 0),
        PeerTimeout = TimeSpan.FromSeconds(30),
        MaxBackoff = TimeSpan.FromMilliseconds(50),
        // Longer than any wait, so that this timeout removes no connection that a test expects to end at once.
        HandshakeTimeout = 2 * Wait.Patience,
    };

    public NodeIdentity Identity { get; }

    public IPeerRegistry Registry { get; }

    public PeerVersions Versions { get; }

    public StartRegistry Starts { get; }

    public RecordingHandler Handler { get; } = new();

    public LineLogger Logger { get; } = new();

    public TcpTransport Transport { get; }

    public int Port => Transport.LocalEndPoint.Port;

    /// <summary>Connects nodes with each other and starts them.</summary>
    public static void Start(params TestNode[] nodes)
    {
        foreach (var node in nodes)
        {
            foreach (var other in nodes.Where(other => other != node))
                node.SetPeer(other.Identity.Number, other.Port);
            node.Transport.Start();
        }
    }

    /// <summary>Creates the next start of a node with this disk.</summary>
    public static StartRegistry NewStart(MemoryFiles files) => StartRegistry.Begin(files, "/starts", (ulong)Interlocked.Increment(ref _starts));

    public static PooledBuffer Frame(string text)
    {
        var frame = new PooledBuffer();
        frame.Write(Encoding.UTF8.GetBytes(text));
        return frame;
    }

    public void SetPeer(ulong number, int port) => Transport.SetPeer(new PeerAddress(number, "127.0.0.1", port));

    public bool Send(ulong peer, string text) => Transport.Send(peer, Frame(text));

    public ValueTask DisposeAsync() => Transport.DisposeAsync();

    public sealed class MemoryRegistry : IPeerRegistry
    {
        private readonly ConcurrentDictionary<ulong, (string Name, ulong Incarnation)> _peers = new();

        public PeerCheck Check(ulong peer, string name, ulong incarnation, bool remember = true)
        {
            (string Name, ulong Incarnation) known = remember
                ? _peers.GetOrAdd(peer, (name, incarnation)) : _peers.GetValueOrDefault(peer, (name, incarnation));
            return known.Incarnation != incarnation ? PeerCheck.OtherIncarnation : known.Name != name ? PeerCheck.OtherName : PeerCheck.Accepted;
        }

        public ulong IncarnationOf(ulong peer) => _peers.GetValueOrDefault(peer).Incarnation;
    }
}
