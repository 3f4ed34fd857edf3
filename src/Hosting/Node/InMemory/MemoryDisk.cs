using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Node;

/// <summary>
/// A disk in memory. It keeps everything that was written, like a real one whose machine goes on when a process is killed. Thread-safe.
/// </summary>
internal sealed class MemoryDisk : IFileSystem, IFileLocks
{
    private readonly Lock _gate = new();
    private readonly Dictionary<string, MemoryFile> _files = [];
    private readonly HashSet<string> _directories = [];
    private readonly HashSet<string> _locked = [];

    public IFile Open(string path, OpenMode mode)
    {
        path = Path.GetFullPath(path);
        lock (_gate)
        {
            if (_files.TryGetValue(path, out var file))
                return mode == OpenMode.CreateNew ? throw new IOException($"The file {path} exists already.") : file;
            if (mode == OpenMode.Existing || !_directories.Contains(Path.GetDirectoryName(path)!))
                throw new FileNotFoundException($"The file {path} is missing.", path);
            return _files[path] = new MemoryFile();
        }
    }

    public bool FileExists(string path)
    {
        lock (_gate)
            return _files.ContainsKey(Path.GetFullPath(path));
    }

    public bool DirectoryExists(string path)
    {
        lock (_gate)
            return _directories.Contains(Path.GetFullPath(path));
    }

    public void CreateDirectory(string path)
    {
        lock (_gate)
        {
            for (var directory = Path.GetFullPath(path); directory is not null; directory = Path.GetDirectoryName(directory))
                _directories.Add(directory);
        }
    }

    public IReadOnlyList<string> List(string directory)
    {
        directory = Path.GetFullPath(directory);
        lock (_gate)
        {
            return [.. _files.Keys.Concat(_directories).Where(path => Path.GetDirectoryName(path) == directory)
                .Select(path => Path.GetFileName(path)).Order(StringComparer.Ordinal)];
        }
    }

    public void DeleteFile(string path)
    {
        lock (_gate)
            _files.Remove(Path.GetFullPath(path));
    }

    public void DeleteDirectory(string path)
    {
        path = Path.GetFullPath(path);
        lock (_gate)
        {
            foreach (var file in _files.Keys.Where(IsBelow))
                _files.Remove(file);
            _directories.RemoveWhere(directory => directory == path || IsBelow(directory));
        }

        bool IsBelow(string other) => other.StartsWith(path + Path.DirectorySeparatorChar, StringComparison.Ordinal);
    }

    public void Rename(string from, string to)
    {
        lock (_gate)
        {
            if (!_files.Remove(Path.GetFullPath(from), out var file))
                throw new FileNotFoundException($"The file {from} is missing.", from);
            _files[Path.GetFullPath(to)] = file;
        }
    }

    public long FreeBytes(string directory) => long.MaxValue;

    public void SyncDirectory(string path)
    {
        // Names are never lost.
    }

    public IHeldLock? TryAcquire(string path)
    {
        lock (_gate)
            return _locked.Add(path) ? new HeldFile(this, path) : null;
    }

    private sealed class HeldFile(MemoryDisk disk, string path) : IHeldLock
    {
        public bool IsAtItsPath => true;

        public void Dispose()
        {
            lock (disk._gate)
                disk._locked.Remove(path);
        }
    }
}
