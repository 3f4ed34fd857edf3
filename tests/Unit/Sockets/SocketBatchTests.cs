using System.Net;
using System.Net.Sockets;
using RaftKv.Engine;
using RaftKv.Engine.Sockets;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Sockets;

/// <summary>Batched and separate socket operations have the same results.</summary>
[Trait(Tier.Name, Tier.Gate)]
public class SocketBatchTests
{
    private const int Clients = 40;
    private const int Tcp = 6, LargestSegment = 2; // IPPROTO_TCP, TCP_MAXSEG

    [SkippableTheory(Timeout = 60_000)]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Batched_replies_arrive_complete_and_in_order_at_slow_clients(bool mayBatch)
    {
        const int Length = 200_000;
        Skip.IfNot(Reactor.HasSockets, "the system has no epoll");
        var reactor = ReactorThread.Start(mayBatch);
        await Task.WhenAll(Enumerable.Range(0, Clients).Select(async number =>
        {
            var (client, server) = Connect(reactor);
            using (client)
            using (server)
            {
                var echo = EchoAsync(server);
                var random = new SeededRandom((ulong)number + 1);
                var sending = Task.Run(async () =>
                {
                    for (var sent = 0; sent < Length;)
                    {
                        var piece = Enumerable.Range(sent, Math.Min(random.Below(number % 2 == 0 ? 50 : 30_000) + 1, Length - sent))
                            .Select(i => (byte)(i * 31)).ToArray();
                        sent += await client.SendAsync(piece);
                        await Task.Yield();
                    }

                    client.Shutdown(SocketShutdown.Send);
                });
                var buffer = new byte[7_000];
                var position = 0;
                while (await client.ReceiveAsync(buffer) is var count and > 0)
                {
                    for (var i = 0; i < count; i++)
                        Assert.Equal((byte)((position + i) * 31), buffer[i]);
                    position += count;
                    for (var i = 0; i < number % 10; i++)
                        await Task.Yield();
                }

                Assert.Equal(Length, position);
                await sending;
                await echo;
            }
        }));
    }

    /// <summary>The next socket can get the number of a closed descriptor, but must not get its data.</summary>
    [SkippableTheory(Timeout = 60_000)]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_new_socket_never_gets_data_of_a_closed_one(bool mayBatch)
    {
        Skip.IfNot(Reactor.HasSockets, "the system has no epoll");
        var reactor = ReactorThread.Start(mayBatch);
        await Task.WhenAll(Enumerable.Range(0, Clients).Select(number => Task.Run(async () =>
        {
            var random = new SeededRandom((ulong)number + 1);
            for (byte round = 0; round < 50; round++)
            {
                var (client, server) = Connect(reactor);
                using (client)
                {
                    var echo = EchoAsync(server);
                    var buffer = new byte[100];
                    for (var i = random.Below(5); i >= 0; i--)
                    {
                        await client.SendAsync(new[] { (byte)number, round });
                        for (var count = 0; count < 2;)
                            count += await client.ReceiveAsync(buffer.AsMemory(count));
                        Assert.Equal([(byte)number, round], buffer[..2]);
                    }

                    await client.SendAsync(new[] { (byte)number, round });
                    server.Dispose();
                    await Assert.ThrowsAnyAsync<Exception>(() => echo);
                }
            }
        })));
    }

    [SkippableFact(Timeout = 60_000)]
    public async Task The_end_of_a_connection_is_detected_after_the_last_request()
    {
        Skip.IfNot(Reactor.HasSockets, "the system has no epoll");
        var reactor = ReactorThread.Start();
        await Task.WhenAll(Enumerable.Range(0, Clients).Select(async _ =>
        {
            var (client, server) = Connect(reactor);
            var echo = EchoAsync(server);
            await client.SendAsync("last"u8.ToArray());
            client.Shutdown(SocketShutdown.Send);
            await echo;
            Assert.Equal(4, await client.ReceiveAsync(new byte[10]));
            client.Dispose();
            server.Dispose();
        }));
    }

    private static async Task EchoAsync(AsyncSocket socket)
    {
        await Task.Yield();
        socket.ContinueOnReactor();
        var buffer = new byte[20_000];
        while (await socket.ReceiveAsync(buffer, default) is var count and > 0)
        {
            for (var sent = 0; sent < count;)
                sent += await socket.SendAsync(buffer.AsMemory(sent, count - sent));
        }

        socket.EndSending();
    }

    private static (Socket Client, AsyncSocket Server) Connect(Reactor reactor)
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        // Small buffers, so that parts of the data have to wait, in segments that fit.
        var client = new Socket(SocketType.Stream, ProtocolType.Tcp) { ReceiveBufferSize = 4096, NoDelay = true };
        client.SetRawSocketOption(Tcp, LargestSegment, BitConverter.GetBytes(500));
        client.Connect(listener.LocalEndpoint);
        var accepted = listener.AcceptSocket();
        accepted.SendBufferSize = 4096;
        return (client, new AsyncSocket(accepted, reactor));
    }
}
