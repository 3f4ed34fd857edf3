using System.Buffers;
using System.Net.Sockets;
using RaftKv.Engine.Kernel;

namespace RaftKv.Engine.Sockets;

/// <summary>
/// A connected socket on a <see cref="Reactor"/>. Receive and Send never block; after a call that would have blocked, a callback
/// reports once that another attempt is worthwhile. Supports one reader and one writer at a time, on any thread.
/// </summary>
/// <remarks>
/// On the reactor's thread, small sends are batched with those of other sockets, and small receives complete before the callback:
/// see <see cref="SocketBatch"/>. Callers only notice that a send completes slightly later.
/// No asynchronous call may be made on the socket. Otherwise the runtime's event loop would register it and wake another thread
/// for every packet.
/// Invariant: a socket that receives without a pause yields after 4 MiB, so that the others have their turn
/// (<c>ReactorTests</c>).
/// </remarks>
public sealed class ReactorSocket : IReactorEvents, IPoolWork, IDisposable
{
    private const uint IsReadable = Epoll.Readable | Epoll.PeerEnded | Epoll.HangUp | Epoll.Error;
    private const int MaxBatchedReceive = 16 << 10;

    /// <summary>
    /// Maximum number of bytes received in one turn, which takes a few milliseconds. A sender as fast as this reader would otherwise occupy
    /// the reactor's thread; with a lower limit, data behind a few large values would wait for many turns.
    /// </summary>
    private const int MaxBytesPerTurn = 4 << 20;

    private readonly Lock _gate = new();
    private volatile Reactor _reactor;
    private bool _isClosed;
    private readonly Readiness _readable;
    private readonly Readiness _writable;
    private readonly SafeSocketHandle _handle;
    private volatile bool _hasEnded;
    private bool _isDrained;
    private int _receivedThisTurn;

    // Result of a batched receive: data, or an error.
    private byte[]? _received;
    private int _receivedStart;
    private int _receivedEnd;
    private int _receiveError;
    private bool _isCallbackDue;

    // Result of a batched send: number of bytes, or a negative error. Null if there is none.
    private int? _sent;

    // True while the reactor has a send or a pause of this socket.
    private bool _isInBatch;
    private volatile bool _isPaused;

    /// <summary>Takes ownership of a connected or connecting socket. No asynchronous call may have been made on it.</summary>
    /// <param name="reactor">Reactor whose thread runs the callbacks.</param>
    /// <param name="onReadable">Called after <see cref="Receive"/> would have blocked.</param>
    /// <param name="onWritable">Called after <see cref="Send"/> would have blocked.</param>
    /// <param name="isUrgent">True to run the callbacks before those of other sockets. Used for connections between nodes.</param>
    public ReactorSocket(Reactor reactor, Socket socket, Action onReadable, Action onWritable, bool isUrgent = false)
    {
        ArgumentNullException.ThrowIfNull(reactor);
        ArgumentNullException.ThrowIfNull(socket);
        Socket = socket;
        IsUrgent = isUrgent;
        socket.Blocking = false;
        (_reactor, _readable, _writable) = (reactor, new Readiness(onReadable), new Readiness(onWritable));
        _handle = socket.SafeHandle;
        Descriptor = (int)_handle.DangerousGetHandle();
        reactor.Add(this);
    }

    /// <summary>The socket, for calls that do not block.</summary>
    public Socket Socket { get; }

    /// <summary>True if the callbacks run before those of other sockets.</summary>
    public bool IsUrgent { get; }

    /// <summary>True if a batch has received data that the reader has not read yet.</summary>
    public bool HasReceived => Volatile.Read(ref _received) is not null;

    public int Descriptor { get; }

    uint IReactorEvents.PendingEvents { get; set; }

