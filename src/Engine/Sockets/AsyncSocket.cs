using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Runtime.CompilerServices;
using System.Security.Authentication;
using System.Threading.Tasks.Sources;

namespace RaftKv.Engine.Sockets;

/// <summary>
/// A socket for asynchronous code. With a reactor, data is received on the reactor's thread and the awaiting code continues there; without
/// one, the runtime's event loop is used. Supports one receiver and one sender at a time; the other members are thread-safe.
/// <see cref="StartTlsAsync"/> encrypts everything that follows.
/// </summary>
public sealed class AsyncSocket : IDisposable
{
    private const int TcpLevel = 6;
    private const int UnsentLowWaterOption = 25;

    /// <summary>
    /// Maximum number of unsent bytes in the kernel's buffer: 40 ms at 100 Mbit/s. With less, a fast link would be idle between the
    /// sender's attempts, one per millisecond.
    /// </summary>
    private const int MaxUnsentBytes = 512 << 10;

    private readonly Socket _socket;
    private readonly ReactorSocket? _onReactor;
    private readonly Signal _readable = new();
    private readonly Signal _sent = new();
    private TlsLayer? _tls;

    /// <summary>Takes ownership of a socket. If a reactor is given, no asynchronous call may have been made on the socket.</summary>
    public AsyncSocket(Socket socket, Reactor? reactor)
    {
        socket.NoDelay = true;
        socket.Blocking = false;
        if (OperatingSystem.IsLinux())
            LimitUnsentBytes(socket);
        _socket = socket;
        if (reactor is null)
            return;
        try
        {
            _onReactor = new ReactorSocket(reactor, socket, _readable.Set, _sent.Set, isUrgent: true);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    public EndPoint? RemoteEndPoint => _socket.RemoteEndPoint;

    public EndPoint? LocalEndPoint => _socket.LocalEndPoint;

    /// <summary>The reactor that serves the socket; null if there is none.</summary>
    public Reactor? Reactor => _onReactor?.Reactor;

    /// <summary>True if received data is waiting to be read.</summary>
    /// <exception cref="SocketException">The connection failed.</exception>
    /// <exception cref="ObjectDisposedException">The socket is closed.</exception>
    public bool HasUnread => _onReactor?.HasReceived == true || _socket.Available > 0;

    /// <summary>Connects to an address. <see cref="HostDialler"/> connects to a host with several ones.</summary>
    /// <exception cref="SocketException">The address does not accept the connection.</exception>
    public static async Task<AsyncSocket> ConnectAsync(IPEndPoint address, Reactor? reactor, CancellationToken cancellation)
    {
        var plain = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        if (reactor is null)
        {
            try
            {
                await plain.ConnectAsync(address, cancellation);
                return new AsyncSocket(plain, null);
            }
            catch
            {
                plain.Dispose();
                throw;
            }
        }

        var socket = new AsyncSocket(plain, reactor);
        await using var closeOnCancel = cancellation.UnsafeRegister(static socket => ((AsyncSocket)socket!).Dispose(), socket);
        try
        {
            socket.BeginConnect(address);
            // An empty send completes when the connection is established.
            await socket.SendAsync(ReadOnlyMemory<byte>.Empty);
            return socket;
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException)
        {
            socket.Dispose();
            cancellation.ThrowIfCancellationRequested();
            throw;
        }
    }

    /// <summary>
    /// Runs the code after each receive, and after each send on the reactor's thread, on that thread. The code must be short.
    /// </summary>
    public void ContinueOnReactor() => _readable.IsInline = _sent.IsInline = true;

    /// <summary>Moves the socket to another reactor if possible: <see cref="ReactorSocket.TryMoveTo"/>.</summary>
    public void TryMoveTo(Reactor reactor) => _onReactor?.TryMoveTo(reactor);

    /// <summary>Runs work on the thread that receives, if there is one; else here.</summary>
    public void Post(IThreadPoolWorkItem work)
    {
        if (_onReactor is null)
            work.Execute();
        else
            _onReactor.Reactor.Post(work);
    }

    /// <summary>
    /// Performs a TLS handshake. All bytes that follow are encrypted. The handshake takes milliseconds of processor time, so call this
    /// before <see cref="ContinueOnReactor"/>: it then runs on the thread pool.
    /// </summary>
    /// <param name="authenticate">Calls one of the methods of <see cref="SslStream"/> that perform a handshake.</param>
    /// <param name="received">The handshake's first bytes, if the caller has received them.</param>
    /// <param name="onReceived">Called when bytes arrive, on the receiver's thread. A receive can need several parts of a record.</param>
    /// <returns>False if the handshake failed because the remote end answers without TLS.</returns>
    /// <exception cref="AuthenticationException">The two ends do not agree.</exception>
    /// <exception cref="EndOfStreamException">The remote end closed the connection without an answer.</exception>
    /// <exception cref="IOException">The connection failed.</exception>
    public async Task<bool> StartTlsAsync(Func<SslStream, Task> authenticate, ReadOnlyMemory<byte> received = default, Action? onReceived = null)
    {
        var tls = new TlsLayer(this, received, onReceived);
        try
        {
            await tls.AuthenticateAsync(authenticate);
        }
        catch (Exception e) when (e is AuthenticationException or IOException)
        {
            tls.Dispose();
            if (!tls.HasPeerAnswered)
                throw new EndOfStreamException("it closed the connection without an answer, as a proxy does whose target is down", e);
            if (!tls.IsPeerPlain)
                throw;
            return false;
        }
        catch
        {
            tls.Dispose();
            throw;
        }

        _tls = tls;
        return true;
    }

    /// <summary>True if the connection is encrypted.</summary>
    public bool HasTls => _tls is not null;

    /// <summary>Releases the keys of TLS. No receive may be pending or follow.</summary>
    public void ReleaseTls() => _tls?.Dispose();

    /// <summary>
    /// Receives available data, or waits for it. Returns 0 when the remote end has closed the connection. After a cancelled call the
    /// connection is unusable.
    /// </summary>
    /// <exception cref="SocketException">The connection failed.</exception>
    /// <exception cref="ObjectDisposedException">The socket was closed locally.</exception>
    public ValueTask<int> ReceiveAsync(Memory<byte> into, CancellationToken cancellation) =>
        _tls is { } tls ? tls.ReceiveAsync(into, cancellation) : ReceivePlainAsync(into, cancellation);

    /// <summary>
    /// Sends as much as fits the kernel's buffer. After <see cref="SocketError.WouldBlock"/>, call this or <see cref="SendAsync"/> again
    /// with the same bytes. <see cref="SocketError.OperationAborted"/> means that the socket was closed locally.
    /// </summary>
    public SocketError TrySend(ReadOnlyMemory<byte> bytes, out int count) =>
        _tls is { } tls ? tls.TrySend(bytes, out count) : TrySendPlain(bytes.Span, out count);

    /// <summary>Sends at least one byte, and waits for room in the kernel's buffer if necessary.</summary>
    /// <exception cref="SocketException">The connection failed.</exception>
    /// <exception cref="ObjectDisposedException">The socket was closed locally.</exception>
    public ValueTask<int> SendAsync(ReadOnlyMemory<byte> bytes) => _tls is { } tls ? tls.SendAsync(bytes) : SendPlainAsync(bytes);

    /// <summary>Receives without TLS: <see cref="ReceiveAsync"/>.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    internal async ValueTask<int> ReceivePlainAsync(Memory<byte> into, CancellationToken cancellation)
    {
        if (_onReactor is null)
            return await _socket.ReceiveAsync(into, SocketFlags.None, cancellation);
        while (true)
        {
            _readable.Reset();
            var error = _onReactor.Receive(into.Span, out var count);
            if (error == SocketError.Success)
                return count;
            if (error != SocketError.WouldBlock)
                throw new SocketException((int)error);
            if (!cancellation.CanBeCanceled)
            {
                await _readable.WaitAsync();
                continue;
            }

            await using (cancellation.UnsafeRegister(static signal => ((Signal)signal!).Cancel(), _readable))
                await _readable.WaitAsync();
            cancellation.ThrowIfCancellationRequested();
        }
    }

    /// <summary>Sends without TLS: <see cref="TrySend"/>.</summary>
    internal SocketError TrySendPlain(ReadOnlySpan<byte> bytes, out int count)
    {
        try
        {
            count = _socket.Send(bytes, SocketFlags.None, out var error);
            return error;
        }
        catch (ObjectDisposedException)
        {
            count = 0;
            return SocketError.OperationAborted;
        }
    }

    /// <summary>Sends without TLS: <see cref="SendAsync"/>.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    internal async ValueTask<int> SendPlainAsync(ReadOnlyMemory<byte> bytes)
    {
        if (_onReactor is null)
            return await _socket.SendAsync(bytes, SocketFlags.None);
        while (true)
        {
            _sent.Reset();
            if (_onReactor.TryBatchSend(bytes.Span))
                await _sent.WaitAsync();
            if (!_onReactor.TryGetSendResult(out var error, out var count))
                error = TrySendPlain(bytes.Span, out count);
            if (error == SocketError.Success)
                return count;
            if (error != SocketError.WouldBlock)
                throw new SocketException((int)error);
            // Uses a timer instead of a reactor event: the reactor's thread may be busy for a long time, and the peer would take an idle
            // connection for dead. The socket's buffer holds more than a millisecond of data.
            await Task.Delay(1);
        }
    }

    /// <summary>Tells the remote end that no more data follows.</summary>
    /// <exception cref="SocketException">The connection failed.</exception>
    /// <exception cref="ObjectDisposedException">The socket is closed.</exception>
    public void EndSending() => _socket.Shutdown(SocketShutdown.Send);

    /// <summary>
    /// Keeps the connection open after <see cref="Dispose"/>, until the remote end closes it or this process ends. Returns false if the
    /// system does not support this: <see cref="SocketHolder"/>. The remote end must send nothing from now on.
    /// </summary>
    /// <param name="keepAliveSeconds">Idle time after which the kernel sends TCP keep-alives.</param>
    public bool TryKeepOpen(int keepAliveSeconds)
    {
        _socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        _socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, keepAliveSeconds);
        return SocketHolder.TryKeep(_socket);
    }

    /// <summary>Closes the socket. Pending calls end with an exception.</summary>
    public void Dispose()
    {
        if (_onReactor is not null)
            _onReactor.Dispose();
        else
            _socket.Dispose();
    }

    /// <summary>
    /// Limits the data that the kernel buffers, because urgent frames cannot overtake it. Some kernels, such as gVisor's, do not support
    /// the option; the connection works without it.
    /// </summary>
    private static void LimitUnsentBytes(Socket socket)
    {
        try
        {
            socket.SetRawSocketOption(TcpLevel, UnsentLowWaterOption, BitConverter.GetBytes(MaxUnsentBytes));
        }
        catch (SocketException)
        {
            // If the connection itself has failed, the next call reports it.
        }
    }

    private void BeginConnect(IPEndPoint address)
    {
        try
        {
            _socket.Connect(address);
        }
        catch (SocketException e) when (e.SocketErrorCode is SocketError.WouldBlock or SocketError.InProgress)
        {
            // Expected for a non-blocking socket.
        }
        catch (ObjectDisposedException)
        {
            throw new SocketException((int)SocketError.OperationAborted);
        }
    }

    /// <summary>Lets one method wait without an allocation until it is signalled or cancelled.</summary>
    private sealed class Signal : IValueTaskSource
    {
        private ManualResetValueTaskSourceCore<bool> _core = new() { RunContinuationsAsynchronously = true };
        private int _isSet;

        public bool IsInline
        {
            set => _core.RunContinuationsAsynchronously = !value;
        }

        public void Reset()
        {
            _core.Reset();
            Volatile.Write(ref _isSet, 0);
        }

        public void Set()
        {
            if (Interlocked.Exchange(ref _isSet, 1) == 0)
                _core.SetResult(true);
        }

        public void Cancel() => Set();

        public ValueTask WaitAsync() => new(this, _core.Version);

        void IValueTaskSource.GetResult(short token) => _core.GetResult(token);

        ValueTaskSourceStatus IValueTaskSource.GetStatus(short token) => _core.GetStatus(token);

        void IValueTaskSource.OnCompleted(Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
            _core.OnCompleted(continuation, state, token, flags);
    }
}
