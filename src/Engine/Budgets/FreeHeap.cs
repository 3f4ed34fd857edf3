namespace RaftKv.Engine.Budgets;

/// <summary>The heap that is left for the waiting commands of all nodes of a process, beside the application's objects. Thread-safe.</summary>
/// <remarks>Invariant: garbage causes no refusal, and a refused burst does not keep the collector running (FreeHeapTests).</remarks>
/// <param name="limit">Returns the bytes up to which commands may fill the heap.</param>
/// <param name="measure">Returns the bytes in the heap; with true, after a full collection.</param>
/// <param name="milliseconds">A monotonic clock.</param>
public sealed class FreeHeap(Func<long> limit, Func<bool, long> measure, Func<long> milliseconds)
{
    /// <summary>The result of a collection that leaves the heap nearly full is valid for this many times its duration.</summary>
    private const int PauseFactor = 20;

    private readonly Lock _gate = new();
    private long _waiting;

    // The last measurement: free bytes plus those of the commands that waited then.
    private long _room;
    private long _validUntil = long.MinValue;
    private bool _isWithoutGarbage;

    /// <summary>Counts commands that begin to wait. Negative bytes have ended.</summary>
    public void Add(long bytes) => Interlocked.Add(ref _waiting, bytes);

    /// <summary>True if this many bytes are free.</summary>
    public bool HasRoom(long bytes)
    {
        lock (_gate)
        {
            var began = milliseconds();
            if (began > _validUntil)
                Measure(collects: false);
            if (bytes > Free && !_isWithoutGarbage)
            {
                Measure(collects: true);
                if (bytes + (limit() / 32) > Free)
                    _validUntil += PauseFactor * Math.Max(1, _validUntil - began);
            }

            return bytes <= Free;
        }
    }

    private long Free => _room - Volatile.Read(ref _waiting);

    private void Measure(bool collects)
    {
        _room = limit() - measure(collects) + Volatile.Read(ref _waiting);
        _isWithoutGarbage = collects;
        _validUntil = milliseconds();
    }
}
