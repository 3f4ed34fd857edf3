using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Callbacks;

public sealed class QueuedLoggerTests : IDisposable
{
    private readonly BlockingLog _log = new();

    public void Dispose() => _log.Dispose();

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public async Task A_shard_serves_while_its_logger_blocks_and_a_failure_is_logged_before_it_is_reported()
    {
        await using var cluster = new TestCluster(1);
        await using var node = await RaftKvNode.StartAsync(cluster.OptionsOf(0), _log);
        await node.FirstReady;
        _log.Open.Reset();
        foreach (var shard in node.Runtime.Shards)
            shard.Inbox.Post(() => Write(shard.Context.Logger, "from a shard"));
        await node.DefaultTenant.PutAsync("k", "v");
        node.Runtime.Fail("planted by the test");
        Assert.DoesNotContain("from a shard", _log.Lines);
        _log.Open.Set();
        await node.Failure;
        Assert.Contains("from a shard", _log.Lines);
        Assert.Contains(_log.Lines, line => line.Contains("planted by the test", StringComparison.Ordinal));
    }

    [Fact]
    public void Messages_keep_their_order_and_scope_and_dropped_ones_are_counted()
    {
        using var queued = new QueuedLoggerFactory(_log);
        var logger = queued.CreateLogger("test");
        _log.Open.Reset();
        _log.Scope.Value = "scope ";
        for (var i = 0; i < QueuedLoggerFactory.Capacity + 7; i++)
            Write(logger, $"{i}");
        _log.Open.Set();
        queued.Flush();
        var warning = Assert.Single(_log.Lines, line => line.StartsWith("7 log messages have been dropped", StringComparison.Ordinal));
        Assert.Equal(Enumerable.Range(0, QueuedLoggerFactory.Capacity).Select(i => $"scope {i}"), _log.Lines.Where(line => line != warning));
    }

    [Fact]
    public void A_flood_of_lesser_messages_leaves_room_for_an_error()
    {
        using var queued = new QueuedLoggerFactory(_log);
        var logger = queued.CreateLogger("test");
        _log.Open.Reset();
        for (var i = 0; i < 2 * QueuedLoggerFactory.Capacity; i++)
            Write(logger, "a client is gone", LogLevel.Debug);
        Write(logger, "the disk has failed", LogLevel.Error);
        _log.Open.Set();
        queued.Flush();
        Assert.Equal("the disk has failed", _log.Lines.Last());
    }

    private static void Write(ILogger logger, string text, LogLevel level = LogLevel.Warning) =>
        logger.Log(level, default, text, null, static (state, _) => state);

    private sealed class BlockingLog : ILoggerFactory, ILogger
    {
        public ManualResetEventSlim Open { get; } = new(initialState: true);

        public AsyncLocal<string> Scope { get; } = new();

        public ConcurrentQueue<string> Lines { get; } = [];

        public ILogger CreateLogger(string categoryName) => this;

        public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
        {
            if (!Open.Wait(TimeSpan.FromSeconds(30)))
                Open.Set();
            Lines.Enqueue(Scope.Value + formatter(state, exception));
        }

        public void Dispose() => Open.Dispose();
    }
}
