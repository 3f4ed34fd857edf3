using System.Net;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Harness.Scheduling;

/// <summary>
/// Connects the nodes of a <see cref="Simulator"/> by their addresses, whichever cluster they belong to. Nodes introduce and refuse each other
/// by the real rules. Frames have a delay, and both ends learn of the end of a connection at once.
/// </summary>
internal sealed class NodeNetwork(Scheduler scheduler, SeededRandom random)
{
    private const long DialInterval = 20 * Millisecond;

    private readonly Dictionary<string, Endpoint> _nodes = [];
    private readonly Dictionary<string, ITransportHandler> _searchers = [];
    private readonly HashSet<string> _isolated = [];
    private readonly HashSet<(string From, string To)> _cuts = [];
    private int _lastPort = 7000;

    /// <summary>The entries of DNS. A node is reached through one if its address is that IP address with a port.</summary>
    public Dictionary<string, IPAddress[]> Names { get; } = [];

    /// <summary>Returns a port that no node of this network has.</summary>
    public int TakePort() => ++_lastPort;

    public ITransport Bind(string address, HandshakeRules rules, ITransportHandler handler)
    {
        CheckFree(address);
        return _nodes[address] = new Endpoint(this, address, rules, handler);
    }

    /// <summary>Lets a node without an identity answer the join requests at its address, until the result is disposed.</summary>
    public IAsyncDisposable AnswerAt(string address, ITransportHandler handler)
    {
        CheckFree(address);
        _searchers[address] = handler;
        return new Searcher(this, address);
    }

    public void Listen(string address)
    {
        var node = _nodes[address];
        node.IsListening = true;
        scheduler.After(DrawDelay(), () => Dial(node));
    }

    /// <summary>Ends the connections of an address, and refuses new ones until <see cref="Rejoin"/>.</summary>
    public void Isolate(string address)
    {
        _isolated.Add(address);
        _nodes.GetValueOrDefault(address)?.DisconnectAll();
    }

    public void Rejoin(string address) => _isolated.Remove(address);

    /// <summary>Breaks the link between two addresses until <see cref="MendLinks"/>.</summary>
    public void CutLink(string one, string other)
    {
        _cuts.UnionWith([(one, other), (other, one)]);
        _nodes[one].Disconnect(_nodes[other].Number);
    }

    public void MendLinks() => _cuts.Clear();

    public async Task<byte[]> RequestJoinAsync(string address, byte[] request, TimeSpan timeout, CancellationToken cancellationToken)
    {
        await scheduler.SleepAsync(DrawDelay());
        var handler = Reach(address)?.Handler ?? (_isolated.Contains(address) ? null : _searchers.GetValueOrDefault(address))
            ?? throw new IOException("Connection refused");
        try
        {
            return await handler.OnJoinAsync(request, names: null, CancellationToken.None).WaitAsync(timeout, Ambient.Time, cancellationToken);
        }
        catch (TimeoutException e)
        {
            throw new IOException("the node there does not answer", e);
        }
    }

    private void CheckFree(string address)
    {
        if (_nodes.GetValueOrDefault(address) is { IsListening: true } || _searchers.ContainsKey(address))
            throw new IOException($"the address {address} is in use");
    }

    private long DrawDelay() => random.Time(20 * Microsecond, 200 * Microsecond);

    private Endpoint? Reach(string address) =>
        !_isolated.Contains(address) && _nodes.GetValueOrDefault(address) is { IsListening: true } node ? node : null;

    /// <summary>Of two nodes, the one with the lower number dials. The other one asks to be dialled.</summary>
    private void Dial(Endpoint node)
    {
        if (!node.IsListening)
            return;
        foreach (var (peer, address) in node.Peers.Where(p => p.Key != node.Number && !node.IsConnected(p.Key)).ToList())
        {
            if (Reach(node.Address) is null || Reach(address) is not { } other || _cuts.Contains((node.Address, address)))
                continue;
            if (peer > node.Number)
                Introduce(node, other, peer);
            else
                RequestDial(node, other, peer);
        }

        scheduler.After(DialInterval + DrawDelay(), () => Dial(node));
    }

    /// <summary>Only a refusal has an effect, because the other node dials in its next round anyway.</summary>
    private static void RequestDial(Endpoint caller, Endpoint other, ulong expected)
    {
        try
        {
            using var request = caller.Rules.CreateIntroduction(caller.Rules.Own.Current, expected);
            other.Rules.CheckDialRequest(request.Span, other.Peers.ContainsKey);
        }
        catch (RefusalException e)
        {
            ReportOwnRefusal(other, caller, e);
            if (e.IsPermanent && !caller.Rules.Own.Current.IsFinal)
                caller.Handler.OnRefused(expected, e.Code, e.Message);
        }
    }

