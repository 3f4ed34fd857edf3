using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Remote;

/// <summary>What only an application with a client can meet. Each <see cref="ApiFactAttribute"/> tests what it shares with a node.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ClientApplicationTests : IAsyncLifetime
{
    private readonly string _tokenFile = Path.GetTempFileName();
    private TestCluster _cluster = null!;

    private TenantDirectory Tenants => _cluster.Nodes[0].Node.Tenants;

    public async Task InitializeAsync() => _cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));

    public async Task DisposeAsync()
    {
        await _cluster.DisposeAsync();
        File.Delete(_tokenFile);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_application_starts_without_a_node_or_a_valid_token_and_catches_up(bool hasNode)
    {
        await _cluster.Tenant.PutAsync("settings:Color", "blue");
        await _cluster.Tenant.Queue("work").EnqueueAsync("");
        await File.WriteAllTextAsync(_tokenFile, hasNode ? "not known yet" : TestDialler.AdministratorToken);
        if (!hasNode)
            await _cluster.Nodes[0].KillAsync();
        var client = _cluster.CreateClient(o => o.TokenFile = _tokenFile);
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddRaftKv("settings:");
        builder.Services.AddRaftKvClient(client).AddTenant("shop").AddRaftKvWorkers("work", (_, _, _) => Task.CompletedTask)
            .AddRaftKvSchedule("purge", "0 0 * * *", "UTC", (_, _, _) => Task.CompletedTask)
            .AddSingleton(new FirstReadTimes(TimeSpan.FromMilliseconds(100), TimeSpan.FromMilliseconds(100)))
            .AddHealthChecks().AddRaftKv().AddRaftKvReplicas();
        using var host = builder.Build();
        var (shop, health) = (host.Services.GetRequiredKeyedService<Tenant>("shop"), host.Services.GetRequiredService<HealthCheckService>());
        await host.StartAsync();
        Assert.Equal(HealthStatus.Degraded, (await health.CheckHealthAsync()).Status);
        if (hasNode)
            await Assert.ThrowsAsync<ClientAccessException>(() => shop.GetAsync("k").AsTask());

        await (hasNode ? File.WriteAllTextAsync(_tokenFile, TestDialler.AdministratorToken) : _cluster.Nodes[0].RestartAsync());
        await Wait.UntilAsync(() => builder.Configuration["Color"] == "blue");
        await shop.PutAsync("k", "v");
        await Wait.UntilAsync(async () => await _cluster.Tenant.Queue("work").CountAsync() == 0);
        await Wait.UntilAsync(async () => (await health.CheckHealthAsync()).Status == HealthStatus.Healthy);
        Assert.False(host.Services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping.IsCancellationRequested);
        await host.StopAsync();
    }

    [Fact]
    public async Task A_handler_that_meets_a_revoked_token_costs_its_message_no_attempt()
    {
        var client = await ConnectAsTenantAsync(new());
        var queue = client.Tenant.Queue("work", new() { MaxAttempts = 1, LeaseTime = TimeSpan.FromHours(1) });
        await queue.EnqueueAsync("");
        using var stop = new CancellationTokenSource();
        var calls = 0;
        var workers = queue.ProcessAsync((_, _) => ++calls == 1 ? ReplaceTokenAsync() : Task.CompletedTask, 1, stop.Token);
        await Wait.UntilAsync(async () => await Tenants.Open("shop").Queue("work").CountAsync() == 0);
        await stop.CancelAsync();
        await workers;
        Assert.Equal((2, 0), (calls, await queue.DeadLetters.CountAsync()));

        async Task ReplaceTokenAsync()
        {
            await Tenants.RevokeTokensAsync("shop");
            await Wait.UntilAsync(() => !client.IsConnected);
            var denial = await Assert.ThrowsAsync<ClientAccessException>(() => client.Tenant.GetAsync("k").AsTask());
            await File.WriteAllTextAsync(_tokenFile, await Tenants.CreateTokenAsync("shop"));
            throw denial;
        }
    }

    [Fact]
    public async Task With_the_token_of_a_tenant_the_quota_delays_the_later_pages_of_a_scan_and_counts_them()
    {
        var client = await ConnectAsTenantAsync(new() { MaxOperationsPerSecond = 5 });
        var own = Tenants.OpenWithoutQuota("shop", TimeSpan.Zero);
        await Task.WhenAll(Enumerable.Range(0, 120).Select(i => own.PutAsync($"{i}", "").AsTask()));
        var count = 0;
        await foreach (var entry in client.Tenant.ScanAsync(""))
        {
            if (count++ == 0)
                await Wait.UntilAsync(async () =>
                    await Record.ExceptionAsync(() => client.Tenant.GetAsync(entry.Key).AsTask()) is QuotaExceededException);
        }

        Assert.Equal(120, count);
        var (claimsExemption, soon) = (client.Tenants.OpenWithoutQuota("shop", TimeSpan.Zero), TimeSpan.FromMilliseconds(100));
        await Wait.UntilAsync(async () =>
            await Record.ExceptionAsync(() => claimsExemption.GetAsync("k", new ReadOptions { Timeout = soon }).AsTask()) is QuotaExceededException);
    }

    [Fact]
    public async Task Disposal_ends_waiting_calls()
    {
        var client = _cluster.CreateClient();
        var held = await client.Tenant.LockAsync("job");
        Task[] waiting =
        [
            client.Tenant.WatchAsync("").CountAsync().AsTask(),
            Task.Run(async () => await client.Tenant.Queue("work").DequeueAsync()),
            Task.Run(async () => await client.Tenant.LockAsync("job")),
            client.Tenants.ProcessAsync("work", (_, _, _) => Task.CompletedTask),
        ];
        await client.Tenant.PutAsync("k", "v");
        client.Dispose();
        await Wait.UntilAsync(() => waiting.All(call => call.IsFaulted));
        await held.DisposeAsync();
        foreach (var call in new Task[] { client.Tenant.GetAsync("k").AsTask(), client.Tenants.DescribeAsync("default") })
            Assert.Equal(nameof(RaftKvClient), (await Assert.ThrowsAsync<ObjectDisposedException>(() => call)).ObjectName);
    }

    [Fact]
    [Trait(Timing.Name, Timing.Real)]
    public async Task An_opened_name_leaves_no_limiter_behind()
    {
        var client = _cluster.CreateClient();
        var limiter = await Task.Run(() => new WeakReference(client.Tenants.Open("unknown").Client.Limiter));
        await Wait.UntilAsync(() =>
        {
            GC.Collect();
            return !limiter.IsAlive;
        });
    }

    [Fact]
    public void The_configuration_has_a_list_of_addresses_and_a_timeout_with_a_unit()
    {
        var options = Read("Kv:Addresses:0=127.0.0.1:1", "Kv:Addresses:1=127.0.0.1:2", "Kv:requestTimeout=2s", "Kv:Token=");
        Assert.Equal(("127.0.0.1:1,127.0.0.1:2", TimeSpan.FromSeconds(2), null), (options.Addresses, options.RequestTimeout, options.Token));
        Assert.Contains("'Addresses'", Assert.Throws<ArgumentException>(() => Read("Kv:Adresses=a")).Message, StringComparison.Ordinal);
        Assert.Contains("Kv:RequestTimeout", Assert.Throws<ArgumentException>(() => Read("Kv:RequestTimeout=5")).Message, StringComparison.Ordinal);

        static RaftKvClientOptions Read(params string[] keys)
        {
            var section = new ConfigurationBuilder().AddCommandLine(keys).Build().GetSection("Kv");
            using var services = new ServiceCollection().AddRaftKvClient(section).BuildServiceProvider();
            return services.GetRequiredService<IOptions<RaftKvClientOptions>>().Value;
        }
    }

    private async Task<RaftKvClient> ConnectAsTenantAsync(TenantSettings settings)
    {
        await Tenants.CreateAsync("shop", settings);
        await File.WriteAllTextAsync(_tokenFile, await Tenants.CreateTokenAsync("shop"));
        return _cluster.CreateClient(o => (o.Tenant, o.TokenFile) = ("shop", _tokenFile));
    }
}
