using Microsoft.Win32.SafeHandles;

namespace RaftKv.Engine.Io;

/// <summary>
/// A file system that keeps all changes aside and leaves the files below as they are. So a data directory can be opened in the same way
/// as by a node, and stays unchanged. Thread-safe.
/// </summary>
/// <remarks>Invariant: the files below are opened for reading only (OverlayFileSystemTests).</remarks>
/// <param name="below">The files that stay as they are.</param>
/// <param name="scratch">An empty file for the changed pages, which the caller closes; null to keep them in memory.</param>
public sealed class OverlayFileSystem(IFileSystem below, SafeFileHandle? scratch = null) : IFileSystem
{
    private const int PageBytes = 4096;

    private readonly Lock _gate = new();

    // Files that were opened, created, renamed or deleted here; null for a deleted one.
    private readonly Dictionary<string, Node?> _nodes = [];
    private readonly HashSet<string> _created = [];
    private readonly PageStore _pages = new(scratch);

    public IFileSystem Below => below;

    public IFile Open(string path, OpenMode mode)
    {
        path = Path.GetFullPath(path);
        lock (_gate)
        {
            var exists = FileExists(path);
            if (mode == OpenMode.CreateNew && exists)
                throw new IOException($"The file {path} exists.");
            if (mode == OpenMode.Existing && !exists)
                throw new FileNotFoundException($"The file {path} is missing.", path);
            if (_nodes.GetValueOrDefault(path) is not { } node)
                _nodes[path] = node = exists ? new Node(path) : new Node(null);
            return new File(node, node.Source is null ? null : below.OpenForReading(node.Source), _pages, _gate);
        }
    }

    public bool FileExists(string path)
    {
        path = Path.GetFullPath(path);
        lock (_gate)
            return _nodes.TryGetValue(path, out var node) ? node is not null : below.FileExists(path);
    }

    public bool DirectoryExists(string path)
    {
        lock (_gate)
            return _created.Contains(Path.GetFullPath(path)) || below.DirectoryExists(path);
    }

    public void CreateDirectory(string path)
    {
        lock (_gate)
            _created.Add(Path.GetFullPath(path));
    }

    public IReadOnlyList<string> List(string directory)
    {
        directory = Path.GetFullPath(directory);
        lock (_gate)
        {
            var names = below.DirectoryExists(directory) ? below.List(directory).ToHashSet() : [];
            foreach (var (path, node) in _nodes.Where(n => Path.GetDirectoryName(n.Key) == directory))
            {
                if (node is null)
                    names.Remove(Path.GetFileName(path));
                else
                    names.Add(Path.GetFileName(path));
            }

            names.UnionWith(_created.Where(d => Path.GetDirectoryName(d) == directory).Select(d => Path.GetFileName(d)));
            return [.. names.Order(StringComparer.Ordinal)];
        }
    }

    public void DeleteFile(string path)
    {
        lock (_gate)
            _nodes[Path.GetFullPath(path)] = null;
    }

    public void DeleteDirectory(string path)
    {
        foreach (var name in List(path))
            DeleteFile(Path.Combine(path, name));
    }

    public void Rename(string from, string to)
    {
        (from, to) = (Path.GetFullPath(from), Path.GetFullPath(to));
        lock (_gate)
        {
            if (!FileExists(from))
                throw new FileNotFoundException($"The file {from} is missing.", from);
            _nodes[to] = _nodes.GetValueOrDefault(from) ?? new Node(from);
            _nodes[from] = null;
        }
    }

    public long FreeBytes(string directory) => long.MaxValue;

    public void SyncDirectory(string path)
    {
    }

    /// <summary>Content of a file: changed pages, and the rest of the file below.</summary>
    private sealed class Node(string? source)
    {
        public string? Source => source;

        /// <summary>Slots of the changed pages in the <see cref="PageStore"/>.</summary>
        public Dictionary<long, int> Pages { get; } = [];

        /// <summary>Length of the file; -1 for that of the file below.</summary>
        public long Length { get; set; } = source is null ? 0 : -1;

        /// <summary>The file below counts up to here.</summary>
        public long VisibleBelow { get; set; } = source is null ? 0 : long.MaxValue;
    }

