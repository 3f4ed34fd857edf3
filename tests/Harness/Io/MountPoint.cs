using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Io;

namespace RaftKv.Tests.Harness.Io;

/// <summary>Paths that lead to the disk that is mounted now. Open files and held locks stay on their disk. Not thread-safe.</summary>
internal sealed class MountPoint(SizedDisk mounted) : IFileSystem, IFileLocks
{
    public SizedDisk Mounted { get; set; } = mounted;

    /// <summary>The disk on which a lock is held; null if there is none.</summary>
    public SizedDisk? Locked { get; private set; }

    public IFile Open(string path, OpenMode mode) => Mounted.Open(path, mode);

    public bool FileExists(string path) => Mounted.FileExists(path);

    public bool DirectoryExists(string path) => Mounted.DirectoryExists(path);

    public void CreateDirectory(string path) => Mounted.CreateDirectory(path);

    public IReadOnlyList<string> List(string directory) => Mounted.List(directory);

    public void DeleteFile(string path) => Mounted.DeleteFile(path);

    public void DeleteDirectory(string path) => Mounted.DeleteDirectory(path);

    public void Rename(string from, string to) => Mounted.Rename(from, to);

    public long FreeBytes(string directory) => Mounted.FreeBytes(directory);

    public void SyncDirectory(string path) => Mounted.SyncDirectory(path);

    public IHeldLock? TryAcquire(string path)
    {
        if (Mounted.Content.TryAcquire(path) is not { } held)
            return null;
        Locked = Mounted;
        return new HeldLock(this, Mounted, held);
    }

    private sealed class HeldLock(MountPoint point, SizedDisk disk, IHeldLock held) : IHeldLock
    {
        public bool IsAtItsPath => point.Mounted == disk;

        public void Dispose()
        {
            held.Dispose();
            if (point.Locked == disk)
                point.Locked = null;
        }
    }
}
