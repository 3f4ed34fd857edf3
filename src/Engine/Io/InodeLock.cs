using Microsoft.Win32.SafeHandles;

namespace RaftKv.Engine.Io;

/// <summary>
/// Exclusive lock between processes by flock(2), which the kernel releases when the process ends. It covers a directory and a file in it.
/// The directory's lock belongs to its inode, so it works through every path, symbolic link and bind mount. The file's lock covers Windows,
/// and file systems that cannot lock directories (NFS).
/// Invariant: after locking, the path still refers to the locked inode. Otherwise the lock is released and the attempt repeated
/// (<c>PhysicalFileSystemTests</c>).
/// </summary>
public sealed class InodeLock : IHeldLock
{
    // Errors of FileStream for a locked file: EWOULDBLOCK on Unix, ERROR_SHARING_VIOLATION on Windows.
    private const int WouldBlock = 11;
    private const int WouldBlockOnMac = 35;
    private const int SharingViolation = unchecked((int)0x80070020);

    private const int MaxAttempts = 10;

    private readonly FileStream _file;
    private readonly string _path, _directoryPath;
    private readonly NativeMethods.Inode? _fileInode, _directoryInode;
    private SafeFileHandle? _directory;

    private InodeLock(string path, SafeFileHandle? directory, FileStream file)
    {
        (_path, _directoryPath, _directory, _file) = (path, Path.GetDirectoryName(path)!, directory, file);
        (_fileInode, _directoryInode) = (NativeMethods.InodeOf(file.SafeFileHandle), directory is null ? null : NativeMethods.InodeOf(directory));
    }

    /// <inheritdoc/>
    /// <remarks>Where the directory is locked, the file may be deleted as a stale one, or be replaced by a copy.</remarks>
    public bool IsAtItsPath => _directoryInode is null ? IsFileAtItsPath : IsDirectoryAtItsPath;

    private bool IsFileAtItsPath => NativeMethods.LeadsTo(_path, _fileInode);

    private bool IsDirectoryAtItsPath => NativeMethods.LeadsTo(_directoryPath, _directoryInode);

    /// <summary>
    /// Acquires the lock for a file's path and creates the file if necessary. Returns null if another process or handle holds the lock.
    /// </summary>
    /// <exception cref="IOException">The file cannot be opened, or it was replaced repeatedly.</exception>
    /// <exception cref="UnauthorizedAccessException">The process may not open the file.</exception>
    public static InodeLock? TryAcquire(string path)
    {
        path = Path.GetFullPath(path);
        var directory = Path.GetDirectoryName(path)!;
        for (var attempt = 0; attempt < MaxAttempts; attempt++)
        {
            SafeFileHandle? lockOfDirectory = null;
            if (!OperatingSystem.IsWindows())
            {
                lockOfDirectory = NativeMethods.TryLockDirectory(directory, out var error);
                if (lockOfDirectory is null && error == 0)
                    return null;
            }

            FileStream? lockOfFile = null;
            try
            {
                lockOfFile = TryLockFile(path);
                if (lockOfFile is null)
                    return null;
                if (new InodeLock(path, lockOfDirectory, lockOfFile) is { IsDirectoryAtItsPath: true, IsFileAtItsPath: true } held)
                {
                    (lockOfDirectory, lockOfFile) = (null, null);
                    return held;
                }
            }
            finally
            {
                lockOfFile?.Dispose();
                NativeMethods.UnlockAndClose(lockOfDirectory);
            }
        }

        throw new IOException($"{path} was replaced repeatedly while it was being locked");
    }

    /// <summary>True if a process holds the lock for a file's path. Changes nothing. False if the system cannot tell.</summary>
    public static bool IsHeld(string path)
    {
        path = Path.GetFullPath(path);
        if (!OperatingSystem.IsWindows())
        {
            var directory = NativeMethods.TryLockDirectory(Path.GetDirectoryName(path)!, out var error);
            NativeMethods.UnlockAndClose(directory);
            if (directory is not null || error == 0)
                return directory is null;
        }

        try
        {
            File.OpenHandle(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete).Dispose();
            return false;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return IsLockConflict(e);
        }
    }

    public void Dispose()
    {
        _file.Dispose();
        NativeMethods.UnlockAndClose(Interlocked.Exchange(ref _directory, null));
    }

    private static bool IsLockConflict(Exception e) => e.HResult is WouldBlock or WouldBlockOnMac or SharingViolation;

    private static FileStream? TryLockFile(string path)
    {
        try
        {
            return PrivateAccess.OpenFile(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
        }
        catch (IOException e) when (IsLockConflict(e))
        {
            return null;
        }
    }
}
