namespace RaftKv.Caching;

/// <summary>The turns of the calls that make room in one full tenant. Thread-safe.</summary>
#pragma warning disable CA1001 // the semaphores hold no handle, and a disposed semaphore never ends the calls that wait for it
internal sealed class EvictionTurns
#pragma warning restore CA1001
{
    private int _unanswered;

    public SemaphoreSlim Asynchronous { get; } = new(1);

    public SemaphoreSlim Synchronous { get; } = new(1);

    /// <summary>Number of turns that have failed because the cluster did not answer.</summary>
    public int Unanswered => Volatile.Read(ref _unanswered);

    public void CountUnanswered() => Interlocked.Increment(ref _unanswered);
}
