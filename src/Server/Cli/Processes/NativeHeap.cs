using System.Runtime.InteropServices;

namespace RaftKv.Server.Cli.Processes;

/// <summary>Configures the heap of the C library, which no memory budget counts.</summary>
internal static unsafe class NativeHeap
{
    private const int MapThreshold = -3; // M_MMAP_THRESHOLD

    /// <summary>The runtime's compiler takes its working memory in blocks of this size.</summary>
    private const int CompilerBlockBytes = 64 << 10;

    /// <summary>
    /// Makes glibc return large blocks to the system when they are freed. Otherwise each thread's arena keeps the memory of the largest method
    /// that was compiled on that thread.
    /// </summary>
    public static void ReturnFreedBlocks()
    {
        // musl has neither arenas nor this function.
        if (OperatingSystem.IsLinux() && NativeLibrary.TryGetExport(NativeLibrary.GetMainProgramHandle(), "mallopt", out var setOption))
            _ = ((delegate* unmanaged<int, int, int>)setOption)(MapThreshold, CompilerBlockBytes);
    }
}
