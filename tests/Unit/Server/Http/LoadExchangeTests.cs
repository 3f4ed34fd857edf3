using System.Diagnostics;
using System.Text;
using RaftKv.Hosting.Metrics;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>The load of all nodes on the console of one.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class LoadExchangeTests : IDisposable
{
    private readonly ManualClock _clock = new();
    private readonly Node _first;
    private readonly Node _second;

    public LoadExchangeTests()
    {
        (_first, _second) = (new Node("n1", [5, 30], _clock), new Node("n2", [4], _clock));
        (_first.Peer, _second.Peer) = (_second, _first);
    }

    public void Dispose()
    {
        _first.Dispose();
        _second.Dispose();
    }

    [Fact]
    public async Task A_console_shows_the_load_of_all_nodes()
    {
        var load = await ReadUntilAsync(l => l.Nodes.Count == 2);
        Assert.Equal(["n1", "n2"], load.Nodes);
        Assert.Equal([5L, 34], load.RequestsPerSecond);
        // Requests of the other node determine the percentiles, too.
        _first.Record(TimeSpan.FromSeconds(1), 90, "orders");
        _second.Record(TimeSpan.FromSeconds(100), 10, "carts");
        _clock.Tick();
        await ReadUntilAsync(l => l.Connections == 4);
        Assert.Equal([new("orders", 90), new("carts", 10)], _first.Exchange.Read().Tenants);
        Assert.Equal([5L, 34, 100], _first.Exchange.Read().RequestsPerSecond);
        Assert.Equal(10, _first.Exchange.Read().RequestsOfNodes!["n2"]);
        _clock.Tick();
        load = await ReadUntilAsync(l => l.P99Ms.Count == 3);
        Assert.Contains(load.P50Ms, p => p is >= 1000 and < 50_000);
        Assert.Contains(load.P99Ms, p => p >= 100_000);
    }

    [Fact]
    public async Task A_console_shows_free_disk_and_memory_of_all_nodes()
    {
        var resources = (await ReadUntilAsync(l => l.Nodes.Count == 2)).Resources!;
        Assert.Equal((new Capacity(5, 100), new Capacity(4, 100)), (resources["n1"].Disk!, resources["n2"].Disk!));
        Assert.InRange(resources["n2"].Memory.FreeBytes, 1, resources["n2"].Memory.TotalBytes);
    }

    [Fact]
    public async Task A_node_that_has_stopped_moves_into_the_past()
    {
        await ReadUntilAsync(l => l.Nodes.Count == 2);
        _second.Peer = null;
        for (var second = 2; second <= 3; second++)
        {
            _clock.Tick();
            await ReadUntilAsync(l => l.P99Ms.Count == second);
        }

        var load = _first.Exchange.Read();
        Assert.Equal(["n1"], load.Nodes);
        Assert.Equal([5L, 30, 4, 0], load.RequestsPerSecond);
    }

    [Fact]
    public async Task A_node_that_was_restarted_keeps_its_past()
    {
        await ReadUntilAsync(l => l.Nodes.Count == 2);
        _first.Peer = null;
        _clock.Tick();
        using var restarted = new Node("n1", [7], _clock) { Peer = _second };
        restarted.Exchange.Read();
        var load = await ReadUntilAsync(l => l.RequestsPerSecond.Count == 3 && l.Connections == 3, _second);
        Assert.Equal([5L, 30 + 4, 7], load.RequestsPerSecond);
    }

    [Fact]
    public async Task Without_a_console_nothing_is_measured()
    {
        for (var visit = 0; visit < 2; visit++)
        {
            await ReadUntilAsync(l => l.Nodes.Count == 2 && _first.Metrics.Requests.MeasuresRequests && _second.Metrics.Requests.MeasuresRequests);
            while (_clock.HasTimers || _first.Metrics.Requests.MeasuresRequests || _second.Metrics.Requests.MeasuresRequests)
            {
                _clock.Tick();
                await Wait.PauseAsync();
            }
        }
    }

    [Fact]
    public async Task Other_broadcasts_are_left_to_their_receivers()
    {
        // The console comes first. Otherwise the messages below could begin an exchange that tells of it only after the next tick.
        _first.Exchange.Read();
        Assert.False(_first.Exchange.TryReceive("\u0006orders"u8));
        Assert.False(_first.Exchange.TryReceive([]));
        // A later version may send something else.
        Assert.True(_first.Exchange.TryReceive(Encoding.UTF8.GetBytes("\0\u0001{\"other\":1}")));
        Assert.True(_first.Exchange.TryReceive(Encoding.UTF8.GetBytes("\0\u0001text")));
        await ReadUntilAsync(l => l.Nodes.Count == 2);
    }

    /// <summary>Returns the load that a node knows, by default the first one, as soon as it is as expected.</summary>
    private async Task<ClusterLoad> ReadUntilAsync(Func<ClusterLoad, bool> isExpected, Node? node = null)
    {
        var began = Stopwatch.GetTimestamp();
        while (true)
        {
            Assert.True(Stopwatch.GetElapsedTime(began) < TimeSpan.FromMinutes(1), "the load did not become as expected");
            var load = (node ?? _first).Exchange.Read();
            if (isExpected(load))
                return load;
            await Wait.PauseAsync();
        }
    }

    /// <summary>The load exchange of a node whose broadcasts reach one other node.</summary>
    private sealed class Node : IDisposable
    {
        public Node(string name, long[] requestsPerSecond, ManualClock clock)
        {
            Metrics = new NodeMetrics(name);
            // The number of connections tells how often the load was measured.
            var measured = 0;
            Exchange = new LoadExchange(name, Metrics.Requests, clock)
            {
                Broadcast = message => Peer?.Exchange.TryReceive(message.Span),
                MeasureDisk = () => new(requestsPerSecond[0], 100),
                CountConnections = () => ++measured,
                ReadEarlierRequests = () => requestsPerSecond,
            };
        }

        public NodeMetrics Metrics { get; }

        public LoadExchange Exchange { get; }

        public Node? Peer { get; set; }

        /// <summary>Records requests that have lasted for a time, in turn as the HTTP port and the Redis port do.</summary>
        public void Record(TimeSpan duration, int count, string? tenant = null)
        {
            for (var i = 0; i < count; i++)
            {
                var startedAt = Stopwatch.GetTimestamp() - (long)(duration.TotalSeconds * Stopwatch.Frequency);
                if (i % 2 == 0)
                    Metrics.Requests.RecordRequest(tenant, "get", startedAt, null);
                else
                    Metrics.Requests.PostRequest(tenant, "get", startedAt, null, isRefused: false, span: null);
            }
        }

        public void Dispose() => Metrics.Dispose();
    }
}
