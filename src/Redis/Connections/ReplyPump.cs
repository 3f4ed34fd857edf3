using System.Collections.Concurrent;
using RaftKv.Engine;

namespace RaftKv.Redis.Connections;

/// <summary>
/// Runs connections whose operations have completed. A shard enqueues each of these connections once in a turn and
/// starts at most one work item. Waking a thread for each connection would cost more than the requests.
/// Invariant: while the queue is not empty, a work item is queued or running. The work item checks the queue again
/// after it has released its role, so no wake-up is lost (RespConnectionTests).
/// </summary>
/// <param name="poolPump">Pump of the thread pool, which runs slow connections; null if this pump belongs to the pool.</param>
internal sealed class ReplyPump(Action<IThreadPoolWorkItem> schedule, TimeProvider clock, ReplyPump? poolPump = null) : IPoolWork
{
    private static readonly TimeSpan MaxRunTime = TimeSpan.FromMilliseconds(5);

    private readonly ConcurrentQueue<RespConnection> _ready = new();
    private readonly ConcurrentQueue<RespConnection> _large = new();
    private int _scheduled;

    /// <summary>
    /// Adds a connection, which must run before it is added again. Connections with large replies run after the others.
    /// Callable from any thread; never blocks.
    /// </summary>
    public void Enqueue(RespConnection connection, bool isLarge = false)
    {
        if (isLarge && poolPump is not null)
        {
            poolPump.Enqueue(connection, isLarge);
            return;
        }

        (isLarge ? _large : _ready).Enqueue(connection);
        // Order: the connection is in the queue before the role is read. Either this thread sees that the role is free,
        // or the worker sees the connection.
        Interlocked.MemoryBarrier();
        if (Volatile.Read(ref _scheduled) == 0 && Interlocked.Exchange(ref _scheduled, 1) == 0)
            schedule(this);
    }

    void IPoolWork.Run()
    {
        var began = clock.GetTimestamp();
        while (true)
        {
            while (_ready.TryDequeue(out var connection) || _large.TryDequeue(out connection))
            {
                connection.Run(isPoolThread: poolPump is null);
                if (clock.GetElapsedTime(began) < MaxRunTime)
                    continue;
                // The thread also serves sockets and groups. The run continues after them.
                schedule(this);
                return;
            }

            Interlocked.Exchange(ref _scheduled, 0);
            if ((_ready.IsEmpty && _large.IsEmpty) || Interlocked.Exchange(ref _scheduled, 1) != 0)
                return;
        }
    }
}
