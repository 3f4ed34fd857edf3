using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.Store;

/// <summary>
/// Reads a snapshot from the beginning to the end. Any thread, one call at a time. Equal states give equal bytes at the same feature level.
/// </summary>
public interface ISnapshotReader : IDisposable
{
    /// <summary>Position of the state in the snapshot.</summary>
    AppliedPosition Position { get; }

    /// <summary>
    /// Appends the next part of the snapshot, about <paramref name="maxBytes"/> or a single longer record. False at the end.
    /// </summary>
    bool ReadChunk(PooledBuffer into, int maxBytes);
}
