using System.Buffers;
using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Net.Sockets;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Sockets;

namespace RaftKv.Consensus.Transport;

/// <summary>
/// Queue of frames for one socket. A thread that adds a frame to an idle queue becomes the writer and sends it at
/// once, as far as the socket accepts it. The thread pool writes the rest, with many frames per system call.
/// Small frames are copied into one buffer. Large payloads are sent from their own memory. Other frames overtake bulk
/// frames; long bulk frames are sent in parts, so that this works even while one is being sent.
/// Invariant: there is at most one writer. A thread takes the role by changing <see cref="_frames"/> from 0 to 1, and
/// gives it back by changing it to 0. The writer subtracts frames only after it has finished with them
/// (TcpTransportTests).
/// Invariant: a writer returns each added payload exactly once, also after a failure (TcpTransportTests).
/// </summary>
/// <remarks>
/// Bulk frames have no connection of their own: it would have to be established and checked, and could be lost too.
/// </remarks>
internal sealed class SendQueue : IPoolWork
{
    private const int StagingBytes = 128 * 1024;

    // Above this size, copying costs more than another system call.
    private const int LargePayload = 64 * 1024;

    /// <summary>
    /// Payloads longer than two parts are sent in parts. A part takes 20 ms at 100 Mbit/s. Batches of small writes
    /// are rarely that long.
    /// </summary>
    private const int PartBytes = 256 * 1024;

    private readonly AsyncSocket _socket;
    private readonly long _maxBytes;
    private readonly int _maxFrames;
    private readonly Action<string> _onFailure;
    private readonly ConcurrentQueue<(FrameType Type, PooledBuffer? Payload)> _queue = new();
    private readonly ConcurrentQueue<(FrameType Type, PooledBuffer? Payload)> _bulk = new();
    private volatile bool _closed;
    private long _bytes;
    private int _frames;

    // Fields of the writer.
    private byte[] _staging = [];
    private int _stagedFrom;
    private int _stagedTo;

    // Payload that follows the staged bytes, and its buffer if this is the end of it.
    private ReadOnlyMemory<byte> _large;
    private PooledBuffer? _largeOwner;

    // Payload that is sent in parts, and the position of the next part. It counts as taken after the last part.
    private PooledBuffer? _long;
    private int _longFrom;
    private bool _wasBulkPassed;
    private int _takenFrames;
    private long _takenBytes;

    /// <param name="socket">Socket for the frames. The caller owns it.</param>
    /// <param name="maxBytes">Maximum number of queued bytes. A single frame may exceed it.</param>
    /// <param name="onFailure">Called on the writer's thread with the reason when sending fails.</param>
    public SendQueue(AsyncSocket socket, long maxBytes, int maxFrames, Action<string> onFailure) =>
        (_socket, _maxBytes, _maxFrames, _onFailure) = (socket, maxBytes, maxFrames, onFailure);

    /// <summary>Bytes that can be queued before frames are dropped.</summary>
    public long FreeBytes => _closed ? 0 : Math.Max(0, _maxBytes - Interlocked.Read(ref _bytes));

    public long QueuedBytes => Interlocked.Read(ref _bytes);

    /// <summary>
    /// Adds a frame and takes ownership of its payload. Other frames overtake bulk frames and may use an additional
    /// quarter of <see cref="_maxBytes"/>. Never blocks. Thread-safe.
    /// </summary>
    /// <returns>False if the frame was dropped.</returns>
    public bool TryAdd(FrameType type, PooledBuffer? payload, bool isBulk = false)
    {
        var size = FrameHeader.Size + (payload?.Length ?? 0);
        var bytes = Interlocked.Add(ref _bytes, size);
        if (_closed || (bytes > (isBulk ? _maxBytes : _maxBytes + (_maxBytes / 4)) && bytes != size) || Volatile.Read(ref _frames) >= _maxFrames)
        {
            Interlocked.Add(ref _bytes, -size);
            payload?.Return();
            return false;
        }

        (isBulk ? _bulk : _queue).Enqueue((type, payload));
        if (Interlocked.Increment(ref _frames) == 1)
            WriteOnce();
        return true;
    }

    /// <summary>Drops all queued and all later frames.</summary>
    public void Close()
    {
        _closed = true;
        // An active writer notices the flag or the closed socket and drops the frames. Without a writer, this thread
        // takes the role with a frame that does not exist.
        if (Interlocked.CompareExchange(ref _frames, 1, 0) != 0)
            return;
        _takenFrames = 1;
        Discard();
    }

    /// <summary>Continues writing on the thread pool.</summary>
    void IPoolWork.Run() => FullHeap.Guard(WriteAllAsync());

    /// <summary>
    /// Sends one frame, or the first part of a long one, on the caller's thread. Leaves the rest to the thread pool,
    /// so that the caller is not delayed.
    /// </summary>
    private void WriteOnce()
    {
        try
        {
            if (!_closed)
            {
                StageFrames(1);
                SocketError error;
                while ((error = _socket.TrySend(Pending, out var sent)) == SocketError.Success)
                {
                    if (!RemoveSent(sent))
                        continue;
                    if (!FinishStaged())
                        return;
                    break;
                }

                if (error is not (SocketError.Success or SocketError.WouldBlock))
                    Fail(new SocketException((int)error).Message);
            }

            ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
        }
        catch (ObjectDisposedException)
        {
            Fail("the connection was closed");
            ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
        }
    }

    private async Task WriteAllAsync()
    {
        try
        {
            while (!_closed)
            {
                if (Pending.IsEmpty)
                {
                    if (!FinishStaged())
                        return;
                    StageFrames(Volatile.Read(ref _frames));
                }

                RemoveSent(await _socket.SendAsync(Pending));
            }
        }
        catch (SocketException e)
        {
            Fail(e.Message);
        }
        catch (ObjectDisposedException)
        {
            Fail("the connection was closed");
        }

        Discard();
    }

