using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Engine.Buffers;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Node;

/// <summary>
/// The start of a node whose <see cref="RaftKvOptions.Join"/> is a DNS name or a list. Runs the rounds of a <see cref="ClusterSearch"/> until
/// the node has a final identity, and answers the rounds of other nodes meanwhile. A node with data passes through without a round.
/// </summary>
internal sealed class NodeDiscovery : ITransportHandler
{
    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(50), LongestPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan WarningInterval = TimeSpan.FromMinutes(1);

    private readonly RaftKvOptions _options;
    private readonly ClientClock _clock;
    private readonly JoinAddresses _addresses;
    private readonly ClusterSearch _search;
    private readonly ILoggerFactory _loggers;
    private readonly ILogger _logger;
    private readonly Action<string> _onState;
    private Candidate _self;
    private string? _state;
    private long _warnedAt;
    private TimeSpan _pause = FirstPause;
    private Admission? _attempt;

    /// <param name="options">Options of the node, with its own address among the members.</param>
    /// <param name="clock">Measures the pauses between rounds.</param>
    /// <param name="loggers">Creates the loggers.</param>
    /// <param name="onState">Gets a clause that says what the node waits for, at each change.</param>
    /// <param name="variables">Returns an environment variable. Defaults to those of the process.</param>
    public NodeDiscovery(
        RaftKvOptions options, ClientClock clock, ILoggerFactory loggers, Action<string> onState, Func<string, string?>? variables = null)
    {
        _options = options;
        _clock = clock;
        _addresses = JoinAddresses.Parse(options.Join!);
        _loggers = loggers;
        _logger = NodeLog.Create(loggers);
        _onState = onState;
        _warnedAt = clock.GetTimestamp();
        var (name, address) = options.Members.Single(m => m.Name == options.NodeName);
        // Kubernetes sets the variable in every container. Elsewhere, a number in a name is no ordinal, and can begin anywhere.
        var isPod = (variables ?? Environment.GetEnvironmentVariable)("KUBERNETES_SERVICE_HOST") is { Length: > 0 };
        _self = new Candidate(
            name,
            address,
            !isPod || ClusterSearch.CanFound(name, address, _addresses.Name?.Host, options.ExpectedNodes),
            options.ClusterName,
            options.Groups == 0 ? DataDirectory.DefaultGroups : options.Groups);
        _search = new ClusterSearch(_self, options.ExpectedNodes);
    }

