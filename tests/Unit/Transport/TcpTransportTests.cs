using System.Collections.Concurrent;
using System.Net;
using RaftKv.Engine.Buffers;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Transport;

[Trait(Tier.Name, Tier.Gate)]
public sealed class TcpTransportTests
{
    [Fact]
    public async Task Two_nodes_connect_and_exchange_frames_in_order()
    {
        await using var one = new TestNode(1);
        await using var two = new TestNode(2);
        Assert.False(one.Transport.IsConnected(2));
        Assert.False(one.Send(2, "too early"));
        TestNode.Start(one, two);
        await one.Handler.ExpectAsync("connected 2");
        await two.Handler.ExpectAsync("connected 1");
        Assert.True(one.Transport.IsConnected(2));
        for (var i = 0; i < 100; i++)
        {
            Assert.True(one.Send(2, $"{i}"));
            Assert.True(two.Send(1, $"{-i}"));
        }

        for (var i = 0; i < 100; i++)
        {
            await two.Handler.ExpectAsync($"frame 1: {i}");
            await one.Handler.ExpectAsync($"frame 2: {-i}");
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_peer_that_stops_normally_causes_no_warning(bool dialler)
    {
        await using var one = new TestNode(1);
        await using var two = new TestNode(2);
        TestNode.Start(one, two);
        await one.Handler.ExpectAsync("connected 2");
        await two.Handler.ExpectAsync("connected 1");
        var (stops, stays) = dialler ? (one, two) : (two, one);
        await stops.Transport.DisposeAsync();
        await stays.Handler.ExpectAsync($"disconnected {stops.Identity.Number}");
        // The handler is called before the line is logged.
        await stays.Logger.ExpectAsync("Information: ", "stopped normally");
        Assert.DoesNotContain(stays.Logger.Lines, line =>
            line.StartsWith("Warning: lost", StringComparison.Ordinal) || line.Contains("::ffff", StringComparison.Ordinal));
    }

    [Fact]
    public async Task Three_nodes_have_one_connection_per_pair()
    {
        await using var one = new TestNode(1);
        await using var two = new TestNode(2);
        await using var three = new TestNode(3);
        TestNode.Start(one, two, three);
        foreach (var node in new[] { one, two, three })
        {
            string[] seen = [await node.Handler.NextAsync(), await node.Handler.NextAsync()];
            Assert.Equal(new[] { 1, 2, 3 }.Where(n => (ulong)n != node.Identity.Number).Select(n => $"connected {n}"), seen.Order());
        }

        Assert.True(three.Send(1, "hello"));
        await one.Handler.ExpectAsync("frame 3: hello");
    }

    /// <summary>The bulk frames exceed the socket's buffer. All frames arrive, and bulk frames stay in order.</summary>
    [Fact]
    public async Task Frames_overtake_bulk_frames()
    {
        var text = string.Concat(Enumerable.Range(0, 3_000_000).Select(i => $"{i % 1000:D3},"));
        var received = await ReceiveAsync(4, two =>
        {
            Assert.True(two.Transport.Send(1, TestNode.Frame(text), isBulk: true));
            Assert.True(two.Transport.Send(1, TestNode.Frame("after it"), isBulk: true));
            Assert.True(two.Send(1, "heartbeat"));
        });
        Assert.Equal(["nothing is read any more", "heartbeat", text, "after it"], received);
    }

    [Fact]
    public async Task Bulk_frames_are_sent_while_other_frames_keep_arriving()
    {
        var text = new string('x', 50_000);
        var received = await ReceiveAsync(602, two =>
        {
            Assert.True(two.Transport.Send(1, TestNode.Frame(new string('y', 5_000_000)), isBulk: true));
            for (var i = 0; i < 600; i++)
                Assert.True(two.Send(1, text));
        });
        Assert.InRange(received.FindIndex(frame => frame[0] == 'y'), 2, 300);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(16 * 1024)]
    [InlineData((16 * 1024) + 1)]
    [InlineData(64 * 1024)]
    [InlineData(8_000_000)]
    public async Task Frames_of_all_sizes_arrive_unchanged(int size)
    {
        await using var one = new TestNode(1);
        await using var two = new TestNode(2);
        var arrived = new TaskCompletionSource<byte[]>();
        var after = new TaskCompletionSource<byte[]>();
        two.Handler.Frames = (_, frame) => (arrived.Task.IsCompleted ? after : arrived).SetResult(frame.Span.ToArray());
        TestNode.Start(one, two);
        await one.Handler.ExpectAsync("connected 2");
        var content = new byte[size];
        new Random(size).NextBytes(content);
        var sent = new PooledBuffer();
        sent.Write(content);
        Assert.True(one.Transport.Send(2, sent));
        Assert.True(one.Send(2, "after"));
        Assert.Equal(content, await arrived.Task.WaitAsync(TimeSpan.FromSeconds(20)));
        Assert.Equal("after"u8.ToArray(), await after.Task.WaitAsync(TimeSpan.FromSeconds(20)));
    }

    [Fact]
    public async Task Frames_of_many_threads_arrive_in_the_order_of_each_thread()
    {
        const int Threads = 4;
        const int Each = 5_000;
        await using var one = new TestNode(1);
        await using var two = new TestNode(2);
        var next = new int[Threads];
        var seen = 0;
        var done = new TaskCompletionSource();
        two.Handler.Frames = (_, frame) =>
        {
            var (thread, number) = (frame.Span[0], BitConverter.ToInt32(frame.Span[1..]));
            if (next[thread]++ != number)
                done.TrySetException(new InvalidOperationException($"thread {thread}: {number} came as {next[thread] - 1}"));
            if (++seen == Threads * Each)
                done.TrySetResult();
        };
        TestNode.Start(one, two);
        await one.Handler.ExpectAsync("connected 2");
        var senders = Enumerable.Range(0, Threads).Select(thread => new Thread(() =>
        {
            for (var i = 0; i < Each; i++)
            {
                var frame = new PooledBuffer();
                frame.Write([(byte)thread]);
                frame.Write(BitConverter.GetBytes(i));
                // Some frames are too large for the staging buffer, so both ways of sending are used.
                frame.SetLength(i % 500 == 0 ? 40_000 : 5 + (i % 100));
                Assert.True(one.Transport.Send(2, frame));
            }
        })).ToArray();
        foreach (var sender in senders)
            sender.Start();
        await done.Task.WaitAsync(TimeSpan.FromSeconds(30));
        foreach (var sender in senders)
            sender.Join();
    }

    [Fact]
    public async Task A_stopped_node_is_reported_once_and_reconnects_after_a_restart()
    {
        await using var one = new TestNode(1);
        var two = new TestNode(2);
        TestNode.Start(one, two);
        await one.Handler.ExpectAsync("connected 2");
        await two.DisposeAsync();
        await one.Handler.ExpectAsync("disconnected 2");
        Assert.False(one.Transport.IsConnected(2));
        Assert.False(one.Send(2, "lost"));
        await using var again = new TestNode(2, options: TestNode.Options with { Listen = new IPEndPoint(IPAddress.Loopback, two.Port) });
        TestNode.Start(again);
        again.SetPeer(1, one.Port);
        await one.Handler.ExpectAsync("connected 2");
        await again.Handler.ExpectAsync("connected 1");
        one.Handler.ExpectNothingMore();
    }

    [Fact]
    public async Task A_stopped_dialling_node_is_reported_and_reconnects_after_a_restart()
    {
        var one = new TestNode(1);
        await using var two = new TestNode(2);
        TestNode.Start(one, two);
        await two.Handler.ExpectAsync("connected 1");
        await one.DisposeAsync();
        await two.Handler.ExpectAsync("disconnected 1");
        await using var again = new TestNode(1);
        TestNode.Start(again);
        again.SetPeer(2, two.Port);
        await two.Handler.ExpectAsync("connected 1");
    }

    [Fact]
    public async Task A_removed_peer_is_disconnected_and_refused()
    {
        await using var one = new TestNode(1);
        await using var two = new TestNode(2);
        TestNode.Start(one, two);
        await one.Handler.ExpectAsync("connected 2");
        await two.Handler.ExpectAsync("connected 1");
        await two.Transport.RemovePeerAsync(1);
        await two.Handler.ExpectAsync("disconnected 1");
        await one.Handler.ExpectAsync("disconnected 2");
        two.SetPeer(1, one.Port);
        await one.Handler.ExpectAsync("connected 2");
        await two.Handler.ExpectAsync("connected 1");
    }

    [Fact]
    public async Task A_peer_that_does_not_read_fills_only_its_own_queue()
    {
        var options = TestNode.Options with { MaxQueuedBytes = 1 << 20 };
        await using var one = new TestNode(1, options: options);
        await using var two = new TestNode(2);
        using var gate = new ManualResetEventSlim();
        var arrived = 0;
        two.Handler.Frames = (_, _) =>
        {
            gate.Wait();
            arrived++;
        };
        TestNode.Start(one, two);
        await one.Handler.ExpectAsync("connected 2");
        var taken = 0;
        while (taken < 100_000)
        {
            var frame = new PooledBuffer(32_000);
            frame.SetLength(32_000);
            if (!one.Transport.Send(2, frame))
            {
                Assert.Equal(0, frame.Length);
                break;
            }

            taken++;
        }

        Assert.InRange(taken, 30, 5_000);
        gate.Set();
        await Wait.UntilAsync(() => Volatile.Read(ref arrived) == taken);
        Assert.True(one.Send(2, "there is room again"));
    }

    [Fact]
    public async Task All_frames_are_disposed_of_when_connections_break()
    {
        await using var one = new TestNode(1);
        var handed = new ConcurrentQueue<PooledBuffer>();
        for (var round = 0; round < 5; round++)
        {
            var two = new TestNode(2);
            TestNode.Start(two);
            two.SetPeer(1, one.Port);
            one.SetPeer(2, two.Port);
            if (round == 0)
                TestNode.Start(one);
            await one.Handler.ExpectAsync("connected 2");
            var sender = new Thread(() =>
            {
                for (var i = 0; i < 3_000; i++)
                {
                    var frame = TestNode.Frame(new string('x', 1 + (i % 50 * 800)));
                    handed.Enqueue(frame);
                    one.Transport.Send(2, frame);
                }
            });
            sender.Start();
            Assert.StartsWith("connected", await two.Handler.NextAsync(), StringComparison.Ordinal);
            await two.DisposeAsync();
            sender.Join();
            await one.Handler.ExpectAsync("disconnected 2");
        }

        await Wait.UntilAsync(() => handed.All(frame => frame.Length == 0));
    }

    [Fact]
    public async Task The_constructor_reports_a_port_that_is_in_use()
    {
        await using var one = new TestNode(1);
        var options = TestNode.Options with { Listen = one.Transport.LocalEndPoint };
        Assert.Throws<System.Net.Sockets.SocketException>(() => new TestNode(2, options: options));
    }

    /// <summary>Returns the frames that node 1 receives from node 2, which sends while node 1 does not read.</summary>
    private static async Task<List<string>> ReceiveAsync(int count, Action<TestNode> send)
    {
        await using var one = new TestNode(1);
        await using var two = new TestNode(2);
        TestNode.Start(one, two);
        await one.Handler.ExpectAsync("connected 2");
        await two.Handler.ExpectAsync("connected 1");
        using var mayGoOn = new ManualResetEventSlim();
        var all = new TaskCompletionSource();
        var received = new ConcurrentQueue<string>();
        one.Handler.Frames = (_, frame) =>
        {
            mayGoOn.Wait();
            received.Enqueue(System.Text.Encoding.UTF8.GetString(frame.Span));
            if (received.Count == count)
                all.SetResult();
        };
        Assert.True(two.Send(1, "nothing is read any more"));
        send(two);
        mayGoOn.Set();
        await all.Task.WaitAsync(TimeSpan.FromSeconds(20));
        return [.. received];
    }
}
