using System.Runtime.InteropServices;

namespace RaftKv.Server.Cli.Processes;

/// <summary>Configures the heap of the C library, which no memory budget counts.</summary>
internal static partial class NativeHeap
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
        try
        {
            if (OperatingSystem.IsLinux())
                _ = SetOption(MapThreshold, CompilerBlockBytes);
        }
        catch (EntryPointNotFoundException)
        {
            // musl has neither arenas nor this function.
        }
    }

    [LibraryImport("libc", EntryPoint = "mallopt")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static partial int SetOption(int option, int value);
}
