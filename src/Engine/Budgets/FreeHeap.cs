namespace RaftKv.Engine.Budgets;

/// <summary>The heap that is left for the waiting commands of all nodes of a process, beside the application's objects. Thread-safe.</summary>
/// <remarks>Invariant: a long collection stalls no caller, and a refused burst does not keep the collector running (FreeHeapTests).</remarks>
/// <param name="limit">Returns the bytes up to which commands may fill the heap.</param>
/// <param name="measure">Returns the bytes in the heap; with true, after a collection, for which it is called on a separate thread.</param>
/// <param name="milliseconds">A monotonic clock.</param>
public sealed class FreeHeap(Func<long> limit, Func<bool, long> measure, Func<long> milliseconds)
{
    /// <summary>A heap that stays nearly full is collected again after this many times the duration of the last collection.</summary>
    private const int PauseFactor = 20;

    /// <summary>Milliseconds after the start of a collection until which callers wait for it. A caller can be a shard's thread.</summary>
    private const int LongestWait = 50;

    /// <summary>Milliseconds for which a measurement is valid at most, because the application allocates too.</summary>
    private const int LongestValidity = 1_000;

    private readonly object _gate = new();
    private long _waiting;

    // The last measurement, and the one after the last collection: free bytes plus those of the commands that waited then.
    private long _room, _collectedRoom;
    private long _validUntil = long.MinValue, _pausesUntil = long.MinValue;
    private long? _collectsSince;

    private long Waiting => Volatile.Read(ref _waiting);

    /// <summary>Counts commands that begin to wait. Negative bytes have ended.</summary>
    public void Add(long bytes) => Interlocked.Add(ref _waiting, bytes);

    /// <summary>True if this many bytes are free.</summary>
    public bool HasRoom(long bytes)
    {
        lock (_gate)
        {
            var now = milliseconds();
            if (now > _validUntil)
                (_room, _validUntil) = (limit() - measure(false) + Waiting, now);
            if (bytes <= _room - Waiting)
                return true;
            if (_collectsSince is null && (now > _pausesUntil || !IsNearlyFull(bytes)))
                StartCollection(bytes, now);
            var since = _collectsSince;
            while (_collectsSince == since && since + LongestWait - milliseconds() is > 0 and long left)
                Monitor.Wait(_gate, (int)left);
            return bytes <= _room - Waiting;
        }
    }

    /// <summary>True if a recent collection has left no room for the bytes. During a long one, <see cref="HasRoom"/> counts garbage.</summary>
    public bool IsFullWithoutGarbage(long bytes = 0)
    {
        if (HasRoom(bytes))
            return false;
        lock (_gate)
        {
            // A request cannot wait for the running collection, so an old result serves it.
            var isValid = milliseconds() <= _pausesUntil + LongestValidity
                || (bytes > 0 && _collectsSince is not null && _pausesUntil > long.MinValue);
            return isValid && _collectedRoom < Waiting + bytes;
        }
    }

    /// <summary>True if another collection would gain little, unless the application has released objects since the last one.</summary>
    private bool IsNearlyFull(long bytes) => bytes + (limit() / 32) > _collectedRoom - Waiting;

    private void StartCollection(long bytes, long now)
    {
        try
        {
            new Thread(FullHeap.Restarting(() => Collect(bytes, now))) { Name = "raftkv-collect", IsBackground = true }.UnsafeStart();
            _collectsSince = now;
        }
        catch (OutOfMemoryException)
        {
            // The process is out of threads or memory. The next request tries again.
            return;
        }
    }

    private void Collect(long bytes, long began)
    {
        var waited = Waiting;
        var free = limit() - measure(true);
        lock (_gate)
        {
            var now = milliseconds();
            _room = free + Waiting;
            // Commands that have ended meanwhile can survive this collection, but not the next one.
            _collectedRoom = Math.Max(_room, free + waited);
            _pausesUntil = now + (PauseFactor * Math.Max(1, now - began));
            _validUntil = IsNearlyFull(bytes) ? Math.Min(_pausesUntil, now + LongestValidity) : now;
            _collectsSince = null;
            Monitor.PulseAll(_gate);
        }
    }
}
