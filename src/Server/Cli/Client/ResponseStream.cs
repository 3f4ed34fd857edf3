namespace RaftKv.Server.Cli;

/// <summary>
/// The body of a long response. Cancels <paramref name="silence"/> if a read takes longer than <paramref name="patience"/>, and describes a
/// lost connection. The time between two reads does not count: the data may go to a slow disk, or to a program that asks its user something.
/// </summary>
internal sealed class ResponseStream(string endpoint, Stream body, CancellationTokenSource silence, TimeSpan patience) : Stream
{
    public override bool CanRead => true;

    public override bool CanSeek => false;

    public override bool CanWrite => false;

    public override long Length => throw new NotSupportedException("the stream cannot seek");

    public override long Position
    {
        get => throw new NotSupportedException("the stream cannot seek");
        set => throw new NotSupportedException("the stream cannot seek");
    }

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException("reads never block");

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        try
        {
            silence.CancelAfter(patience);
            return await body.ReadAsync(buffer, cancellationToken);
        }
        catch (IOException e)
        {
            throw new CommandLineException(ExitCode.Unreachable, $"{endpoint} closed the connection before the end of its answer", e);
        }
        finally
        {
            silence.CancelAfter(Timeout.InfiniteTimeSpan);
        }
    }

    public override void Flush()
    {
    }

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException("the stream cannot seek");

    public override void SetLength(long value) => throw new NotSupportedException("the stream cannot seek");

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException("the stream is only read");
}
