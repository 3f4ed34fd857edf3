using System.Collections.Concurrent;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using RaftKv.Caching;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Jobs;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using HealthCheckTests = RaftKv.Tests.Unit.Hosting.HealthCheckTests;

namespace RaftKv.Tests.Unit.Jobs;

/// <summary>An application with all background services, while the state of their tenant changes.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class BackgroundServiceTests : IAsyncLifetime
{
    private readonly ConcurrentQueue<int> _attempts = new();
    private TestCluster _cluster = null!;
    private IHost _host = null!;
    private Tenant _shop = null!;
    private int _runs;

    private RaftKvNode Node => _cluster.Nodes[0].Node;

    private TenantQueue<string> Orders => _shop.Queue("orders", new QueueOptions { MaxAttempts = 1, LeaseTime = TimeSpan.FromDays(1) });

    private HybridCache Cache => _host.Services.GetRequiredService<HybridCache>();

    private string? Color => _host.Services.GetRequiredService<IConfiguration>()["Color"];

    public async Task InitializeAsync() => _cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));

    public async Task DisposeAsync()
    {
        var hasStopped = _host.Services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping.IsCancellationRequested;
        await _host.StopAsync();
        _host.Dispose();
        await _cluster.DisposeAsync();
        Assert.False(hasStopped);
    }

    [ApiTheory]
    [InlineData("shop", "restore")]
    [InlineData("shop", "create")]
    [InlineData("shop", "replace")]
    [InlineData("default", "replace")]
    public async Task All_services_go_on_with_the_new_data(string tenant, string step)
    {
        await BuildAsync(tenant);
        await FillAsync();
        using var backup = new MemoryStream();
        await Node.BackupAsync(backup, new BackupOptions { Tenants = [tenant] });
        await _shop.PutAsync("settings:Color", "red");
        await _host.StartAsync();
        await Cache.GetOrCreateAsync("page", _ => ValueTask.FromResult("outdated"));
        using var limiter = _shop.RateLimiter("rate", new() { TokenLimit = 99, TokensPerPeriod = 1, ReplenishmentPeriod = TimeSpan.FromDays(1) });
        await Wait.UntilAsync(async () => Color == "red" && await _shop.GetAsync("cache:page") is not null && await Orders.CountAsync() == 0);
        await AwaitRunAsync();
        var held = await _shop.Queue("held", new QueueOptions { LeaseTime = TimeSpan.FromDays(1) }).DequeueAsync();

        if (step != "replace")
        {
            await _cluster.Api().Tenants.DropAsync(tenant);
            await _cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(1));
            Assert.True((await limiter.AcquireAsync()).IsAcquired);
            await AwaitProblemsAsync("queue {orders}", "singleton schedule:purge", "settings 'settings:'", "cache watch", "rate limiters");
        }

        backup.Position = 0;
        if (step == "create")
        {
            await _cluster.Api().Tenants.CreateAsync(tenant, new TenantSettings { Partitions = 2 });
            await FillAsync();
        }
        else
        {
            await Node.RestoreAsync(backup, new RestoreOptions { Tenants = [tenant], Replace = step == "replace" });
        }

        await Wait.UntilAsync(async () => Color == "blue" && await _shop.Hash("labels").CountAsync() == 1);
        await Wait.UntilAsync(async () => await Cache.GetOrCreateAsync("page", _ => ValueTask.FromResult("new")) == "new");
        await Wait.UntilAsync(async () => (await limiter.AcquireAsync()).IsAcquired && await _shop.GetAsync("rate") is not null);
        await AwaitRunAsync();
        Assert.Equal((false, 1), (await held.CompleteAsync(), await _shop.Queue("held").CountAsync()));
    }

    [ApiFact]
    public async Task In_a_full_tenant_a_schedule_is_elected_and_runs_and_a_message_keeps_its_attempt()
    {
        await BuildAsync("shop");
        await FillAsync();
        await _cluster.Api().Tenants.AlterAsync("shop", s => s with { MaxKeys = 1, MaxBytes = 1 });
        await _host.StartAsync();
        await AwaitProblemsAsync("handlers of queue {orders}");
        await AwaitRunAsync();
        await AwaitRunAsync();
        await Assert.ThrowsAsync<QuotaExceededException>(async () => await _shop.Queue("schedule:other").EnqueueAsync(""));
        await _cluster.Api().Tenants.AlterAsync("shop", _ => new TenantSettings());
        await AdvanceUntilAsync(async () => await _shop.Hash("labels").CountAsync() == 1);
        Assert.Equal([1], _attempts.Distinct());
    }

    [ApiFact]
    public async Task The_dead_letters_of_a_schedule_do_not_grow_for_ever_in_a_full_tenant()
    {
        await BuildAsync("shop");
        var dead = _shop.Queue("schedule:purge").DeadLetters;
        await Task.WhenAll(Enumerable.Range(0, 1_000).Select(async _ => await dead.EnqueueAsync("")));
        await _cluster.Api().Tenants.AlterAsync("shop", s => s with { MaxBytes = 1 });
        await _host.StartAsync();
        await AdvanceUntilAsync(() => Task.FromResult(
            Volatile.Read(ref _runs) > 0 || _shop.Client.Context.Problems.List().Exists(p => p.Reason.Contains("quota", StringComparison.Ordinal))));
        Assert.Equal(0, _runs);
        Assert.True(await (await dead.DequeueAsync()).CompleteAsync());
        await AwaitRunAsync();
    }

    [ApiFact]
    public async Task Workers_wait_while_a_key_of_their_queue_has_another_kind()
    {
        await BuildAsync("default");
        await _shop.PutAsync("{orders}:due", "text");
        await _host.StartAsync();
        await AwaitProblemsAsync("queue {orders}");
        var health = _host.Services.GetRequiredService<HealthCheckService>();
        Assert.Equal(HealthStatus.Degraded, (await health.CheckHealthAsync()).Status);
        await _shop.DeleteAsync("{orders}:due");
        await FillAsync();
        await Wait.UntilAsync(async () => await _shop.Hash("labels").CountAsync() == 1);
        await _cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(2));
        Assert.DoesNotContain("{orders}", (await HealthCheckTests.CheckAsync(_cluster.Nodes[0])).Reason, StringComparison.Ordinal);
        await AdvanceUntilAsync(async () => (await health.CheckHealthAsync()).Status == HealthStatus.Healthy);
    }

    private async Task BuildAsync(string tenant)
    {
        var (builder, named) = (Host.CreateEmptyApplicationBuilder(null), tenant == "default" ? null : tenant);
        builder.Configuration.AddRaftKv("settings:", named);
        builder.Services.AddApi(_cluster.Nodes[0]).AddRaftKvCache(o => o.Tenant = named).AddHostedService(_ => new Shipping(this))
            .AddRaftKvSchedule(
                "purge", "* * * * *", "UTC", (_, _, _) => Task.FromResult(Interlocked.Increment(ref _runs)), new SingletonOptions { Tenant = named })
            .AddHybridCache(o => o.DefaultEntryOptions = new() { Expiration = TimeSpan.FromDays(9), LocalCacheExpiration = TimeSpan.FromDays(9) });
        builder.Services.AddHealthChecks().AddRaftKvServices();
        if (named is not null)
            builder.Services.AddTenant(named);
        _host = builder.Build();
        _shop = _host.Services.GetRequiredKeyedService<Tenant>(named);
        await _shop.GetAsync("");
    }

    private async Task FillAsync()
    {
        await _shop.PutAsync("settings:Color", "blue");
        await _shop.Queue("held").EnqueueAsync("bob");
        await Orders.EnqueueAsync("ada");
    }

    private Task AwaitProblemsAsync(params string[] services) => Wait.UntilAsync(async () =>
        await HealthCheckTests.CheckAsync(_cluster.Nodes[0]) is (HealthStatus.Healthy, { } reason)
        && services.All(service => reason.Contains($"; {service} of tenant ", StringComparison.Ordinal)
            || (reason.EndsWith("wait in all", StringComparison.Ordinal)
                && _shop.Client.Context.Problems.List().Exists(p => p.Service.StartsWith(service, StringComparison.Ordinal)))));

    private Task AwaitRunAsync()
    {
        var before = Volatile.Read(ref _runs);
        return AdvanceUntilAsync(() => Task.FromResult(Volatile.Read(ref _runs) > before));
    }

    private Task AdvanceUntilAsync(Func<Task<bool>> condition) => Wait.UntilAsync(async () =>
    {
        await _cluster.Clock.AdvanceAsync(TimeSpan.FromSeconds(10));
        return await condition();
    });

    /// <summary>The worker of the manual.</summary>
    private sealed class Shipping(BackgroundServiceTests test) : BackgroundService
    {
        protected override Task ExecuteAsync(CancellationToken stoppingToken) => test.Orders.ProcessAsync(ShipAsync, 8, stoppingToken);

        private Task ShipAsync(QueueMessage<string> order, CancellationToken stop) => test._shop.TransactAsync(async tx =>
        {
            test._attempts.Enqueue(order.Attempt);
            // A full tenant accepts a label that is shorter than its completed message.
            await test._shop.Hash("labels").In(tx).PutAsync(order.Id, order.Value.PadRight(500), default, stop);
            order.Complete(tx);
        }, cancellationToken: stop);
    }
}
