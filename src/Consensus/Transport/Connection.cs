using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Runtime.CompilerServices;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Consensus.Transport.Liveness;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Sockets;

namespace RaftKv.Consensus.Transport;

/// <summary>
/// A TCP connection between two nodes. <see cref="SendQueue"/> sends frames, and <see cref="FrameReader"/> splits the
/// received bytes into frames. <see cref="PeerSecurity"/> encrypts the connection. Only one caller at a time may receive.
/// All other members are thread-safe.
/// </summary>
internal sealed class Connection : IPoolWork, IDisposable
{
    private const int SmallBuffer = 2048;
    private const int LargeBuffer = 64 * 1024;
    private const int MaxIgnoredBytes = 64 * 1024;

    // The first bytes of TLS: type handshake, major version 3. A frame begins with its length. Before the handshake is
    // complete, the length is at most Introduction.MaxBytes + 1, so its third byte is 0. That of TLS is 1 or more.
    private const byte TlsHandshake = 0x16, TlsVersion = 3;
    private const int TlsPrefix = 3;

    private readonly AsyncSocket _socket;
    private readonly SendQueue _queue;
    private readonly FrameReader _reader = new(SmallBuffer, Introduction.MaxBytes);
    private readonly TransportOptions _options;
    private string? _closedBecause;
    private readonly SilenceDetector _silence;

    // Probes that the peer has not answered, by number.
    private readonly ConcurrentDictionary<ulong, TaskCompletionSource<bool>> _probes = [];

    private Connection? _livenessConnection;

    // Time since which the peer is silent, and the reason to close the connection if that is confirmed.
    private volatile Tuple<long, string>? _suspicion;

    public Connection(Socket socket, TransportOptions options)
        : this(new AsyncSocket(socket, options.Reactor?.Invoke()), options)
    {
    }

    public Connection(AsyncSocket socket, TransportOptions options)
    {
        _socket = socket;
        _options = options;
        _silence = new SilenceDetector(options, options.Clock());
        RemoteEnd = Format(socket.RemoteEndPoint);
        LocalAddress = (socket.LocalEndPoint as IPEndPoint)?.Address;
        RemoteAddress = (socket.RemoteEndPoint as IPEndPoint)?.Address ?? IPAddress.None;
        _queue = new SendQueue(socket, options.MaxQueuedBytes, options.MaxQueuedFrames, Close);
    }

    /// <summary>Random number of this connection. Only its two ends know it.</summary>
    public ulong Number { get; } = LivenessConnection.RandomNumber();

    /// <summary>Address of the peer, for the log.</summary>
    public string RemoteEnd { get; }

    /// <summary>Local address; null if it is not known.</summary>
    public IPAddress? LocalAddress { get; }

    /// <summary>IP address of the peer.</summary>
    public IPAddress RemoteAddress { get; }

    /// <summary>
    /// DNS names in the certificate with which the peer has proven its membership: it can only be a node with one of
    /// these names. Null if it can be any node.
    /// </summary>
    public IReadOnlyList<string>? CertifiedNames { get; set; }

    /// <summary>True if the connection is encrypted, and both ends have proven their membership.</summary>
    public bool IsSecure => _socket.HasTls;

    /// <summary>Reason why the connection was closed; null while it is open.</summary>
    public string? ClosedBecause => Volatile.Read(ref _closedBecause);

    /// <summary>Time since which the peer was silent, if the connection was closed for that; otherwise null.</summary>
    public long? SilentSince { get; private set; }

    /// <summary>History of silences of peers that were alive.</summary>
    public SilenceHistory SilenceHistory
    {
        set => _silence.History = value;
    }

    /// <summary>Sends a frame and takes ownership of the payload. Returns false if the frame was dropped.</summary>
    public bool Send(FrameType type, PooledBuffer? payload, bool isBulk = false) => _queue.TryAdd(type, payload, isBulk);

    /// <summary>Bytes that can be queued before frames are dropped.</summary>
    public long FreeBytes => _queue.FreeBytes;

    public long QueuedBytes => _queue.QueuedBytes;

    /// <summary>Allows large frames, because the handshake is complete.</summary>
    public void AllowLargeFrames() => _reader.AllowLargeFrames(LargeBuffer, _options.MaxFrameBytes);

    /// <summary>Waits for the first bytes. Returns true if they begin a TLS handshake.</summary>
    /// <exception cref="SocketException">The connection failed.</exception>
    /// <exception cref="EndOfStreamException">The peer closed the connection.</exception>
    public async ValueTask<bool> BeginsWithTlsAsync(CancellationToken cancellation)
    {
        while (_reader.Arrived.Length < TlsPrefix)
            await ReceiveMoreAsync(cancellation);
        return _reader.Arrived is [TlsHandshake, TlsVersion, > 0, ..];
    }

