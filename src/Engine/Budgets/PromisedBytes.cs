namespace RaftKv.Engine.Budgets;

/// <summary>Room that work under way is going to take, so that further work must not count on it. Thread-safe.</summary>
public sealed class PromisedBytes
{
    private long _bytes;

    public bool IsEmpty => Volatile.Read(ref _bytes) == 0;

    /// <summary>Adds a promise, or ends one if <paramref name="bytes"/> is negative. Returns the new sum.</summary>
    public long Add(long bytes) => Interlocked.Add(ref _bytes, bytes);
}
