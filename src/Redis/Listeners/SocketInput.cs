using System.Buffers;
using System.IO.Pipelines;
using System.Net.Sockets;
using System.Threading.Tasks.Sources;
using RaftKv.Engine.Sockets;

namespace RaftKv.Redis.Listeners;

/// <summary>
/// Reads from a client's socket without a pipe. A read receives on the thread that serves the socket, into memory that
/// is released after parsing. So an idle connection uses no memory, and a client that is not read fills only the
/// kernel's buffer.
/// </summary>
/// <remarks>The caller makes one read at a time, and consumes all its bytes before the next read.</remarks>
internal sealed class SocketInput : PipeReader, IValueTaskSource<ReadResult>
{
    private const int BufferBytes = 32 << 10;

    private ManualResetValueTaskSourceCore<ReadResult> _read;
    private byte[]? _buffer;

    /// <summary>The socket; set before the first read.</summary>
    public ReactorSocket Socket { get; set; } = null!;

    public override bool TryRead(out ReadResult result)
    {
        var buffer = ArrayPool<byte>.Shared.Rent(BufferBytes);
        var error = Socket.Receive(buffer, out var count);
        if (error == SocketError.Success && count > 0)
        {
            _buffer = buffer;
            result = new ReadResult(new ReadOnlySequence<byte>(buffer, 0, count), isCanceled: false, isCompleted: false);
            return true;
        }

        ArrayPool<byte>.Shared.Return(buffer);
        if (error is not (SocketError.Success or SocketError.WouldBlock))
            throw new IOException("the client is gone", new SocketException((int)error));
        result = new ReadResult(default, isCanceled: false, isCompleted: error == SocketError.Success);
        return error == SocketError.Success;
    }

    public override ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
    {
        // Reset first: the attempt may complete the wait on another thread.
        _read.Reset();
        return TryRead(out var result) ? new(result) : new(this, _read.Version);
    }

    /// <summary>
    /// Called when bytes have arrived after a read found none. The reader gets any exception: this thread also serves a shard.
    /// </summary>
    public void OnReadable()
    {
        ReadResult result;
        try
        {
            if (!TryRead(out result))
                return;
        }
#pragma warning disable CA1031 // see the summary
        catch (Exception e)
#pragma warning restore CA1031
        {
            _read.SetException(e);
            return;
        }

        _read.SetResult(result);
    }

    public override void AdvanceTo(SequencePosition consumed)
    {
        if (_buffer is not { } buffer)
            return;
        _buffer = null;
        ArrayPool<byte>.Shared.Return(buffer);
    }

    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined) => AdvanceTo(consumed);

    public override void CancelPendingRead() => throw new NotSupportedException("a read ends with its connection");

    public override void Complete(Exception? exception = null) => AdvanceTo(default);

    ReadResult IValueTaskSource<ReadResult>.GetResult(short token) => _read.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource<ReadResult>.GetStatus(short token) => _read.GetStatus(token);

    void IValueTaskSource<ReadResult>.OnCompleted(Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _read.OnCompleted(continuation, state, token, flags);
}
