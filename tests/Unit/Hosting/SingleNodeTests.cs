using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A node whose options have neither a name nor members, and nodes that join it.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class SingleNodeTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-single-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public async Task A_restart_keeps_the_data_and_the_address_unless_the_port_is_taken()
    {
        string first;
        await using (var node = await RaftKvNode.StartAsync(Options("n1")))
        {
            Assert.Equal("n1", node.Name);
            await node.DefaultTenant.PutAsync("k", "v");
            first = AddressOf(node);
        }

        await using (var node = await RaftKvNode.StartAsync(Options("n1")))
            Assert.Equal((first, "v"), (AddressOf(node), (await node.DefaultTenant.GetAsync("k"))?.Text));
        using var taken = new TcpListener(IPEndPoint.Parse(first));
        taken.Start();
        await using (var node = await RaftKvNode.StartAsync(Options("n1")))
        {
            Assert.NotEqual(first, AddressOf(node));
            Assert.Equal("v", (await node.DefaultTenant.GetAsync("k"))?.Text);
        }
    }

    /// <summary>The log of the single node has the address. A cluster of two needs both nodes for each write.</summary>
    [Fact]
    public async Task Another_node_joins_with_the_address_in_the_log_and_finds_the_first_one_after_its_restart()
    {
        var log = new LineLog();
        var first = await RaftKvNode.StartAsync(Options("n1"), log);
        await first.DefaultTenant.PutAsync("k", "v");
        var line = Assert.Single(log.Lines, l => l.Contains("runs alone", StringComparison.Ordinal));
        Assert.EndsWith($"and Join = \"{AddressOf(first)}\"", line, StringComparison.Ordinal);

        var options = Options("n2");
        (options.NodeName, options.Join) = ("n2", AddressOf(first));
        await using var second = await RaftKvNode.StartAsync(options);
        Assert.Equal("v", (await second.DefaultTenant.GetAsync("k"))?.Text);
        await first.StopAsync();

        var later = new LineLog();
        await using var restarted = await RaftKvNode.StartAsync(Options("n1"), later);
        await second.DefaultTenant.PutAsync("k", "w");
        Assert.Equal("w", (await restarted.DefaultTenant.GetAsync("k"))?.Text);
        Assert.DoesNotContain(later.Lines, l => l.Contains("runs alone", StringComparison.Ordinal));
    }

    [Fact]
    public void Only_a_single_node_and_one_that_joins_on_this_machine_need_no_members()
    {
        new RaftKvOptions().Validate();
        new RaftKvOptions { NodeName = "n2", Join = "127.0.0.1:7001" }.Validate();
        new RaftKvOptions { NodeName = "n2", Join = "localhost:7001" }.Validate();
        foreach (var (options, problem) in new (RaftKvOptions, string)[]
        {
            (new() { NodeName = "n2" }, "Members is "),
            (new() { NodeName = "n2", Join = "10.0.0.1:7001" }, "Members is "),
            (new() { Join = "127.0.0.1:7001" }, "NodeName is "),
            (new() { ListenAddress = "127.0.0.1:7001" }, "NodeName is "),
            (new() { Members = [new("n1", "127.0.0.1:7001")] }, "NodeName is "),
        })
            Assert.StartsWith(problem, Assert.Throws<ArgumentException>(options.Validate).Message, StringComparison.Ordinal);
    }

    [Fact]
    [Trait(Timing.Name, Timing.Simulated)]
    public async Task The_log_calls_a_node_ready_only_after_its_initial_restore()
    {
        var (backup, options, log) = (new MemoryBackup(), Options("n1"), new LineLog());
        backup.Put(backup.Add("default", null), "k", "v");
        var objects = new MemoryObjects { BeforeRequest = (_, token) => Wait.SimulatedAsync(TimeSpan.FromSeconds(2), token) };
        objects.Objects["backup.raftkv"] = await backup.WriteAsync();
        (options.RestoreFrom, options.BackupStores) = ("s3://b", [objects.Store]);
        (options.NodeName, options.Members) = ("n1", [new("n1", "n1:7001")]);
        await using var node = await RaftKvNode.StartAsync(options, log);
        await Wait.UntilAsync(() => log.Lines.Any(line => line.Contains("is ready", StringComparison.Ordinal)));
        Assert.DoesNotMatch("is ready.*the cluster is restored", string.Concat(log.Lines));
    }

    private static string AddressOf(RaftKvNode node) => node.Describe().Nodes.Single(n => n.Name == node.Name).Address;

    private RaftKvOptions Options(string directory) => new()
    {
        DataDirectory = Path.Combine(_directory, directory), Shards = 1, StoreMemoryBytes = 128 << 20, LogSegmentBytes = 4 << 20,
        RequestTimeout = TimeSpan.FromSeconds(30),
    };

    private sealed class LineLog : ILoggerFactory, ILogger
    {
        public ConcurrentQueue<string> Lines { get; } = new();

        public ILogger CreateLogger(string categoryName) => this;

        public void AddProvider(ILoggerProvider provider)
        {
        }

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
            Lines.Enqueue(formatter(state, exception));

        public void Dispose()
        {
        }
    }
}
