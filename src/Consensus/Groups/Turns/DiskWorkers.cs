using System.Collections.Concurrent;

namespace RaftKv.Consensus.Groups.Turns;

/// <summary>
/// Runs work that may block on the store's disk on background threads, for all groups of a shard.
/// The number of workers is limited: each needs a thread and a reader of the store, and the shard's thread needs a
/// reader as well.
/// </summary>
/// <remarks>
/// Invariant: a worker runs while work waits. A worker that ends leaves first and then checks the queue; a caller
/// queues the work first and then checks the number of workers (ShardDiskTests).
/// Invariant: however many groups read from the disk, the store has a reader left for the shard's thread
/// (ShardDiskTests).
/// </remarks>
internal sealed class DiskWorkers(ShardInbox inbox, IShardHost host, int maxWorkers)
{
    private readonly ConcurrentQueue<(Action Work, Action<Exception?>? End)> _waiting = new();
    private int _workers;

    /// <summary>
    /// Queues work. <paramref name="end"/> runs on the shard's thread afterwards, with the exception if the work threw
    /// one. Without <paramref name="end"/> an exception stops the node. From any thread.
    /// </summary>
    public void Run(Action work, Action<Exception?>? end = null)
    {
        _waiting.Enqueue((work, end));
        // The work is queued before the number of workers is read. A worker leaves before it reads the queue for the
        // last time. So either this caller starts a worker, or that worker sees the work.
        Interlocked.MemoryBarrier();
        if (TryAddWorker())
            host.RunInBackground(RunWaiting, OnEnded);
    }

    private bool TryAddWorker()
    {
        // Not an increment that is undone above the limit: a worker that saw it would end although work waits.
        for (var workers = Volatile.Read(ref _workers); workers < maxWorkers;)
        {
            var seen = Interlocked.CompareExchange(ref _workers, workers + 1, workers);
            if (seen == workers)
                return true;
            workers = seen;
        }

        return false;
    }

    private void RunWaiting()
    {
        do
        {
            while (_waiting.TryDequeue(out var next))
                RunOne(next.Work, next.End);
            Interlocked.Decrement(ref _workers);
        }
        while (!_waiting.IsEmpty && TryAddWorker());
    }

    private void RunOne(Action work, Action<Exception?>? end)
    {
        var failure = BackgroundWork.RunAndCatch(work);
        if (end is not null)
            inbox.Post(() => end(failure));
        else
            OnEnded(failure);
    }

    private void OnEnded(Exception? failure)
    {
        if (failure is not null)
            host.OnFailure(failure);
    }
}
