using RaftKv.Engine.Io;
using RaftKv.Hosting.Node;

namespace RaftKv.Tests.Harness.Io;

/// <summary>A <see cref="MemoryDisk"/> with a size. A file takes whole blocks, without the range that it released last. Not thread-safe.</summary>
internal sealed class SizedDisk : IFileSystem
{
    private const long BlockBytes = 4 << 10;

    private readonly Dictionary<IFile, (long Offset, long Length)> _holes = [];

    // Null after a change that may have freed space.
    private long? _used;

    public MemoryDisk Content { get; } = new();

    /// <summary>Bytes that the files can take. A test lowers it for the files of another program.</summary>
    public long Size { get; set; } = long.MaxValue;

    public long UsedBytes => _used ??= Measure(Path.GetPathRoot(Path.GetFullPath("/"))!);

    /// <summary>Called with the path before a file or a directory is created, changed or deleted.</summary>
    public Action<string>? BeforeChange { get; set; }

    public IFile Open(string path, OpenMode mode)
    {
        if (mode != OpenMode.Existing && !FileExists(path))
            BeforeChange?.Invoke(path);
        return new File(this, path, Content.Open(path, mode));
    }

    public bool FileExists(string path) => Content.FileExists(path);

    public bool DirectoryExists(string path) => Content.DirectoryExists(path);

    public void CreateDirectory(string path)
    {
        if (!DirectoryExists(path))
            BeforeChange?.Invoke(path);
        Content.CreateDirectory(path);
    }

    public IReadOnlyList<string> List(string directory) => Content.List(directory);

    public void DeleteFile(string path) => BeginChange(path).DeleteFile(path);

    public void DeleteDirectory(string path) => BeginChange(path).DeleteDirectory(path);

    public void Rename(string from, string to) => BeginChange(to).Rename(from, to);

    public long FreeBytes(string directory) => Math.Max(0, Size - UsedBytes);

    public void SyncDirectory(string path) => Content.SyncDirectory(path);

    private static long RoundUp(long bytes) => (bytes + BlockBytes - 1) / BlockBytes * BlockBytes;

    private MemoryDisk BeginChange(string path)
    {
        BeforeChange?.Invoke(path);
        _used = null;
        return Content;
    }

    private long Measure(string directory) => List(directory).Select(name => Path.Combine(directory, name))
        .Sum(path => DirectoryExists(path) ? Measure(path) : Measure(Content.Open(path, OpenMode.Existing)));

    private long Measure(IFile file) => RoundUp(file.Length) - _holes.GetValueOrDefault(file).Length;

    private sealed class File(SizedDisk disk, string path, IFile file) : IFile
    {
        public long Length => file.Length;

        public int Read(long offset, Span<byte> buffer) => file.Read(offset, buffer);

        public void Write(long offset, ReadOnlySpan<byte> data)
        {
            Take(offset, offset + data.Length);
            file.Write(offset, data);
        }

        public void SetLength(long length)
        {
            Take(Length, length);
            if (length < Length)
                disk._used = null;
            file.SetLength(length);
            if (disk._holes.TryGetValue(file, out var hole))
                Deallocate(hole.Offset, hole.Length);
        }

        public void Allocate(long length)
        {
            Take(Length, length);
            file.Allocate(length);
        }

        public void Deallocate(long offset, long length) =>
            (disk._holes[file], disk._used) = ((offset, Math.Clamp(Length - offset, 0, length)), null);

        public void SyncData() => file.SyncData();

        public void Dispose() => file.Dispose();

        /// <summary>Takes the space that the file lacks for a range.</summary>
        private void Take(long from, long to)
        {
            disk.BeforeChange?.Invoke(path);
            var hole = disk._holes.GetValueOrDefault(file);
            // A write into the released range leaves only the part behind it released.
            var filled = from < Math.Min(to, hole.Offset + hole.Length) ? Math.Clamp(to - hole.Offset, 0, hole.Length) : 0;
            var bytes = Math.Max(0, RoundUp(to) - RoundUp(Length)) + filled;
            if (bytes > disk.FreeBytes(path))
                throw new DiskFullException($"No space left on device: {path}");
            disk._used += bytes;
            if (filled > 0)
                disk._holes[file] = (hole.Offset + filled, hole.Length - filled);
        }
    }
}
