using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Node;

/// <summary>A file of a <see cref="MemoryDisk"/>. All users of the file share this object. Thread-safe.</summary>
internal sealed class MemoryFile : IFile
{
    private readonly Lock _gate = new();
    private byte[] _content = [];
    private int _length;

    public long Length
    {
        get
        {
            lock (_gate)
                return _length;
        }
    }

    public int Read(long offset, Span<byte> buffer)
    {
        lock (_gate)
        {
            var rest = _content.AsSpan(0, _length)[(int)Math.Min(offset, _length)..];
            rest = rest[..Math.Min(rest.Length, buffer.Length)];
            rest.CopyTo(buffer);
            return rest.Length;
        }
    }

    public void Write(long offset, ReadOnlySpan<byte> data)
    {
        lock (_gate)
        {
            Resize(Math.Max(_length, offset + data.Length));
            data.CopyTo(_content.AsSpan((int)offset));
        }
    }

    public void SetLength(long length)
    {
        lock (_gate)
            Resize(length);
    }

    public void Allocate(long length)
    {
        lock (_gate)
            Resize(Math.Max(_length, length));
    }

    public void SyncData()
    {
        // Nothing is lost before the end of the process.
    }

    public void Deallocate(long offset, long length)
    {
        // The space is released with the file.
    }

    public void Dispose()
    {
        // The disk keeps the file.
    }

    private void Resize(long length)
    {
        if (length > _content.Length)
            Array.Resize(ref _content, (int)Math.Max(length, Math.Min(2L * _content.Length, Array.MaxLength)));
        // Bytes beyond the length are zero, as a file that becomes longer again needs them.
        if (length < _length)
            _content.AsSpan((int)length, _length - (int)length).Clear();
        _length = (int)length;
    }
}
