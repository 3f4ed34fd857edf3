using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Locks;

/// <summary>
/// The write had a fencing token with which the lock is no longer held, or no token although a guard requires one.
/// Nothing was changed. The caller has lost the lock, perhaps without noticing, and must stop the work that the lock
/// protects.
/// </summary>
/// <param name="message">One sentence.</param>
/// <param name="lockName">Name of the lock.</param>
/// <param name="fencingToken">Token of the write; 0 for none.</param>
/// <param name="currentToken">Token of the oldest holder; 0 if the lock is free.</param>
public sealed class StaleFencingTokenException(string message, string lockName, ulong fencingToken, ulong currentToken) : RaftKvException(message)
{
    /// <summary>Name of the lock.</summary>
    public string LockName { get; } = lockName;

    /// <summary>Token of the write; 0 for none.</summary>
    public ulong FencingToken { get; } = fencingToken;

    /// <summary>Token of the current holder; 0 if the lock is free.</summary>
    public ulong CurrentToken { get; } = currentToken;

    internal static StaleFencingTokenException Of(in TokenRefusal refusal) =>
        new($"{refusal.Describe()} Nothing was changed.", System.Text.Encoding.UTF8.GetString(refusal.Lock), refusal.Shown, refusal.Current);
}
