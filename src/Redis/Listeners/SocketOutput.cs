using System.IO.Pipelines;
using System.Net.Sockets;
using System.Threading.Tasks.Sources;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Sockets;

namespace RaftKv.Redis.Listeners;

/// <summary>
/// Writes to a client's socket without a pipe. A flush sends on the calling thread. Memory is in use from the first
/// written byte until all bytes are sent, so an idle connection uses none.
/// </summary>
/// <remarks>Invariant: nothing is written during a flush (StrictWriter under all connection tests).</remarks>
internal sealed class SocketOutput : PipeWriter, IValueTaskSource<FlushResult>
{
    private const int MinBuffer = 4 << 10, MaxBuffer = 1 << 20;

    /// <summary>
    /// Number of small buffers that a thread keeps. Each client that is answered in a turn uses one, and the shared
    /// pool has fewer.
    /// </summary>
    private const int MaxKeptBuffers = 256;

    [ThreadStatic]
    private static Stack<byte[]>? s_kept;

    private readonly List<(byte[] Buffer, int Length)> _full = [];
    private ManualResetValueTaskSourceCore<FlushResult> _flush;
    private byte[]? _buffer;
    private int _length;
    private long _unflushed;

    // Position of the flush: index of the buffer, where the last one follows the full ones, and offset in it.
    private int _sending;
    private int _sent;

    /// <summary>The socket; set before the first flush.</summary>
    public ReactorSocket Socket { get; set; } = null!;

    public override bool CanGetUnflushedBytes => true;

    public override long UnflushedBytes => _unflushed;

    public override Span<byte> GetSpan(int sizeHint = 0) => Reserve(sizeHint).AsSpan(_length);

    public override Memory<byte> GetMemory(int sizeHint = 0) => Reserve(sizeHint).AsMemory(_length);

    public override void Advance(int bytes)
    {
        _length += bytes;
        _unflushed += bytes;
    }

    public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default)
    {
        // Reset first: the attempt may complete the wait on another thread.
        _flush.Reset();
        _unflushed = 0;
        return TrySend(out var result) ? new(result) : new(this, _flush.Version);
    }

    /// <summary>
    /// Called when the socket accepts bytes again after a flush could not finish. The writer gets any exception: this thread also
    /// serves a shard.
    /// </summary>
    public void OnWritable()
    {
        FlushResult result;
        try
        {
            if (!TrySend(out result))
                return;
        }
#pragma warning disable CA1031 // see the summary
        catch (Exception e)
#pragma warning restore CA1031
        {
            _flush.SetException(e);
            return;
        }

        _flush.SetResult(result);
    }

    public override void CancelPendingFlush() => throw new NotSupportedException("a flush ends with its connection");

    public override void Complete(Exception? exception = null) => Release();

    FlushResult IValueTaskSource<FlushResult>.GetResult(short token) => _flush.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource<FlushResult>.GetStatus(short token) => _flush.GetStatus(token);

    void IValueTaskSource<FlushResult>.OnCompleted(Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _flush.OnCompleted(continuation, state, token, flags);

    /// <summary>Returns the current buffer with room for a number of bytes.</summary>
    private byte[] Reserve(int size)
    {
        if (_buffer is { } buffer)
        {
            if (buffer.Length - _length >= Math.Max(size, 1))
                return buffer;
            _full.Add((buffer, _length));
        }

        // Larger buffers for larger replies, so that they need few system calls.
        _length = 0;
        var capacity = Math.Max(size, (int)Math.Clamp(_unflushed, MinBuffer, MaxBuffer));
        return _buffer = capacity == MinBuffer && s_kept is { } kept && kept.TryPop(out var small) ? small : PooledArrays.Rent(capacity);
    }

    /// <summary>Continues the flush. False if the socket does not accept all bytes yet.</summary>
    private bool TrySend(out FlushResult result)
    {
        while (Pending is { IsEmpty: false } pending)
        {
            var error = Socket.Send(pending, out var count);
            if (error == SocketError.WouldBlock)
            {
                result = default;
                return false;
            }

            if (error != SocketError.Success)
            {
                // The client is gone.
                Release();
                result = new FlushResult(isCanceled: false, isCompleted: true);
                return true;
            }

            _sent += count;
        }

        Release();
        result = default;
        return true;
    }

    /// <summary>Bytes to send next; empty when all are sent.</summary>
    private ReadOnlySpan<byte> Pending
    {
        get
        {
            for (; _sending < _full.Count; _sending++, _sent = 0)
            {
                if (_sent < _full[_sending].Length)
                    return _full[_sending].Buffer.AsSpan(_sent, _full[_sending].Length - _sent);
            }

            return _buffer is null ? default : _buffer.AsSpan(_sent, _length - _sent);
        }
    }

    private static void Return(byte[] buffer)
    {
        if (buffer.Length == MinBuffer && (s_kept ??= new Stack<byte[]>(MaxKeptBuffers)) is { Count: < MaxKeptBuffers } kept)
            kept.Push(buffer);
        else
            PooledArrays.Return(buffer);
    }

    private void Release()
    {
        foreach (var (buffer, _) in _full)
            Return(buffer);
        _full.Clear();
        if (_buffer is { } last)
            Return(last);
        (_buffer, _length, _unflushed, _sending, _sent) = (null, 0, 0, 0, 0);
    }
}
