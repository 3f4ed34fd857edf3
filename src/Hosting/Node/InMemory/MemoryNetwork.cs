using RaftKv.Consensus.Transport.Introductions;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Connects the nodes of one process without sockets. Nodes introduce themselves by the same rules as over TCP. A connection stands at
/// once, and both ends learn of its end at once. Thread-safe.
/// </summary>
internal sealed class MemoryNetwork
{
    private readonly Lock _gate = new();
    private readonly SortedDictionary<ulong, MemoryTransport> _nodes = [];
    private readonly HashSet<ulong> _isolated = [];

    /// <summary>Adds a node and connects it to all others.</summary>
    public void Add(MemoryTransport node)
    {
        lock (_gate)
        {
            _nodes.Add(node.Number, node);
            ConnectAll();
        }
    }

    /// <summary>Removes a node whose process ends.</summary>
    public void Remove(ulong number)
    {
        lock (_gate)
        {
            if (_nodes.TryGetValue(number, out var node))
                Remove(node);
        }
    }

    /// <summary>Removes a node, unless a later process has taken its place.</summary>
    public void Remove(MemoryTransport node)
    {
        lock (_gate)
        {
            if (_nodes.GetValueOrDefault(node.Number) != node)
                return;
            Disconnect(node);
            _nodes.Remove(node.Number);
        }
    }

    /// <summary>Ends the connection between two nodes.</summary>
    public void Disconnect(MemoryTransport node, ulong peer)
    {
        lock (_gate)
        {
            if (_nodes.TryGetValue(peer, out var other))
                MemoryTransport.Disconnect(node, other);
        }
    }

    /// <summary>Separates a node from all others.</summary>
    public void Isolate(ulong number)
    {
        lock (_gate)
        {
            _isolated.Add(number);
            if (_nodes.TryGetValue(number, out var node))
                Disconnect(node);
        }
    }

    /// <summary>Ends the separation of a node.</summary>
    public void Rejoin(ulong number)
    {
        lock (_gate)
        {
            _isolated.Remove(number);
            ConnectAll();
        }
    }

    /// <summary>True if a node is separated from the others.</summary>
    public bool IsIsolated(ulong number)
    {
        lock (_gate)
            return _isolated.Contains(number);
    }

    /// <summary>Connects all nodes that can reach each other.</summary>
    public void Connect()
    {
        lock (_gate)
            ConnectAll();
    }

    private void Disconnect(MemoryTransport node)
    {
        foreach (var other in _nodes.Values)
            MemoryTransport.Disconnect(node, other);
    }

    /// <summary>
    /// Introduces nodes to each other until nothing changes. The first introductions create the cluster: a node whose identity becomes
    /// final introduces itself again.
    /// </summary>
    private void ConnectAll()
    {
        for (var hasChanged = true; hasChanged;)
        {
            hasChanged = false;
            foreach (var dialler in _nodes.Values.Where(n => !_isolated.Contains(n.Number)))
            {
                foreach (var other in _nodes.Values.Where(n => n.Number > dialler.Number && !_isolated.Contains(n.Number)))
                    hasChanged |= dialler.IsPeer(other.Number) && other.IsPeer(dialler.Number) && !dialler.IsConnected(other.Number)
                        && Introduce(dialler, other);
            }
        }
    }

    /// <summary>Introduces two nodes. Returns true if they are connected now, or if the identity of one became final.</summary>
    private static bool Introduce(MemoryTransport dialler, MemoryTransport other)
    {
        HandshakeRules here = dialler.Rules, there = other.Rules;
        var self = here.Own.Current;
        using var hello = here.CreateIntroduction(self, other.Number);
        var accepted = there.CheckHello(hello.Span, other.IsPeer);
        using var welcome = there.CreateIntroduction(accepted.Self, dialler.Number);
        var met = here.CheckWelcome(welcome.Span, self, other.Number);
        if (met.CanExchangeFrames)
        {
            MemoryTransport.Connect(dialler, other);
            return true;
        }

        var isFinal = here.Own.OnPeerAgreed(met.Other, met.Incarnations, met.FoundingLevel) && !met.Self.IsFinal;
        return (there.Own.OnPeerAgreed(accepted.Other, accepted.Incarnations, accepted.FoundingLevel) && !accepted.Self.IsFinal) || isFinal;
    }
}
