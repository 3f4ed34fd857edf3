namespace RaftKv.Engine.Io;

/// <summary>
/// Repeats calls that end with <see cref="FileInUseException"/>, for work that cannot be postponed, such as the start of a node. All calls
/// together wait for about 10 s. After that, or after <see cref="StopWaiting"/>, only a rename waits, for about 100 ms: a scanner that opens
/// each new file for a moment could otherwise defeat every attempt to replace a file. Thread-safe.
/// </summary>
public sealed class RetryingFileSystem(IFileSystem files) : IFileSystem
{
    private const int PauseMilliseconds = 25;
    private const int PausesPerRename = 4;

    private long _sharedPauses = 400;

    /// <summary>Ends the long waits, because requests depend on the calling threads from now on.</summary>
    public void StopWaiting() => Volatile.Write(ref _sharedPauses, 0);

    public IFile Open(string path, OpenMode mode) => Retry(() => files.Open(path, mode));

    public IFile OpenForReading(string path) => Retry(() => files.OpenForReading(path));

    public bool FileExists(string path) => files.FileExists(path);

    public bool DirectoryExists(string path) => files.DirectoryExists(path);

    public void CreateDirectory(string path) => files.CreateDirectory(path);

    public IReadOnlyList<string> List(string directory) => Retry(() => files.List(directory));

    public void DeleteFile(string path) => Retry(() => files.DeleteFile(path));

    public void DeleteDirectory(string path) => Retry(() => files.DeleteDirectory(path));

    public void Rename(string from, string to) => Retry(() => files.Rename(from, to), PausesPerRename);

    public long FreeBytes(string directory) => files.FreeBytes(directory);

    public void SyncDirectory(string path) => Retry(() => files.SyncDirectory(path));

    private void Retry(Action call, int ownPauses = 0) => Retry(() =>
    {
        call();
        return true;
    }, ownPauses);

    private T Retry<T>(Func<T> call, int ownPauses = 0)
    {
        for (var pauses = 0; ; pauses++)
        {
            try
            {
                return call();
            }
            catch (FileInUseException) when (pauses < ownPauses || Interlocked.Decrement(ref _sharedPauses) >= 0)
            {
                Thread.Sleep(PauseMilliseconds);
            }
        }
    }
}
