using System.Buffers.Binary;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Sockets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Remote;

/// <summary>Frames over a socket's stream, with or without TLS. Frames that are sent at about the same time share one write.</summary>
#pragma warning disable CA1001 // the loop that uses a buffer returns it
internal sealed class StreamChannel(Stream stream) : IFrameChannel, IPoolWork
#pragma warning restore CA1001
{
    private const int HeadBytes = 5, ReadBytes = 16 << 10, WriteBytes = 256 << 10, ShortFrame = 4 << 10;

    private static readonly TimeSpan AdmissionPause = TimeSpan.FromMilliseconds(5);

    private readonly Lock _gate = new();
    private readonly PooledBuffer _queued = new(), _writing = new();
    private IFrameReceiver _receiver = null!;
    private volatile bool _isClosed;
    private bool _isWriting;
    private bool _isDispatching;
    private bool _isAdmitted;

    // True after a frame has arrived alone. The other end probably waits for the next one, so that is written without a change of threads.
    private bool _isAwaited;

    public void Start(IFrameReceiver receiver)
    {
        _receiver = receiver;
        Ambient.Post(static channel => FullHeap.Guard(channel.ReceiveAsync()), this);
    }

    public void Send(ClientFrame type, ReadOnlySpan<byte> head, ReadOnlySpan<byte> body = default)
    {
        var length = head.Length + body.Length;
        bool isInline;
        lock (_gate)
        {
            if (_isClosed)
                return;
            // A lack of memory must not leave half a frame.
            _queued.GetSpan(HeadBytes + length);
            _queued.WriteUInt32((uint)length);
            _queued.WriteByte((byte)type);
            _queued.Write(head);
            _queued.Write(body);
            _receiver.OnUnsentChanged(HeadBytes + length);
            if (_isWriting || _isDispatching)
                return;
            _isWriting = true;
            isInline = _isAwaited && length <= ShortFrame;
            _isAwaited = false;
        }

        // A shard sends the answers of a turn together, at its end.
        if (Reactor.Current is { } shard)
            shard.Post(this);
        else if (isInline)
            Run();
        else
            Ambient.Post(this);
    }

    public void Close()
    {
        // Disposing a stream can continue its reader on the same thread.
        if (!Interlocked.Exchange(ref _isClosed, true))
            Ambient.Post(static closed => closed.Dispose(), stream);
    }

    public void Run()
    {
        if (Reactor.Current is not null && _queued.Length > ReadBytes)
            Ambient.Post(this);
        else
            FullHeap.Guard(WriteAsync());
    }

    private async Task WriteAsync()
    {
        lock (_gate)
            _writing.Swap(_queued);
        var rest = _writing.Memory;
        try
        {
            while (!rest.IsEmpty)
            {
                var part = Math.Min(rest.Length, WriteBytes);
                await stream.WriteAsync(rest[..part]).ConfigureAwait(false);
                rest = rest[part..];
                _receiver.OnUnsentChanged(-part);
            }
        }
#pragma warning disable CA1031 // any failure ends only this connection
        catch (Exception)
#pragma warning restore CA1031
        {
            Close();
            // The stream is still open, and the other end would take later frames for the rest of this one.
            lock (_gate)
            {
                _receiver.OnUnsentChanged(-rest.Length - _queued.Length);
                _queued.Dispose();
            }
        }

        _writing.Dispose();
        lock (_gate)
        {
            _isWriting = _queued.Length > 0;
            // This thread may be a caller's or a shard's, and must not go on writing for others.
            if (_isWriting)
                Ambient.Post(this);
        }
    }

    private async Task ReceiveAsync()
    {
        using var input = new PooledBuffer();
        Exception? failure = null;
        var wanted = ReadBytes / 2;
        try
        {
            while (await new NextCaller.Read(stream.ReadAsync(input.GetMemory(wanted)), NextCaller.End()) is > 0 and var count)
            {
                input.Advance(count);
                wanted = Math.Clamp(2 * count, ReadBytes / 2, WriteBytes / 4);
                _receiver.OnHeard();
                NextCaller.Begin();
                while (!TryDispatch(input) && !_isClosed)
                {
                    NextCaller.Enqueue(NextCaller.End());
                    await ClientClock.Default.DelayAsync(AdmissionPause, default).ConfigureAwait(false);
                }
            }
        }
#pragma warning disable CA1031 // any failure ends only this connection
        catch (Exception e)
#pragma warning restore CA1031
        {
            NextCaller.Enqueue(NextCaller.End());
            failure = _isClosed ? null : e;
        }

        Close();
        _receiver.OnClosed(failure);
    }

    /// <summary>Passes on and removes the whole frames, then writes their answers together. False if a frame was not admitted.</summary>
    private bool TryDispatch(PooledBuffer input)
    {
        var rest = input.Span;
        var frames = 0;
        lock (_gate)
            _isDispatching = true;
        try
        {
            for (; rest.Length >= HeadBytes; frames++)
            {
                var length = int.CreateSaturating(BinaryPrimitives.ReadUInt32LittleEndian(rest));
                _isAdmitted = _isAdmitted || _receiver.TryAdmit(length);
                if (!_isAdmitted || rest.Length - HeadBytes < length)
                    break;
                _isAdmitted = false;
                _receiver.OnFrame((ClientFrame)rest[HeadBytes - 1], rest.Slice(HeadBytes, length));
                rest = rest[(HeadBytes + length)..];
            }
        }
        finally
        {
            EndDispatch(frames);
        }

        if (frames > 0)
        {
            // A new buffer, so that the memory of a long frame is free.
            using var next = input.Capacity > WriteBytes ? new PooledBuffer(Math.Max(ReadBytes, rest.Length)) : null;
            next?.Swap(input);
            input.Clear();
            input.Write(rest);
        }

        // Once a sixteenth has arrived, a long frame gets its whole buffer, which then need not double.
        if (_isAdmitted && BinaryPrimitives.ReadInt32LittleEndian(input.Span) is > WriteBytes and var whole && input.Length > whole / 16)
            input.GetSpan(HeadBytes + whole - input.Length + (WriteBytes / 4));
        return _isAdmitted || input.Length < HeadBytes;
    }

    private void EndDispatch(int frames)
    {
        lock (_gate)
        {
            _isDispatching = false;
            _isAwaited = frames == 1;
            if (_isWriting || _queued.Length == 0)
                return;
            _isWriting = true;
        }

        Run();
    }
}
