using System.Net.Sockets;
using System.Net;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Liveness;
using RaftKv.Engine.Sockets;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Transport;

/// <summary>Liveness checks of a connection. Tests set the time.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ConnectionLivenessTests : IDisposable
{
    private static readonly byte[] KeepAlive = EncodeKeepAlive();
    private readonly Socket _other;
    private readonly KeepAliveSchedule _schedule;
    private readonly TransportOptions _options;
    private Connection _connection;
    private long _now;

    public ConnectionLivenessTests()
    {
        using var listener = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        listener.Listen();
        _other = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        _other.Connect(listener.LocalEndPoint!);
        _options = TestNode.Options with { PeerTimeout = TimeSpan.FromMilliseconds(250), Clock = () => _now };
        _connection = new Connection(listener.Accept(), _options);
        _schedule = new KeepAliveSchedule(_options, _now);
    }

    public void Dispose()
    {
        _connection.Dispose();
        _other.Dispose();
    }

    [Fact]
    public void Silence_longer_than_the_timeout_closes_the_connection()
    {
        for (var passed = 10; passed < 250; passed += 10)
        {
            Pass(10);
            Assert.Null(_connection.ClosedBecause);
        }

        Pass(10);
        Assert.Equal(
            "nothing was received for 250 ms since the connection was made; if messages take that long between these nodes, raise "
                + "electionTimeoutMs (ElectionTimeout) on all nodes",
            _connection.ClosedBecause);
    }

    [Fact]
    public async Task Any_received_byte_ends_the_silence()
    {
        for (var round = 0; round < 10; round++)
        {
            Pass(50);
            _other.Send(KeepAlive);
            Assert.Equal(FrameType.KeepAlive, (await _connection.ReceiveAsync()).Type);
            Pass(50);
            Assert.Null(_connection.ClosedBecause);
        }
    }

    [Fact]
    public void Unread_bytes_are_not_silence()
    {
        _other.Send(KeepAlive);
        for (var i = 0; i < 100; i++)
            Pass(50);
        Assert.Null(_connection.ClosedBecause);
    }

    /// <summary>
    /// The thread may have received bytes that it has not counted yet, because it waits for a processor. The peer is
    /// then alive.
    /// </summary>
    [SkippableTheory]
    [InlineData(false)]
    [InlineData(true)]
    public void Only_the_receiving_thread_closes_a_silent_connection(bool hasBytes)
    {
        Skip.IfNot(Reactor.HasSockets, "the system has no epoll");
        using var reactor = new Reactor();
        using var listener = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        listener.Listen();
        using var other = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        other.Connect(listener.LocalEndPoint!);
        _connection.Dispose();
        _connection = new Connection(listener.Accept(), _options with { Reactor = () => reactor });
        _connection.ContinueOnReactor();
        var received = _connection.ReceiveAsync();
        for (var passed = 0; passed < 300; passed += 10)
            Pass(10);
        Assert.Null(_connection.ClosedBecause);

        if (hasBytes)
        {
            other.Send(KeepAlive);
            for (var until = Environment.TickCount64 + 10_000; !received.IsCompleted && Environment.TickCount64 < until;)
            {
                reactor.Wait(10_000_000, () => true);
                reactor.Dispatch();
            }
        }

        reactor.RunPosted();
        if (hasBytes)
            Assert.Null(_connection.ClosedBecause);
        else
            Assert.StartsWith("nothing was received for 250 ms", _connection.ClosedBecause, StringComparison.Ordinal);
    }

    private void Pass(int milliseconds)
    {
        _now += milliseconds;
        _schedule.BeginCheck(_now);
        _schedule.EndCheck(_connection.CheckLiveness(_schedule));
    }

    private static byte[] EncodeKeepAlive()
    {
        var frame = new byte[FrameHeader.Size];
        FrameHeader.Write(frame, FrameType.KeepAlive, default);
        return frame;
    }
}
