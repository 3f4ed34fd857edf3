using RaftKv.Engine.Io;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>
/// The files of one data directory, bound to the lock that is acquired through this object. Open files stay in the locked directory, but a path
/// can begin to lead to another one, as when a disk is mounted late. From then on, each call that opens or changes a name throws an
/// <see cref="IOException"/>. Thread-safe.
/// </summary>
/// <remarks>Invariant: a node changes nothing in a directory that appears at the path of its own: <c>LateMountTests</c>.</remarks>
internal sealed class BoundFileSystem(IFileSystem files, IFileLocks locks) : IFileSystem, IFileLocks
{
    private volatile IHeldLock? _lock;
    private string _directory = "";
    private volatile bool _isDisplaced;

    /// <summary>Gets the reason before each exception. The caller of a file system would take the exception for damage, or only log it.</summary>
    public Action<string>? OnDisplaced { get; set; }

    public IHeldLock? TryAcquire(string path)
    {
        _directory = Path.GetDirectoryName(path)!;
        return _lock = locks.TryAcquire(path);
    }

    public IFile Open(string path, OpenMode mode) => Checked(Files.Open(path, mode));

    public IFile OpenForReading(string path) => Checked(Files.OpenForReading(path));

    public bool FileExists(string path) => files.FileExists(path);

    public bool DirectoryExists(string path) => files.DirectoryExists(path);

    public void CreateDirectory(string path) => Files.CreateDirectory(path);

    public IReadOnlyList<string> List(string directory) => Files.List(directory);

    public void DeleteFile(string path) => Files.DeleteFile(path);

    public void DeleteDirectory(string path) => Files.DeleteDirectory(path);

    public void Rename(string from, string to) => Files.Rename(from, to);

    public long FreeBytes(string directory) => files.FreeBytes(directory);

    public void SyncDirectory(string path) => Files.SyncDirectory(path);

    private IFileSystem Files => IsDisplaced() ? throw Refuse() : files;

    /// <summary>The directory can have changed since the check before the call.</summary>
    private IFile Checked(IFile opened)
    {
        if (!IsDisplaced())
            return opened;
        opened.Dispose();
        throw Refuse();
    }

    /// <summary>The result stays true if the directory returns, because the failed calls have left work undone.</summary>
    private bool IsDisplaced() => _isDisplaced || (_lock is { IsAtItsPath: false } && (_isDisplaced = true));

    private IOException Refuse()
    {
        var reason = DataDirectory.DescribeRemoval(_directory);
        OnDisplaced?.Invoke(reason);
        return new IOException(reason);
    }
}
