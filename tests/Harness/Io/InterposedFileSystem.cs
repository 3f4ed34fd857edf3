using RaftKv.Engine.Io;

namespace RaftKv.Tests.Harness.Io;

/// <summary>Calls the test before certain file operations, for example to suspend one thread within a read while others continue.</summary>
public class InterposedFileSystem(IFileSystem files) : IFileSystem
{
    /// <summary>Called with the path before a read, on the reading thread.</summary>
    public Action<string>? BeforeRead { get; set; }

    /// <summary>Called with the path before each write.</summary>
    public Action<string>? BeforeWrite { get; set; }

    /// <summary>Called with the path before a sync, on the syncing thread.</summary>
    public Action<string>? BeforeSync { get; set; }

    /// <summary>Called with the path before a directory is synced. Its exceptions reach the caller.</summary>
    public Action<string>? BeforeSyncDirectory { get; set; }

    /// <summary>Called with the path before a file is deleted.</summary>
    public Action<string>? BeforeDelete { get; set; }

    /// <summary>Called with the path before space is allocated for a file. Its exceptions reach the caller.</summary>
    public Action<string>? BeforeAllocate { get; set; }

    /// <summary>Called with the path before the look for a file. Its exceptions reach the caller.</summary>
    public Action<string>? BeforeFileExists { get; set; }

    /// <summary>
    /// Returns true for the path of a file that another program reads. As on Windows, the file then cannot be deleted, renamed, replaced or
    /// opened for writing. Existing handles continue to work.
    /// </summary>
    public Func<string, bool>? IsInUse { get; set; }

    /// <summary>Limit for the free space that is reported. Writes beyond it still succeed.</summary>
    public long MaxFreeBytes { get; set; } = long.MaxValue;

    public IFile Open(string path, OpenMode mode) => new File(this, path, files.Open(RequireUnused(path), mode));

    public IFile OpenForReading(string path) => new File(this, path, files.OpenForReading(path));

    public bool FileExists(string path)
    {
        BeforeFileExists?.Invoke(path);
        return files.FileExists(path);
    }

    public bool DirectoryExists(string path) => files.DirectoryExists(path);

    public void CreateDirectory(string path) => files.CreateDirectory(path);

    public IReadOnlyList<string> List(string directory) => files.List(directory);

    public void DeleteFile(string path)
    {
        BeforeDelete?.Invoke(path);
        files.DeleteFile(RequireUnused(path));
    }

    public void DeleteDirectory(string path) => files.DeleteDirectory(path);

    public void Rename(string from, string to) => files.Rename(RequireUnused(from), RequireUnused(to));

    public long FreeBytes(string directory) => Math.Min(files.FreeBytes(directory), MaxFreeBytes);

    public void SyncDirectory(string path)
    {
        BeforeSyncDirectory?.Invoke(path);
        files.SyncDirectory(path);
    }

    private string RequireUnused(string path) =>
        IsInUse is { } isInUse && files.FileExists(path) && isInUse(path)
            ? throw new FileInUseException($"{path} is open in another program.")
            : path;

    private sealed class File(InterposedFileSystem owner, string path, IFile file) : IFile
    {
        public long Length => file.Length;

        public int Read(long offset, Span<byte> buffer)
        {
            owner.BeforeRead?.Invoke(path);
            return file.Read(offset, buffer);
        }

        public bool TryReadCached(long offset, Span<byte> buffer) => owner.BeforeRead is null && file.TryReadCached(offset, buffer);

        public void Write(long offset, ReadOnlySpan<byte> data)
        {
            owner.BeforeWrite?.Invoke(path);
            file.Write(offset, data);
        }

        public void SyncData()
        {
            owner.BeforeSync?.Invoke(path);
            file.SyncData();
        }

        public void SetLength(long length) => file.SetLength(length);

        public void Allocate(long length)
        {
            owner.BeforeAllocate?.Invoke(path);
            file.Allocate(length);
        }

        public void Deallocate(long offset, long length) => file.Deallocate(offset, length);

        public void Dispose() => file.Dispose();
    }
}
