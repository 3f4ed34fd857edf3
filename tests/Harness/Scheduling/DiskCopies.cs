using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness.Io;

namespace RaftKv.Tests.Harness.Scheduling;

/// <summary>Copies a directory of a disk in memory to a new disk.</summary>
internal static class DiskCopies
{
    public static MemoryDisk Copy(this MemoryDisk disk, string directory)
    {
        var copy = new MemoryDisk();
        CopyDirectory(disk, copy, directory);
        return copy;
    }

    /// <summary>Runs a program on the disk. Returns the directory as a kill before one of its syncs would have left it.</summary>
    public static async Task<MemoryDisk> CopyDuringAsync(this MemoryDisk disk, string directory, Func<IFileSystem, Task> program)
    {
        var (copy, syncs) = (disk, 0);
        await program(new WatchedDisk(disk) { BeforeSync = Sample, BeforeSyncDirectory = Sample });
        return copy;

        // Reservoir sampling: each sync has the same chance.
        void Sample(string path) => copy = Ambient.Random.Next(++syncs) == 0 ? disk.Copy(directory) : copy;
    }

    private static void CopyDirectory(MemoryDisk from, MemoryDisk to, string directory)
    {
        to.CreateDirectory(directory);
        foreach (var path in from.List(directory).Select(name => Path.Combine(directory, name)))
        {
            if (from.DirectoryExists(path))
            {
                CopyDirectory(from, to, path);
                continue;
            }

            using var source = from.Open(path, OpenMode.Existing);
            using var target = to.Open(path, OpenMode.CreateNew);
            var content = new byte[source.Length];
            source.Read(0, content);
            target.Write(0, content);
        }
    }

    private sealed class WatchedDisk(MemoryDisk disk) : InterposedFileSystem(disk), IFileLocks
    {
        private readonly MemoryDisk _locks = disk;

        public IHeldLock? TryAcquire(string path) => _locks.TryAcquire(path);
    }
}
