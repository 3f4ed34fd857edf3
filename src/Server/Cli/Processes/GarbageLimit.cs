namespace RaftKv.Server.Cli.Processes;

/// <summary>Starts a background collection when garbage makes the heap larger than its part of the memory budget.</summary>
/// <remarks>
/// The runtime lets old garbage, such as the index of a dropped tenant, fill the heap up to its own limit. That limit does not count the store's
/// pages. An embedded node leaves the collector to its application.
/// </remarks>
internal sealed class GarbageLimit : IDisposable
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(250);

    private readonly Func<long> _limit;
    private readonly Timer _timer;

    // The smallest size of the heap since the last collection that this object has started.
    private long _smallest;

    /// <param name="limit">Returns the bytes that the heap should stay within.</param>
    public GarbageLimit(Func<long> limit)
    {
        _limit = limit;
        _timer = new Timer(_ => Check(), null, Interval, Interval);
    }

    public void Dispose() => _timer.Dispose();

    private void Check()
    {
        var heap = GC.GetTotalMemory(forceFullCollection: false);
        _smallest = Math.Min(_smallest, heap);
        // Live objects can exceed the limit too. Another collection is then of use only after the heap has grown.
        if (heap <= _smallest + (_smallest / 8) || heap <= _limit())
            return;
        _smallest = heap;
        GC.Collect(GC.MaxGeneration, GCCollectionMode.Forced, blocking: false);
    }
}