    /// <summary>Performs a TLS handshake. Returns false if the peer does not speak TLS.</summary>
    /// <exception cref="FrameException">The handshake failed.</exception>
    /// <exception cref="IOException">The connection failed.</exception>
    public async Task<bool> TryStartTlsAsync(Func<SslStream, Task> authenticate)
    {
        try
        {
            return await _socket.StartTlsAsync(authenticate, _reader.TakeArrived(), () => _silence.OnReceived(_options.Clock()));
        }
        catch (Exception e) when (e is not (IOException or SocketException or ObjectDisposedException or OperationCanceledException))
        {
            // Usually an AuthenticationException. SslStream also passes on whatever the peer's certificate makes .NET throw.
            throw new FrameException($"the TLS handshake failed: {(e.InnerException ?? e).Message}");
        }
    }

    /// <summary>Refuses a peer that claims a name which its certificate does not have.</summary>
    /// <exception cref="RefusalException">The certificate is that of another node.</exception>
    public void CheckName(string name)
    {
        if (CertifiedNames is { } names && !names.Contains(name, StringComparer.OrdinalIgnoreCase))
            throw new RefusalException(RefusalCode.Identity, PrintableText.Of(
                $"the certificate of the refused node needs its name, {name}, as a DNS name; "
                    + (names.Count == 0 ? "it has none" : $"it has {string.Join(", ", names.Take(5))}")));
    }

    /// <summary>
    /// Keeps the connection open when it is disposed, until the peer closes it or this process ends:
    /// <see cref="AsyncSocket.TryKeepOpen"/>.
    /// </summary>
    public bool TryKeepOpen(int keepAliveSeconds) => _socket.TryKeepOpen(keepAliveSeconds);

    /// <summary>Waits until all frames are sent, or the connection is closed.</summary>
    public async Task FlushAsync(CancellationToken cancellation)
    {
        // Another thread sends the rest of a long frame.
        while (_queue.FreeBytes < _options.MaxQueuedBytes && ClosedBecause is null)
            await Task.Delay(1, cancellation);
    }

    /// <summary>
    /// Continuations of receives run on the reactor's thread from now on, if there is one. They must be short.
    /// </summary>
    public void ContinueOnReactor() => _socket.ContinueOnReactor();

    /// <summary>Receives a frame. The caller owns the payload.</summary>
    /// <exception cref="FrameException">The bytes are not a valid frame.</exception>
    /// <exception cref="SocketException">The connection failed.</exception>
    /// <exception cref="EndOfStreamException">The peer closed the connection.</exception>
    /// <exception cref="ObjectDisposedException">This node closed the connection.</exception>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<(FrameType Type, PooledBuffer? Payload)> ReceiveAsync(CancellationToken cancellation = default)
    {
        FrameType type;
        PooledBuffer? payload;
        while (!_reader.TryRead(out type, out payload))
        {
            var count = await _socket.ReceiveAsync(_reader.FreeSpace, cancellation);
            OnReceived(count);
            if (_options.Reactor is { } reactor)
                _socket.TryMoveTo(reactor());
        }

        if (type == FrameType.KeepAlive)
            _silence.OnKeepAlive();
        return (type, payload);
    }

    /// <summary>
    /// Sends a keep-alive if one is due, and closes the connection if the peer is silent for too long. Called at each
    /// liveness check.
    /// </summary>
    /// <returns>True if the peer is overdue.</returns>
    public bool CheckLiveness(KeepAliveSchedule schedule)
    {
        if (schedule.IsDue)
            Send(FrameType.KeepAlive, null);
        var heardAt = _silence.HeardAt;
        var silence = _silence.Check(schedule.Now, schedule.Elapsed);
        if (!_silence.IsOverdue || HasUnread())
            return _silence.IsOverdue;
        _silence.OnSilenceConfirmed();
        if (silence is not null && _suspicion is null)
        {
            _suspicion = Tuple.Create(heardAt, silence);
            // The receiving thread may have read bytes that it has not counted yet, so that thread decides.
            _socket.Post(this);
        }

        return true;
    }

    void IPoolWork.Run() => CloseIfSilent();

    /// <summary>Closes another connection together with this one. Returns false if there is one already.</summary>
    public bool TryAttachLivenessConnection(Connection livenessConnection)
    {
        if (Interlocked.CompareExchange(ref _livenessConnection, livenessConnection, null) is not null)
            return false;
        if (ClosedBecause is { } reason)
            livenessConnection.Close(reason);
        return true;
    }

