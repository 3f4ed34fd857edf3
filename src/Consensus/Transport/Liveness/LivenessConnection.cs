using System.Buffers.Binary;
using System.Net.Sockets;
using System.Security.Cryptography;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;

namespace RaftKv.Consensus.Transport.Liveness;

/// <summary>
/// A second, silent connection to a peer. When this node's process is killed, it ends at once. The connection that
/// carries frames can end much later, because the kernel first releases the memory of the process
/// (<see cref="SocketHolder"/>). The peer requests it with a random number, which identifies the connection to close.
/// So no other process can report the end of a node.
/// Invariant: only a connection that a process has opened itself reports its end, and once per process
/// (LivenessConnectionTests).
/// </summary>
internal static class LivenessConnection
{
    /// <summary>
    /// Length of the payload: the number, and <see cref="Process"/> in a request or the sender's node number in the
    /// first frame.
    /// </summary>
    public const int Bytes = 16;

    /// <summary>
    /// Idle time in seconds after which the kernel sends TCP keep-alives. Firewalls and NAT devices drop connections
    /// that are silent for longer.
    /// </summary>
    private const int KeepAliveTime = 30;

    public static ulong Process { get; } = RandomNumber();

    /// <summary>Returns a random number that cannot be guessed.</summary>
    public static ulong RandomNumber() => BinaryPrimitives.ReadUInt64LittleEndian(RandomNumberGenerator.GetBytes(sizeof(ulong)));

    public static PooledBuffer CreateRequest(ulong number) => Payload(number, Process);

    /// <summary>Decodes a payload.</summary>
    public static (ulong Number, ulong Sender) Read(ReadOnlySpan<byte> payload) =>
        (BinaryPrimitives.ReadUInt64LittleEndian(payload), BinaryPrimitives.ReadUInt64LittleEndian(payload[8..]));

    /// <summary>
    /// Opens a liveness connection that a peer has requested. Best effort: without it the peer notices the end of
    /// this process later.
    /// </summary>
    public static async Task OpenAsync(
        Func<Task<Connection>> open, TransportOptions options, ulong self, ulong number, CancellationToken cancellation)
    {
        if (DescriptorReserve.IsShort)
            return;
        try
        {
            using var connection = await PeerSecurity.ConnectAsync(open, options, cancellation);
            // An unkept connection would close at the end of this method, and the peer would assume that this process has
            // ended.
            if (!connection.TryKeepOpen(KeepAliveTime))
                return;
            connection.Send(FrameType.LivenessConnection, Payload(number, self));
            await connection.FlushAsync(cancellation);
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException or IOException or RefusalException or FrameException
            or ObjectDisposedException)
        {
            // The peer is gone or unreachable, or this process has no descriptor left.
        }
    }

    private static PooledBuffer Payload(ulong number, ulong sender)
    {
        var payload = new PooledBuffer(Bytes);
        BinaryPrimitives.WriteUInt64LittleEndian(payload.GetSpan(Bytes), number);
        BinaryPrimitives.WriteUInt64LittleEndian(payload.GetSpan(Bytes)[8..], sender);
        payload.Advance(Bytes);
        return payload;
    }
}
