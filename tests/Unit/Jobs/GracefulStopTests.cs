using System.Threading.Channels;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Jobs;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Jobs;

/// <summary>The host has one worker of each kind, and each of their queues has two messages.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class GracefulStopTests
{
    private static readonly string[] Queues = ["pool", "other pool", "service", "singleton", "schedule:job"];

    private readonly Channel<CancellationToken> _begun = Ambient.CreateChannel<CancellationToken>();
    private readonly TaskCompletionSource _finish = new(TaskCreationOptions.RunContinuationsAsynchronously);

    [ApiFact]
    public async Task Handlers_that_end_during_a_stop_are_completed_and_no_others_begin()
    {
        await using var hosts = await JobHosts.CreateAsync();
        var stopping = (await StartAsync(hosts, Timeout.InfiniteTimeSpan)).StopAsync(hosts.Patience);
        await AssertCountsAsync(hosts, 2);
        Assert.False(stopping.IsCompleted);
        _finish.SetResult();
        await stopping;
        await AssertCountsAsync(hosts, 1);
        Assert.Equal(0, _begun.Reader.Count);
    }

    [ApiTheory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Handlers_that_return_at_their_token_keep_their_messages_also_in_a_short_stop(bool isCutShort)
    {
        await using var hosts = await JobHosts.CreateAsync();
        using var impatient = new CancellationTokenSource();
        var hasTimedOut = false;
        var host = await StartAsync(hosts, TimeSpan.FromSeconds(3), token => Task.FromResult(hasTimedOut = token.IsCancellationRequested));
        using var shutdown = new TimeLimit(TimeSpan.FromSeconds(3), impatient.Token);
        var stopping = host.StopAsync(shutdown.Token);
        if (isCutShort)
            await impatient.CancelAsync();
        await stopping;
        Assert.Equal(isCutShort, hasTimedOut);
        foreach (var name in Queues.Concat(Queues))
            Assert.Equal(1, (await hosts.Cluster.Api().Tenant.Queue(name).TryDequeueAsync())?.Attempt);
    }

    [Fact]
    public async Task A_service_can_wait_in_its_stop_until_the_queues_are_empty()
    {
        await using var hosts = await JobHosts.CreateAsync();
        var tenant = hosts.Cluster.Tenant;
        var host = await StartAsync(
            hosts, TimeSpan.FromSeconds(1),
            _ => Wait.UntilAsync(async () => await tenant.Queue("pool").CountAsync(hosts.Patience) == 0
                && await tenant.Queue("service").CountAsync(hosts.Patience) == 0));
        using var shutdown = new TimeLimit(TimeSpan.FromSeconds(1));
        var stopping = host.StopAsync(shutdown.Token);
        _finish.SetResult();
        await stopping;
    }

    [Fact]
    public async Task An_instance_leaves_its_elections_before_its_grace_time()
    {
        await using var hosts = await JobHosts.CreateAsync();
        var queue = hosts.Cluster.Tenant.Queue("pool");
        await queue.EnqueueAsync("job");
        await hosts.StartAsync(AddSingleton);
        await _begun.Reader.ReadAsync(hosts.Patience);
        var follower = await hosts.StartAsync(services => AddSingleton(services.AddRaftKvWorkers("pool", (_, _, stop) => HandleAsync(stop))));
        await _begun.Reader.ReadAsync(hosts.Patience);

        var candidate = follower.Services.GetServices<IHostedService>().OfType<SingletonCandidate>().Single();
        var stopping = follower.StopAsync(hosts.Patience);
        await candidate.ExecuteTask!;
        Assert.False(follower.Services.GetRequiredService<GracefulStop>().AwaitGraceAsync(hosts.Patience).IsCompleted);
        _finish.SetResult();
        await stopping;

        void AddSingleton(IServiceCollection services) =>
            services.AddSingleton<Func<CancellationToken, Task>>(HandleAsync).AddRaftKvSingleton<Service>();
    }

    [Fact]
    public async Task An_embedded_node_waits_for_the_handlers_of_a_stop_that_is_cut_short()
    {
        await using var hosts = await JobHosts.CreateAsync();
        using var impatient = new CancellationTokenSource();
        var host = await StartAsync(hosts, Timeout.InfiniteTimeSpan);
        // The host of a test node lacks the service that names the node.
        var service = host.Services.GetRequiredService<GracefulStop>();
        service.Node = host.Services.GetRequiredService<RaftKvNode>().Lifecycle;
        var grace = service.AwaitGraceAsync(impatient.Token);
        await impatient.CancelAsync();
        await grace;

        var stopped = service.StoppedAsync(impatient.Token);
        Assert.False(stopped.IsCompleted);
        Assert.Equal(2, await hosts.Cluster.Tenant.Queue("pool").CountAsync());
        _finish.SetResult();
        // On a busy machine, the stop of the node can outlast its token.
        await Task.WhenAny(stopped);
    }

    private static async Task AssertCountsAsync(JobHosts hosts, long count)
    {
        foreach (var name in Queues)
            Assert.Equal((name, count), (name, await hosts.Cluster.Api().Tenant.Queue(name).CountAsync()));
    }

    /// <summary>Returns when each worker has begun a message. <paramref name="onStop"/> is the stop of the first service that stops.</summary>
    private async Task<IHost> StartAsync(JobHosts hosts, TimeSpan shutdownTimeout, Func<CancellationToken, Task>? onStop = null)
    {
        var (tenant, single) = (hosts.Cluster.Api().Tenant, new WorkerPoolOptions { Concurrency = 1 });
        foreach (var name in Queues.Concat(Queues))
            await tenant.Queue(name).EnqueueAsync("2000-02-29T00:00:00Z");
        var host = await hosts.StartAsync(services => services
            .Configure<HostOptions>(o => o.ShutdownTimeout = shutdownTimeout)
            .AddRaftKvWorkers("pool", (_, _, stop) => HandleAsync(stop), single)
            .AddRaftKvWorkers("other pool", (_, _, stop) => HandleAsync(stop), single)
            .AddSingleton<IHostedService>(_ => new Service(Process("service")))
            .AddSingleton(Process("singleton")).AddRaftKvSingleton<Service>()
            .AddRaftKvSchedule("job", "0 0 29 2 *", "UTC", (_, _, stop) => HandleAsync(stop))
            .AddHostedService(_ => new StopHook(onStop)));
        await _begun.Reader.ReadAllAsync(hosts.Patience).Take(Queues.Length).CountAsync();
        // The grace time has read the timeout. The host would measure it with the real clock, so a test passes it as a token.
        host.Services.GetRequiredService<IOptions<HostOptions>>().Value.ShutdownTimeout = Timeout.InfiniteTimeSpan;
        return host;

        // These handlers watch the token of their service.
        Func<CancellationToken, Task> Process(string name) => stop => tenant.Queue(name).ProcessAsync((_, _) => HandleAsync(stop), 1, stop);
    }

    private async Task HandleAsync(CancellationToken stop)
    {
        _begun.Writer.TryWrite(stop);
        await _finish.Task.WaitAsync(stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private sealed class Service(Func<CancellationToken, Task> run) : BackgroundService
    {
        protected override Task ExecuteAsync(CancellationToken stoppingToken) => run(stoppingToken);
    }

    private sealed class StopHook(Func<CancellationToken, Task>? onStop) : IHostedService
    {
        public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => onStop?.Invoke(cancellationToken) ?? Task.CompletedTask;
    }
}
