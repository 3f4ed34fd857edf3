using System.Net.Sockets;

namespace RaftKv.Engine.Sockets;

/// <summary>
/// Limits the kernel's buffers for the clients of a container. The container pays for them, and Linux lets each grow to several MiB while the
/// node or the client does not read. The first connections of a port get the most, and each further one gets less.
/// A distant client keeps its buffer for input, because a small one would slow it down.
/// </summary>
public static class ClientBuffers
{
    /// <summary>
    /// Half of a buffer must hold a segment and its bookkeeping. Otherwise the sender waits 200 ms for each one. On the loopback device, segments
    /// begin with 32 KiB, and those of a used connection can have twice that size.
    /// </summary>
    private const int LeastBytes = 72 << 10, BookkeepingBytes = 4 << 10;

    /// <summary>With this share, the buffer for input is left to the kernel.</summary>
    private const int EnoughBytes = 2 << 20;

    /// <summary>The first connection has this limit too, because unsent bytes outlast a closed socket, which no port counts.</summary>
    private const int MaxUnsentBytes = 128 << 10;

    /// <summary>Up to this round trip, the smallest buffer still carries about 20 MB in a second.</summary>
    private const int NearMicroseconds = 2000;

    private const int TcpLevel = 6, UnsentLowWaterOption = 25;

    /// <summary>True if hundreds of clients with full buffers for input would fill the container.</summary>
    public static bool IsSmall(long containerBytes) => containerBytes <= 2L << 30;

    /// <summary>Limits the socket of a port's connection number <paramref name="open"/>.</summary>
    public static void Limit(Socket socket, int open, long containerBytes, int nearMicroseconds = NearMicroseconds)
    {
        var share = Math.Max(LeastBytes, containerBytes / 256 / Math.Max(1, open));
        try
        {
            // Bytes under way do not count here, so this suits any distance.
            socket.SetRawSocketOption(TcpLevel, UnsentLowWaterOption, BitConverter.GetBytes((int)Math.Min(share / 2, MaxUnsentBytes)));
            if (share >= EnoughBytes || !IsSmall(containerBytes))
                return;
            // Linux doubles this size.
            if (TcpState.Of(socket) is { } state && state.RoundTripMicroseconds <= nearMicroseconds)
                socket.ReceiveBufferSize = (int)Math.Max(share / 2, state.SegmentBytes + BookkeepingBytes);
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException)
        {
            // The client is gone, or the kernel lacks the option.
        }
    }
}
