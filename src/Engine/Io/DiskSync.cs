using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace RaftKv.Engine.Io;

/// <summary>
/// Syncs files with the call that each system needs. The runtime's own flush is used on Windows only: on other systems, .NET 10 reports
/// success after a failed sync.
/// Invariant: no other code uses the runtime's flush (<c>PlatformCallTests</c>).
/// </summary>
public static class DiskSync
{
    /// <summary>Makes the content and the name of a new file durable. Closes and deletes the file if that fails.</summary>
    /// <exception cref="IOException">The disk is full or has failed.</exception>
    public static void WriteNewFile(FileStream file, ReadOnlySpan<byte> content)
    {
        ArgumentNullException.ThrowIfNull(file);
        var (files, path) = (new RetryingFileSystem(new PhysicalFileSystem()), file.Name);
        try
        {
            RandomAccess.Write(file.SafeFileHandle, content, 0);
            SyncFile(file.SafeFileHandle, path);
            files.SyncDirectory(Path.GetDirectoryName(path)!);
        }
        catch (IOException)
        {
            // The file would look valid until the next boot.
            file.Dispose();
            files.DeleteFile(path);
            throw;
        }
    }

    internal static void SyncFile(SafeFileHandle file, string path)
    {
        if (OperatingSystem.IsWindows())
            RandomAccess.FlushToDisk(file);
        else if (NativeMethods.SyncData(file) is not 0 and var error)
            throw new IOException($"The file {path} could not be synced: {Marshal.GetPInvokeErrorMessage(error)}.", error);
    }

    /// <summary>
    /// Calls FlushFileBuffers for a directory, which stores its names (MS-FSA, "Server Requests Flushing Cached Data"). Returns false if the
    /// file system does not support that.
    /// </summary>
    internal static bool TrySyncWindowsDirectory(string path)
    {
        // FILE_FLAG_BACKUP_SEMANTICS opens a directory. The runtime passes the flag on, and handles long paths.
        const FileOptions BackupSemantics = (FileOptions)0x02000000;
        const uint InvalidFunction = 0x80070001, NotSupported = 0x80070032, InvalidParameter = 0x80070057;
        using var directory = File.OpenHandle(path, FileMode.Open, FileAccess.Write, FileShare.ReadWrite | FileShare.Delete, BackupSemantics);
        try
        {
            RandomAccess.FlushToDisk(directory);
            return true;
        }
        catch (IOException e) when (unchecked((uint)e.HResult) is InvalidFunction or NotSupported or InvalidParameter)
        {
            return false;
        }
        catch (IOException e)
        {
            // Without the error code: a failed sync must not be repeated like a call that a full disk has refused.
            throw new IOException($"The directory {path} could not be synced: {e.Message}", e);
        }
    }
}
