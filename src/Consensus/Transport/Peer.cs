using System.ComponentModel;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Consensus.Transport.Liveness;
using RaftKv.Engine.Buffers;

namespace RaftKv.Consensus.Transport;

/// <summary>
/// A peer: its address, its connection, and the loop that restores the connection.
/// Invariant: calls of the handler for a peer are sequential, and each OnConnected is followed by one OnDisconnected
/// (TcpTransportTests, HostileConnectionTests). All calls come from one chain of tasks (<see cref="_chain"/>), each
/// of which starts after the previous one has ended.
/// Invariant: of two processes with the same identity, only the one that is connected and answers exchanges frames
/// (CopiedNodeTests).
/// </summary>
internal sealed partial class Peer : IAsyncDisposable
{
    private const string PeerStopped = "it stopped", Stopping = "this node is stopping, or the peer was removed";

    /// <summary>Time for the peer to close the connection after it was told that this node closes.</summary>
    private static readonly TimeSpan ClosingTime = TimeSpan.FromMilliseconds(200);

    private readonly TransportOptions _options;
    private readonly Handshake _handshake;
    private readonly OwnIdentity _own;
    private readonly ITransportHandler _handler;
    private readonly ILogger _logger;
    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _gate = new();
    private readonly SilenceHistory _silenceHistory;
    private readonly UnknownItems _unknown;
    private volatile PeerAddress _address;
    private volatile Connection? _active;
    private volatile Connection? _provisional;
    private Connection? _latest;

    // Extensions of the process at the other end of {_latest}, if that connection carries frames.
    private IntroductionExtensions _latestExtensions = IntroductionExtensions.None;
    private long? _silentSince;
    private Task _chain = Task.CompletedTask;
    private string? _lastRefusal;
    private string? _lastIdentityProblem;
    private string? _name;
    private bool _hasAgreed;

    // Number of the peer's process, and of the latest process that was reported as ended.
    private ulong _process;
    private ulong _reportedEnd;
    private bool _stopped;

    public Peer(
        PeerAddress address, TransportOptions options, Handshake handshake, OwnIdentity own, ITransportHandler handler,
        SilenceHistory silenceHistory, ILogger logger)
    {
        (_address, _options, _handshake, _own, _handler, _logger) = (address, options, handshake, own, handler, logger);
        (_silenceHistory, _unknown) = (silenceHistory, new UnknownItems(logger));
    }

    public ulong Number => _address.Number;

    /// <summary>Name that the node has told; until then the name in the list of members.</summary>
    private string Name => _name ?? _address.Name ?? $"node {Number}";

    /// <summary>Address of the peer. A change applies to the next attempt to connect.</summary>
    public PeerAddress Address
    {
        set => _address = value;
    }

    /// <summary>Connection that carries frames; null if there is none.</summary>
    public Connection? Active => _active;

    /// <summary>Connection whose liveness is checked: the active one, or one with a provisional node.</summary>
    public Connection? Watched => _active ?? _provisional;

    /// <summary>
    /// Replaces the peer's connection by a new one with a complete handshake. The old one is dead, because the peer
    /// gave it up. The task ends with the new connection.
    /// </summary>
    /// <param name="before">For an accepted connection: the previous one, as returned by
    /// <see cref="RefuseCopyAsync"/>.</param>
    public Task AdoptAsync(Connection connection, HandshakeResult result, Connection? before)
    {
        lock (_gate)
        {
            // Two processes with the peer's identity may connect at the same time. The second one tries again and is
            // then compared with the first. A provisional connection has no start to compare, and its successor can follow at once.
            if (_stopped || (_latest != before && _latest?.ClosedBecause is null && _latestExtensions.Start != default))
            {
                connection.Dispose();
                return Task.CompletedTask;
            }

            _latest?.Close("replaced by a fresh connection");
            (_latest, _latestExtensions) = (connection, result.CanExchangeFrames ? result.Extensions : IntroductionExtensions.None);
            var chain = _chain;
            return _chain = BackgroundTask.Run(async () =>
            {
                await chain;
                await (result.CanExchangeFrames ? UseAsync(connection, result) : HoldProvisionalAsync(connection, result));
            });
        }
    }

    /// <summary>Start of the connected process; null if there is none, or if it announced no start.</summary>
    public NodeStart? StartInUse
    {
        get
        {
            lock (_gate)
                return _latest is { ClosedBecause: null } && _latestExtensions.Start != default ? _latestExtensions.Start : null;
        }
    }

    /// <summary>
    /// Refuses a process that uses the peer's identity while another process is connected and answers a probe. A
    /// restarted peer passes: nothing answers on its old connection. Returns the connection that the new one replaces.
    /// </summary>
    /// <exception cref="RefusalException">The other process answers.</exception>
    public async Task<Connection?> RefuseCopyAsync(HandshakeResult result, CancellationToken cancellation)
    {
        Connection? latest;
        IntroductionExtensions holder;
        lock (_gate)
            (latest, holder) = (_latest, _latestExtensions);
        // A process that announces no start does not know probes.
        if (latest is { ClosedBecause: null } && holder.Start != default && await latest.ProbeAsync(cancellation))
            throw HandshakeRules.InUse(result.Other, result.Extensions.Start, holder);
        return latest;
    }