    private sealed class File(Node node, IFile? source, PageStore store, Lock gate) : IFile
    {
        public long Length => node.Length < 0 ? source!.Length : node.Length;

        public int Read(long offset, Span<byte> buffer)
        {
            lock (gate)
            {
                var count = (int)Math.Clamp(Length - offset, 0, buffer.Length);
                buffer = buffer[..count];
                var fromBelow = (int)Math.Clamp(node.VisibleBelow - offset, 0, count);
                var read = fromBelow > 0 ? source!.Read(offset, buffer[..fromBelow]) : 0;
                buffer[read..].Clear();
                if (node.Pages.Count == 0)
                    return count;
                for (var page = offset / PageBytes; page * PageBytes < offset + count; page++)
                {
                    if (!node.Pages.TryGetValue(page, out var changed))
                        continue;
                    var start = Math.Max(offset, page * PageBytes);
                    var end = Math.Min(offset + count, (page + 1) * PageBytes);
                    store.Read(changed, (int)(start - (page * PageBytes)), buffer[(int)(start - offset)..(int)(end - offset)]);
                }

                return count;
            }
        }

        public void Write(long offset, ReadOnlySpan<byte> data)
        {
            lock (gate)
            {
                node.Length = Math.Max(Length, offset + data.Length);
                for (var done = 0; done < data.Length;)
                {
                    var (page, at) = Math.DivRem(offset + done, PageBytes);
                    var length = (int)Math.Min(PageBytes - at, data.Length - done);
                    WritePage(page, (int)at, data.Slice(done, length));
                    done += length;
                }
            }
        }

        public void SyncData()
        {
        }

        public void SetLength(long length)
        {
            lock (gate)
            {
                if (length < Length)
                {
                    if (length % PageBytes != 0)
                        WritePage(length / PageBytes, (int)(length % PageBytes), new byte[PageBytes - (length % PageBytes)]);
                    foreach (var page in node.Pages.Keys.Where(p => p * PageBytes >= length).ToList())
                        node.Pages.Remove(page);
                    node.VisibleBelow = Math.Min(node.VisibleBelow, length);
                }

                node.Length = length;
            }
        }

        public void Allocate(long length)
        {
            if (length > Length)
                SetLength(length);
        }

        public void Deallocate(long offset, long length)
        {
        }

        public void Dispose() => source?.Dispose();

        private void WritePage(long page, int at, ReadOnlySpan<byte> data)
        {
            if (node.Pages.TryGetValue(page, out var slot))
            {
                store.Write(slot, at, data);
                return;
            }

            var visible = (int)Math.Clamp(node.VisibleBelow - (page * PageBytes), 0, PageBytes);
            // The log fills its new segments with zeros.
            if (visible == 0 && !data.ContainsAnyExcept((byte)0))
                return;
            var content = new byte[PageBytes];
            if (visible > 0 && data.Length < PageBytes)
                source!.Read(page * PageBytes, content.AsSpan(0, visible));
            data.CopyTo(content.AsSpan(at));
            node.Pages.Add(page, store.Add(content));
        }
    }

    /// <summary>The changed pages of all files. A slot is never used again.</summary>
    private sealed class PageStore(SafeFileHandle? file)
    {
        private readonly List<byte[]> _inMemory = [];
        private int _count;

        public int Add(byte[] content)
        {
            if (file is null)
                _inMemory.Add(content);
            else
                Write(_count, 0, content);
            return _count++;
        }

        public void Write(int slot, int at, ReadOnlySpan<byte> data)
        {
            if (file is null)
                data.CopyTo(_inMemory[slot].AsSpan(at));
            else
                RandomAccess.Write(file, data, ((long)slot * PageBytes) + at);
        }

        public void Read(int slot, int at, Span<byte> into)
        {
            if (file is null)
                _inMemory[slot].AsSpan(at, into.Length).CopyTo(into);
            else if (RandomAccess.Read(file, into, ((long)slot * PageBytes) + at) != into.Length)
                throw new IOException("The temporary file of the overlay is too short.");
        }
    }
}
