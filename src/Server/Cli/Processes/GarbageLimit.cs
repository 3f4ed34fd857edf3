namespace RaftKv.Server.Cli.Processes;

/// <summary>Starts a background collection when garbage makes the heap larger than its part of the memory budget.</summary>
/// <remarks>
/// The runtime lets old garbage, such as the index of a dropped tenant, fill the heap up to its own limit. That limit does not count the store's
/// pages. An embedded node leaves the collector to its application.
/// </remarks>
internal sealed class GarbageLimit
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(250);

    // The smallest size of the heap since the last collection that this object has started.
    private long _smallest;

    /// <summary>Watches the heap until the returned timer is disposed.</summary>
    /// <param name="limit">Returns the bytes that the heap should stay within.</param>
    public static Timer Start(Func<long> limit)
    {
        var garbage = new GarbageLimit();
        return new Timer(Check, null, Interval, Interval);

        void Check(object? state)
        {
            if (garbage.ShouldCollect(GC.GetTotalMemory(forceFullCollection: false), limit()))
                GC.Collect(GC.MaxGeneration, GCCollectionMode.Forced, blocking: false);
        }
    }

    /// <summary>Records a size of the heap. True if a collection should begin now.</summary>
    public bool ShouldCollect(long heap, long limit)
    {
        _smallest = Math.Min(_smallest, heap);
        // Live objects can exceed the limit too. Another collection is then of use only after the heap has grown.
        if (heap <= _smallest + (_smallest / 8) || heap <= limit)
            return false;
        _smallest = heap;
        return true;
    }
}
