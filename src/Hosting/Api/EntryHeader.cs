namespace RaftKv.Hosting;

/// <summary>Length, revision and expiry of a value. See <see cref="Entry"/>.</summary>
/// <param name="Length">Length of the value in bytes.</param>
/// <param name="Revision">Revision of the write that created the value.</param>
/// <param name="ExpiresAt">Time at which the key expires; null for never.</param>
public readonly record struct EntryHeader(int Length, ulong Revision, DateTimeOffset? ExpiresAt)
{
    /// <summary>Time that was left until the expiry when the key was read; null for never. It depends on no wall clock.</summary>
    public TimeSpan? TimeToLive { get; init; }
}
