using System.Net;
using System.Net.Sockets;
using RaftKv.Engine;
using RaftKv.Engine.Sockets;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Sockets;

/// <summary>The behaviour is the same on a reactor and on the runtime's event loop.</summary>
[Trait(Tier.Name, Tier.Gate)]
public class AsyncSocketTests
{
    [Theory(Timeout = 60_000)]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Bytes_arrive_in_order_with_pieces_of_any_size_and_a_slow_receiver(bool onReactor)
    {
        const int Length = 8 << 20;
        var (one, other) = await ConnectAsync(onReactor);
        using (one)
        using (other)
        {
            var random = new SeededRandom(7);
            var sending = Task.Run(async () =>
            {
                var bytes = new byte[Length];
                for (var i = 0; i < Length; i++)
                    bytes[i] = (byte)(i * 31);
                for (var sent = 0; sent < Length;)
                    sent += await one.SendAsync(bytes.AsMemory(sent, Math.Min(random.Below(300_000) + 1, Length - sent)));
                one.EndSending();
            });
            var buffer = new byte[100_000];
            var position = 0;
            while (await other.ReceiveAsync(buffer.AsMemory(0, 1 + (position % buffer.Length)), default) is var count and > 0)
            {
                for (var i = 0; i < count; i++)
                    Assert.Equal((byte)((position + i) * 31), buffer[i]);
                position += count;
            }

            Assert.Equal(Length, position);
            await sending;
        }
    }

    [Theory(Timeout = 60_000)]
    [InlineData(true)]
    [InlineData(false)]
    public async Task No_event_is_lost_between_requests_and_replies(bool onReactor)
    {
        var (one, other) = await ConnectAsync(onReactor);
        using (one)
        using (other)
        {
            one.ContinueOnReactor();
            var echo = Task.Run(async () =>
            {
                var buffer = new byte[64];
                while (await other.ReceiveAsync(buffer, default) is var count and > 0)
                    await other.SendAsync(buffer.AsMemory(0, count));
            });
            var answer = new byte[64];
            for (var i = 0; i < 20_000; i++)
            {
                Assert.Equal(1, await one.SendAsync(new[] { (byte)i }));
                Assert.Equal(1, await one.ReceiveAsync(answer, default));
                Assert.Equal((byte)i, answer[0]);
            }

            one.EndSending();
            await echo;
        }
    }

    /// <summary>An event that arrives during the move is reported by one of the reactors.</summary>
    [SkippableTheory(Timeout = 60_000)]
    [InlineData(true)]
    [InlineData(false)]
    public async Task No_event_is_lost_when_a_socket_moves_to_another_reactor(bool mayBatch)
    {
        Skip.IfNot(Reactor.HasSockets, "the system has no epoll");
        Reactor[] reactors = [ReactorThread.Start(mayBatch), ReactorThread.Start(mayBatch), ReactorThread.Start(mayBatch)];
        var used = new HashSet<Reactor>();
        await Task.WhenAll(Enumerable.Range(0, 4).Select(async _ =>
        {
            var (one, other) = await ConnectAsync(onReactor: true);
            using (one)
            using (other)
            {
                other.ContinueOnReactor();
                var echo = Task.Run(async () =>
                {
                    var buffer = new byte[64];
                    for (var i = 0; await other.ReceiveAsync(buffer, default) is var count and > 0; i++)
                    {
                        other.TryMoveTo(reactors[i % reactors.Length]);
                        lock (used)
                            used.Add(other.Reactor!);
                        await other.SendAsync(buffer.AsMemory(0, count));
                    }
                });
                var answer = new byte[64];
                for (var i = 0; i < 10_000; i++)
                {
                    var length = 1 + (i % 2);
                    // The second byte often arrives during the move.
                    for (var sent = 0; sent < length; sent++)
                        Assert.Equal(1, await one.SendAsync(new[] { (byte)i }));
                    for (var received = 0; received < length; received++)
                    {
                        Assert.Equal(1, await one.ReceiveAsync(answer.AsMemory(0, 1), default));
                        Assert.Equal((byte)i, answer[0]);
                    }
                }

                one.EndSending();
                await echo;
            }
        }));
        Assert.True(used.IsSupersetOf(reactors));
    }

    [Theory(Timeout = 60_000)]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_receive_ends_when_either_end_closes_the_connection(bool onReactor)
    {
        var (one, other) = await ConnectAsync(onReactor);
        one.EndSending();
        Assert.Equal(0, await other.ReceiveAsync(new byte[1], default));
        var receiving = one.ReceiveAsync(new byte[1], default).AsTask();
        one.Dispose();
        await Assert.ThrowsAnyAsync<Exception>(() => receiving);
        other.Dispose();
    }

    [Theory(Timeout = 60_000)]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_receive_can_be_cancelled(bool onReactor)
    {
        var (one, other) = await ConnectAsync(onReactor);
        using var cancellation = new CancellationTokenSource();
        var receiving = one.ReceiveAsync(new byte[1], cancellation.Token).AsTask();
        await cancellation.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => receiving);
        one.Dispose();
        other.Dispose();
    }

    [Theory(Timeout = 60_000)]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Connecting_to_a_port_without_a_listener_is_refused(bool onReactor)
    {
        using var unused = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        unused.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        var port = ((IPEndPoint)unused.LocalEndPoint!).Port;
        var failure = await Assert.ThrowsAsync<SocketException>((
            ) => HostDialler.ConnectAsync("127.0.0.1", port, onReactor ? ReactorThread.Shared : null, default));
        Assert.Equal(SocketError.ConnectionRefused, failure.SocketErrorCode);
    }

    internal static async Task<(AsyncSocket One, AsyncSocket Other)> ConnectAsync(bool onReactor)
    {
        var reactor = onReactor ? ReactorThread.Shared : null;
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        var connecting = HostDialler.ConnectAsync("localhost", ((IPEndPoint)listener.LocalEndpoint).Port, reactor, default);
        var accepted = await listener.AcceptSocketAsync();
        return (await connecting, new AsyncSocket(accepted, reactor));
    }
}