    /// <summary>Opens the node, and again each time that an attempt to create the cluster is given up. Returns it with a final identity.</summary>
    /// <param name="open">Opens and starts the node. For a new data directory, it calls <see cref="FindPlaceAsync"/>.</param>
    /// <param name="cancellationToken">Ends the search.</param>
    public async Task<OpenNode> StartAsync(Func<Task<OpenNode>> open, CancellationToken cancellationToken)
    {
        while (true)
        {
            var node = await open().ConfigureAwait(false);
            var isFinal = false;
            try
            {
                if (!node.Own.Current.IsFinal)
                    await AwaitFoundingAsync(node, cancellationToken).ConfigureAwait(false);
                isFinal = node.Own.Current.IsFinal;
                if (isFinal)
                    return node;
            }
            finally
            {
                if (!isFinal)
                {
                    await node.Runtime.DisposeAsync().ConfigureAwait(false);
                    node.Directory.Dispose();
                }
            }

            await PauseAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Returns when a cluster has admitted the node, or when it has founders to try. Listens at the node's port until then.</summary>
    /// <param name="provisional">Identity of an earlier attempt in the data directory; null if there is none.</param>
    /// <param name="lastMembers">Members of the cluster that has removed this node; null if none has.</param>
    /// <param name="listen">The listening socket, which this method closes; null in a simulation.</param>
    /// <param name="security">Proves the membership; null without TLS.</param>
    /// <param name="cancellationToken">Ends the search.</param>
    /// <exception cref="RaftKvStartException">The cluster refuses the node for a reason that does not end by itself.</exception>
    public async Task<Admission> FindPlaceAsync(
        NodeIdentity? provisional, Membership? lastMembers, Socket? listen, PeerSecurity? security, CancellationToken cancellationToken)
    {
        if (provisional is not null)
            _search.Remember(provisional, lastMembers);
        if (lastMembers is not null)
            _self = _self with { CanFound = false };
        var listener = listen is null ? INodeSimulator.Current!.AnswerAt(_self.Address, this) : AnswerAt(listen, security);
        await using (listener.ConfigureAwait(false))
        {
            Report("it asks all addresses");
            while (true)
            {
                var result = await AskAllAsync(provisional?.Incarnation ?? 0, security, cancellationToken).ConfigureAwait(false);
                if (result.Members.Count == 0)
                    Report(result.State);
                if ((result.Founding ?? await TryJoinAsync(result.Members, security, cancellationToken).ConfigureAwait(false)) is { } place)
                    return _attempt = place;
                await PauseAsync(cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Answers another node's round. A node that asks to join gets the empty answer, which means: try again.</summary>
    public Task<byte[]> OnJoinAsync(ReadOnlyMemory<byte> request, IReadOnlyList<string>? names, CancellationToken cancellationToken)
    {
        try
        {
            var isRound = JsonSerializer.Deserialize(request.Span, ClusterMessages.Default.JoinRequest) is { Candidate: not null };
            return Task.FromResult(isRound ? ClusterMessages.Serialize(new JoinAnswer(Candidate: _self)) : []);
        }
        catch (JsonException)
        {
            return Task.FromResult(ClusterMessages.Serialize(new JoinAnswer("the request cannot be read")));
        }
    }

    // A node without an identity has no peers.
    void ITransportHandler.OnConnected(ulong peer) => throw new UnreachableException();

    void ITransportHandler.OnFrame(ulong peer, PooledBuffer frame) => throw new UnreachableException();

    void ITransportHandler.OnDisconnected(ulong peer) => throw new UnreachableException();

    void ITransportHandler.OnRefused(ulong peer, RefusalCode code, string reason)
    {
    }

    private Listener AnswerAt(Socket listen, PeerSecurity? security)
    {
        var transport = new TransportOptions { Listen = (IPEndPoint)listen.LocalEndPoint!, Bound = listen, Security = security };
        var listener = new Listener(transport.For(_options.ElectionTimeout), null, _ => null, this, _loggers.CreateLogger<TcpTransport>());
        listener.Start();
        return listener;
    }

    /// <summary>Returns when the identity is final, the other founders refuse the node, or a round has another result.</summary>
    private async Task AwaitFoundingAsync(OpenNode node, CancellationToken cancellationToken)
    {
        node.Runtime.Owner = new FounderOwner(this, node.Own);
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var rounds = AskUntilReplacedAsync(node, ended.Token);
        await Task.WhenAny(node.Own.BecameFinal, node.Runtime.Failure, rounds).ConfigureAwait(false);
        await ended.CancelAsync().ConfigureAwait(false);
        try
        {
            await rounds.ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            // The attempt has ended first.
        }
    }

    private async Task AskUntilReplacedAsync(OpenNode node, CancellationToken cancellationToken)
    {
        while (true)
        {
            // The other founders need time to open their directories.
            await _clock.DelayAsync(LongestPause, cancellationToken).ConfigureAwait(false);
            var result = await AskAllAsync(node.Own.Current.Incarnation, node.Security, cancellationToken).ConfigureAwait(false);
            if (result.Replaces(_attempt!))
                return;
            Report(result.State);
        }
    }

    private async Task<SearchResult> AskAllAsync(ulong incarnation, PeerSecurity? security, CancellationToken cancellationToken)
    {
        var resolved = await _addresses.ResolveAsync(cancellationToken).ConfigureAwait(false);
        var request = JoinRequest.ForSearch(_self, incarnation);
        var asked = _search.AddressesToAsk(resolved).Select(address => AskAsync(address, request, security, cancellationToken));
        var replies = await Task.WhenAll(asked).ConfigureAwait(false);
        // An earlier version refuses every search, and names no members.
        if (ClusterSearch.SelectMembers(replies).Find(r => r.Answer is { Refusal: not null, Members: not null }) is { } refused)
            throw ClusterJoin.Refused(_self.Name, refused.Address, refused.Answer!);
        return _search.Decide(resolved, replies);
    }

    private async Task<SearchReply> AskAsync(string address, JoinRequest request, PeerSecurity? security, CancellationToken cancellationToken)
    {
        try
        {
            var answer = await ClusterJoin.SendRequestAsync(address, request, _options.ElectionTimeout, security, cancellationToken)
                .ConfigureAwait(false);
            if (answer?.Candidate is { } other
                && !(RaftKvOptions.IsName(other.Name) && HostPort.TryParse(other.Address, AddressUse.Advertise, out _, out _)))
                throw new JsonException();
            return answer is null ? new(address, null, "the node there is starting, stopping or busy", IsBusy: true) : new(address, answer);
        }
        catch (Exception e) when (e is IOException or SocketException or JsonException)
        {
            return new(address, null, e is JsonException ? "the program there is no RaftKv node" : e.Message);
        }
    }

    /// <summary>
    /// Asks members for a place; null if none gives one. Some refusals end by themselves: DNS does not have the node's name yet, the member
    /// still has a connection to the node's previous process, or it admits other nodes.
    /// </summary>
    private async Task<Admission?> TryJoinAsync(IReadOnlyList<SearchReply> members, PeerSecurity? security, CancellationToken cancellationToken)
    {
        string? refusal = null;
        foreach (var (address, _, _, _) in members)
        {
            try
            {
                return await ClusterJoin.JoinAsync(_options, address, new(_self.Name, _self.Address), null, security, _loggers, cancellationToken)
                    .ConfigureAwait(false);
            }
            catch (RaftKvStartException e) when (!e.IsFinalRefusal)
            {
                refusal ??= e.Message;
            }
        }

        if (refusal is not null)
            Report(refusal);
        return null;
    }

    private Task PauseAsync(CancellationToken cancellationToken)
    {
        var pause = _pause;
        _pause = pause * 2 < LongestPause ? pause * 2 : LongestPause;
        return _clock.DelayAsync(pause, cancellationToken);
    }

    private void Report(string state)
    {
        if (state != _state)
        {
            NodeLog.Searching(_logger, _self.Name, _options.Join!, state);
            _onState(_state = state);
        }

        if (_clock.GetElapsedTime(_warnedAt) < WarningInterval)
            return;
        _warnedAt = _clock.GetTimestamp();
        NodeLog.StillSearching(_logger, _self.Name, _options.Join!, state);
    }

    /// <summary>Answers the rounds of other nodes while this node tries to create the cluster.</summary>
    private sealed class FounderOwner(NodeDiscovery discovery, OwnIdentity own) : INodeOwner
    {
        public Task<byte[]> AnswerJoinAsync(ReadOnlyMemory<byte> request, IReadOnlyList<string>? names, CancellationToken cancellationToken) =>
            own.Current.IsFinal ? Task.FromResult<byte[]>([]) : discovery.OnJoinAsync(request, names, cancellationToken);
    }
}
