using RaftKv.Hosting;
using RaftKv.Hosting.Backup;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// The body of a long upload. A client that neither sends nor asks for the progress for a minute has stopped: its restore must not last for ever.
/// </summary>
internal sealed class PatientStream(Stream body, TimeProvider clock) : Stream
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

    private readonly Lock _gate = new();

    // Ends the current read; null between two reads.
    private CancellationTokenSource? _late;

    public override bool CanRead => true;

    public override bool CanSeek => false;

    public override bool CanWrite => false;

    public override long Length => throw new NotSupportedException("the stream cannot seek");

    public override long Position
    {
        get => throw new NotSupportedException("the stream cannot seek");
        set => throw new NotSupportedException("the stream cannot seek");
    }

    /// <summary>Gives a waiting read its whole time again. Thread-safe.</summary>
    public void Prolong()
    {
        lock (_gate)
            _late?.CancelAfter(Patience);
    }

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        using var late = new CancellationTokenSource(Patience, clock);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, cancellationToken);
        lock (_gate)
            _late = late;
        try
        {
            return await body.ReadAsync(buffer, either.Token);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new RestoreException($"The client sent nothing for {Patience.TotalSeconds:0} s. Nothing was restored.");
        }
        catch (IOException e)
        {
            throw new RestoreException($"The connection of the client has ended: {e.Message.TrimEnd('.')}. Nothing was restored.");
        }
        finally
        {
            lock (_gate)
                _late = null;
        }
    }

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException("reads never block");

    public override void Flush() => throw new NotSupportedException("the stream is only read");

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException("the stream cannot seek");

    public override void SetLength(long value) => throw new NotSupportedException("the stream cannot seek");

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException("the stream is only read");
}
