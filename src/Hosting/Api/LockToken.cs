namespace RaftKv.Hosting.Locks;

/// <summary>
/// A lock and the fencing token of its holder. A write with a token is applied only while the lock is held with it. A
/// <see cref="HeldLock"/> converts to a token.
/// </summary>
/// <param name="Lock">Name of the lock.</param>
/// <param name="FencingToken">Fencing token of the holder.</param>
public readonly record struct LockToken(string Lock, ulong FencingToken);
