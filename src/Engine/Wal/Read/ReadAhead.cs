using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;

namespace RaftKv.Engine.Wal.Read;

/// <summary>
/// Reads a range of a file from the disk at once, and serves small reads from it: a frame can be smaller than the least that a disk reads.
/// Other reads go to the disk, and so do all if the range cannot be read. So an unreadable sector fails only the reads near it.
/// </summary>
internal sealed class ReadAhead : IDisposable
{
    private readonly IFile _file;
    private readonly long _start;
    private readonly byte[] _bytes;
    private readonly int _length;

    public ReadAhead(IFile file, long start, int length)
    {
        _file = file;
        _start = start;
        _bytes = PooledArrays.Rent(length);
        _length = TryReadFromDisk(start, _bytes.AsSpan(0, length)) ? length : 0;
    }

    /// <summary>Fills the buffer. False if the disk cannot read the range.</summary>
    public bool TryRead(long offset, Span<byte> buffer)
    {
        if (offset < _start || offset + buffer.Length > _start + _length)
            return TryReadFromDisk(offset, buffer);
        _bytes.AsSpan((int)(offset - _start), buffer.Length).CopyTo(buffer);
        return true;
    }

    public void Dispose() => PooledArrays.Return(_bytes);

    private bool TryReadFromDisk(long offset, Span<byte> buffer)
    {
        try
        {
            return _file.ReadFromDisk(offset, buffer) == buffer.Length;
        }
        catch (IOException)
        {
            return false;
        }
    }
}