    /// <summary>Bytes to send next.</summary>
    private ReadOnlyMemory<byte> Pending =>
        _stagedFrom < _stagedTo ? _staging.AsMemory(_stagedFrom, _stagedTo - _stagedFrom)
        : _large;

    /// <summary>
    /// Takes frames for one system call, at most <paramref name="limit"/>. Bulk frames come last, but first if they
    /// were overtaken the last time, so that they are never delayed forever.
    /// </summary>
    private void StageFrames(int limit)
    {
        if (_staging.Length == 0)
            _staging = ArrayPool<byte>.Shared.Rent(StagingBytes);
        _stagedFrom = _stagedTo = 0;
        var isBulkFirst = _wasBulkPassed;
        if (isBulkFirst)
            StageBulk(limit);
        while (HasRoom && CanTake(limit) && _queue.TryDequeue(out var frame))
            StageFrame(frame.Type, frame.Payload);
        if (!isBulkFirst)
            StageBulk(limit);
        _wasBulkPassed = !isBulkFirst && (_long is not null || !_bulk.IsEmpty);
        Invariant.That(_stagedTo > 0, "a writer has no frame to write");
    }

    private void StageBulk(int limit)
    {
        while (HasRoom && (_long is not null || CanTake(limit)))
        {
            if (_long is not null)
                StagePart(_long);
            else if (!_bulk.TryDequeue(out var frame))
                return;
            else if (frame.Payload?.Length > 2 * PartBytes)
                BeginLong(frame.Payload);
            else
                StageFrame(frame.Type, frame.Payload);
        }
    }

    private bool HasRoom => _large.IsEmpty && _stagedTo <= _staging.Length - FrameHeader.Size - LargePayload;

    // A frame that is queued but not yet counted must wait: otherwise the count could pass 0 unnoticed.
    private bool CanTake(int limit) => _takenFrames + (_long is null ? 0 : 1) < limit;

    private void StageFrame(FrameType type, PooledBuffer? payload)
    {
        CountTaken(payload);
        if (payload?.Length > LargePayload)
        {
            StageLarge(type, payload.Memory);
            _largeOwner = payload;
            return;
        }

        StageSmall(type, payload is null ? default : payload.Span);
        payload?.Return();
    }

    private void StageSmall(FrameType type, ReadOnlySpan<byte> payload)
    {
        FrameHeader.Write(_staging.AsSpan(_stagedTo), type, payload);
        _stagedTo += FrameHeader.Size;
        payload.CopyTo(_staging.AsSpan(_stagedTo));
        _stagedTo += payload.Length;
    }

    private void StageLarge(FrameType type, ReadOnlyMemory<byte> payload)
    {
        FrameHeader.Write(_staging.AsSpan(_stagedTo), type, payload.Span);
        _stagedTo += FrameHeader.Size;
        _large = payload;
    }

    private void BeginLong(PooledBuffer payload)
    {
        (_long, _longFrom) = (payload, 0);
        Span<byte> length = stackalloc byte[4];
        BinaryPrimitives.WriteInt32LittleEndian(length, payload.Length);
        StageSmall(FrameType.Long, length);
    }

    private void StagePart(PooledBuffer payload)
    {
        var part = payload.Memory.Slice(_longFrom, Math.Min(PartBytes, payload.Length - _longFrom));
        StageLarge(FrameType.Part, part);
        _longFrom += part.Length;
        if (_longFrom < payload.Length)
            return;
        CountTaken(payload);
        (_largeOwner, _long) = (payload, null);
    }

    private void CountTaken(PooledBuffer? payload)
    {
        _takenFrames++;
        _takenBytes += FrameHeader.Size + (payload?.Length ?? 0);
    }

    /// <summary>Removes sent bytes. Returns true if everything staged was sent.</summary>
    private bool RemoveSent(int count)
    {
        if (_stagedFrom < _stagedTo)
        {
            _stagedFrom += count;
            return _stagedFrom == _stagedTo && _large.IsEmpty;
        }

        _large = _large[count..];
        if (!_large.IsEmpty)
            return false;
        ReturnLarge();
        return true;
    }

    private void ReturnLarge()
    {
        _large = default;
        _largeOwner?.Return();
        _largeOwner = null;
    }

    /// <summary>
    /// Subtracts the finished frames. Returns false if none are left: this thread is then no longer the writer and
    /// must not touch any field.
    /// </summary>
    private bool FinishStaged()
    {
        Interlocked.Add(ref _bytes, -_takenBytes);
        var frames = _takenFrames;
        (_takenFrames, _takenBytes) = (0, 0);
        return Interlocked.Add(ref _frames, -frames) > 0;
    }

    private void Fail(string reason)
    {
        _closed = true;
        _onFailure(reason);
    }

    /// <summary>
    /// Drops all frames of a closed connection. Frames that are added later find the closed flag, or make their
    /// thread a writer that ends here.
    /// </summary>
    private void Discard()
    {
        ReturnLarge();
        if (_long is not null)
            Drop(_long);
        _long = null;
        _stagedFrom = _stagedTo = 0;
        do
        {
            for (var limit = Volatile.Read(ref _frames); _takenFrames < limit && (_queue.TryDequeue(out var frame) || _bulk.TryDequeue(out frame));)
                Drop(frame.Payload);
            if (_staging.Length > 0)
                ArrayPool<byte>.Shared.Return(_staging);
            _staging = [];
        }
        while (FinishStaged());
    }

    private void Drop(PooledBuffer? payload)
    {
        CountTaken(payload);
        payload?.Return();
    }
}
