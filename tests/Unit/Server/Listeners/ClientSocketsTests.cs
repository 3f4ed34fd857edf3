using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;
using RaftKv.Hosting.Node;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Listeners;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Http;
using RaftKv.Tests.Unit.Server.Resp;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Listeners;

/// <summary>Sockets in a container of 256 MiB, whose figures the test writes.</summary>
public sealed class ClientSocketsTests : IDisposable
{
    private const int MiB = 1 << 20, Limit = 256 * MiB;

    private readonly string _root = Directory.CreateTempSubdirectory("raftkv-container-").FullName;
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly ConcurrentDictionary<Socket, TcpState> _states = [];
    private readonly List<Socket> _all = [];
    private readonly List<string> _disconnected = [];
    private readonly ManualClock _clock = new();
    private readonly ClientSockets _sockets;

    public ClientSocketsTests()
    {
        Write("proc/self/cgroup", "0::/");
        Write("sys/fs/cgroup/memory.max", $"{Limit}");
        _sockets = new(new(_root), Limit) { Clock = _clock, Inspect = socket => socket.SafeHandle.IsClosed ? null : _states[socket] };
        _listener.Start();
    }

    public void Dispose()
    {
        _all.ForEach(socket => socket.Dispose());
        _listener.Dispose();
        Directory.Delete(_root, recursive: true);
    }

    [SkippableTheory]
    [InlineData(24, "")]
    [InlineData(23, "stalled")]
    [InlineData(20, "stalled slow")]
    [InlineData(12, "stalled slow")]
    [InlineData(11, "stalled slow busy")]
    public void A_full_container_costs_the_clients_that_hold_the_most_for_longest_until_a_few_buffers_are_left(int free, string expected)
    {
        Connect("busy", 4 * MiB, idle: 249);
        Connect("stalled", 3 * MiB, idle: 5000);
        Connect("idle", 0, idle: 60_000);
        Connect("last", 3 * MiB, idle: 250);
        Connect("slow", 4 * MiB, idle: 2000);
        Connect("closed", 9 * MiB, idle: 9000).Node.Dispose();
        SetFree(free);
        Assert.Equal(_sockets.MakeRoom(), _disconnected.Count);
        Assert.Equal(expected, string.Join(' ', _disconnected));
    }

    [SkippableFact]
    public void Clients_do_not_pay_for_the_memory_or_the_sockets_of_the_application()
    {
        Connect("stalled", 6 * MiB, idle: 5000);
        SetFree(0);
        Assert.Equal(0, _sockets.MakeRoom());
    }

    [SkippableFact]
    public void Busy_ports_pause_only_for_ten_seconds_after_a_disconnection()
    {
        Connect("stalled", 6 * MiB, idle: 5000);
        SetFree(0);
        _clock.Tick();
        _sockets.MakeRoom();
        Assert.True(_sockets.PauseAsync(open: 33).IsCompleted);

        Connect("stalled", 6 * MiB, idle: 5000);
        _sockets.MakeRoom();
        for (var second = 0; second < 9; second++)
            _clock.Tick();
        var pause = _sockets.PauseAsync(open: 33);
        Assert.False(pause.IsCompleted);
        Assert.True(_sockets.PauseAsync(open: 32).IsCompleted);
        _clock.Tick();
        Assert.True(pause.IsCompleted && _sockets.PauseAsync(open: 33).IsCompleted);
    }

    [SkippableFact]
    public async Task The_kernel_shows_a_stalled_reader_and_a_reset_drops_its_reply()
    {
        var (node, client) = Connect("stalled", 7 * MiB, idle: 5000);
        Assert.Equal(0, TcpState.Of(node)?.Bytes);
        node.Blocking = false;
        await Wait.UntilAsync(() => node.Send(new byte[MiB], SocketFlags.None, out _) == 0
            && TcpState.Of(node) is { Bytes: > 16 << 10 and < MiB, IdleMilliseconds: >= 50 and < 600_000 });

        SetFree(0);
        _sockets.MakeRoom();

        Assert.Null(TcpState.Of(node));
        using var reply = new NetworkStream(client);
        Assert.Throws<IOException>(() => reply.CopyTo(Stream.Null));
    }

    [SkippableFact]
    public async Task A_Redis_connection_that_waits_for_memory_ends_at_its_reset()
    {
        Skip.IfNot(OperatingSystem.IsLinux(), "only Linux has such containers");
        using var node = new RespFixture { InputLimit = MiB };
        var input = node.Server.Context.Memory.Input;
        using var held = input.Begin("default");
        Assert.True(held.TryGrow(2 * MiB));
        var sockets = new ClientSockets(new(_root), Limit) { Inspect = static _ => new TcpState(7 * MiB, 5000, 0, 0) };
        var port = new CappedEndpoint(new IPEndPoint(IPAddress.Loopback, 0), node.Server.Admission, []) { Container = sockets };
        var transport = new SocketTransportFactory(Options.Create(new SocketTransportOptions()), NullLoggerFactory.Instance);
        await using var listener = await new CappedTransport(transport, [port]).BindAsync(port.EndPoint);
        using var client = new TcpClient();
        await client.ConnectAsync((IPEndPoint)listener.EndPoint);
        await using var connection = await listener.AcceptAsync();
        var serving = new RespConnectionHandler(node.Server).OnConnectedAsync(connection!);
        await client.GetStream().WriteAsync((byte[])[.. "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$900000\r\n"u8, .. new byte[40_000]]);
        await Wait.UntilAsync(() => input.IsContended);

        SetFree(0);
        Assert.Equal(1, sockets.MakeRoom());

        await serving.WithPatience();
        Assert.False(input.IsContended);
    }

