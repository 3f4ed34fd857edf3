using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;
using RaftKv.Hosting.Ports;

namespace RaftKv.Hosting.Remote;

/// <summary>The socket of the port for clients. It accepts the connections, performs the TLS handshakes, and watches the files.</summary>
internal sealed class PortListener : IDisposable
{
    /// <summary>Free file descriptors that clients must leave to the log, the store, the peers and the runtime.</summary>
    private const int SpareDescriptors = 128;

    private static readonly TimeSpan AcceptPause = TimeSpan.FromMilliseconds(100);

    private readonly ClientPort _port;
    private readonly Socket _socket;
    private readonly CertificateFiles? _certificate;
    private readonly List<PeriodicCheck> _checks = [];
    private volatile bool _isClosed;

    private PortListener(ClientPort port, RaftKvOptions options, IPEndPoint address, ILogger logger)
    {
        _port = port;
        _certificate = options.ClientCertificateFile is { } file ? new CertificateFiles(file, options.ClientKeyFile!) : null;
        if (port.Tokens.Load() is { } problem)
            throw new InvalidDataException($"the token file is invalid: {problem}");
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
        _checks.Add(new TokenFileWatch(port.Tokens, logger));
        if (_certificate is not null)
            _checks.Add(new CertificateWatch(_certificate, port.Clock, logger) { Clients = ".NET clients", OnUnusable = port.Log.OnFileUnusable });
    }

    public IPEndPoint EndPoint { get; }

    /// <summary>The process's limit of file descriptors; null where the free ones cannot be counted.</summary>
    public long? MaxOpenFiles { get; set; } = OperatingSystem.IsLinux() ? ProcessLimits.MaxOpenFiles : null;

    public DateTimeOffset? CertificateExpires => _certificate?.ExpiresAt;

    /// <exception cref="RaftKvStartException">The address or a file cannot be used.</exception>
    public static async Task<PortListener> OpenAsync(ClientPort port, RaftKvOptions options, ILogger logger, CancellationToken cancellationToken)
    {
        try
        {
            var address = await options.ParseClientAddress().ResolveAsync(cancellationToken).ConfigureAwait(false);
            var listener = new PortListener(port, options, address, logger);
            foreach (var check in listener._checks)
                await check.StartAsync(CancellationToken.None).ConfigureAwait(false);
            port.Log.OnOpened(listener.EndPoint);
            Ambient.Post(static opened => FullHeap.Guard(opened.AcceptAsync()), listener);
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
        _checks.ForEach(static check => check.Dispose());
        _socket.Dispose();
    }

    /// <summary>Tells the connection too, because it does not read while it waits for memory.</summary>
    private static void Reset(Socket socket, ClientAdmission.Place place)
    {
        socket.Dispose();
        place.Close();
    }

    private async Task AcceptAsync()
    {
        while (!_isClosed)
        {
            try
            {
                if (ClientSockets.OfProcess is { } clients)
                    await clients.PauseAsync(_port.Admission.Open).ConfigureAwait(false);
                var socket = await _socket.AcceptAsync().ConfigureAwait(false);
                var lacksDescriptors = MaxOpenFiles is { } limit && ProcessLimits.CountFree(limit, SpareDescriptors) < SpareDescriptors;
                _ = ServeAsync(socket, await _port.Admission.AcceptAsync(socket.Dispose, lacksDescriptors).ConfigureAwait(false));
            }
            catch (Exception e) when (e is SocketException or ObjectDisposedException)
            {
                // The process has no free descriptor, or the port closes.
                await _port.Clock.DelayAsync(AcceptPause, default).ConfigureAwait(false);
            }
        }
    }

    private async Task ServeAsync(Socket socket, ClientAdmission.Place? admitted)
    {
        using var place = admitted;
        Stream? stream = null;
        var address = "";
        try
        {
            address = socket.RemoteEndPoint!.ToString()!;
            if (place is null)
            {
                socket.Dispose();
                _port.Log.OnRefused(address, "the process has few free file descriptors; raise the limit (ulimit -n)");
                return;
            }

            socket.NoDelay = true;
            ClientSockets.OfProcess?.Add(socket, _port.Admission.Open, () => Reset(socket, place));
            stream = _certificate is null ? new NetworkStream(socket, ownsSocket: true)
                : await ShakeHandsAsync(socket, place).ConfigureAwait(false);
            await _port.Accept(new StreamChannel(stream), address, place).Ended.ConfigureAwait(false);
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

    private async Task<Stream> ShakeHandsAsync(Socket socket, ClientAdmission.Place place)
    {
        using var handshake = new TlsHandshake { Place = place };
        using var timeout = new TimeLimit(ClientAdmission.LoginTime);
        var tls = new SslStream(new HandshakeStream(socket, handshake));
        try
        {
            await tls.AuthenticateAsServerAsync(TlsHandshake.OptionsFor(_certificate!.Context), timeout.Token).ConfigureAwait(false);
            return tls;
        }
        catch
        {
            await tls.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    private sealed class HandshakeStream(Socket socket, TlsHandshake handshake) : NetworkStream(socket, ownsSocket: true)
    {
        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
            handshake.PaceAsync(base.ReadAsync(buffer, cancellationToken));
    }

    /// <summary>Reads the file apart from the port's ticks, whose heartbeats a slow disk must not delay.</summary>
    private sealed class TokenFileWatch(AdministratorToken tokens, ILogger logger) : PeriodicCheck(TimeSpan.FromSeconds(10), logger)
    {
        protected override Task CheckAllAsync(CancellationToken stopping)
        {
            tokens.Refresh();
            return Task.CompletedTask;
        }
    }
}
