namespace RaftKv.Engine.Store;

/// <summary>
/// Installs a received snapshot. The group's state does not change while parts arrive. Used by the shard's thread.
/// </summary>
public interface ISnapshotWriter : IDisposable
{
    /// <summary>Adds the next part, as the reader returned it.</summary>
    /// <exception cref="InvalidDataException">The bytes are not a snapshot, or have a later format version.</exception>
    void Write(ReadOnlySpan<byte> chunk);

    /// <summary>Frees the room of the group's present state. The group is then empty, at position 0, until a snapshot is completed.</summary>
    void DropOldState();

    /// <summary>Replaces the group's state atomically. The new state is durable after the next checkpoint.</summary>
    void Complete(AppliedPosition position);
}
