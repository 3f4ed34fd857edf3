using System.Runtime;

namespace RaftKv.Hosting.Requests;

/// <summary>Measures the heap of the process. It requests no blocking collection of a large heap, whose pause would cause elections.</summary>
internal static class ManagedHeap
{
    /// <summary>Bytes up to which the whole heap is collected even if the application has turned off background collections.</summary>
    private const long SmallHeap = 192L << 20;

    /// <summary>Milliseconds after which a collection counts as ended. The runtime may ignore a request.</summary>
    private const int LongestCollection = 30_000;

    private static long Bytes => GC.GetTotalMemory(forceFullCollection: false);

    private static long LastFullCollection => Math.Max(GC.GetGCMemoryInfo(GCKind.Background).Index, GC.GetGCMemoryInfo(GCKind.FullBlocking).Index);

    /// <summary>Returns the bytes in the heap; with true, after a collection that can take seconds.</summary>
    public static long Measure(bool collects)
    {
        try
        {
            if (collects)
                Collect();
            return Bytes;
        }
        catch (OutOfMemoryException)
        {
            // The runtime has just collected all garbage.
            return Bytes;
        }
    }

    private static void Collect()
    {
        if (GCSettings.LatencyMode is not (GCLatencyMode.Interactive or GCLatencyMode.SustainedLowLatency))
        {
            GC.Collect(Bytes <= SmallHeap ? GC.MaxGeneration : 1);
            return;
        }

        var (before, end) = (LastFullCollection, Environment.TickCount64 + LongestCollection);
        GC.Collect(GC.MaxGeneration, GCCollectionMode.Forced, blocking: false);
        while (LastFullCollection == before && Environment.TickCount64 < end)
            Thread.Sleep(1);
    }
}