    /// <summary>
    /// Records that the peer refuses this node. Reports it to the handler unless the latest refusal was the same.
    /// </summary>
    public Task ReportRefusalAsync(RefusalException refusal, string remote)
    {
        if (!refusal.IsPermanent)
        {
            _lastProblem = refusal.Message;
            TransportLog.Unreachable(_logger, Name, remote, refusal.Message);
            return Task.CompletedTask;
        }

        if (refusal.Code == RefusalCode.Identity)
        {
            ReportIdentityProblem(refusal, remote);
            return Task.CompletedTask;
        }

        lock (_gate)
        {
            if (_stopped)
                return Task.CompletedTask;
            _latest?.Close("the peer refuses this node");
            var before = _chain;
            return _chain = BackgroundTask.Run(async () =>
            {
                await before;
                if (_lastRefusal == refusal.Message)
                    return;
                _lastRefusal = refusal.Message;
                TransportLog.RefusedBy(_logger, Name, _address.ToString(), refusal.Message);
                _handler.OnRefused(Number, refusal.Code, refusal.Message);
            });
        }
    }

    /// <summary>
    /// Logs a proof of membership that one side refuses; the same reason again only after a connection. It has no other
    /// effect, because the program at the peer's address may be a stranger, and because files can be corrected while both
    /// nodes run.
    /// </summary>
    private void ReportIdentityProblem(RefusalException refusal, string remote)
    {
        _lastProblem = refusal.Message;
        if (Interlocked.Exchange(ref _lastIdentityProblem, refusal.Message) == refusal.Message)
            return;
        if (refusal.IsByPeer)
            TransportLog.RefusedBy(_logger, Name, remote, refusal.Message);
        else
            TransportLog.Refused(_logger, LogLevel.Warning, remote, refusal.Message);
    }

    /// <summary>
    /// Records that this node refuses the peer because their settings differ. While this node's identity is
    /// provisional, it may be the one with wrong settings, and it stops if most peers disagree. With a final identity
    /// only refusals by peers count, because any client can claim to be a peer.
    /// </summary>
    public Task ReportDisagreementAsync(RefusalException refusal, string remote) =>
        refusal.Sender == Number && !_own.Current.IsFinal ? ReportRefusalAsync(refusal, remote) : Task.CompletedTask;

    /// <summary>
    /// Uses a connection as the liveness connection of the one with this number, which is closed when it ends. Takes ownership of it.
    /// </summary>
    public async Task WatchLivenessConnectionAsync(Connection livenessConnection, ulong number)
    {
        using var owned = livenessConnection;
        if (_active is not { } connection || connection.Number != number || !connection.TryAttachLivenessConnection(livenessConnection))
            return;
        livenessConnection.ContinueOnReactor();
        try
        {
            await livenessConnection.ReceiveAsync();
        }
        catch (EndOfStreamException) when (_process != _reportedEnd)
        {
            // If the same process connects again, something between the nodes closed the silent connection, for
            // example a proxy. It would do so again.
            _reportedEnd = _process;
            connection.Close("its process seems to have ended");
        }
        catch (Exception e) when (IsLoss(e))
        {
            // An error of the liveness connection says nothing about the peer.
        }
    }

    /// <summary>Stops dialling and closes the connection. The handler is not called after the task has ended.</summary>
    public async ValueTask DisposeAsync()
    {
        Task chain;
        bool saidClosing;
        await _stopping.CancelAsync();
        lock (_gate)
        {
            _stopped = true;
            // Best effort: shows the peer that this is a normal stop.
            saidClosing = _active?.Send(FrameType.Closing, null, isBulk: true) == true;
            chain = _chain;
        }

        // The peer closes the connection after it has read the frame. If this node closed first, with an unread
        // keep-alive, the reset could discard the frame.
        if (saidClosing)
            await chain.WaitAsync(ClosingTime).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (_gate)
            _latest?.Close(Stopping);
        await _dialling;
        await chain;
        _stopping.Dispose();
    }

    private async Task UseAsync(Connection connection, HandshakeResult result)
    {
        var other = result.Other;
        using (connection)
        {
            // The connection was replaced or closed before it was used.
            if (connection.ClosedBecause is not null)
                return;
            (_lastRefusal, _lastIdentityProblem, _name) = (null, null, other.Name);
            var remote = _address.ToString();
            TransportLog.Connected(_logger, other.Name, remote);
            if (_options.Security is not null && !connection.IsSecure)
                TransportLog.ConnectedWithoutTls(_logger, other.Name, remote);
            connection.SilenceHistory = _silenceHistory;
            if (_silentSince is { } since)
                _silenceHistory.Add(_options.Clock(), _options.Clock() - since);
            _active = connection;
            _handler.OnConnected(Number);
            connection.Send(FrameType.LivenessConnection, LivenessConnection.CreateRequest(connection.Number));
            _handshake.RememberStart(result);
            var reason = await ReceiveUntilLostAsync(connection, OnLost);
            connection.Close(reason);
            _silentSince = connection.SilentSince;
            if (_stopping.IsCancellationRequested)
                TransportLog.Stopped(_logger, other.Name, remote);
            else if (reason == PeerStopped)
                TransportLog.PeerStopped(_logger, other.Name, remote);
            else
                TransportLog.Disconnected(_logger, other.Name, remote, connection.ClosedBecause!);
        }
    }

