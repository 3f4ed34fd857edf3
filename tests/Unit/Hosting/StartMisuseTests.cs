using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Mistakes of an application that starts a node: each has a clear error or does no harm.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class StartMisuseTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-start-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Theory]
    [InlineData(1)]
    [InlineData(9_999)]
    public void Heartbeat_intervals_below_1_ms_are_refused(long ticks)
    {
        var options = Options();
        options.HeartbeatInterval = TimeSpan.FromTicks(ticks);
        Assert.Contains("1 ms to a third of ElectionTimeout", Assert.Throws<ArgumentException>(options.Validate).Message, StringComparison.Ordinal);
        options.HeartbeatInterval = TimeSpan.FromMilliseconds(1);
        options.Validate();
    }

    [Theory]
    [InlineData(0)]
    [InlineData(0xd800)]
    [InlineData(0xdc00)]
    public void A_data_directory_with_characters_that_no_path_can_contain_is_refused(int character)
    {
        var options = Options();
        options.DataDirectory = $"/tmp/a{(char)character}b";
        Assert.StartsWith("DataDirectory is ", Assert.Throws<ArgumentException>(options.Validate).Message, StringComparison.Ordinal);
        options.DataDirectory = "/tmp/\U0001F600";
        options.Validate();
    }

    /// <summary>The open files would still accept writes, and the next start could not find them.</summary>
    [Fact]
    public async Task A_node_stops_when_its_data_directory_is_removed()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        Directory.Move(cluster.DirectoryOf(0), cluster.DirectoryOf(0) + "-elsewhere");
        Assert.Contains(
            $"data directory {cluster.DirectoryOf(0)} was removed or moved",
            await node.Failure.WaitAsync(TimeSpan.FromSeconds(20)),
            StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_file_system_error_at_the_start_names_the_data_directory()
    {
        var file = Path.Combine(_directory, "file");
        await File.WriteAllTextAsync(file, "x");
        foreach (var path in new[] { Path.Combine(file, "below"), Path.Combine(_directory, new string('a', 256)) })
        {
            var options = Options();
            options.DataDirectory = path;
            var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => RaftKvNode.StartAsync(options));
            Assert.StartsWith($"data directory {path} cannot be used: ", refusal.Message, StringComparison.Ordinal);
        }
    }

    /// <summary>A key file whose variable is not set would leave the data unencrypted for good. A node that has data goes on with it.</summary>
    [Theory]
    [InlineData("KeyFile")]
    [InlineData("ClusterSecretFile")]
    [InlineData("DataDirectory")]
    public async Task A_file_without_a_name_creates_no_data_directory_and_opens_an_existing_one(string setting)
    {
        var options = Options();
        ConfiguredOptions.Apply(
            new ConfigurationBuilder().AddInMemoryCollection([new($"RaftKv:{setting}", "")]).Build().GetSection("RaftKv"), options);
        var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => RaftKvNode.StartAsync(options));
        Assert.StartsWith($"RaftKv:{setting} has no value, and there is no data in {options.DataDirectory} yet: ", refusal.Message,
            StringComparison.Ordinal);
        Assert.False(Directory.Exists(options.DataDirectory));
        await (await RaftKvNode.StartAsync(Options())).DisposeAsync();
        await (await RaftKvNode.StartAsync(options)).DisposeAsync();
    }

    [Fact]
    public async Task A_failed_start_releases_the_port()
    {
        var (options, identities) = (Options(), 0);
        var files = new InterposedFileSystem(new PhysicalFileSystem())
        {
            // The node writes its identity a second time once the port is bound.
            BeforeSync = path =>
            {
                if (Path.GetFileName(path).StartsWith(IdentityFile.Name, StringComparison.Ordinal) && ++identities == 2)
                    throw new IOException("Input/output error (injected).");
            },
        };
        await using var failed = new RaftKvNode(options, files: files);
        Assert.Contains(
            "(injected)",
            (await Assert.ThrowsAsync<RaftKvStartException>(() => failed.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default))).Message,
            StringComparison.Ordinal);
        await using var node = await RaftKvNode.StartAsync(options);
        await node.DefaultTenant.PutAsync("k", "v");
    }

    /// <summary>Creating many stores takes many seconds, and a cancelled start must not wait for them.</summary>
    [Fact]
    public async Task A_cancelled_start_creates_no_further_store_and_leaves_a_usable_directory()
    {
        var options = Options();
        options.Shards = 3;
        using var cancelled = new CancellationTokenSource();
        var files = new InterposedFileSystem(new PhysicalFileSystem())
        {
            BeforeSyncDirectory = path =>
            {
                if (Path.GetFileName(path) == "store-0")
                    cancelled.Cancel();
            },
        };
        await using (var stopped = new RaftKvNode(options, files: files))
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() => stopped.Lifecycle.OpenAsync(NullLoggerFactory.Instance, cancelled.Token));
        Assert.Equal(["store-0"], Directory.GetDirectories(options.DataDirectory, "store-*").Select(Path.GetFileName));
        await using var node = await RaftKvNode.StartAsync(options);
        await node.DefaultTenant.PutAsync("k", "v");
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Loggers_that_throw_lose_only_their_messages(bool atOnce)
    {
        for (var round = 1; round <= 2; round++)
        {
            var loggers = new ThrowingLoggers(atOnce);
            var node = await RaftKvNode.StartAsync(Options(), loggers);
            Assert.Equal(round, await node.DefaultTenant.IncrementAsync("n"));
            await node.FirstReady;
            await node.StopAsync();
            Assert.True(loggers.Thrown > 0);
            Assert.False(node.Failure.IsCompleted);
        }
    }

    /// <summary>Each check looks for the identity file. An exception that leaves a timer would end the test's process.</summary>
    [Fact]
    public async Task A_defect_in_a_periodic_check_costs_only_this_check()
    {
        var files = new InterposedFileSystem(new PhysicalFileSystem());
        await using var node = new RaftKvNode(Options(), files: files);
        await node.Lifecycle.OpenAsync(NullLoggerFactory.Instance, CancellationToken.None);
        var nextCheck = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var checks = 0;
        files.BeforeFileExists = path =>
        {
            if (Path.GetFileName(path) != "identity")
                return;
            if (Interlocked.Increment(ref checks) == 2)
                nextCheck.SetResult();
            throw new InvalidOperationException("planted by the test");
        };
        await Task.WhenAll(nextCheck.Task, node.FirstReady).WaitAsync(TimeSpan.FromMinutes(1));
        files.BeforeFileExists = null;
        await node.DefaultTenant.PutAsync("k", "v");
        Assert.False(node.Failure.IsCompleted);
    }

    private RaftKvOptions Options() => SmallNode.Options(_directory);

    private sealed class ThrowingLoggers(bool atOnce) : ILoggerFactory, ILogger
    {
        private int _thrown;

        public int Thrown => Volatile.Read(ref _thrown);

        public ILogger CreateLogger(string categoryName) => atOnce ? throw Next() : this;

        public void AddProvider(ILoggerProvider provider)
        {
        }

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => throw Next();

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) => throw Next();

        public void Dispose()
        {
        }

        private InvalidOperationException Next()
        {
            Interlocked.Increment(ref _thrown);
            return new InvalidOperationException("this logger throws");
        }
    }
}
