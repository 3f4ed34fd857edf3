namespace RaftKv.Hosting.Backup;

/// <summary>The content of an object, which is read or written from front to back, with asynchronous calls only. Not thread-safe.</summary>
internal abstract class ObjectStream : Stream
{
    public override bool CanRead => !CanWrite;

    public override bool CanSeek => false;

    public override long Position
    {
        get => Offset;
        set => throw Unsupported();
    }

    /// <summary>Number of bytes that were read or written.</summary>
    protected long Offset { get; set; }

    public override int Read(byte[] buffer, int offset, int count) => throw Unsupported();

    public override void Write(byte[] buffer, int offset, int count) => throw Unsupported();

    public override long Seek(long offset, SeekOrigin origin) => throw Unsupported();

    public override void SetLength(long value) => throw Unsupported();

    public override void Flush()
    {
    }

    public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    private static NotSupportedException Unsupported() => new("the stream of an object cannot seek or block");
}
