namespace RaftKv.Hosting.Locks;

/// <summary>
/// The owner would wait for a lock whose holder waits, directly or indirectly, for a lock of the owner. The message lists
/// the cycle. Nothing was changed. Release your locks and start again.
/// </summary>
public sealed class DeadlockException(string message) : RaftKvException(message);
