namespace RaftKv.Tests.Harness;

/// <summary>Measures allocations on the heap for tests whose limit is tighter than a few kilobytes.</summary>
public static class Allocations
{
    private const int MaxRuns = 10;

    /// <summary>
    /// Returns the bytes that an action allocates on this thread. A background collection, which another test can cause, adds the unused rest
    /// of the thread's allocation buffer: up to 8 KB. So a run that a collection has interrupted is repeated. If all are, the lowest count is used.
    /// </summary>
    public static long Of(Action action)
    {
        var least = long.MaxValue;
        for (var run = 0; run < MaxRuns; run++)
        {
            var paused = GC.GetTotalPauseDuration();
            var before = GC.GetAllocatedBytesForCurrentThread();
            action();
            var bytes = GC.GetAllocatedBytesForCurrentThread() - before;
            if (GC.GetTotalPauseDuration() == paused)
                return bytes;
            least = Math.Min(least, bytes);
        }

        return least;
    }
}
