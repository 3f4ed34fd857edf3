using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Tells the system which records will soon be read. That call waits while the disk's queue is full, so a thread of its own makes it, from the
/// first request on. Used by the shard's thread.
/// </summary>
/// <remarks>Invariant: a request never waits for the disk (ColdRecordsTests).</remarks>
internal sealed class ColdRequests(HybridLogDevice device, bool isSynchronous) : IDisposable
{
    /// <summary>Further requests are dropped. Their entries then read the records one by one.</summary>
    public const int MaxWaiting = 2048;

    private WorkerThread? _worker;
    private int _waiting;
    private volatile bool _isClosed;

    public void Add(long address, int length)
    {
        if (isSynchronous)
        {
            device.Request(address, length);
            return;
        }

        if (Volatile.Read(ref _waiting) >= MaxWaiting || (_worker ??= TryStartWorker()) is not { } worker)
            return;
        Interlocked.Increment(ref _waiting);
        worker.Post(() =>
        {
            Interlocked.Decrement(ref _waiting);
            if (!_isClosed)
                device.Request(address, length);
        });
    }

    public void Dispose()
    {
        _isClosed = true;
        _worker?.Dispose();
    }

    /// <summary>Returns null if the process can start no further thread.</summary>
    private static WorkerThread? TryStartWorker()
    {
        try
        {
            // A request fails if compaction has deleted its file meanwhile.
            return new("raftkv-store-requests") { OnFailure = static _ => { } };
        }
        catch (OutOfMemoryException)
        {
            return null;
        }
    }
}
