using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;

namespace RaftKv.Hosting.Remote;

/// <summary>The socket of the port for clients. It performs the TLS handshakes, and reads the certificate and the token file again.</summary>
internal sealed class PortListener : IDisposable
{
    /// <summary>Free file descriptors that clients must leave to the log, the store, the peers and the runtime.</summary>
    private const int SpareDescriptors = 128;

    private static readonly TimeSpan HandshakeTime = TimeSpan.FromSeconds(10), RefreshInterval = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan AcceptPause = TimeSpan.FromMilliseconds(100);

    private readonly ClientPort _port;
    private readonly Socket _socket;
    private readonly CertificateFiles? _certificate;
    private readonly string? _tokenFile;
    private readonly List<Socket> _handshakes = [];
    private readonly ITimer _timer;
    private volatile bool _isClosed;
    private string? _fileProblem;

    private PortListener(ClientPort port, RaftKvOptions options, IPEndPoint address)
    {
        _port = port;
        _tokenFile = options.ClientTokenFile;
        _certificate = options.ClientCertificateFile is { } file ? new CertificateFiles(file, options.ClientKeyFile!) : null;
        ReadTokens();
        _socket = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            if (address.Address.Equals(IPAddress.IPv6Any))
                _socket.DualMode = true;
            _socket.Bind(address);
            _socket.Listen();
        }
        catch
        {
            _socket.Dispose();
            throw;
        }

        EndPoint = (IPEndPoint)_socket.LocalEndPoint!;
        port.Metrics?.ObserveConnections("raftkv", () => port.Clients);
        _timer = port.Clock.CreateTimer(_ => RefreshFiles(), null, RefreshInterval, RefreshInterval);
    }

    public IPEndPoint EndPoint { get; }

    /// <summary>The process's limit of file descriptors; null where the free ones cannot be counted.</summary>
    public long? MaxOpenFiles { get; set; } = OperatingSystem.IsLinux() ? ProcessLimits.MaxOpenFiles : null;

    public DateTimeOffset? CertificateExpires => _certificate?.ExpiresAt;

    /// <exception cref="RaftKvStartException">The address or a file cannot be used.</exception>
    public static async Task<PortListener> OpenAsync(ClientPort port, RaftKvOptions options, CancellationToken cancellationToken)
    {
        try
        {
            var listener = new PortListener(port, options, await options.ParseClientAddress().ResolveAsync(cancellationToken).ConfigureAwait(false));
            port.Log.OnOpened(listener.EndPoint);
            ThreadPool.UnsafeQueueUserWorkItem(static opened => _ = opened.AcceptAsync(), listener, preferLocal: false);
            return listener;
        }
        catch (Exception e) when (e is SocketException or IOException or InvalidDataException or UnauthorizedAccessException)
        {
            throw new RaftKvStartException($"cannot open the port for .NET clients at {options.ClientAddress}: {e.Message}", e);
        }
    }

    public void Dispose()
    {
        _isClosed = true;
        _timer.Dispose();
        _socket.Dispose();
    }

    private async Task AcceptAsync()
    {
        while (!_isClosed)
        {
            try
            {
                _ = AdmitAsync(await _socket.AcceptAsync().ConfigureAwait(false));
            }
            catch (Exception e) when (e is SocketException or ObjectDisposedException)
            {
                // The process has no free descriptor, or the port closes.
                await _port.Clock.DelayAsync(AcceptPause, default).ConfigureAwait(false);
            }
        }
    }

    private async Task AdmitAsync(Socket socket)
    {
        Stream? stream = null;
        var address = "";
        try
        {
            address = socket.RemoteEndPoint!.ToString()!;
            if (MaxOpenFiles is { } limit && ProcessLimits.CountFree(limit, SpareDescriptors) < SpareDescriptors)
            {
                socket.Dispose();
                _port.Log.OnRefused(address, "the process has few free file descriptors; raise the limit (ulimit -n)");
                return;
            }

            socket.NoDelay = true;
            stream = new NetworkStream(socket, ownsSocket: true);
            if (_certificate is not null)
                await ShakeHandsAsync(socket, (SslStream)(stream = new SslStream(stream))).ConfigureAwait(false);
            _port.Accept(new StreamChannel(stream), address);
        }
#pragma warning disable CA1031 // a stranger's bytes end only its connection
        catch (Exception e)
#pragma warning restore CA1031
        {
            ((IDisposable?)stream ?? socket).Dispose();
            if (e is AuthenticationException)
                _port.Log.OnRefused(address, $"the TLS handshake failed: {e.GetBaseException().Message}");
        }
    }

    private async Task ShakeHandsAsync(Socket socket, SslStream tls)
    {
        lock (_handshakes)
        {
            _handshakes.Add(socket);
            if (_handshakes is [var oldest, ..] && _handshakes.Count > ClientPort.MaxStrangers && _handshakes.Remove(oldest))
                oldest.Dispose();
        }

        try
        {
            using var timeout = new CancellationTokenSource(HandshakeTime);
            var options = new SslServerAuthenticationOptions { ServerCertificateContext = _certificate!.Context };
            await tls.AuthenticateAsServerAsync(options, timeout.Token).ConfigureAwait(false);
        }
        finally
        {
            lock (_handshakes)
                _handshakes.Remove(socket);
        }
    }

    private void ReadTokens()
    {
        if (_tokenFile is not null)
            _port.Tokens.Configure(CertificateFiles.ReadText(_tokenFile));
    }

    private void RefreshFiles()
    {
        var tokens = Try(ReadTokens);
        var problem = Try(() => _certificate?.Refresh()) ?? tokens;
        if (problem is not null && problem != _fileProblem)
            _port.Log.OnFileUnusable(problem);
        _fileProblem = problem;

        static string? Try(Action read)
        {
            try
            {
                read();
                return null;
            }
#pragma warning disable CA1031 // an exception of a timer would end the process
            catch (Exception e)
#pragma warning restore CA1031
            {
                return e.Message;
            }
        }
    }
}