    /// <summary>
    /// Receives available data. <see cref="SocketError.WouldBlock"/>: there is none, and the callback follows. Success with 0 bytes: the
    /// remote end has closed the connection.
    /// </summary>
    public SocketError Receive(Span<byte> into, out int count)
    {
        count = 0;
        if (_received is not null)
        {
            count = TakeReceived(into);
            return SocketError.Success;
        }

        if (_receiveError != 0)
            return ErrorOf(_receiveError);
        // The previous receive did not fill its buffer, so the kernel's buffer was empty. The next event reports new data without another
        // system call.
        if (_isDrained && _readable.TryAwait())
        {
            _receivedThisTurn = 0;
            return SocketError.WouldBlock;
        }

        if (_receivedThisTurn >= MaxBytesPerTurn && TryYield())
            return SocketError.WouldBlock;
        while (true)
        {
            _readable.BeginTry();
            var error = Try(into, out count);
            _receivedThisTurn += count;
            _isDrained = error == SocketError.Success && count < into.Length && !_hasEnded;
            if (error != SocketError.WouldBlock)
                return error;
            _receivedThisTurn = 0;
            if (_readable.TryAwait())
                return error;
        }
    }

    /// <summary>
    /// Sends as much as fits the kernel's buffer. <see cref="SocketError.WouldBlock"/>: the buffer is full, or the data joins a batch. In
    /// both cases call again with the same bytes after the callback.
    /// </summary>
    public SocketError Send(ReadOnlySpan<byte> bytes, out int count)
    {
        if (TryGetSendResult(out var sent, out count))
        {
            if (sent != SocketError.WouldBlock)
                return sent;
        }
        else if (TryBatchSend(bytes))
        {
            return SocketError.WouldBlock;
        }

        while (true)
        {
            _writable.BeginTry();
            SocketError error;
            try
            {
                count = Socket.Send(bytes, SocketFlags.None, out error);
            }
            catch (ObjectDisposedException)
            {
                (count, error) = (0, SocketError.OperationAborted);
            }

            if (error != SocketError.WouldBlock || _writable.TryAwait())
                return error;
        }
    }

    /// <summary>True while a send may be waiting only for the reactor's next batch, and not for the peer.</summary>
    public bool IsInBatch => Volatile.Read(ref _isInBatch);

    /// <summary>The reactor that runs the callbacks.</summary>
    public Reactor Reactor => _reactor;

    /// <summary>
    /// Moves the socket to another reactor, whose thread runs the callbacks from now on. Has no effect on a thread other than that of
    /// the current reactor, or while this reactor still has work for the socket: try again later.
    /// </summary>
    /// <returns>True if the socket is on the other reactor.</returns>
    public bool TryMoveTo(Reactor other)
    {
        ArgumentNullException.ThrowIfNull(other);
        var current = _reactor;
        if (current == other)
            return true;
        if (!current.IsActive || _isInBatch || _isPaused)
            return false;
        // The descriptor stays open: Dispose waits for the lock.
        lock (_gate)
        {
            if (_isClosed || !current.TryRelease(this))
                return false;
            _reactor = other;
            try
            {
                // Reports everything that has arrived meanwhile.
                other.Add(this);
                return true;
            }
            catch (Exception e) when (e is System.ComponentModel.Win32Exception or ObjectDisposedException)
            {
                _reactor = current;
                current.Add(this);
                return false;
            }
        }
    }

    /// <summary>
    /// Closes the socket, from any thread. Pending callbacks run at once, on the calling thread; the next attempt returns
    /// <see cref="SocketError.OperationAborted"/>.
    /// </summary>
    public void Dispose()
    {
        lock (_gate)
        {
            _isClosed = true;
            _reactor.Remove(this);
        }

        // Send batched data before the socket is closed.
        _reactor.FlushSends();
        Socket.Dispose();
        _readable.Signal();
        _writable.Signal();
    }

    /// <summary>Continues after a pause. Clients continue one after the other, because there may be many.</summary>
    void IPoolWork.Run()
    {
        _isPaused = false;
        if (IsUrgent)
            _readable.Signal();
        else
            _reactor.Enqueue(this, Epoll.Readable);
    }

    void IReactorEvents.OnEvents(uint events)
    {
        // A socket that is not connected yet reports HangUp too. The end of a connection always includes one of these.
        if ((events & (Epoll.PeerEnded | Epoll.Error)) != 0)
            _hasEnded = true;
        if (_isCallbackDue)
        {
            _isCallbackDue = false;
            _readable.CallBack();
        }
        else if ((events & IsReadable) != 0)
            _readable.Signal();
        if ((events & (Epoll.Writable | Epoll.HangUp | Epoll.Error)) != 0)
            _writable.Signal();
    }