    [SkippableFact]
    public void The_keeper_logs_each_disconnected_client_but_only_every_ten_seconds()
    {
        var log = new LineLogger();
        var keeper = new ContainerKeeper(_sockets, isEmbedded: true, log);
        for (var i = 0; i < 4; i++)
            Connect("stalled", 6 * MiB, idle: 5000);
        SetFree(23);
        for (var i = 0; i < 250; i++)
            keeper.Check();
        Assert.Equal(["1", "2"], log.Lines.Select(line => line.Split(' ')[2]));
    }

    [SkippableFact]
    public async Task The_keeper_watches_until_its_node_stops()
    {
        var socket = Connect("stalled", 7 * MiB, idle: 5000).Node;
        SetFree(23);
        using var stop = new CancellationTokenSource();
        var keeper = new ContainerKeeper(_sockets, isEmbedded: false, new LineLogger());
        await keeper.ReconcileAsync(default, stop.Token);
        await Wait.UntilAsync(() => socket.SafeHandle.IsClosed);
        socket = Connect("later", 7 * MiB, idle: 5000).Node;
        await Wait.UntilAsync(() => socket.SafeHandle.IsClosed);
        Assert.False(keeper.IsDue(default));
        await stop.CancelAsync();
        await Wait.UntilAsync(() => keeper.IsDue(default));
    }

    [SkippableFact]
    public async Task The_keeper_outlasts_a_full_heap_and_reports_a_defect_in_its_next_run()
    {
        var failures = new Queue<Exception>([new InsufficientMemoryException(), new AggregateException(new InsufficientMemoryException()),
            new InvalidOperationException()]);
        var sockets = new ClientSockets(new(_root), Limit) { Inspect = _ => throw failures.Dequeue() };
        sockets.Add(Connect("stalled", 7 * MiB, idle: 5000).Node, 1, static () => { });
        SetFree(23);
        var keeper = new ContainerKeeper(sockets, isEmbedded: false, new LineLogger());
        await keeper.ReconcileAsync(default, CancellationToken.None);
        await Wait.UntilAsync(() => keeper.IsDue(default));
        await Assert.ThrowsAsync<InvalidOperationException>(() => keeper.ReconcileAsync(default, new CancellationToken(canceled: true)));
    }

    [SkippableFact]
    public void Garbage_is_collected_once_a_second_while_the_container_is_tight_and_the_heap_grows()
    {
        Skip.IfNot(OperatingSystem.IsLinux(), "only Linux has such containers");
        var keeper = new ContainerKeeper(_sockets, isEmbedded: true, new LineLogger());
        SetFree(64);
        Assert.False(keeper.ShouldCollect(100));
        SetFree(63);
        Assert.True(keeper.ShouldCollect(100));
        Assert.False(keeper.ShouldCollect(200));
        for (var i = 0; i < 10; i++)
            keeper.Check();
        Assert.False(keeper.ShouldCollect(110));
        Assert.True(keeper.ShouldCollect(200));
    }

    [SkippableFact]
    public void The_heap_is_compacted_every_ten_seconds_while_the_container_is_almost_full_and_the_heap_grows()
    {
        Skip.IfNot(OperatingSystem.IsLinux(), "only Linux has such containers");
        var keeper = new ContainerKeeper(_sockets, isEmbedded: true, new LineLogger());
        Assert.False(Compacts(free: 12, heap: 140, checks: 0));
        Assert.False(Compacts(free: 11, heap: 140, checks: 9));
        Assert.True(Compacts(free: 11, heap: 140, checks: 1));
        Assert.False(Compacts(free: 11, heap: 140, checks: 99));
        Assert.False(Compacts(free: 11, heap: 111, checks: 1));
        Assert.True(Compacts(free: 11, heap: 112, checks: 0));
        Assert.False(Compacts(free: 24, heap: 60, checks: 100));
        Assert.True(Compacts(free: 11, heap: 105, checks: 10));

        bool Compacts(int free, long heap, int checks)
        {
            SetFree(free);
            for (var i = 0; i < checks; i++)
                keeper.Check();
            var isCompacted = false;
            keeper.CompactIfScarce(() => (isCompacted ? 100 : heap) * MiB, () => isCompacted = true);
            return isCompacted;
        }
    }

    private (Socket Node, Socket Client) Connect(string name, long bytes, long idle)
    {
        Skip.IfNot(OperatingSystem.IsLinux(), "only Linux has such containers");
        var client = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        _all.Add(client);
        client.Connect(_listener.LocalEndpoint);
        var node = _listener.AcceptSocket();
        _all.Add(node);
        _states[node] = new(bytes, idle, 0, 0);
        _sockets.Add(node, open: 1, () =>
        {
            _disconnected.Add(name);
            node.Dispose();
        });
        return (node, client);
    }

    private void SetFree(int mebibytes) => Write("sys/fs/cgroup/memory.stat", $"anon {Limit - ((mebibytes + 20) * MiB)}\nsock {20 * MiB}\n");

    private void Write(string path, string text)
    {
        var file = new FileInfo(Path.Join(_root, path));
        file.Directory!.Create();
        File.WriteAllText(file.FullName, text);
    }
}
