using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace RaftKv.Engine.Buffers;

/// <summary>Tells the system how large ranges of memory are used. Without effect on parts of pages and on systems other than Linux.</summary>
internal static unsafe partial class MemoryAdvice
{
    public const int HugePageBytes = 2 << 20;

    private const int DontNeed = 4; // MADV_DONTNEED
    private const int HugePage = 14; // MADV_HUGEPAGE
    private const int PopulateWrite = 23; // MADV_POPULATE_WRITE
    private const int PopulatedAtOnce = 256 << 10;

    /// <summary>
    /// Requests 2 MiB pages where the system grants them on request (<c>transparent_hugepage/enabled</c> is <c>madvise</c>). The first use of
    /// the memory then causes far fewer page faults. Call this before the first use.
    /// </summary>
    public static void UseHugePages(nint start, long bytes) => TryAdvise(start, bytes, HugePageBytes, HugePage);

    /// <inheritdoc cref="UseHugePages(nint, long)"/>
    public static void UseHugePages(byte[] array) =>
        UseHugePages((nint)Unsafe.AsPointer(ref MemoryMarshal.GetArrayDataReference(array)), array.Length);

    /// <summary>
    /// Returns whole pages to the system. They are zero afterwards, and take no memory until their next use. False if nothing has changed,
    /// as in a process that has locked its memory.
    /// </summary>
    public static bool TryRelease(nint start, long bytes) => TryAdvise(start, bytes, Environment.SystemPageSize, DontNeed);

    /// <summary>Requests memory before its next use, and keeps its content. Threads can use it meanwhile.</summary>
    public static void Populate(nint start, int bytes)
    {
        // During a call, other threads of the process cannot map memory.
        for (var from = 0; from < bytes; from += PopulatedAtOnce)
            TryAdvise(start + from, Math.Min(PopulatedAtOnce, bytes - from), Environment.SystemPageSize, PopulateWrite);
    }

    private static bool TryAdvise(nint start, long length, int pageBytes, int advice)
    {
        var first = (start + pageBytes - 1) & -pageBytes;
        var bytes = (start + (nint)length - first) & -pageBytes;
        return bytes > 0 && OperatingSystem.IsLinux() && madvise(first, bytes, advice) == 0;
    }

#pragma warning disable IDE1006 // Names of the C library.
    [LibraryImport("libc")]
    private static partial int madvise(nint address, nint bytes, int advice);
}
