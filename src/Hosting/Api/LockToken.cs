using RaftKv.Engine.State.Commands.Batches;

namespace RaftKv.Hosting.Locks;

/// <summary>
/// A lock and the fencing token of its holder. A write with a token is applied only while the lock is held with it. A
/// <see cref="HeldLock"/> converts to a token.
/// </summary>
/// <param name="Lock">Name of the lock.</param>
/// <param name="FencingToken">Fencing token of the holder.</param>
public readonly record struct LockToken(string Lock, ulong FencingToken)
{
    /// <summary>Checks the lock token of a write.</summary>
    internal static LockToken Checked(LockToken value) =>
        Engine.Allowed.If(
            value == default || (!string.IsNullOrEmpty(value.Lock) && value.FencingToken is > 0 and < BatchCommand.LockFlag),
            value,
            "a lock's name, and the fencing token with which it was granted",
            nameof(WriteOptions.Lock));
}