    /// <summary>
    /// Adds a small send to the reactor's batch; the callback reports its completion. Returns false if the data must be sent directly. For
    /// the reactor's thread.
    /// </summary>
    internal bool TryBatchSend(ReadOnlySpan<byte> bytes)
    {
        if (!_reactor.TryBatchSend(this, bytes))
            return false;
        _isInBatch = true;
        return true;
    }

    /// <summary>Returns the result of a batched send, once.</summary>
    internal bool TryGetSendResult(out SocketError error, out int count)
    {
        var result = _sent;
        _sent = null;
        count = Math.Max(0, result ?? 0);
        error = result < 0 ? ErrorOf(result.Value) : SocketError.Success;
        return result is not null;
    }

    void IReactorEvents.Prepare(uint events, SocketBatch receives)
    {
        if ((events & IsReadable) == 0 || !_readable.TryClaimWaiter())
            return;
        _isCallbackDue = true;
        // Unless the batch determines this, the reader must try.
        _isDrained = false;
        receives.TryAdd(this, MaxBatchedReceive, out _);
    }

    /// <summary>
    /// Keeps the descriptor open until <see cref="ReleaseReference"/>, so that no other socket can get its number. Returns false if the
    /// socket is closed.
    /// </summary>
    internal bool TryAddReference()
    {
        try
        {
            var isHeld = false;
            _handle.DangerousAddRef(ref isHeld);
            return isHeld;
        }
        catch (ObjectDisposedException)
        {
            return false;
        }
    }

    internal void ReleaseReference() => _handle.DangerousRelease();

    /// <summary>Stores the result of a batched receive. The reader is notified next.</summary>
    internal void OnReceived(ReadOnlySpan<byte> bytes, int result, int room)
    {
        if (result < 0)
            _receiveError = ErrorOf(result) == SocketError.WouldBlock ? 0 : result;
        if (result <= 0)
            return;
        _received = ArrayPool<byte>.Shared.Rent(bytes.Length);
        bytes.CopyTo(_received);
        (_receivedStart, _receivedEnd) = (0, bytes.Length);
        _isDrained = result < room;
    }

    /// <summary>Stores the result of a batched send and queues the writer's notification.</summary>
    internal void OnSent(int result)
    {
        _sent = result;
        _reactor.EnqueueSender(this);
    }

    /// <summary>Notifies the writer.</summary>
    internal void NotifyWriter()
    {
        _isInBatch = false;
        _writable.CallBack();
    }

    private static SocketError ErrorOf(int result) => -result switch
    {
        11 => SocketError.WouldBlock, // EAGAIN
        32 => SocketError.Shutdown, // EPIPE
        101 => SocketError.NetworkUnreachable, // ENETUNREACH
        110 => SocketError.TimedOut, // ETIMEDOUT
        113 => SocketError.HostUnreachable, // EHOSTUNREACH
        _ => SocketError.ConnectionReset,
    };

    /// <summary>
    /// Continues the reader after the other work of the reactor's thread. Returns false if the state has changed, for example because the
    /// socket was closed; the reader then continues at once.
    /// </summary>
    private bool TryYield()
    {
        _receivedThisTurn = 0;
        _readable.BeginTry();
        if (_handle.IsClosed || !_readable.TryAwait())
            return false;
        _isPaused = true;
        _reactor.Post(this);
        return true;
    }

    private int TakeReceived(Span<byte> into)
    {
        var count = Math.Min(into.Length, _receivedEnd - _receivedStart);
        _received.AsSpan(_receivedStart, count).CopyTo(into);
        _receivedStart += count;
        if (_receivedStart < _receivedEnd)
            return count;
        ArrayPool<byte>.Shared.Return(_received!);
        _received = null;
        _isDrained &= !_hasEnded;
        return count;
    }

    private SocketError Try(Span<byte> into, out int count)
    {
        try
        {
            count = Socket.Receive(into, SocketFlags.None, out var error);
            return error;
        }
        catch (ObjectDisposedException)
        {
            count = 0;
            return SocketError.OperationAborted;
        }
    }
}
