using System.Collections.Concurrent;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Engine.Buffers;

namespace RaftKv.Hosting.Node;

/// <summary>A node's end of a <see cref="MemoryNetwork"/>. The sender's thread puts a frame into the receiver's inbox. Thread-safe.</summary>
internal sealed class MemoryTransport(MemoryNetwork network, HandshakeRules rules, ITransportHandler handler) : ITransport
{
    // Held while the handler is called, so that calls for a peer are sequential.
    private readonly Lock _gate = new();
    private readonly ConcurrentDictionary<ulong, byte> _peers = new();
    private readonly ConcurrentDictionary<ulong, MemoryTransport> _connected = new();
    private readonly TaskCompletionSource _closed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Number of this node.</summary>
    public ulong Number { get; } = rules.Own.Current.Number;

    /// <summary>Rules by which this node accepts others.</summary>
    public HandshakeRules Rules => rules;

    /// <summary>Completes when the node closes its transport. Its shards stop next.</summary>
    public Task Closed => _closed.Task;

    public int MaxFrameBytes => 64 << 20;

    /// <summary>Connects two nodes. Both learn of it before the first frame arrives.</summary>
    public static void Connect(MemoryTransport one, MemoryTransport other)
    {
        lock (one._gate)
        {
            lock (other._gate)
            {
                (one._connected[other.Number], other._connected[one.Number]) = (other, one);
                one.Handler.OnConnected(other.Number);
                other.Handler.OnConnected(one.Number);
            }
        }
    }

    /// <summary>Ends the connection of two nodes, if there is one.</summary>
    public static void Disconnect(MemoryTransport one, MemoryTransport other)
    {
        one.Forget(other.Number);
        other.Forget(one.Number);
    }

    /// <summary>True if the node is a known peer.</summary>
    public bool IsPeer(ulong number) => _peers.ContainsKey(number);

    public bool Send(ulong peer, PooledBuffer frame, bool isBulk = false)
    {
        if (_connected.TryGetValue(peer, out var other) && frame.Length <= MaxFrameBytes && other.TryReceive(Number, frame))
            return true;
        frame.Dispose();
        return false;
    }

    public long FreeBytes(ulong peer) => IsConnected(peer) ? 2L * MaxFrameBytes : 0;

    public void SetPeer(PeerAddress address)
    {
        if (_peers.TryAdd(address.Number, 0))
            network.Connect();
    }

    public Task RemovePeerAsync(ulong peer)
    {
        _peers.TryRemove(peer, out _);
        network.Disconnect(this, peer);
        return Task.CompletedTask;
    }

    public bool IsConnected(ulong peer) => _connected.ContainsKey(peer);

    public ValueTask DisposeAsync()
    {
        network.Remove(this);
        _closed.TrySetResult();
        return ValueTask.CompletedTask;
    }

    private ITransportHandler Handler => handler;

    private bool TryReceive(ulong from, PooledBuffer frame)
    {
        lock (_gate)
        {
            if (!IsConnected(from))
                return false;
            handler.OnFrame(from, frame);
            return true;
        }
    }

    private void Forget(ulong peer)
    {
        lock (_gate)
        {
            if (_connected.TryRemove(peer, out _))
                handler.OnDisconnected(peer);
        }
    }
}
