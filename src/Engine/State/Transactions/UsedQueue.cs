using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Transactions;

/// <summary>A work queue that a prepared transaction changes, or of which it completes a message.</summary>
/// <param name="Keys">The keys of the queue (each length, bytes).</param>
internal sealed record UsedQueue(uint Partition, byte[] Keys)
{
    /// <summary>Hash of the first key, which holds the messages.</summary>
    public ulong Hash { get; } = new ByteReader(Keys).TryReadBytes(out var first) ? HeldKey.HashOf(Partition, first) : 0;
}
