using RaftKv.Consensus.Transport;
using RaftKv.Engine.Buffers;

namespace RaftKv.Hosting.Node;

/// <summary>The transport of a node that runs without a network: no peer is connected, and frames are dropped.</summary>
internal sealed class NoTransport : ITransport
{
    /// <inheritdoc/>
    public int MaxFrameBytes => 64 << 20;

    /// <inheritdoc/>
    public bool Send(ulong peer, PooledBuffer frame, bool isBulk = false)
    {
        frame.Dispose();
        return false;
    }

    /// <inheritdoc/>
    public long FreeBytes(ulong peer) => 0;

    /// <inheritdoc/>
    public void SetPeer(PeerAddress address)
    {
    }

    /// <inheritdoc/>
    public Task RemovePeerAsync(ulong peer) => Task.CompletedTask;

    /// <inheritdoc/>
    public bool IsConnected(ulong peer) => false;

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => ValueTask.CompletedTask;
}
