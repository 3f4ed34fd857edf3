using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Runtime.Versioning;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A node in an application, whose host and service provider create, start, stop and dispose the node in any order.</summary>
[Collection(nameof(FailureExit))]
[Trait(Tier.Name, Tier.Gate)]
public sealed class EmbeddingTests : IDisposable
{
    /// <summary>Reasons for a lack of readiness which mean that the machine has stood still.</summary>
    private const string StallReasons = "(has not moved for|has waited|for less than 250 ms)";

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-embed-").FullName;
    private readonly int _port = FreePorts.Take();

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_hosted_service_can_use_the_tenant_in_its_start_and_stop_in_any_registration_order(bool before)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        if (before)
            builder.Services.AddHostedService<Worker>();
        builder.Services.AddRaftKv(Configure);
        if (!before)
            builder.Services.AddHostedService<Worker>();
        using var host = builder.Build();
        await host.StartAsync();
        Assert.Equal("started", (await host.Services.GetRequiredService<Tenant>().GetAsync("worker"))?.Text);
        await host.StopAsync();
        Assert.Equal(2, Worker.LastCount);
        await Assert.ThrowsAsync<UnavailableException>(() => host.Services.GetRequiredService<Tenant>().GetAsync("worker").AsTask());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task An_application_whose_node_fails_exits_with_a_nonzero_code(bool fails)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddRaftKv(Configure);
        using var host = builder.Build();
        await host.StartAsync();
        if (fails)
            host.Services.GetRequiredService<RaftKvNode>().Runtime.Fail("injected by the test");
        else
            host.Services.GetRequiredService<IHostApplicationLifetime>().StopApplication();
        await host.WaitForShutdownAsync();
        Assert.Equal(fails, FailureExit.TryUndo());
    }

    [Fact]
    public async Task A_node_whose_shard_has_failed_leaves_its_groups_to_the_others()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.IncrementAsync("n");
        cluster[0].Runtime.Shards[0].Inbox.Post(static () => throw new InvalidOperationException("a defect (injected)"));
        await Wait.UntilAsync(() => !cluster[1].Runtime.IsConnected(1));
        Assert.Equal(2, await cluster[1].DefaultTenant.IncrementAsync("n"));
    }

    [Fact]
    public async Task A_draining_node_is_not_ready_but_still_serves()
    {
        var options = Options();
        options.DrainTime = TimeSpan.FromHours(1);
        await using var node = await RaftKvNode.StartAsync(options);
        await node.DefaultTenant.PutAsync("k", "v");
        using var end = new CancellationTokenSource();
        var leaving = node.Lifecycle.DrainAsync(end.Token);
        await node.TransferLeadershipsAsync();
        Assert.Equal((false, "this node is stopping"), (node.IsReady, node.DescribeReadiness().Reason));
        await node.DefaultTenant.PutAsync("k", "w");
        Assert.Equal("w", (await node.DefaultTenant.GetAsync("k"))?.Text);
        Assert.Equal("this node is stopping", node.Describe().Nodes.Single().Problem);
        Assert.False(leaving.IsCompleted);
        await end.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => leaving);
    }

    /// <summary>The group has no leader yet when the stop begins, and no other node could lead it.</summary>
    [Fact]
    public async Task A_host_stopped_right_after_its_start_still_serves_its_other_services()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddHostedService<WritesAtItsStop>();
        builder.Services.AddRaftKv(Configure);
        using var host = builder.Build();
        await host.StartAsync();
        await host.StopAsync();
    }

    /// <summary>
    /// The lock and the keys are in several groups. The release arrives while these groups still learn the outcome of the transaction.
    /// </summary>
    [Fact]
    public async Task A_lock_can_be_released_right_after_a_transaction_that_required_it()
    {
        var options = Options();
        options.Groups = 2;
        await using var node = await RaftKvNode.StartAsync(options);
        var bank = await node.Tenants.CreateAsync("bank", new TenantSettings { Partitions = 8 });
        for (var i = 0; i < 50; i++)
        {
            await using var held = await bank.LockAsync("payday");
            using var batch = bank.CreateBatch().RequireLock(held).Increment("alice", -10).Increment("bob", 10);
            Assert.True((await bank.BatchAsync(batch)).Succeeded);
        }

        Assert.Equal(("-500", "500"), ((await bank.GetAsync("alice"))?.Text, (await bank.GetAsync("bob"))?.Text));
    }

    /// <summary>The first request comes before the node runs.</summary>
    [Fact]
    public async Task Tenants_are_keyed_services_and_are_created_on_first_use()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddRaftKv(Configure).AddTenant("orders").AddTenant("users");
        using var host = builder.Build();
        var orders = host.Services.GetRequiredKeyedService<Tenant>("orders");
        var written = orders.PutAsync("k", "of orders").AsTask();
        await host.StartAsync();
        await written;
        Assert.Null(await host.Services.GetRequiredKeyedService<Tenant>("users").GetAsync("k"));
        Assert.Null(await host.Services.GetRequiredService<Tenant>().GetAsync("k"));
        Assert.Equal("of orders", (await host.Services.GetRequiredService<RaftKvNode>().Tenants.Open("orders").GetAsync("k"))?.Text);
        await host.StopAsync();
        Assert.Throws<ArgumentException>(() => builder.Services.AddTenant("default"));
    }

    /// <summary>
    /// The node's constructor must not throw: it runs while the host resolves its services, and the host could not be stopped afterwards.
    /// </summary>
    [Fact]
    public async Task Invalid_options_fail_the_start_of_the_host_which_can_still_be_stopped()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddRaftKv(o => o.NodeName = "n1");
        builder.Services.AddSingleton<IHostedService>(services => new Bystander(services.GetRequiredService<Tenant>()));
        using var host = builder.Build();
        Assert.StartsWith(
            "Members is ", (await Assert.ThrowsAsync<ArgumentException>(() => host.StartAsync())).Message, StringComparison.Ordinal);
        await host.StopAsync();
        await Assert.ThrowsAsync<UnavailableException>(() => host.Services.GetRequiredService<Tenant>().GetAsync("k").AsTask());
    }

    /// <summary>
    /// The setter throws while the host resolves its services. The exception must wait for the start, or the host could not be stopped.
    /// </summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_value_refused_by_an_option_setter_fails_the_start_of_the_host(bool bound)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddInMemoryCollection([new("Groups", "2000")]);
        builder.Services.AddRaftKv(o =>
        {
            Configure(o);
            if (bound)
                builder.Configuration.Bind(o);
            else
                o.Groups = 2000;
        });
        using var host = builder.Build();
        Assert.Equal(
            "Groups is '2000'; allowed: 1 to 1024.",
            (await Assert.ThrowsAnyAsync<ArgumentException>(() => host.StartAsync())).Message);
        await host.StopAsync();
    }

    /// <summary>No request under way may end with an unknown outcome: the stop has time to complete all of them.</summary>
    [Fact]
    public async Task A_stop_completes_requests_under_way_and_refuses_later_ones()
    {
        for (var round = 0; round < 5; round++)
        {
            var node = await RaftKvNode.StartAsync(Options());
            await node.DefaultTenant.IncrementAsync("n");
            var callers = Enumerable.Range(0, 16).Select(_ => Task.Run(async () =>
            {
                while (true)
                {
                    try
                    {
                        await node.DefaultTenant.IncrementAsync("n");
                    }
                    catch (UnavailableException)
                    {
                        return;
                    }
                }
            })).ToList();
            await Task.Yield();
            await node.StopAsync();
            await Task.WhenAll(callers);
            Assert.True(node.TransferLeadershipsAsync().IsCompletedSuccessfully);
            Assert.Contains(
                "this node has stopped",
                (await Assert.ThrowsAsync<UnavailableException>(() => node.DefaultTenant.GetAsync("n").AsTask())).Message,
                StringComparison.Ordinal);
        }
    }

    /// <summary>The disk blocks the write. On a fast disk, the write would also complete if the stop did not wait for it.</summary>
    [Fact]
    public async Task A_stop_completes_pending_writes_before_the_last_checkpoint()
    {
        var files = new InterposedFileSystem(new PhysicalFileSystem());
        var options = Options();
        await using var node = new RaftKvNode(options, files: files);
        await node.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default);
        await node.DefaultTenant.PutAsync("k", "before");
        var write = new AwaitedOperation(OperationKind.Write, node);
        PutCommand.Encode(write.Command, "k"u8, "under way"u8);
        using var diskResumes = new ManualResetEventSlim();
        bool? wasDone = null;
        files.BeforeSync = path =>
        {
            if (path.Contains("manifest", StringComparison.Ordinal))
                wasDone ??= write.Done.IsCompleted;
            else if (path.Contains("wal", StringComparison.Ordinal))
                diskResumes.Wait();
        };
        var ended = write.SubmitAsync();
        var stopped = node.StopAsync();
        // The node refuses new requests as soon as it waits for the pending ones. Earlier ones wait behind the write.
        for (var isRefused = false; !isRefused;)
        {
            await Task.Yield();
            var read = new AwaitedOperation(OperationKind.Read, node);
            GetCommand.Encode(read.Command, "k"u8);
            var ending = read.SubmitAsync();
            isRefused = ending.IsCompleted && await ending != OperationStatus.Completed;
        }

        diskResumes.Set();
        await stopped;
        Assert.Equal((OperationStatus.Completed, true), (await ended, wasDone));
    }

    [Fact]
    public async Task Requests_before_the_start_wait_for_it()
    {
        await using var node = new RaftKvNode(Options());
        Assert.False(node.IsReady);
        Assert.Equal(["n1"], node.Describe().Nodes.Select(n => n.Name));
        var counts = Enumerable.Range(0, 20).Select(_ => node.DefaultTenant.IncrementAsync("n").AsTask()).ToList();
        var tooShort = node.DefaultTenant.GetAsync("k", new ReadOptions { Timeout = TimeSpan.FromMilliseconds(1) }).AsTask();
        Assert.Contains(
            "before the node had started", (await Assert.ThrowsAsync<UnavailableException>(() => tooShort)).Message, StringComparison.Ordinal);
        Assert.DoesNotContain(counts, c => c.IsCompleted);
        await node.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default);
        Assert.Equal(Enumerable.Range(1, 20).Select(n => (long)n), await Task.WhenAll(counts));
    }

    [Fact]
    public async Task Requests_to_a_node_that_cannot_start_fail_with_the_reason()
    {
        using var taken = new TcpListener(IPAddress.Loopback, _port);
        taken.Start();
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddRaftKv(Configure);
        using var host = builder.Build();
        var tenant = host.Services.GetRequiredService<Tenant>();
        var early = tenant.GetAsync("k").AsTask();
        var start = await Assert.ThrowsAsync<RaftKvStartException>(() => host.StartAsync());
        foreach (var asked in new[] { early, tenant.GetAsync("k").AsTask() })
            Assert.Contains(start.Message, (await Assert.ThrowsAsync<UnavailableException>(() => asked)).Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Synchronous_and_asynchronous_disposal_both_release_the_data_directory(bool started)
    {
        for (var round = 0; round < 2; round++)
        {
            var services = new ServiceCollection().AddRaftKv(Configure);
            var provider = services.BuildServiceProvider();
            var node = provider.GetRequiredService<RaftKvNode>();
            Assert.Same(node.DefaultTenant, provider.GetRequiredService<Tenant>());
            if (started)
                await node.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default);
            if (round == 0)
                provider.Dispose();
            else
                await provider.DisposeAsync();
            provider.Dispose();
            node.Dispose();
            await node.DisposeAsync();
            await node.StopAsync();
            Assert.False(node.IsReady);
        }
    }

    [Fact]
    public async Task Disposal_during_the_start_releases_the_data_directory()
    {
        for (var round = 0; round < 6; round++)
        {
            var node = new RaftKvNode(Options());
            var early = node.DefaultTenant.PutAsync("k", "v").AsTask();
            var start = round == 0 ? Task.CompletedTask : node.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default);
            await Task.WhenAll(Enumerable.Range(0, 3).Select(i => Task.Run(async () =>
            {
                if (i == 0)
                    node.Dispose();
                else
                    await node.DisposeAsync();
            })));
            Assert.True(start.IsCompleted);
            if (round == 0)
                await Assert.ThrowsAnyAsync<OperationCanceledException>(() => node.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default));
            try
            {
                await early;
            }
            catch (RaftKvException)
            {
                // The disposal came first.
            }
        }

        await using var last = await RaftKvNode.StartAsync(Options());
    }

    [Fact]
    public async Task Reads_during_a_stop_never_reach_a_closed_store()
    {
        var node = await RaftKvNode.StartAsync(Options());
        var tenant = node.DefaultTenant;
        await tenant.PutAsync("k", new string('v', 10_000));
        var reading = new CountdownEvent(4);
        var readers = Enumerable.Range(0, 4).Select(_ => Task.Run(async () =>
        {
            for (var n = 0; ; n++)
            {
                if (n == 1)
                    reading.Signal();
                try
                {
                    Assert.Equal(10_000, (await tenant.GetAsync("k"))?.Value.Length);
                }
                catch (UnavailableException)
                {
                    return;
                }
            }
        })).ToList();
        reading.Wait();
        await node.StopAsync();
        await Task.WhenAll(readers);
    }

    /// <summary>
    /// Earlier versions created data directories that all users can read. The root of a volume is often readable while its subdirectories
    /// are not, which needs no warning.
    /// </summary>
    [SkippableFact]
    [SupportedOSPlatform("linux"), SupportedOSPlatform("macos")]
    public async Task The_log_warns_of_a_data_directory_that_other_users_can_read()
    {
        const UnixFileMode Closed = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;
        const UnixFileMode Open = Closed | UnixFileMode.OtherRead | UnixFileMode.OtherExecute;
        var directory = Options().DataDirectory;
        foreach (var (outer, inner, warnings) in new[] { (Closed, Closed, 0), (Open, Closed, 0), (Open, Open, 1), (Closed, Open, 0) })
        {
            if (Directory.Exists(directory))
            {
                File.SetUnixFileMode(directory, outer);
                File.SetUnixFileMode(Path.Combine(directory, "wal"), inner);
            }

            var lines = new ConcurrentQueue<string>();
            using var loggers = LoggerFactory.Create(b => b.AddProvider(new LineProvider(lines)));
            await using (await RaftKvNode.StartAsync(Options(), loggers))
                Assert.Equal(warnings, lines.Count(line => line.Contains($"chmod -R o= {directory}", StringComparison.Ordinal)));
        }
    }

    [SkippableTheory]
    [SupportedOSPlatform("linux"), SupportedOSPlatform("macos")]
    [InlineData(UnixFileMode.OtherWrite, 1)]
    [InlineData(UnixFileMode.OtherWrite | UnixFileMode.StickyBit, 0)]
    [InlineData(UnixFileMode.None, 0)]
    public async Task The_log_warns_of_a_data_directory_in_which_other_users_can_replace_files(UnixFileMode mode, int warnings)
    {
        var directory = Directory.CreateDirectory(Options().DataDirectory).FullName;
        File.SetUnixFileMode(directory, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute | mode);
        var lines = new ConcurrentQueue<string>();
        using var loggers = LoggerFactory.Create(b => b.AddProvider(new LineProvider(lines)));
        await using (await RaftKvNode.StartAsync(Options(), loggers))
            Assert.Equal(warnings, lines.Count(line => line.Contains("chmod o-w", StringComparison.Ordinal)));
    }

    /// <summary>Otherwise the log would be silent for minutes while much data is copied.</summary>
    [Fact]
    public async Task Another_number_of_shards_is_logged_before_the_groups_are_copied()
    {
        var lines = new ConcurrentQueue<string>();
        using var loggers = LoggerFactory.Create(b => b.AddProvider(new LineProvider(lines)));
        foreach (var shards in new[] { 1, 2, 2 })
        {
            var options = Options();
            options.Shards = shards;
            // An empty group need not be copied.
            await using var node = await RaftKvNode.StartAsync(options, loggers);
            await node.FirstReady;
        }

        Assert.Equal(
            [
                "Information: the number of shards changes from 1 to 2: groups are copied to other stores before the node serves",
                "Information: groups copied to other stores: 1",
            ],
            lines.Where(line => line.Contains(" other stores", StringComparison.Ordinal)));
    }

    [Fact]
    public async Task A_start_after_a_clean_stop_replays_nothing_and_both_are_logged()
    {
        var lines = new ConcurrentQueue<string>();
        using var loggers = LoggerFactory.Create(b => b.AddProvider(new LineProvider(lines)));
        var options = Options();
        // A node warns of a turn or a sync that is long compared with this time. A single node does not wait for it.
        options.ElectionTimeout = TimeSpan.FromSeconds(10);
        for (var round = 0; round < 2; round++)
        {
            await using var node = await RaftKvNode.StartAsync(options, loggers);
            for (var i = 0; i < 50; i++)
                await node.DefaultTenant.PutAsync($"k{round}-{i}", "v");
            await node.FirstReady;
            // Changes of leadership are collected for a moment before they are logged.
            await Wait.UntilAsync(() =>
                string.Join('\n', lines).Split("a checkpoint was taken")[^1].Contains("n1 leads group", StringComparison.Ordinal));
            // A leader raises the level and compares states also during a stop. These entries could follow the checkpoint.
            if (round == 0)
                await Wait.UntilAsync(() => node.Runtime.Groups.ReplicationFactor != 0
                    && node.Runtime.Views.All(v => v.FeatureLevel == FeatureLevel.Current && !v.Machine.HasToCompareStates));
            if (node.DescribeReadiness() is { Ready: false } readiness)
                Assert.Matches(StallReasons, readiness.Reason);
            await Wait.UntilAsync(() => node.IsReady && node.DescribeReadiness().Ready);
            await node.TransferLeadershipsAsync();
            Assert.Equal("this node is stopping", node.DescribeReadiness().Reason);
        }

        string[] expected =
        [
            "RaftKv ", "its data directory was empty", "is ready", "node n1 stops", "a checkpoint was taken",
            "RaftKv ", "2 of 2 groups recovered", ", 0 entries to replay", "is ready", "a checkpoint was taken",
        ];
        var position = 0;
        var all = string.Join('\n', lines);
        foreach (var part in expected)
        {
            position = all.IndexOf(part, position, StringComparison.Ordinal);
            Assert.True(position >= 0, $"'{part}' is missing or out of order in:\n{all}");
        }

        // Another thread logs the leadership, so this line has no fixed place.
        Assert.All(all.Split("a checkpoint was taken")[..2], life => Assert.Contains("n1 leads group", life, StringComparison.Ordinal));
        Assert.All(lines.Where(line => line.Contains("Warning", StringComparison.Ordinal)), warning =>
            Assert.Matches($"is not ready: .*{StallReasons}", warning));
    }

    [Fact]
    public async Task A_node_copies_its_options()
    {
        var options = Options();
        await using var node = await RaftKvNode.StartAsync(options);
        options.NodeName = "other";
        options.Members.Clear();
        Assert.Equal(("n1", 1), (node.Name, node.Options.Members.Count));
        Assert.Throws<ArgumentException>(() => new RaftKvNode(new RaftKvOptions { NodeName = "n1", DataDirectory = "d", Members = null! }));
        Assert.Throws<ArgumentException>(() => new RaftKvNode(new RaftKvOptions { NodeName = "n1", DataDirectory = "d", Members = [null!] }));
    }

    private RaftKvOptions Options()
    {
        var options = new RaftKvOptions();
        Configure(options);
        return options;
    }

    private void Configure(RaftKvOptions options) => SmallNode.Configure(options, _directory, _port);

    /// <summary>Gets the tenant injected and does not use it.</summary>
    private sealed class Bystander(Tenant tenant) : IHostedService
    {
        public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.FromResult(tenant);
    }

    private sealed class LineProvider(ConcurrentQueue<string> lines) : ILoggerProvider, ILogger
    {
        public ILogger CreateLogger(string categoryName) => this;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Information;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
            lines.Enqueue($"{logLevel}: {formatter(state, exception)}");

        public void Dispose()
        {
        }
    }

    private sealed class Worker(Tenant tenant, RaftKvNode node) : IHostedService
    {
        public static long LastCount { get; private set; }

        public async Task StartAsync(CancellationToken cancellationToken)
        {
            Assert.Equal("n1", node.Name);
            await tenant.PutAsync("worker", "started", cancellationToken: cancellationToken);
            await tenant.DeleteAsync("count", cancellationToken: cancellationToken);
            await tenant.IncrementAsync("count", cancellationToken: cancellationToken);
        }

        public async Task StopAsync(CancellationToken cancellationToken) =>
            LastCount = await tenant.IncrementAsync("count", cancellationToken: cancellationToken);
    }

    private sealed class WritesAtItsStop(Tenant tenant) : IHostedService
    {
        public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public async Task StopAsync(CancellationToken cancellationToken) => await tenant.PutAsync("bye", "1", cancellationToken: cancellationToken);
    }
}
