using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Reads or writes a file from front to back. Written data is synced all the time, because one long sync at the end would delay the log of a
/// node on the same disk.
/// </summary>
internal sealed class FileContentStream(IFile file) : Stream, IRangedStream
{
    private const int SyncBytes = 32 << 20;

    private long _position;
    private long _synced;

    /// <summary>Called before written data is synced; it can throw.</summary>
    public Action? BeforeSync { get; init; }

    public override bool CanRead => true;

    public override bool CanSeek => false;

    public override bool CanWrite => true;

    public override long Length => file.Length;

    public override long Position
    {
        get => _position;
        set => throw new NotSupportedException("the stream cannot seek");
    }

    public void Expect(long offset, long end) => _position = offset;

    public override int Read(Span<byte> buffer)
    {
        var count = file.Read(_position, buffer);
        _position += count;
        return count;
    }

    public override int Read(byte[] buffer, int offset, int count) => Read(buffer.AsSpan(offset, count));

    public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        cancellationToken.ThrowIfCancellationRequested();
        return new(Read(buffer.Span));
    }

    public override void Write(ReadOnlySpan<byte> buffer)
    {
        file.Write(_position, buffer);
        _position += buffer.Length;
        if (_position - _synced >= SyncBytes)
            Flush();
    }

    public override void Write(byte[] buffer, int offset, int count) => Write(buffer.AsSpan(offset, count));

    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        cancellationToken.ThrowIfCancellationRequested();
        Write(buffer.Span);
        return default;
    }

    /// <summary>Makes the written data durable.</summary>
    public override void Flush()
    {
        BeforeSync?.Invoke();
        file.SyncData();
        _synced = _position;
    }

    public override Task FlushAsync(CancellationToken cancellationToken)
    {
        Flush();
        return Task.CompletedTask;
    }

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException("the stream cannot seek");

    public override void SetLength(long value) => file.SetLength(value);

    protected override void Dispose(bool disposing)
    {
        if (disposing)
            file.Dispose();
        base.Dispose(disposing);
    }
}
