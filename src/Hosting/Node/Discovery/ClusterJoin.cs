using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Engine.State;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Node;

/// <summary>The joining node's side of the member directory.</summary>
internal static class ClusterJoin
{
    /// <summary>Asks a member for a place in its cluster. <paramref name="listen"/> is null if the node listens already.</summary>
    /// <exception cref="RaftKvStartException">The cluster refuses the node, or does not answer.</exception>
    public static async Task<Admission> JoinAsync(
        RaftKvOptions options, string member, RaftKvMember self, IPEndPoint? listen, PeerSecurity? security, ILoggerFactory loggers,
        CancellationToken cancellationToken)
    {
        RaftKvStartException Failed(string why, Exception? inner = null) =>
            new($"node {self.Name} cannot join the cluster of {member}: {why}", inner);
        try
        {
            // Check the port first: a place in the cluster stays taken if the node cannot start.
            if (listen is not null)
            {
                using var probe = new Socket(listen.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
                probe.Bind(listen);
            }
        }
        catch (SocketException e)
        {
            throw Failed($"it could not listen on {listen}: {e.Message}", e);
        }

        JoinAnswer answer;
        try
        {
            answer = await SendRequestAsync(
                member,
                new JoinRequest(
                    self.Name,
                    self.Address,
                    options.ClusterName,
                    options.Groups == 0 ? null : options.Groups,
                    Zone: options.Zone,
                    Level: FeatureLevel.Current,
                    Program: PeerVersions.Program,
                    CommandsHash: CommandsRecord.HashOf(options.Commands.Names),
                    Encryption: options.Encryption),
                options.ElectionTimeout,
                security,
                cancellationToken)
                ?? throw Failed("the node there is starting or stopping: try again");
        }
        catch (Exception e) when (e is IOException or SocketException or JsonException)
        {
            throw Failed(e is JsonException ? "the program there is no RaftKv node of this version" : e.Message, e);
        }

        if (answer.Refusal is not null)
            throw Refused(self.Name, member, answer);
        if (answer.Members is null)
            throw Failed("the answer has no list of members");
        var members = answer.Members.ToMembership();
        NodeLog.Joined(
            NodeLog.Create(loggers),
            member,
            members.Find(self.Name)!.Number,
            string.Join(", ", members.Members.Select(m => m.Name)));
        return new Admission(answer.Cluster, answer.ClusterName, answer.Founders, answer.Groups, members, answer.Level);
    }

    /// <summary>Creates the failure of a start for a member's refusal.</summary>
    public static RaftKvStartException Refused(string node, string member, JoinAnswer answer) =>
        new($"node {node} cannot join the cluster of {member}: {answer.Refusal}") { IsFinalRefusal = answer.IsFinal };

    /// <summary>Like <see cref="SendRequestAsync"/>, but also returns null if no node answers at the address.</summary>
    public static async Task<JoinAnswer?> TrySendRequestAsync(
        string address, JoinRequest request, TimeSpan electionTimeout, PeerSecurity? security, CancellationToken cancellationToken)
    {
        try
        {
            return await SendRequestAsync(address, request, electionTimeout, security, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (e is IOException or SocketException or JsonException)
        {
            return null;
        }
    }

    /// <summary>Sends a request. Returns null if the node cannot answer now.</summary>
    public static async Task<JoinAnswer?> SendRequestAsync(
        string address, JoinRequest request, TimeSpan electionTimeout, PeerSecurity? security, CancellationToken cancellationToken)
    {
        _ = HostPort.TryParse(address, AddressUse.Advertise, out var member, out _);
        var options = new TransportOptions { Listen = new IPEndPoint(IPAddress.Any, 0), Security = security }.For(electionTimeout);
        // The answer to a search needs no write, and the other addresses of its round wait for it.
        if (request.Candidate is not null)
            options = options with { JoinTimeout = options.ConnectTimeout + options.HandshakeTimeout };
        // A silent member must not use up the time of a stop.
        if (request.IsStopping)
            options = options with { JoinTimeout = TimeSpan.FromSeconds(3) };
        // The line end makes a RESP server answer with an error instead of waiting for more. JSON ignores it.
        byte[] line = [.. ClusterMessages.Serialize(request), .. "\r\n"u8];
        var bytes = await (INodeSimulator.Current?.RequestJoinAsync(address, line, options.JoinTimeout, cancellationToken)
            ?? TcpTransport.RequestJoinAsync(member.ToEndPoint(), line, options, cancellationToken));
        return bytes.Length == 0 ? null : JsonSerializer.Deserialize(bytes, ClusterMessages.Default.JoinAnswer) ?? throw new JsonException();
    }
}
