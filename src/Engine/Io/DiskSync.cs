using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace RaftKv.Engine.Io;

/// <summary>
/// Syncs files with the call that each system needs. The runtime's own flush is used on Windows only: on Linux it has no variant for
/// the data alone.
/// Invariant: no other code uses the runtime's flush (<c>PlatformCallTests</c>).
/// </summary>
public static class DiskSync
{
    // ERROR_INVALID_FUNCTION
    private const int InvalidFunction = unchecked((int)0x80070001);

    /// <summary>Makes the content and the name of a new file durable. Closes and deletes the file if that fails.</summary>
    /// <returns>False if only the file was synced, because the rights or the file system allow no sync of its directory.</returns>
    /// <exception cref="IOException">The disk is full or has failed.</exception>
    public static bool WriteNewFile(IFileSystem files, FileStream file, ReadOnlySpan<byte> content)
    {
        ArgumentNullException.ThrowIfNull(file);
        ArgumentNullException.ThrowIfNull(files);
        var path = file.Name;
        try
        {
            RandomAccess.Write(file.SafeFileHandle, content, 0);
            SyncFile(file.SafeFileHandle, path);
            return TrySyncDirectory(files, Path.GetDirectoryName(path)!);
        }
        catch (IOException)
        {
            // The file would look valid until the next boot.
            file.Dispose();
            files.DeleteFile(path);
            throw;
        }
    }

    /// <summary>True if the error of a directory's sync means that Windows has no such sync there, as on a network share.</summary>
    public static bool IsUnsupportedByWindows(IOException error) => error is { HResult: InvalidFunction };

    /// <exception cref="IOException">The disk is full or has failed.</exception>
    public static void SyncFile(SafeFileHandle file, string path)
    {
        if (OperatingSystem.IsWindows())
            RandomAccess.FlushToDisk(file);
        else if (NativeMethods.SyncData(file) is not 0 and var error)
            throw new IOException($"The file {path} could not be synced: {Marshal.GetPInvokeErrorMessage(error)}.", error);
    }

    /// <summary>
    /// Calls FlushFileBuffers for a directory, which stores its names (MS-FSA, "Server Requests Flushing Cached Data").
    /// </summary>
    internal static void SyncWindowsDirectory(string path)
    {
        // FILE_FLAG_BACKUP_SEMANTICS opens a directory. The runtime passes the flag on, and handles long paths.
        const FileOptions BackupSemantics = (FileOptions)0x02000000;
        const int NotSupported = unchecked((int)0x80070032), InvalidParameter = unchecked((int)0x80070057);
        using var directory = File.OpenHandle(path, FileMode.Open, FileAccess.Write, FileShare.ReadWrite | FileShare.Delete, BackupSemantics);
        try
        {
            RandomAccess.FlushToDisk(directory);
        }
        catch (IOException e) when (e.HResult is InvalidFunction or NotSupported or InvalidParameter)
        {
            throw new IOException(
                $"The file system of {path} cannot sync directories, so a crash could lose files. Choose a directory on a local disk.",
                InvalidFunction);
        }
        catch (IOException e)
        {
            // Without the error code: a failed sync must not be repeated like a call that a full disk has refused.
            throw new IOException($"The directory {path} could not be synced: {e.Message}", e);
        }
    }

    /// <summary>Syncs a directory. Returns false if the rights or the file system do not allow that.</summary>
    public static bool TrySyncDirectory(IFileSystem files, string directory)
    {
        ArgumentNullException.ThrowIfNull(files);
        try
        {
            files.SyncDirectory(directory);
            return true;
        }
        catch (IOException e) when (e is AccessDeniedException or { HResult: PhysicalFileSystem.InvalidArgument or InvalidFunction })
        {
            return false;
        }
    }
}
