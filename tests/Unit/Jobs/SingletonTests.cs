using System.Threading.Channels;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Jobs;
using RaftKv.Hosting.Locks;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Jobs;

[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class SingletonTests
{
    private static readonly SingletonOptions Options = new() { LockTime = TimeSpan.FromHours(1) };

    private readonly Channel<Probe> _started = Ambient.CreateChannel<Probe>();

    [ApiFact]
    public async Task A_stop_hands_over_after_the_service_has_ended()
    {
        await using var hosts = await JobHosts.CreateAsync();
        var host = await StartAsync(hosts, "a");
        var first = await NextAsync(hosts, "a");
        await StartAsync(hosts, "b");

        var stopping = host.StopAsync(hosts.Patience);
        await first.Cancelled.Task.WaitAsync(hosts.Patience);
        await first.Leadership.ProclaimAsync("still leading");
        Assert.False(stopping.IsCompleted);
        first.End.SetCanceled();
        await stopping;

        Assert.True(first.IsDisposed);
        Assert.True((await NextAsync(hosts, "b")).Leadership.Lock.FencingToken > first.Leadership.Lock.FencingToken);
        Assert.False(hosts.HasWarnings);
    }

    [ApiFact]
    public async Task A_service_that_outlasts_the_shutdown_keeps_the_lock()
    {
        await using var hosts = await JobHosts.CreateAsync();
        var host = await StartAsync(hosts, "a");
        var first = await NextAsync(hosts, "a");
        await StartAsync(hosts, "b");

        await host.StopAsync(new CancellationToken(canceled: true));
        await first.Stopped.Task.WaitAsync(hosts.Patience);
        await hosts.Cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(1));
        await first.Leadership.ProclaimAsync("still leading");
        Assert.False(first.IsDisposed);
        first.End.SetResult();
        await NextAsync(hosts, "b");
    }

    [ApiFact]
    public async Task A_lost_lock_stops_the_service_and_the_next_leadership_waits_for_its_end()
    {
        await using var hosts = await JobHosts.CreateAsync();
        await StartAsync(hosts, "a");
        var first = await NextAsync(hosts, "a");

        await hosts.Cluster.Clock.AdvanceAsync(Options.LockTime * 2);
        await first.Cancelled.Task.WaitAsync(hosts.Patience);
        Assert.Null(await hosts.WarningAsync(45));
        await AdvanceUntilAsync(hosts, hosts.WarningAsync(47));
        await Assert.ThrowsAsync<StaleFencingTokenException>(() => first.Leadership.ProclaimAsync("late"));
        Assert.Equal(0, _started.Reader.Count);

        first.End.SetResult();
        Assert.NotSame(first, await NextAsync(hosts, "a"));
        Assert.True(first.IsDisposed);
    }

    [ApiFact]
    public async Task The_service_stops_without_a_majority_and_returns_with_it()
    {
        await using var hosts = await JobHosts.CreateAsync(nodes: 3);
        await StartAsync(hosts, "a");
        var first = await NextAsync(hosts, "a");

        foreach (var node in hosts.Cluster.Nodes)
            node.CutOff();
        await hosts.Cluster.Clock.AdvanceAsync(Options.LockTime * 2);
        await first.Cancelled.Task.WaitAsync(hosts.Patience);
        first.End.SetResult();
        foreach (var node in hosts.Cluster.Nodes)
            node.Reconnect();
        await NextAsync(hosts, "a");
    }

    [ApiTheory]
    [InlineData("throws")]
    [InlineData("times out")]
    [InlineData("resigns")]
    public async Task Another_instance_takes_over_from_a_service_that(string ends)
    {
        await using var hosts = await JobHosts.CreateAsync();
        await StartAsync(hosts, "a");
        var first = await NextAsync(hosts, "a");
        await StartAsync(hosts, "b");

        if (ends == "resigns")
        {
            await first.Leadership.DisposeAsync();
            await first.Cancelled.Task.WaitAsync(hosts.Patience);
        }
        else
        {
            first.End.SetException(ends == "throws" ? new IOException() : new TaskCanceledException());
            Assert.NotNull(await hosts.WarningAsync(45));
        }

        // On a slow machine, the first instance can be back before the second one has asked.
        while (await _started.Reader.ReadAsync(hosts.Patience) is { Instance: "a" } again)
            again.End.SetException(new IOException());
    }

    [ApiFact]
    public async Task A_start_that_throws_is_repeated_after_growing_pauses()
    {
        await using var hosts = await JobHosts.CreateAsync();
        var starts = Ambient.CreateChannel<long>();
        var clock = hosts.Cluster.Clock;
        await StartAsync(hosts, "a", _ =>
        {
            starts.Writer.TryWrite(clock.GetTimestamp());
            throw new IOException();
        });
        Assert.IsType<IOException>(await hosts.WarningAsync(45));
        await Wait.UntilAsync(async () =>
        {
            await clock.AdvanceAsync(TimeSpan.FromSeconds(0.5));
            return starts.Reader.Count >= 3;
        });
        var times = await starts.Reader.ReadAllAsync().Take(3).ToListAsync();
        Assert.True(clock.GetElapsedTime(times[0], times[2]) >= TimeSpan.FromSeconds(3));
    }

    [ApiFact]
    public async Task A_start_that_hangs_is_logged_and_delays_neither_start_nor_stop_of_the_host()
    {
        await using var hosts = await JobHosts.CreateAsync();
        var (begun, cancelled) = (new TaskCompletionSource(), new TaskCompletionSource());
        var host = await StartAsync(hosts, "a", token =>
        {
            token.Register(() => cancelled.SetCanceled(token));
            begun.SetResult();
            return cancelled.Task;
        });
        await begun.Task.WaitAsync(hosts.Patience);
        await AdvanceUntilAsync(hosts, hosts.WarningAsync(47));
        await host.StopAsync(hosts.Patience);
        Assert.True(cancelled.Task.IsCanceled);
        Assert.Null(await new Election(hosts.Cluster.Api().Tenant, "probe").GetLeaderAsync());
    }

    [ApiFact]
    public async Task A_service_that_returns_keeps_the_lock()
    {
        await using var hosts = await JobHosts.CreateAsync();
        await StartAsync(hosts, "a");
        var first = await NextAsync(hosts, "a");
        first.End.SetResult();
        await first.ExecuteTask!;
        await hosts.Cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(5));
        await first.Leadership.ProclaimAsync("still leading");
        Assert.False(first.Stopped.Task.IsCompleted);
    }

    [ApiFact]
    public async Task A_second_registration_counts_once_and_the_tenant_has_the_election()
    {
        await using var hosts = await JobHosts.CreateAsync();
        var options = new SingletonOptions { Tenant = "shop", LockTime = Options.LockTime };
        var host = await hosts.StartAsync(services => services.AddSingleton(new Script("a", _started.Writer, null))
            .AddRaftKvSingleton<Probe>(options: options).AddRaftKvSingleton<Probe>(options: options).AddTenant("shop"));
        await NextAsync(hosts, "a");
        Assert.Single(host.Services.GetServices<IHostedService>().OfType<SingletonCandidate>());
        var election = new Election(host.Services.GetRequiredKeyedService<Tenant>("shop"), "RaftKv.Tests.Unit.Jobs.SingletonTests+Probe");
        Assert.Equal("n1", (await election.GetLeaderAsync())?.Value);
    }

    [ApiFact]
    public async Task A_wrong_registration_says_what_to_do()
    {
        await using var hosts = await JobHosts.CreateAsync();
        await RefusedAsync("call AddRaftKv", s => s.AddRaftKvSingleton<Idle>(), node: null);
        await RefusedAsync("call AddTenant(\"shop\")", s => s.AddRaftKvSingleton<Idle>(options: new() { Tenant = "shop" }), 0);
        await RefusedAsync("AddHostedService", s => s.AddRaftKvSingleton<Idle>().AddHostedService<Idle>(), 0);
        await RefusedAsync("AddHostedService", s => s.AddRaftKvSingleton<Idle>().AddHostedService(_ => new Idle()), 0);
        Assert.Throws<ArgumentException>(() => new ServiceCollection().AddRaftKvSingleton<Idle>("a}"));
        Assert.Throws<ArgumentException>(
            () => new ServiceCollection().AddRaftKvSingleton<Idle>("a").AddRaftKvSingleton<Probe>("a", new() { Tenant = "default" }));

        async Task RefusedAsync(string expected, Action<IServiceCollection> configure, int? node)
        {
            var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => hosts.StartAsync(configure, node));
            Assert.Contains(expected, refusal.Message, StringComparison.Ordinal);
        }
    }

    /// <summary>The steps are shorter than the lock time, so a lock that is held stays.</summary>
    private static Task AdvanceUntilAsync(JobHosts hosts, Task done) => Wait.UntilAsync(async () =>
    {
        await hosts.Cluster.Clock.AdvanceAsync(Options.LockTime / 2);
        return done.IsCompletedSuccessfully;
    });

    private Task<IHost> StartAsync(JobHosts hosts, string instance, Func<CancellationToken, Task>? start = null) =>
        hosts.StartAsync(services => services.AddSingleton(new Script(instance, _started.Writer, start)).AddRaftKvSingleton<Probe>("probe", Options));

    private async Task<Probe> NextAsync(JobHosts hosts, string instance)
    {
        var probe = await _started.Reader.ReadAsync(hosts.Patience);
        Assert.Equal(instance, probe.Instance);
        return probe;
    }

    private sealed record Script(string Instance, ChannelWriter<Probe> Started, Func<CancellationToken, Task>? Start);

    private sealed class Idle : BackgroundService
    {
        protected override Task ExecuteAsync(CancellationToken stoppingToken) => Task.CompletedTask;
    }

    /// <summary>A service that reports its token, and ends only when the test says so.</summary>
    private sealed class Probe(Script script, Leadership leadership) : BackgroundService
    {
        public string Instance => script.Instance;

        public Leadership Leadership => leadership;

        public TaskCompletionSource Cancelled { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public TaskCompletionSource Stopped { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public TaskCompletionSource End { get; } = new();

        public bool IsDisposed { get; private set; }

        private TaskCompletionSource Executing { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public override async Task StartAsync(CancellationToken cancellationToken)
        {
            await (script.Start?.Invoke(cancellationToken) ?? Task.CompletedTask);
            await base.StartAsync(cancellationToken);
            await Executing.Task;
            script.Started.TryWrite(this);
        }

        public override async Task StopAsync(CancellationToken cancellationToken)
        {
            await base.StopAsync(cancellationToken);
            Stopped.SetResult();
        }

        public override void Dispose()
        {
            IsDisposed = true;
            base.Dispose();
        }

        protected override Task ExecuteAsync(CancellationToken stoppingToken)
        {
            stoppingToken.Register(Cancelled.SetResult);
            Executing.SetResult();
            return End.Task;
        }
    }
}
