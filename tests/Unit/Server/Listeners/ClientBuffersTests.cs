using System.Net;
using System.Net.Sockets;
using RaftKv.Engine.Sockets;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Listeners;

/// <summary>The kernel's buffers of a client.</summary>
public class ClientBuffersTests
{
    private const int TcpLevel = 6, UnsentLowWaterOption = 25;

    /// <param name="input">KiB of the buffer for input; null if the kernel decides.</param>
    /// <param name="unsent">KiB that may wait to be sent.</param>
    [SkippableTheory]
    [InlineData(2048, 4, true, null, 128)]
    [InlineData(256, 4, true, 256, 128)]
    [InlineData(256, 400, true, 72, 36)]
    [InlineData(256, 400, false, null, 36)]
    [InlineData(2048, 512, true, 72, 36)]
    [InlineData(4096, 1024, true, null, 36)]
    public void Later_connections_of_a_container_get_smaller_buffers(long mebibytes, int open, bool isNear, int? input, int unsent)
    {
        Skip.IfNot(OperatingSystem.IsLinux(), "only Linux has such containers");
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        using var client = new TcpClient();
        client.Connect((IPEndPoint)listener.LocalEndpoint);
        using var socket = listener.AcceptSocket();
        var usual = socket.ReceiveBufferSize;

        // Even a handshake on one machine takes a microsecond.
        ClientBuffers.Limit(socket, open, mebibytes << 20, nearMicroseconds: isNear ? 60_000_000 : 0);

        Assert.Equal(input << 10 ?? usual, socket.ReceiveBufferSize);
        var lowWater = new byte[sizeof(int)];
        socket.GetRawSocketOption(TcpLevel, UnsentLowWaterOption, lowWater);
        Assert.Equal(unsent << 10, BitConverter.ToInt32(lowWater));
    }

    [SkippableFact]
    public async Task The_buffer_of_a_used_connection_holds_two_of_its_segments()
    {
        Skip.IfNot(OperatingSystem.IsLinux(), "only Linux has such containers");
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        using var client = new TcpClient();
        await client.ConnectAsync((IPEndPoint)listener.LocalEndpoint);
        using var stream = new NetworkStream(await listener.AcceptSocketAsync(), ownsSocket: true);
        var upload = new byte[8 << 20];
        await Task.WhenAll(client.GetStream().WriteAsync(upload).AsTask(), stream.ReadExactlyAsync(upload).AsTask());
        var segment = TcpState.Of(stream.Socket)!.Value.SegmentBytes;
        Assert.InRange(segment, 536, 64 << 10);
        Skip.If(segment <= 36 << 10, "this loopback device has short segments");

        ClientBuffers.Limit(stream.Socket, 400, 256 << 20, nearMicroseconds: 60_000_000);

        Assert.InRange(stream.Socket.ReceiveBufferSize, 2 * segment, 144 << 10);
    }
}
