using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Node;

/// <summary>The lock on a data directory without a final identity, while its node searches. Notices data that appears. Not thread-safe.</summary>
internal sealed class EmptyDirectory : IDisposable
{
    /// <summary>Time without a change after which a copy into the directory counts as complete.</summary>
    private static readonly TimeSpan QuietTime = TimeSpan.FromSeconds(5);

    private readonly IFileSystem _files;
    private readonly string _path;
    private readonly IHeldLock _lock;
    private readonly IReadOnlyList<string> _names;

    /// <inheritdoc cref="DataDirectory.Lock" path="/exception"/>
    public EmptyDirectory(IFileSystem files, IFileLocks locks, string path)
    {
        (_files, _path) = (files, Path.TrimEndingDirectorySeparator(Path.GetFullPath(path)));
        _lock = DataDirectory.Lock(files, locks, _path);
        _names = ListNames();
    }

    /// <summary>True if another directory is at the path, or files were copied into this one.</summary>
    public bool HasChanged => !_lock.IsAtItsPath || !ListNames().SequenceEqual(_names) || DataDirectory.IsFounded(_files, _path);

    /// <summary>Returns when the files at the path have stopped growing. A copy can be under way, also into a new directory.</summary>
    public async Task WaitForCopyAsync(ClientClock clock, CancellationToken cancellationToken)
    {
        for (long? before = null; Measure(_path) is var size && size != before; before = size)
            await clock.DelayAsync(QuietTime, cancellationToken).ConfigureAwait(false);
    }

    public void Dispose() => _lock.Dispose();

    private IReadOnlyList<string> ListNames() => _files.DirectoryExists(_path) ? _files.List(_path) : [];

    /// <summary>Returns the bytes and the number of the files below a path, as one sum.</summary>
    private long Measure(string path)
    {
        try
        {
            if (_files.DirectoryExists(path))
                return 1 + _files.List(path).Where(name => name != DataDirectory.LockName).Sum(name => Measure(Path.Combine(path, name)));
            using var file = _files.OpenForReading(path);
            return 1 + file.Length;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The copying program has renamed its temporary file, or sets the rights at the end.
            return 1;
        }
    }
}