    private static void ReportOwnRefusal(Endpoint judge, Endpoint judged, RefusalException refusal)
    {
        if (refusal.OwnFault is { } fault)
            judge.Handler.OnRefused(judged.Number, fault, refusal.Message);
        // A node without a cluster may itself be the one with the wrong settings.
        else if (refusal.IsPermanent && judge.Peers.ContainsKey(refusal.Sender) && !judge.Rules.Own.Current.IsFinal)
            judge.Handler.OnRefused(judged.Number, refusal.Code, refusal.Message);
    }

    private static void Introduce(Endpoint dialler, Endpoint other, ulong expected)
    {
        var (judge, judged) = (other, dialler);
        try
        {
            var self = dialler.Rules.Own.Current;
            using var hello = dialler.Rules.CreateIntroduction(self, expected);
            var accepted = other.Rules.CheckHello(hello.Span, other.Peers.ContainsKey);
            (judge, judged) = (dialler, other);
            using var welcome = other.Rules.CreateIntroduction(accepted.Self, dialler.Number);
            var met = dialler.Rules.CheckWelcome(welcome.Span, self, expected);
            other.Disconnect(dialler.Number);
            foreach (var (node, peer, meeting) in new[] { (dialler, other, met), (other, dialler, accepted) })
            {
                if (!meeting.CanExchangeFrames)
                {
                    node.Rules.Own.OnPeerAgreed(meeting.Other, meeting.Incarnations, meeting.FoundingLevel);
                    continue;
                }

                node.Links[peer.Number] = new Link(peer);
                node.Handler.OnConnected(peer.Number);
                if (node.Rules.RememberStart(meeting))
                    node.Rules.SaveStarts();
            }
        }
        catch (RefusalException e)
        {
            ReportOwnRefusal(judge, judged, e);
            if (e.IsPermanent)
                judged.Handler.OnRefused(judged == dialler ? expected : dialler.Number, e.Code, e.Message);
        }
        catch (IOException)
        {
            // A node could not store its peer. As with sockets, that ends only the connection.
            dialler.Disconnect(other.Number);
        }
    }

    private void Send(Endpoint from, Link link, PooledBuffer frame)
    {
        link.BusyUntil = Math.Max(link.BusyUntil, scheduler.Now + DrawDelay());
        scheduler.Note(frame.Span);
        scheduler.After(link.BusyUntil - scheduler.Now, () =>
        {
            if (from.Links.GetValueOrDefault(link.To.Number) == link)
                link.To.Handler.OnFrame(from.Number, frame);
            else
                frame.Dispose();
        });
    }

    private sealed class Searcher(NodeNetwork network, string address) : IAsyncDisposable
    {
        public ValueTask DisposeAsync()
        {
            network._searchers.Remove(address);
            return ValueTask.CompletedTask;
        }
    }

    /// <summary>One direction of a connection.</summary>
    private sealed class Link(Endpoint to)
    {
        public Endpoint To => to;

        /// <summary>Time at which the latest frame arrives.</summary>
        public long BusyUntil { get; set; }
    }

    private sealed class Endpoint(NodeNetwork network, string address, HandshakeRules rules, ITransportHandler handler) : ITransport
    {
        public string Address => address;

        public HandshakeRules Rules => rules;

        public ITransportHandler Handler => handler;

        public ulong Number => rules.Own.Current.Number;

        public bool IsListening { get; set; }

        public Dictionary<ulong, string> Peers { get; } = [];

        public Dictionary<ulong, Link> Links { get; } = [];

        public int MaxFrameBytes => 64 << 20;

        public bool Send(ulong peer, PooledBuffer frame, bool isBulk = false)
        {
            if (frame.Length > MaxFrameBytes || !Links.TryGetValue(peer, out var link))
            {
                frame.Dispose();
                return false;
            }

            network.Send(this, link, frame);
            return true;
        }

        public long FreeBytes(ulong peer) => IsConnected(peer) ? 2L * MaxFrameBytes : 0;

        public bool IsConnected(ulong peer) => Links.ContainsKey(peer);

        public void SetPeer(PeerAddress peer) => Peers[peer.Number] = $"{peer.Host}:{peer.Port}";

        public Task RemovePeerAsync(ulong peer)
        {
            Peers.Remove(peer);
            Disconnect(peer);
            return Task.CompletedTask;
        }

        public void Disconnect(ulong peer)
        {
            if (!Links.Remove(peer, out var link))
                return;
            handler.OnDisconnected(peer);
            link.To.Disconnect(Number);
        }

        public void DisconnectAll() => Links.Keys.ToList().ForEach(Disconnect);

        public ValueTask DisposeAsync()
        {
            IsListening = false;
            DisconnectAll();
            return ValueTask.CompletedTask;
        }
    }
}
