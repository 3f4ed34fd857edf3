using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Temporary bytes in files without names. If a directory is missing, read-only or short of space, they continue in the next one. Each write
/// appends. Not thread-safe.
/// Invariant: a disk keeps ample space, or as much as the file has, because a node on it needs space for writes (<c>RecordSorterTests</c>).
/// </summary>
/// <param name="directories">The directories, the best one first.</param>
/// <param name="freeBytes">Replaces the free space of a directory in tests.</param>
internal sealed class TemporaryFile(IReadOnlyList<string> directories, Func<string, long>? freeBytes = null) : Stream
{
    /// <summary>Free space that a disk keeps while another one has more, and in any case.</summary>
    private const long AmpleBytes = 512 << 20, MinFreeBytes = 16 << 20;

    /// <summary>Bytes between two checks of the free space.</summary>
    private const int CheckBytes = 1 << 20;

    private readonly Func<string, long> _freeBytes = freeBytes ?? new PhysicalFileSystem().FreeBytes;
    private readonly Queue<(string Directory, long Reserve)> _choices =
        new([.. directories.Select(d => (d, AmpleBytes)), .. directories.Select(d => (d, MinFreeBytes))]);

    private readonly List<(long Start, FileStream File)> _parts = [];
    private bool _canContinuePart;
    private long _length;
    private long _checkedUntil;

    public override bool CanRead => true;

    public override bool CanSeek => true;

    public override bool CanWrite => true;

    public override long Length => _length;

    public override long Position { get; set; }

    /// <summary>Returns a directory, if there is one, and those of the system. /var/tmp precedes /tmp, which is often in memory.</summary>
    public static IReadOnlyList<string> DirectoriesAfter(string? first)
    {
        string?[] all = OperatingSystem.IsWindows() ? [first, Path.GetTempPath(), "."]
            : [first, Environment.GetEnvironmentVariable("TMPDIR"), "/var/tmp", "/tmp", "."];
        return [.. all.OfType<string>().Where(d => d.Length > 0).Distinct()];
    }

    /// <exception cref="TemporaryFileException">No directory takes the bytes.</exception>
    public override void Write(ReadOnlySpan<byte> buffer)
    {
        for (; _choices.TryPeek(out var choice); _choices.Dequeue())
        {
            _canContinuePart = TryAppend(choice.Directory, Math.Clamp(_length + buffer.Length, choice.Reserve, AmpleBytes), buffer);
            if (_canContinuePart)
                return;
        }

        throw new TemporaryFileException($"no directory has room for a temporary file (tried: {string.Join(", ", directories)}); "
            + $"set {(OperatingSystem.IsWindows() ? "TMP" : "TMPDIR")} to a writable directory with free space");
    }

    public override void Write(byte[] buffer, int offset, int count) => Write(buffer.AsSpan(offset, count));

    public override int Read(Span<byte> buffer)
    {
        if (Position >= _length)
            return 0;
        // A failed write can have left bytes behind the end of a part.
        var (index, end) = (_parts.Count - 1, _length);
        while (_parts[index].Start > Position)
            end = _parts[index--].Start;
        var (start, file) = _parts[index];
        var count = RandomAccess.Read(file.SafeFileHandle, buffer[..(int)Math.Min(buffer.Length, end - Position)], Position - start);
        Position += count;
        return count;
    }

    public override int Read(byte[] buffer, int offset, int count) => Read(buffer.AsSpan(offset, count));

    public override long Seek(long offset, SeekOrigin origin) =>
        Position = offset + origin switch { SeekOrigin.Current => Position, SeekOrigin.End => _length, _ => 0 };

    public override void SetLength(long value) => throw new NotSupportedException("the file only grows");

    public override void Flush()
    {
    }

    protected override void Dispose(bool disposing)
    {
        _parts.ForEach(part => part.File.Dispose());
        base.Dispose(disposing);
    }

    private bool TryAppend(string directory, long reserve, ReadOnlySpan<byte> bytes)
    {
        try
        {
            if (!_canContinuePart || _length + bytes.Length > _checkedUntil)
            {
                if (!Directory.Exists(directory) || _freeBytes(directory) - bytes.Length < reserve)
                    return false;
                _checkedUntil = _length + CheckBytes;
            }

            if (!_canContinuePart)
                _parts.Add((_length, PhysicalFileSystem.CreateUnnamed(directory)));
            RandomAccess.Write(_parts[^1].File.SafeFileHandle, bytes, _length - _parts[^1].Start);
            Position = _length += bytes.Length;
            return true;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }
}

/// <summary>A temporary file has failed. This says nothing about the backups. The message is for operators.</summary>
internal sealed class TemporaryFileException(string message) : IOException(message);