    /// <summary>
    /// Reports the loss at once, on the thread that noticed it: if the peer was a leader, its group cannot write
    /// until the next election.
    /// </summary>
    private void OnLost()
    {
        _active = null;
        _handler.OnDisconnected(Number);
    }

    /// <summary>
    /// Keeps a connection to a node with the same cluster settings while one of the two identities is provisional. No
    /// frames pass. The provisional node closes the connection when its identity is final, and a new handshake
    /// follows.
    /// </summary>
    private async Task HoldProvisionalAsync(Connection connection, HandshakeResult result)
    {
        using (connection)
        {
            if (connection.ClosedBecause is not null)
                return;
            (_lastRefusal, _name) = (null, result.Other.Name);
            // The connection is made several times until the cluster is founded.
            if (!_hasAgreed)
                TransportLog.Agrees(_logger, Name, _address.ToString());
            _hasAgreed = true;
            _provisional = connection;
            var lost = ReceiveUntilLostAsync(connection, static () => { }, FrameType.KeepAlive);
            try
            {
                if (!result.Self.IsFinal && !_own.OnPeerAgreed(result.Other, result.Incarnations, result.FoundingLevel))
                    await Task.WhenAny(lost, _own.BecameFinal);
                else if (result.Self.IsFinal)
                    await lost;
            }
            catch (IOException e)
            {
                TransportLog.Unreachable(_logger, Name, connection.RemoteEnd, e.Message);
            }

            connection.Close("both nodes start a new handshake");
            await lost;
            _own.OnPeerLost(Number);
            _provisional = null;
        }
    }

    private async Task<string> ReceiveUntilLostAsync(Connection connection, Action onLost, FrameType only = FrameType.Data)
    {
        connection.ContinueOnReactor();
        var reason = await ReceiveAllAsync(connection, only);
        onLost();
        // The remaining work does not run on the thread that serves other connections.
        await Task.Yield();
        return reason;
    }

    private async Task<string> ReceiveAllAsync(Connection connection, FrameType only)
    {
        var hasLivenessConnection = false;
        try
        {
            while (true)
            {
                var (type, payload) = await connection.ReceiveAsync();
                switch (type)
                {
                    case FrameType.Data when only == FrameType.Data:
                        _handler.OnFrame(Number, payload ?? new());
                        break;
                    case FrameType.KeepAlive when payload is null:
                        break;
                    case FrameType.LivenessConnection
                        when only == FrameType.Data && payload?.Length == LivenessConnection.Bytes && !hasLivenessConnection:
                        hasLivenessConnection = true;
                        OpenLivenessConnection(payload);
                        break;
                    case FrameType.Probe when payload?.Length == sizeof(ulong):
                        connection.AnswerProbe(payload.Span);
                        payload.Dispose();
                        break;
                    case FrameType.Alive when payload?.Length == sizeof(ulong):
                        connection.OnAlive(payload.Span);
                        payload.Dispose();
                        break;
                    case FrameType.Closing when payload is null:
                        return PeerStopped;
                    case var unknown when !Enum.IsDefined(unknown):
                        payload?.Dispose();
                        _unknown.Add(Number, "frames of the transport", (byte)unknown);
                        break;
                    default:
                        payload?.Dispose();
                        return $"it sent a frame of type {(byte)type}, which has no place here";
                }
            }
        }
        catch (Exception e) when (IsLoss(e))
        {
            return e.Message;
        }
#pragma warning disable CA1031 // a peer that reveals a defect loses its connection, and does not end the node
        catch (Exception e)
#pragma warning restore CA1031
        {
            return $"its frames caused an unexpected error, {e.GetType().Name}: {e.Message}";
        }
    }

    private void OpenLivenessConnection(PooledBuffer asked)
    {
        (var number, _process) = LivenessConnection.Read(asked.Span);
        asked.Dispose();
        var timeout = CancellationTokenSource.CreateLinkedTokenSource(_stopping.Token);
        timeout.CancelAfter(_options.ConnectTimeout + _options.HandshakeTimeout);
        _ = BackgroundTask.Run(async () =>
        {
            using (timeout)
                await LivenessConnection.OpenAsync(
                    () => OpenAsync(_address, _options with { Reactor = null }, timeout.Token), _options, _own.Current.Number, number, timeout.Token);
        });
    }

    /// <summary>True if an exception means that there is no usable connection.</summary>
    private static bool IsLoss(Exception e) => e is Win32Exception or EndOfStreamException or ObjectDisposedException or FrameException;
}
