namespace RaftKv.Engine.Callbacks;

/// <summary>
/// Passes items in order to code of the application, on a thread that exists while items arrive. It is no thread of the pool, which the
/// application may have exhausted. A simulation has one thread, and delivers each item at once. Thread-safe.
/// </summary>
/// <remarks>Invariant: a callback that blocks or throws loses items, and never delays <see cref="Post"/> (CallbackQueueTests).</remarks>
/// <param name="name">Name of the thread.</param>
/// <param name="capacity">Maximum number of undelivered items. Further ones are dropped.</param>
/// <param name="pause">Milliseconds between two batches, so that frequent items share one change of threads.</param>
/// <param name="callback">Receives each item.</param>
#pragma warning disable CA1711 // it is a queue
public sealed class CallbackQueue<T>(string name, int capacity, int pause, Action<T> callback)
#pragma warning restore CA1711
{
    /// <summary>Milliseconds without an item after which the thread ends.</summary>
    private const int IdleTime = 1_000;

    private readonly object _gate = new();
    private List<T> _waiting = [];
    private long _posted;
    private long _delivered;
    private long _flushUntil;
    private long _dropped;
    private bool _hasThread;
    private bool _isIdle;

    // True if a flush has timed out during the current batch.
    private bool _isStuck;

    /// <summary>Milliseconds for which <see cref="Flush"/> waits at most.</summary>
    public int FlushTime { get; set; } = 5_000;

    /// <summary>Number of items that have found the queue full.</summary>
    public long Dropped => Volatile.Read(ref _dropped);

    /// <summary>Queues an item, or drops it. Important items may exceed the capacity by an eighth.</summary>
    public void Post(in T item, bool isImportant = false)
    {
        if (Ambient.Simulator is not null)
        {
            Deliver(item);
            return;
        }

        lock (_gate)
        {
            if (_posted - _delivered < capacity + (isImportant ? capacity / 8 : 0) && TryAdd(item))
                _posted++;
            else
                _dropped++;
            _hasThread = _hasThread || TryStartThread();
            if (_isIdle)
                Monitor.PulseAll(_gate);
            _isIdle = false;
        }
    }

    /// <summary>Waits until the items that were posted before are delivered. A callback that hangs delays only the first flush.</summary>
    public void Flush()
    {
        if (Ambient.Simulator is not null)
            return;
        var end = Environment.TickCount64 + FlushTime;
        lock (_gate)
        {
            var posted = _flushUntil = _posted;
            if (_delivered < posted)
                Monitor.PulseAll(_gate);
            while (_delivered < posted && !_isStuck && end - Environment.TickCount64 is > 0 and var left)
                Monitor.Wait(_gate, (int)left);
            _isStuck |= _delivered < posted;
        }
    }

    private bool TryAdd(in T item)
    {
        try
        {
            _waiting.Add(item);
            return true;
        }
        catch (OutOfMemoryException)
        {
            return false;
        }
    }

    private bool TryStartThread()
    {
        try
        {
            new Thread(FullHeap.Restarting(Run)) { Name = name, IsBackground = true }.UnsafeStart();
            return true;
        }
        catch (OutOfMemoryException)
        {
            // The process is out of threads or descriptors. The next item tries again.
            return false;
        }
    }

    private void Run()
    {
        for (List<T> batch = []; TryExchange(ref batch);)
        {
            foreach (var item in batch)
                Deliver(item);
        }
    }

    /// <summary>Exchanges a delivered batch for the next one. Returns false if the thread should end.</summary>
    private bool TryExchange(ref List<T> batch)
    {
        var count = batch.Count;
        batch.Clear();
        lock (_gate)
        {
            _delivered += count;
            _isStuck = false;
            Monitor.PulseAll(_gate);
            if (count > 0 && _delivered >= _flushUntil)
                Monitor.Wait(_gate, pause);
            _isIdle = _waiting.Count == 0;
            if (_isIdle)
                Monitor.Wait(_gate, IdleTime);
            (batch, _waiting) = (_waiting, batch);
            return _hasThread = batch.Count > 0;
        }
    }

    private void Deliver(T item)
    {
        try
        {
            callback(item);
        }
#pragma warning disable CA1031 // an exception would end the process
        catch (Exception)
#pragma warning restore CA1031
        {
            // The error cannot be reported: the code that takes reports has failed.
            return;
        }
    }
}
