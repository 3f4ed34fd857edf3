using System.Runtime.CompilerServices;

namespace RaftKv.Hosting.Settings;

/// <summary>The runtime's limit for the heap of this process. Thread-safe.</summary>
/// <remarks>
/// .NET allows the heap three quarters of a container. In a small one, a web application needs more than the rest for its compiled code and the
/// runtime. So the kernel would end the process before the garbage collector sees a reason to save memory.
/// </remarks>
internal static class HeapLimit
{
    /// <summary>Compiled code, the runtime, the smallest pages of a store, a few sockets, and the files that the program runs from.</summary>
    private const long OutsideBytes = 88L << 20;

    private static long _beforeFit;

    /// <summary>The limit without <see cref="FitInto"/>, from which the default sizes follow.</summary>
    public static long Original => GC.GetGCMemoryInfo().TotalAvailableMemoryBytes is var now && Volatile.Read(ref _beforeFit) is > 0 and var before
        ? before : now;

    /// <summary>Returns the limit that fits a container; null if the present one fits, or is not the runtime's default.</summary>
    public static long? Choose(long present, long containerBytes) =>
        Math.Abs(present - (containerBytes / 4 * 3)) < 1 << 20 && containerBytes - OutsideBytes < present ? containerBytes - OutsideBytes : null;

    /// <summary>Lowers the limit for the rest of the process. A program without a compiler needs no more room.</summary>
    public static void FitInto(long containerBytes)
    {
        var present = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;
        if (!RuntimeFeature.IsDynamicCodeCompiled || Choose(present, containerBytes) is not { } limit)
            return;
        Volatile.Write(ref _beforeFit, present);
        try
        {
            AppContext.SetData("GCHeapHardLimit", (ulong)limit);
            GC.RefreshMemoryLimit();
        }
        catch (InvalidOperationException)
        {
            // The heap is larger already.
            AppContext.SetData("GCHeapHardLimit", null);
        }
    }
}
