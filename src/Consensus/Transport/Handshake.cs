using System.Net;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;

namespace RaftKv.Consensus.Transport;

/// <summary>
/// Handshake of two nodes: Hello, Welcome, Ready. Each side checks the other one and may send Refused instead.
/// Invariant: after a handshake both nodes belong to one cluster, and each is the one that the other expected
/// (HandshakeTests).
/// Invariant: before frames can pass (<see cref="HandshakeResult.CanExchangeFrames"/>), each side has durably stored the
/// identity of the other one's data directory (HandshakeTests, PeerRegistryTests).
/// </summary>
internal sealed class Handshake(HandshakeRules rules)
{
    /// <summary>Address at which this node listens; null if it does not listen.</summary>
    public IPEndPoint? ListenEndPoint { get; set; }

    /// <summary>Performs the handshake as the dialling node.</summary>
    /// <exception cref="RefusalException">One side refuses the other. If it is this side, the caller must send the
    /// refusal.</exception>
    /// <exception cref="FrameException">The peer violates the protocol.</exception>
    public async Task<HandshakeResult> DialAsync(Connection connection, ulong peer, CancellationToken cancellation)
    {
        var self = rules.Own.Current;
        connection.Send(FrameType.Hello, rules.CreateIntroduction(self, peer, AddressFor(connection)));
        using var welcome = await ReadAsync(connection, FrameType.Welcome, cancellation);
        CheckSender(connection, welcome);
        var result = rules.CheckWelcome(welcome is null ? default : welcome.Span, self, peer);
        connection.Send(FrameType.Ready, null);
        connection.AllowLargeFrames();
        return result;
    }

    /// <summary>Checks the first frame of an accepted connection. <see cref="WelcomeAsync"/> follows.</summary>
    /// <exception cref="RefusalException">One side refuses the other. If it is this side, the caller must send the
    /// refusal.</exception>
    /// <exception cref="FrameException">The peer violates the protocol.</exception>
    public HandshakeResult AcceptHello(Connection connection, FrameType type, PooledBuffer? payload, Predicate<ulong> isPeer)
    {
        using var hello = Expect(FrameType.Hello, type, payload);
        CheckSender(connection, hello);
        return rules.CheckHello(hello is null ? default : hello.Span, isPeer);
    }

    /// <summary>Sends Welcome and waits for Ready.</summary>
    /// <exception cref="RefusalException">The dialling node refuses this one.</exception>
    /// <exception cref="FrameException">The peer violates the protocol.</exception>
    public async Task WelcomeAsync(Connection connection, HandshakeResult result, CancellationToken cancellation)
    {
        connection.Send(FrameType.Welcome, rules.CreateIntroduction(result.Self, result.Other.Number, AddressFor(connection)));
        var payload = await ReadAsync(connection, FrameType.Ready, cancellation);
        payload?.Dispose();
        connection.AllowLargeFrames();
    }

    /// <summary>Stores the peer's start. The disk is written in the background.</summary>
    public void RememberStart(HandshakeResult result)
    {
        if (rules.RememberStart(result))
            Ambient.Post(static rules => rules.SaveStarts(), rules);
    }

    /// <summary>Asks a node with a smaller number to dial this one. Returns when that node has agreed.</summary>
    /// <exception cref="RefusalException">The peer refuses.</exception>
    /// <exception cref="FrameException">The peer violates the protocol.</exception>
    public async Task RequestDialAsync(Connection connection, ulong peer, CancellationToken cancellation)
    {
        connection.Send(FrameType.DialRequest, rules.CreateIntroduction(rules.Own.Current, peer, AddressFor(connection)));
        (await ReadAsync(connection, FrameType.Closing, cancellation))?.Dispose();
    }

    /// <summary>Checks the request of a node that wants to be dialled.</summary>
    /// <exception cref="RefusalException">This node refuses. The caller must send the refusal.</exception>
    public HandshakeResult AcceptDialRequest(Connection connection, PooledBuffer? payload, Predicate<ulong> isPeer)
    {
        using (payload)
        {
            CheckSender(connection, payload);
            return rules.CheckDialRequest(payload is null ? default : payload.Span, isPeer);
        }
    }

    /// <summary>Sends a join request to a member of a cluster and returns the answer.</summary>
    /// <exception cref="RefusalException">The peer refuses.</exception>
    /// <exception cref="FrameException">The peer violates the protocol.</exception>
    public static async Task<byte[]> RequestJoinAsync(Connection connection, ReadOnlyMemory<byte> request, CancellationToken cancellation)
    {
        var payload = new PooledBuffer(request.Length);
        payload.Write(request.Span);
        connection.Send(FrameType.Join, payload);
        // The answer lists all members.
        connection.AllowLargeFrames();
        using var answer = await ReadAsync(connection, FrameType.Joined, cancellation);
        return answer is null ? [] : answer.Span.ToArray();
    }

    /// <summary>
    /// Returns the address to announce. A node that listens on all addresses announces the one of this connection.
    /// </summary>
    private string AddressFor(Connection connection)
    {
        if (ListenEndPoint is not { } listen)
            return "";
        var isWildcard = listen.Address.Equals(IPAddress.Any) || listen.Address.Equals(IPAddress.IPv6Any);
        return Connection.Format(isWildcard && connection.LocalAddress is { } local ? new IPEndPoint(local, listen.Port) : listen);
    }

    /// <summary>Checks an introduction against the connection, before it has any effect.</summary>
    /// <exception cref="RefusalException">The sender's certificate does not have its name, or the connection lacks TLS
    /// although both nodes could use it.</exception>
    private void CheckSender(Connection connection, PooledBuffer? payload)
    {
        var introduction = Introduction.Read(payload is null ? default : payload.Span);
        connection.CheckName(introduction.Sender.Name);
        if (rules.UsesTls && introduction.Extensions.UsesTls && !connection.IsSecure)
            throw new RefusalException(RefusalCode.Unknown, "both nodes use TLS, and this connection does not");
    }

    /// <summary>Receives a frame of the expected type.</summary>
    /// <exception cref="RefusalException">The peer refuses.</exception>
    /// <exception cref="FrameException">The peer violates the protocol.</exception>
    public static async Task<PooledBuffer?> ReadAsync(Connection connection, FrameType expected, CancellationToken cancellation)
    {
        var (type, payload) = await connection.ReceiveAsync(cancellation);
        return Expect(expected, type, payload);
    }

    private static PooledBuffer? Expect(FrameType expected, FrameType type, PooledBuffer? payload)
    {
        if (type == expected)
            return payload;
        using (payload)
        {
            throw type == FrameType.Refused
                ? RefusalException.Read(payload is null ? default : payload.Span)
                : new FrameException($"a frame of type {(byte)type} came where {expected} was expected");
        }
    }
}
