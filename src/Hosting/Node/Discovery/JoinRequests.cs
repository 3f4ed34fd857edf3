using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Node;

/// <summary>Sends a <see cref="JoinRequest"/> on a connection of its own, which needs neither a common cluster nor a leader.</summary>
internal static class JoinRequests
{
    /// <summary>Like <see cref="SendAsync"/>, but also returns null if no node answers at the address.</summary>
    public static async Task<JoinAnswer?> TrySendAsync(
        string address, JoinRequest request, TimeSpan electionTimeout, PeerSecurity? security, CancellationToken cancellationToken)
    {
        try
        {
            return await SendAsync(address, request, electionTimeout, security, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (e is IOException or SocketException or JsonException)
        {
            return null;
        }
    }

    /// <summary>Sends a request. Returns null if the node cannot answer now.</summary>
    public static async Task<JoinAnswer?> SendAsync(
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
