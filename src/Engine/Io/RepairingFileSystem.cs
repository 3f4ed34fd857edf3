using System.Buffers.Binary;
using System.Collections.Concurrent;

namespace RaftKv.Engine.Io;

/// <summary>
/// Remembers the content of each <see cref="AtomicFile"/> that is written through it, and writes a damaged one again. A running node never reads
/// these files, but its next start needs them. Thread-safe.
/// </summary>
/// <remarks>Invariant: a repair never brings back an earlier content, or a deleted file (RepairingFileSystemTests).</remarks>
public sealed class RepairingFileSystem(IFileSystem files) : IFileSystem
{
    private readonly ConcurrentDictionary<string, KnownFile> _known = new();

    /// <summary>Reads the remembered files from the disk, and repairs the damaged ones. Returns their paths.</summary>
    /// <exception cref="DiskFullException">There is no space for a repair, or the file is in use.</exception>
    /// <exception cref="IOException">A repair has failed, which is as serious as any failed sync.</exception>
    public IEnumerable<string> Repair()
    {
        foreach (var (path, file) in _known)
        {
            // The file's owner does not wait for this read.
            if (file.Content is not { } content || !IsDamaged(path, content))
                continue;
            lock (file.Gate)
            {
                if (file.Content != content)
                    continue;
                AtomicFile.Replace(files, path, content);
            }

            yield return path;
        }
    }

    /// <summary>
    /// True if a small file has an unreadable sector, or neither has the expected content nor ends with its checksum. False for a file that cannot
    /// be opened now: it may have been deleted, or the process has too many open files.
    /// </summary>
    public bool IsDamaged(string path, byte[]? expected = null)
    {
        IFile? file = null;
        try
        {
            file = files.OpenForReading(path);
            var content = new byte[file.Length];
            return file.ReadFromDisk(0, content) < Math.Max(content.Length, FileFormat.HeadBytes)
                || (!content.AsSpan().SequenceEqual(expected)
                    && BinaryPrimitives.ReadUInt32LittleEndian(content.AsSpan(^4..)) != Crc32C.Compute(content.AsSpan(..^4)));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return file is not null && files.FileExists(path);
        }
        finally
        {
            file?.Dispose();
        }
    }

    public IFile Open(string path, OpenMode mode) => files.Open(path, mode);

    public IFile OpenForReading(string path) => files.OpenForReading(path);

    public bool FileExists(string path) => files.FileExists(path);

    public bool DirectoryExists(string path) => files.DirectoryExists(path);

    public void CreateDirectory(string path) => files.CreateDirectory(path);

    public IReadOnlyList<string> List(string directory) => files.List(directory);

    public void DeleteFile(string path) => files.DeleteFile(path);

    public void DeleteDirectory(string path) => files.DeleteDirectory(path);

    public void Rename(string from, string to) => files.Rename(from, to);

    public long FreeBytes(string directory) => files.FreeBytes(directory);

    public void SyncDirectory(string path) => files.SyncDirectory(path);

    /// <inheritdoc cref="AtomicFile.Replace"/>
    internal void Replace(string path, ReadOnlySpan<byte> content)
    {
        var file = _known.GetOrAdd(path, static _ => new KnownFile());
        lock (file.Gate)
        {
            file.Content = null;
            AtomicFile.Replace(files, path, content);
            file.Content = content.ToArray();
        }
    }

    private sealed class KnownFile
    {
        public Lock Gate { get; } = new();

        /// <summary>Null during a write and after a failed one, which may have left either content.</summary>
        public byte[]? Content { get; set; }
    }
}
