using System.Collections.Concurrent;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Limits the large replies that the clients of one tenant have requested and not read, over all their connections.
/// Above the limit no further large read begins. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: no connection waits while there is room. A waiter checks the budget again after it is queued, and <see
/// cref="Add"/> with a negative number checks the queue (RespMemoryTests).
/// </remarks>
/// <param name="limit">Bytes. A reply that begins below the limit may exceed it.</param>
internal sealed class ReplyBudget(long limit)
{
    private readonly ConcurrentQueue<Action> _waiting = new();
    private long _used;

    /// <summary>Budget of clients without a tenant, which cannot request large replies.</summary>
    public static ReplyBudget Unlimited { get; } = new(long.MaxValue);

    /// <summary>True if no further large reply may begin.</summary>
    public bool IsFull => Volatile.Read(ref _used) >= limit;

    /// <summary>Adds or removes bytes of large replies.</summary>
    public void Add(long bytes)
    {
        Interlocked.Add(ref _used, bytes);
        if (bytes < 0)
            NotifyWaiting();
    }

    /// <summary>Calls an action once when there is room, perhaps at once.</summary>
    public void NotifyWhenAvailable(Action room)
    {
        _waiting.Enqueue(room);
        Interlocked.MemoryBarrier();
        NotifyWaiting();
    }

    private void NotifyWaiting()
    {
        while (!IsFull && _waiting.TryDequeue(out var room))
            room();
    }
}
