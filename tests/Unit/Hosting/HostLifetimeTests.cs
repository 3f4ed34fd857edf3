using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting;
using RaftKv.Hosting.Jobs;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class HostLifetimeTests
{
    [Fact]
    public async Task A_stop_whose_timeout_is_over_throws_nothing()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddSingleton(_ => new RaftKvNode(new RaftKvOptions(), files: new MemoryDisk())).AddRaftKv();
        var host = builder.Build();
        await using var disposal = (IAsyncDisposable)host;
        await host.StartAsync();
        await host.StopAsync(new CancellationToken(canceled: true));
    }

    [Fact]
    public async Task A_host_in_a_build_has_an_empty_node_and_no_jobs()
    {
        BuildHost.IsRunning = true;
        var (builder, directory) = (Host.CreateEmptyApplicationBuilder(null), Path.Join(AppContext.BaseDirectory, "never-created"));
        builder.Services.AddRaftKv(o => o.DataDirectory = directory).AddRaftKvSingleton<Job>("job");
        var host = builder.Build();
        await using var disposal = (IAsyncDisposable)host;
        await host.StartAsync();
        var tenant = host.Services.GetRequiredService<Tenant>();
        await tenant.Client.Clock.DelayAsync(TimeSpan.FromSeconds(5), default);
        Assert.Null(await tenant.GetAsync("runs"));
        Assert.False(Directory.Exists(directory));
        await host.StopAsync();
    }

    [Fact]
    public async Task A_host_in_a_build_needs_no_section_in_the_configuration()
    {
        BuildHost.IsRunning = true;
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddRaftKv(builder.Configuration.GetSection("RaftKv"));
        var host = builder.Build();
        await using var disposal = (IAsyncDisposable)host;
        await host.StartAsync();
        Assert.Null(await host.Services.GetRequiredService<Tenant>().GetAsync("key"));
        await host.StopAsync();
    }

    private sealed class Job(Tenant tenant) : BackgroundService
    {
        protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
            tenant.IncrementAsync("runs", cancellationToken: stoppingToken).AsTask();
    }
}
