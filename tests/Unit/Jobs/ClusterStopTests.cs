using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Jobs;

/// <summary>Three instances with embedded nodes stop. Only the last one has workers.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ClusterStopTests
{
    private readonly RaftKvMember[] _members = [.. Enumerable.Range(1, 3).Select(i => new RaftKvMember($"n{i}", $"n{i}.invalid:7001"))];
    private readonly MemoryDisk[] _disks = [new(), new(), new()];
    private readonly TaskCompletionSource _begun = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _finish = new(TaskCreationOptions.RunContinuationsAsynchronously);

    [Theory]
    [InlineData(0, 0)]
    [InlineData(0, 2_000)]
    [InlineData(1_000, 2_000)]
    public async Task A_handler_that_returns_in_its_grace_time_completes_although_its_signal_comes_late(int secondMs, int lastMs)
    {
        var hosts = await StartAsync(hasJob: true);
        var stops = Task.WhenAll(StopAsync(hosts[0]), StopAsync(hosts[1], secondMs), StopAsync(hosts[2], lastMs));
        await Wait.SimulatedAsync(TimeSpan.FromMilliseconds(lastMs + 4_500), default);
        _finish.SetResult();
        await stops.WithPatience();

        hosts = await StartAsync(hasJob: false, hasWorkers: false);
        Assert.Equal(0, await hosts[0].Services.GetRequiredService<Tenant>().Queue("jobs").CountAsync());
        await Task.WhenAll(hosts.Select(host => StopAsync(host)));
    }

    [Fact]
    public async Task The_first_instance_leaves_a_busy_one_at_once_and_the_second_at_the_end_of_its_time()
    {
        var hosts = await StartAsync(hasJob: true);
        Assert.InRange(await StopAsync(hosts[0]), TimeSpan.Zero, TimeSpan.FromSeconds(1));
        Assert.InRange(await StopAsync(hosts[1]), TimeSpan.FromSeconds(7.9), TimeSpan.FromSeconds(12));
        await StopAsync(hosts[2]);
    }

    [Fact]
    public async Task An_instance_stays_for_a_flow_of_short_jobs()
    {
        var hosts = await StartAsync(hasJob: true);
        _finish.SetResult();
        await StopAsync(hosts[0]);
        var (stop, queue) = (StopAsync(hosts[1], afterMs: 500), hosts[2].Services.GetRequiredService<Tenant>().Queue("jobs"));
        for (var i = 0; i < 30; i++)
        {
            await queue.EnqueueAsync("job");
            await Wait.SimulatedAsync(TimeSpan.FromMilliseconds(200), default);
        }

        Assert.InRange(await stop, TimeSpan.FromSeconds(5), TimeSpan.FromSeconds(12));
        await StopAsync(hosts[2]);
    }

    [Fact]
    public async Task Workers_that_only_wait_keep_no_instance()
    {
        var hosts = await StartAsync(hasJob: true);
        _finish.SetResult();
        await Wait.UntilAsync(async () => await hosts[0].Services.GetRequiredService<Tenant>().Queue("jobs").CountAsync() == 0);
        await StopAsync(hosts[0]);
        Assert.InRange(await StopAsync(hosts[1]), TimeSpan.Zero, TimeSpan.FromSeconds(3));
        await StopAsync(hosts[2]);
    }

    /// <summary>Returns the duration of the stop.</summary>
    private static async Task<TimeSpan> StopAsync(IHost host, int afterMs = 0)
    {
        await Wait.SimulatedAsync(TimeSpan.FromMilliseconds(afterMs), default);
        var began = Ambient.Time.GetTimestamp();
        await host.StopAsync();
        await ((IAsyncDisposable)host).DisposeAsync();
        return Ambient.Time.GetElapsedTime(began);
    }

    private async Task<IHost[]> StartAsync(bool hasJob, bool hasWorkers = true)
    {
        IHost[] hosts = [.. _members.Select((member, i) => Build(member.Name, _disks[i], hasWorkers && i == 2))];
        foreach (var host in hosts)
            await host.StartAsync();
        await Task.WhenAll(hosts.Select(host => host.Services.GetRequiredService<RaftKvNode>().FirstReady)).WithPatience();
        if (hasJob)
        {
            await hosts[0].Services.GetRequiredService<Tenant>().Queue("jobs").EnqueueAsync("job");
            await _begun.Task.WithPatience();
        }

        return hosts;
    }

    private IHost Build(string name, MemoryDisk disk, bool hasWorkers)
    {
        var options = new RaftKvOptions
        {
            NodeName = name, DataDirectory = $"/{name}", Members = _members, Groups = 2, Shards = 1, LogSegmentBytes = 1 << 20,
            MemoryBytes = 256 << 20,
        };
        var builder = Host.CreateEmptyApplicationBuilder(null);
        // The host would measure its timeout with the real clock.
        builder.Services.Configure<HostOptions>(o => o.ShutdownTimeout = Timeout.InfiniteTimeSpan);
        builder.Services.AddSingleton(_ => new RaftKvNode(options, files: disk)).AddRaftKv();
        if (hasWorkers)
            builder.Services.AddHostedService(services => new Worker(services.GetRequiredService<Tenant>(), HandleAsync));
        return builder.Build();
    }

    private Task HandleAsync(CancellationToken stop)
    {
        _begun.TrySetResult();
        return _finish.Task.WaitAsync(stop);
    }

    private sealed class Worker(Tenant tenant, Func<CancellationToken, Task> handle) : BackgroundService
    {
        protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
            tenant.Queue("jobs").ProcessAsync((_, stop) => handle(stop), 2, stoppingToken);
    }
}
