using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Node;

/// <summary>The address at which a starting node meets its peers. In a simulation, it has no socket. Not thread-safe.</summary>
internal sealed class PeerPort : IDisposable
{
    private readonly RaftKvOptions _options;
    private readonly IPEndPoint _endpoint;

    // Holds a port that the system has chosen, until the transport takes the socket.
    private Socket? _reserved;

    private PeerPort(RaftKvOptions options, RaftKvMember self, IPEndPoint endpoint, Socket? reserved, PeerSecurity? security) =>
        (_options, Self, _endpoint, _reserved, Security) = (options, self, endpoint, reserved, security);

    /// <summary>This node, with the port that it has got.</summary>
    public RaftKvMember Self { get; }

    /// <summary>Proves the membership; null without TLS.</summary>
    public PeerSecurity? Security { get; }

    /// <summary>The members of the options, with the port that this node has got.</summary>
    public IList<RaftKvMember> Members => _options.Members.Contains(Self) ? _options.Members : [Self];

    /// <summary>Resolves the node's address. With <paramref name="canMove"/>, the node takes another port if its own one is in use.</summary>
    /// <exception cref="RaftKvStartException">The address or a file is not valid, or a new cluster would be open to other machines.</exception>
    public static async Task<PeerPort> OpenAsync(
        RaftKvOptions options, IFileSystem files, bool canMove, ILogger logger, CancellationToken cancellationToken)
    {
        var self = options.Members.Single(m => m.Name == options.NodeName);
        var hasSockets = INodeSimulator.Current is null;
        var endpoint = hasSockets
            ? await ResolveAsync(self, options.ListenAddress, cancellationToken).ConfigureAwait(false)
            : new IPEndPoint(IPAddress.Loopback, 0);
        var security = OpenSecurity(options, endpoint, files, logger);
        if (!hasSockets || (endpoint.Port != 0 && !canMove))
            return new(options, self, endpoint, null, security);
        // The port is taken first, because the list of members names it.
        var reserved = ListenAtFreePort(self, endpoint, canMove);
        endpoint = (IPEndPoint)reserved.LocalEndPoint!;
        return new(options, self with { Address = $"{self.Address[..self.Address.LastIndexOf(':')]}:{endpoint.Port}" }, endpoint, reserved, security);
    }

    /// <summary>
    /// Returns the node's proof of membership; null without one. A new cluster needs it where others can reach the port. A cluster that
    /// exists goes on as it is.
    /// </summary>
    /// <exception cref="RaftKvStartException">A file is not valid, or the new cluster would be open to other machines.</exception>
    internal static PeerSecurity? OpenSecurity(RaftKvOptions options, IPEndPoint listen, IFileSystem files, ILogger logger)
    {
        if (options.ToPeerSecurity() is { } proofs)
        {
            try
            {
                return new PeerSecurity(proofs);
            }
            catch (Exception e) when (e is InvalidDataException or IOException or UnauthorizedAccessException)
            {
                throw new RaftKvStartException(e.Message.TrimEnd('.'), e);
            }
        }

        if (options.InsecurePeers || IPAddress.IsLoopback(listen.Address))
            return null;
        if ((options.Join is null || options.SearchesCluster) && !DataDirectory.IsFounded(files, options.DataDirectory))
            throw new RaftKvStartException(
                $"every program that reaches {listen} could read and change all data of the new cluster: give its nodes the same secret "
                    + "(--cluster-secret FILE, ClusterSecretFile) or certificates (--peer-cert, PeerCertificateFile), or accept the risk with "
                    + "--insecure-peers (InsecurePeers)");
        NodeLog.WarnOfInsecurePeers(logger, listen);
        return null;
    }

    /// <summary>
    /// Returns the address of a node's last start, where other members look for it; any free port of this machine for a new node. Changes
    /// nothing: another process may use the directory.
    /// </summary>
    /// <exception cref="DataDirectoryException">The data directory is damaged.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public static string LastAddress(IFileSystem files, string directory, string name) =>
        (DataDirectory.Identify(files, directory) is null ? null : MemberList.Peek(files, directory).Find(name)?.Address)
            ?? $"{IPAddress.Loopback}:0";

    /// <summary>Returns the options of a transport or listener, with a listening socket that it must close.</summary>
    /// <exception cref="RaftKvStartException">The node cannot listen.</exception>
    public TransportOptions Listen() =>
        new() { Listen = _endpoint, Bound = Interlocked.Exchange(ref _reserved, null) ?? Bind(), Security = Security };

    /// <summary>Lets a node without an identity answer join requests, until the result is disposed.</summary>
    /// <inheritdoc cref="Listen()" path="/exception"/>
    public IAsyncDisposable Answer(ITransportHandler handler, ILoggerFactory loggers)
    {
        if (INodeSimulator.Current is { } simulator)
            return simulator.AnswerAt(Self.Address, handler);
        var listener = new Listener(Listen().For(_options.ElectionTimeout), null, _ => null, handler, loggers.CreateLogger<TcpTransport>());
        listener.Start();
        return listener;
    }

    /// <summary>Throws if the node could not listen.</summary>
    /// <inheritdoc cref="Listen()" path="/exception"/>
    public void CheckFree()
    {
        if (_reserved is null && INodeSimulator.Current is null)
            Bind().Dispose();
    }

    public void Dispose() => _reserved?.Dispose();

    private Socket Bind() => Listen(Self, _options.ListenAddress ?? Self.Address, _endpoint);

    private static async Task<IPEndPoint> ResolveAsync(RaftKvMember self, string? configured, CancellationToken cancellationToken)
    {
        var address = configured ?? self.Address;
        var use = configured is null ? AddressUse.AdvertiseAlone : AddressUse.ListenForPeers;
        if (!HostPort.TryParse(address, use, out var endpoint, out var problem))
            throw new RaftKvStartException(problem);
        try
        {
            return await endpoint.ResolveAsync(cancellationToken);
        }
        catch (SocketException e)
        {
            throw new RaftKvStartException($"the address {address} of node {self.Name} cannot be resolved: {e.Message}", e);
        }
    }

    /// <summary>Listens at an address. A node that can move takes another port of this machine if its own one is in use.</summary>
    private static Socket ListenAtFreePort(RaftKvMember self, IPEndPoint endpoint, bool canMove)
    {
        // Another address was chosen by the user.
        if (canMove && IPAddress.IsLoopback(endpoint.Address))
        {
            try
            {
                return Listener.Bind(endpoint);
            }
            catch (SocketException)
            {
                endpoint = new IPEndPoint(endpoint.Address, 0);
            }
        }

        return Listen(self, self.Address, endpoint);
    }

    private static Socket Listen(RaftKvMember self, string address, IPEndPoint endpoint)
    {
        try
        {
            return Listener.Bind(endpoint);
        }
        catch (SocketException e)
        {
            throw new RaftKvStartException($"node {self.Name} cannot listen on {address}: {e.Message}", e);
        }
    }
}