    /// <summary>
    /// Asks the process at the other end whether it still uses this connection. Returns false if the connection is
    /// closed.
    /// </summary>
    public async Task<bool> ProbeAsync(CancellationToken cancellation)
    {
        var number = LivenessConnection.RandomNumber();
        var answer = new TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously);
        _probes[number] = answer;
        if (ClosedBecause is not null)
            answer.TrySetResult(false);
        Send(FrameType.Probe, CreatePayload(number));
        try
        {
            return await answer.Task.WaitAsync(cancellation);
        }
        finally
        {
            _probes.TryRemove(number, out _);
        }
    }

    public void AnswerProbe(ReadOnlySpan<byte> number) => Send(FrameType.Alive, CreatePayload(BinaryPrimitives.ReadUInt64LittleEndian(number)));

    public void OnAlive(ReadOnlySpan<byte> number)
    {
        if (_probes.TryGetValue(BinaryPrimitives.ReadUInt64LittleEndian(number), out var answer))
            answer.TrySetResult(true);
    }

    /// <summary>Closes the connection and ends a pending receive. Only the first call has an effect.</summary>
    public void Close(string reason)
    {
        if (Interlocked.CompareExchange(ref _closedBecause, reason, null) is not null)
            return;
        _socket.Dispose();
        _queue.Close();
        Volatile.Read(ref _livenessConnection)?.Close(reason);
        foreach (var (_, answer) in _probes)
            answer.TrySetResult(false);
    }

    /// <summary>Sends a refusal and closes the connection: <see cref="SendLastAsync"/>.</summary>
    public Task RefuseAsync(RefusalException refusal, CancellationToken cancellation)
    {
        var payload = new PooledBuffer(256);
        refusal.Write(payload);
        return SendLastAsync(FrameType.Refused, payload, refusal.Message, cancellation);
    }

    /// <summary>
    /// Sends a last frame and closes the connection. Reads and drops everything that the peer still sends, until it
    /// closes too: closing with unread bytes would reset the connection, and the peer could lose the last frame.
    /// </summary>
    public async Task SendLastAsync(FrameType type, PooledBuffer? payload, string reason, CancellationToken cancellation)
    {
        Send(type, payload);
        try
        {
            await FlushAsync(cancellation);
            _socket.EndSending();
            var ignored = new byte[SmallBuffer];
            for (var left = MaxIgnoredBytes; left > 0;)
            {
                var count = await _socket.ReceiveAsync(ignored, cancellation);
                if (count == 0)
                    break;
                left -= count;
            }
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException or OperationCanceledException)
        {
            // The peer is gone or does not read the frame in time.
        }

        Close(reason);
    }

    /// <summary>Formats an address. Shows IPv4 addresses of a dual-mode socket without the prefix ::ffff.</summary>
    internal static string Format(EndPoint? end) => end switch
    {
        IPEndPoint { Address.IsIPv4MappedToIPv6: true } mapped => new IPEndPoint(mapped.Address.MapToIPv4(), mapped.Port).ToString(),
        null => "unknown",
        _ => end.ToString()!,
    };

    /// <summary>Releases the memory of the receiver. No receive may be pending or follow.</summary>
    public void Dispose()
    {
        Close("disposed");
        _socket.ReleaseTls();
        _reader.Dispose();
    }

    private async ValueTask ReceiveMoreAsync(CancellationToken cancellation) =>
        OnReceived(await _socket.ReceiveAsync(_reader.FreeSpace, cancellation));

    private void OnReceived(int count)
    {
        if (count == 0)
            throw new EndOfStreamException("the other side closed it");
        _reader.Advance(count);
        _silence.OnReceived(_options.Clock());
    }

    private static PooledBuffer CreatePayload(ulong number)
    {
        var payload = new PooledBuffer(sizeof(ulong));
        BinaryPrimitives.WriteUInt64LittleEndian(payload.GetSpan(sizeof(ulong)), number);
        payload.Advance(sizeof(ulong));
        return payload;
    }

    private void CloseIfSilent()
    {
        var (since, reason) = _suspicion!;
        if (_silence.HeardAt == since && !HasUnread())
        {
            SilentSince = since;
            Close(reason);
        }

        _suspicion = null;
    }

    private bool HasUnread()
    {
        try
        {
            return _socket.HasUnread;
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException)
        {
            // The pending receive will report the error.
            return true;
        }
    }
}
