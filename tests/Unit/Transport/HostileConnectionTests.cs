using System.Net.Sockets;
using RaftKv.Consensus.Transport;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Transport.RawPeer;

namespace RaftKv.Tests.Unit.Transport;

/// <summary>Connections of clients that are not nodes, and of broken nodes.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class HostileConnectionTests
{
    [Fact]
    public async Task Random_bytes_close_the_connection_with_one_log_line()
    {
        await using var node = new TestNode(2);
        TestNode.Start(node);
        node.SetPeer(1, 1);
        var hellos = 0;
        for (var seed = 1; seed <= 50; seed++)
        {
            var random = new Random(seed);
            using var socket = await ConnectAsync(node);
            var bytes = new byte[random.Next(1, 3000)];
            random.NextBytes(bytes);
            if (random.Next(2) == 0)
            {
                bytes = [.. FrameHeader.Frame(FrameType.Hello, bytes.AsSpan(0, Math.Min(bytes.Length, 1000)))];
                hellos++;
            }

            await SendAsync(socket, bytes);
            socket.Shutdown(SocketShutdown.Send);
            await ReadToEndAsync(socket);
        }

        await Wait.UntilAsync(() => node.Transport.PendingHandshakes == 0);
        // A connection without a node's first frame may be a health check, every few seconds.
        Assert.Equal(hellos, node.Logger.Lines.Count(line => line.StartsWith("Warning", StringComparison.Ordinal)));
        Assert.Equal(50 - hellos, node.Logger.Lines.Count(line => line.StartsWith("Debug: closed a connection", StringComparison.Ordinal)));
        node.Handler.ExpectNothingMore();
    }

    [Fact]
    public async Task A_large_frame_before_the_handshake_is_refused_by_its_header()
    {
        await using var node = new TestNode(2);
        TestNode.Start(node);
        using var socket = await ConnectAsync(node);
        await SendAsync(socket, [0xff, 0xff, 0xff, 0x7f, 0, 0, 0, 0, 1, 0, 0, 0, 0]);
        await ReadToEndAsync(socket);
        Assert.Contains(node.Logger.Lines, line =>
            line.Contains("announced a length of 2147483647 bytes; 1 to 3073 are allowed", StringComparison.Ordinal));
    }

    [Fact]
    public async Task Another_protocol_version_is_refused_with_a_reason()
    {
        await using var node = new TestNode(2);
        TestNode.Start(node);
        node.SetPeer(1, 1);
        using var socket = await ConnectAsync(node);
        await SendAsync(socket, FrameHeader.Frame(FrameType.Hello, Hello(node, minVersion: 2, maxVersion: 3)));
        var answer = await ReadToEndAsync(socket);
        Assert.Equal((byte)FrameType.Refused, answer[8]);
        Assert.Equal("this node speaks protocol version 1, the other side versions 2 to 3",
            RefusalException.Read(answer.AsSpan(FrameHeader.Size)).Message);
    }

    [Fact]
    public async Task Too_many_connections_without_a_handshake_close_the_oldest_one()
    {
        await using var node = new TestNode(2, options: TestNode.Options with { MaxPendingHandshakes = 4 });
        TestNode.Start(node);
        var sockets = new List<Socket>();
        for (var i = 0; i < 10; i++)
            sockets.Add(await ConnectAsync(node));
        for (var i = 0; i < 6; i++)
            await ReadToEndAsync(sockets[i]);
        await Wait.UntilAsync(() => node.Transport.PendingHandshakes == 4);
        await using var one = new TestNode(1);
        TestNode.Start(one);
        node.SetPeer(1, one.Port);
        one.SetPeer(2, node.Port);
        await node.Handler.ExpectAsync("connected 1");
        sockets.ForEach(socket => socket.Dispose());
    }

    [Fact]
    public async Task A_connection_without_a_handshake_is_closed_in_time()
    {
        await using var node = new TestNode(2, options: TestNode.Options with { HandshakeTimeout = TimeSpan.FromMilliseconds(50) });
        TestNode.Start(node);
        using var socket = await ConnectAsync(node);
        await ReadToEndAsync(socket);
        Assert.Contains(node.Logger.Lines, line => line.Contains("no handshake in time", StringComparison.Ordinal));
    }

    /// <summary>Whatever a peer's bytes make the node throw, it costs this connection and not the node.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task An_unexpected_error_in_a_handshake_ends_the_connection(ulong defective)
    {
        await using var one = new TestNode(1, registry: defective == 1 ? new DefectiveRegistry() : null);
        await using var two = new TestNode(2, registry: defective == 2 ? new DefectiveRegistry() : null);
        TestNode.Start(one, two);
        await one.Handler.ExpectAsync("connected 2");
        await two.Handler.ExpectAsync("connected 1");
        await (defective == 1 ? one : two).Logger.ExpectAsync("Warning: refused 127.0.0.1", "InvalidOperationException: a defect");
    }

    [Fact]
    public async Task An_unexpected_error_in_a_frame_ends_the_connection()
    {
        await using var one = new TestNode(1);
        await using var two = new TestNode(2);
        two.Handler.Frames = static (_, _) => throw new InvalidOperationException("a defect");
        TestNode.Start(one, two);
        await two.Handler.ExpectAsync("connected 1");
        Assert.True(one.Send(2, "frame"));
        await two.Handler.ExpectAsync("disconnected 1", "connected 1");
        await two.Logger.ExpectAsync("Warning: lost the connection to n1", "InvalidOperationException: a defect");
    }

    [Fact]
    public async Task A_damaged_frame_after_the_handshake_ends_the_connection()
    {
        await using var node = new TestNode(2);
        TestNode.Start(node);
        node.SetPeer(1, 1);
        using var socket = await ConnectAsync(node);
        await ShakeHandsAsync(socket, node);
        await node.Handler.ExpectAsync("connected 1");
        await SendAsync(socket, FrameHeader.Frame(FrameType.Data, "good"u8));
        var bad = FrameHeader.Frame(FrameType.Data, "evil"u8);
        bad[10] ^= 0x20;
        await SendAsync(socket, bad);
        await node.Handler.ExpectAsync("frame 1: good", "disconnected 1");
        // The handler is called before the line is logged.
        await node.Logger.ExpectAsync("Warning: lost the connection to ", "checksum");
    }

    [Fact]
    public async Task A_handshake_frame_after_the_handshake_ends_the_connection()
    {
        await using var node = new TestNode(2);
        TestNode.Start(node);
        node.SetPeer(1, 1);
        using var socket = await ConnectAsync(node);
        await ShakeHandsAsync(socket, node);
        await SendAsync(socket, FrameHeader.Frame(FrameType.Hello, Hello(node)));
        await node.Handler.ExpectAsync("connected 1", "disconnected 1");
    }

    [Fact]
    public async Task Frames_of_an_unknown_type_are_ignored_and_logged_once()
    {
        await using var node = new TestNode(2);
        TestNode.Start(node);
        node.SetPeer(1, 1);
        using var socket = await ConnectAsync(node);
        await ShakeHandsAsync(socket, node);
        await SendAsync(socket, FrameHeader.Frame((FrameType)99, "later"u8));
        await SendAsync(socket, FrameHeader.Frame((FrameType)99, default));
        await SendAsync(socket, FrameHeader.Frame(FrameType.Data, "here"u8));
        await node.Handler.ExpectAsync("connected 1", "frame 1: here");
        Assert.Single(node.Logger.Lines, line =>
            line.Contains("node 1 sends frames of the transport of kind 99, which this version of RaftKv does not know", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_new_connection_of_a_peer_replaces_the_half_open_one()
    {
        await using var node = new TestNode(2);
        TestNode.Start(node);
        node.SetPeer(1, 1);
        using var old = await ConnectAsync(node);
        await ShakeHandsAsync(old, node);
        await node.Handler.ExpectAsync("connected 1");
        using var fresh = await ConnectAsync(node);
        await ShakeHandsAsync(fresh, node);
        await node.Handler.ExpectAsync("disconnected 1", "connected 1");
        await ReadToEndAsync(old);
        await SendAsync(fresh, FrameHeader.Frame(FrameType.Data, "here"u8));
        await node.Handler.ExpectAsync("frame 1: here");
    }

    [Fact]
    public async Task A_silent_peer_is_disconnected_and_one_that_sends_keep_alives_is_not()
    {
        // With fewer keep-alives than the detector needs, only the fixed limit applies.
        const int Interval = 20, Limit = 4 * Interval;
        var (now, tick, isWatching) = (0L, 0L, false);
        var options = TestNode.Options with
        {
            KeepAliveInterval = TimeSpan.FromMilliseconds(Interval),
            PeerTimeout = TimeSpan.FromMilliseconds(Limit),
            Clock = () =>
            {
                var time = Interlocked.Add(ref now, Volatile.Read(ref tick));
                Volatile.Write(ref isWatching, true);
                return time;
            },
        };
        await using var node = new TestNode(2, options: options);
        TestNode.Start(node);
        await Wait.UntilAsync(() => Volatile.Read(ref isWatching));
        node.SetPeer(1, 1);
        using var socket = await ConnectAsync(node);
        await ShakeHandsAsync(socket, node);
        await node.Handler.ExpectAsync("connected 1");
        await ReceiveAsync(socket, FrameType.LivenessConnection);
        // The node sends its keep-alive of an interval when it checks the silence of the peer.
        while (Interlocked.Add(ref now, Interval) <= 3 * Limit)
        {
            await ReceiveAsync(socket, FrameType.KeepAlive);
            await SendAsync(socket, FrameHeader.Frame(FrameType.KeepAlive, default));
        }

        node.Handler.ExpectNothingMore();
        // From now on, each check finds that an interval has passed.
        Volatile.Write(ref tick, Interval);
        await node.Handler.ExpectAsync("disconnected 1");
        await node.Logger.ExpectAsync("nothing was received for");
    }

    /// <summary>Throws at the first check.</summary>
    private sealed class DefectiveRegistry : IPeerRegistry
    {
        private readonly TestNode.MemoryRegistry _inner = new();
        private bool _hasThrown;

        public PeerCheck Check(ulong peer, string name, ulong incarnation, bool remember = true)
        {
            if (_hasThrown)
                return _inner.Check(peer, name, incarnation, remember);
            _hasThrown = true;
            throw new InvalidOperationException("a defect");
        }

        public ulong IncarnationOf(ulong peer) => _inner.IncarnationOf(peer);
    }
}
