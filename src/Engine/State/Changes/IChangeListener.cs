namespace RaftKv.Engine.State.Changes;

/// <summary>
/// Receives the changes of an entry after it was applied. Called on the applying thread, so implementations must be quick.
/// </summary>
public interface IChangeListener
{
    /// <summary>Called for each changed key. An empty key stands for all keys of the partition.</summary>
    void OnChanged(uint partition, ulong index, ulong revision, ReadOnlySpan<byte> key);

    /// <summary>Called when the entry at a log index has created, received, restored or altered a partition that the group now serves.</summary>
    void OnServed(ulong index);

    /// <summary>Called when the group stops serving a partition, with the last revision of the partition here.</summary>
    void OnLeft(uint partition, ulong revision);

    /// <summary>Called after a snapshot has replaced the state. The changes in between are unknown.</summary>
    void OnReplaced();
}
