using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace RaftKv.Engine.Io;

/// <summary>Reads that a slow or hung disk cannot block (Linux only). A read that misses the page cache makes the kernel fetch its pages.</summary>
internal static partial class PageCache
{
    // RWF_NOWAIT, EAGAIN and POSIX_FADV_WILLNEED
    private const int NoWait = 8, WouldBlock = 11, WillNeed = 3;

    /// <summary>The kernel adds up to 50 microseconds.</summary>
    private const uint PauseMicroseconds = 50;

    private static bool s_isSupported = OperatingSystem.IsLinux();

    [ThreadStatic]
    private static bool s_isFetching;

    /// <inheritdoc cref="IFile.TryReadCached"/>
    public static unsafe bool TryRead(SafeFileHandle file, long offset, Span<byte> buffer)
    {
        if (!s_isSupported)
            return false;
        try
        {
            fixed (byte* bytes = buffer)
            {
                var read = ReadVectors(file, [(nint)bytes, buffer.Length], 1, offset, NoWait);
                s_isFetching = read < 0 ? Marshal.GetLastPInvokeError() == WouldBlock : read < buffer.Length;
                return read == buffer.Length;
            }
        }
        catch (EntryPointNotFoundException)
        {
            // Old C libraries do not have this function.
            s_isSupported = false;
            return false;
        }
    }

    /// <inheritdoc cref="IFile.Request"/>
    public static void Request(SafeFileHandle file, long offset, int length)
    {
        if (OperatingSystem.IsLinux())
            _ = Advise(file, offset, length, WillNeed);
    }

    /// <summary>Pauses for about 0.1 ms if the kernel fetches the pages that this thread's last read has missed. Otherwise returns false.</summary>
    public static bool TryPause()
    {
        if (!s_isFetching)
            return false;
        s_isFetching = false;
        _ = Pause(PauseMicroseconds);
        return true;
    }

    [LibraryImport("libc", EntryPoint = "preadv2", SetLastError = true)]
    private static partial nint ReadVectors(SafeFileHandle descriptor, ReadOnlySpan<nint> vectors, int count, long offset, int flags);

    [LibraryImport("libc", EntryPoint = "posix_fadvise")]
    private static partial int Advise(SafeFileHandle descriptor, long offset, long length, int advice);

    [LibraryImport("libc", EntryPoint = "usleep")]
    private static partial int Pause(uint microseconds);
}
