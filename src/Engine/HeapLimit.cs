using System.Runtime.CompilerServices;

namespace RaftKv.Engine;

/// <summary>The runtime's limit for the heap of this process. Thread-safe.</summary>
/// <remarks>
/// .NET allows the heap three quarters of a container. In a small one, the process needs more than the rest for its compiled code and the
/// runtime. So the kernel would end or stall it before the garbage collector sees a reason to save memory.
/// </remarks>
public static class HeapLimit
{
    /// <summary>Compiled code, the runtime, the smallest pages of a store, sockets, and the files of the program.</summary>
    private const long OutsideServerBytes = 96L << 20;

    /// <summary>A web application compiles more code, and its C library keeps the compiler's memory.</summary>
    private const long OutsideApplicationBytes = 160L << 20;

    /// <summary>With more, the heap would no longer hold the default budget beside the part that the guide leaves to an application.</summary>
    private const long MaxCutBytes = 32L << 20;

    private static readonly string[] Settings = ["HeapHardLimit", "HeapHardLimitPercent"];

    private static readonly Lock Gate = new();
    private static (long From, long To)? _fit;

    /// <summary>The limit without <see cref="FitInto"/>, from which the default budget and the limits of scripts and clients follow.</summary>
    public static long Original
    {
        get
        {
            lock (Gate)
                return _fit?.From ?? GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;
        }
    }

    /// <summary>The limit after <see cref="FitInto"/>; null if the original one is in force.</summary>
    public static long? Lowered
    {
        get
        {
            lock (Gate)
                return _fit?.To;
        }
    }

    /// <summary>True if the application has chosen a limit, which may equal the default.</summary>
    private static bool IsConfigured =>
        Settings.Any(name => IsSet(Environment.GetEnvironmentVariable($"DOTNET_GC{name}")) || IsSet(AppContext.GetData($"System.GC.{name}")));

    /// <summary>Returns the limit that fits a container; null if the present one fits, or is not the runtime's default.</summary>
    public static long? Choose(long present, long containerBytes, bool hasApplication)
    {
        var room = containerBytes - (hasApplication ? OutsideApplicationBytes : OutsideServerBytes);
        return Math.Abs(present - (containerBytes / 4 * 3)) < 1 << 20 && room < present ? Math.Max(room, present - MaxCutBytes) : null;
    }

    /// <summary>Lowers the limit for the rest of the process, if it does not fit.</summary>
    public static void FitInto(long containerBytes, bool hasApplication)
    {
        lock (Gate)
        {
            var original = Original;
            // A program without a compiler needs no more room.
            if (_fit is not null || !RuntimeFeature.IsDynamicCodeCompiled || IsConfigured
                || Choose(original, containerBytes, hasApplication) is not { } limit)
                return;
            try
            {
                AppContext.SetData("GCHeapHardLimit", (ulong)limit);
                GC.RefreshMemoryLimit();
            }
            catch (InvalidOperationException)
            {
                // The application's heap is larger already.
                AppContext.SetData("GCHeapHardLimit", null);
            }

            // A collector without regions ignores the new limit.
            if (GC.GetGCMemoryInfo().TotalAvailableMemoryBytes is var lowered && lowered < original)
                _fit = (original, lowered);
        }
    }

    /// <summary>The runtime ignores a setting that is empty or zero.</summary>
    private static bool IsSet(object? setting) => $"{setting}".AsSpan().ContainsAnyExcept('0', 'x');
}
