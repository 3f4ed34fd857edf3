using System.Collections.Concurrent;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Microsoft.Extensions.Primitives;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using MemoryCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Keys of the cluster as the configuration of an application.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class AppSettingsTests
{
    private static readonly FirstReadTimes Patient = new(TimeSpan.FromMinutes(1), TimeSpan.FromMinutes(1));

    private readonly ConcurrentQueue<string> _log = new();

    [ApiTheory]
    [InlineData("web")]
    [InlineData("application")]
    [InlineData("chained")]
    public async Task Constructors_of_hosted_services_and_validators_see_the_settings_but_code_before_the_start_does_not(string kind)
    {
        await using var cluster = await StartClusterAsync();
        await cluster.Api().Tenant.PutAsync("settings:Shop:Limit", "7");
        using var host = Build();
        Assert.Null(ConfigurationOf(host)["Shop:Limit"]);
        await host.StartAsync();
        Assert.Equal(7, host.Services.GetServices<IHostedService>().OfType<Worker>().Single().Limit);
        await host.StopAsync();

        IHost Build()
        {
            if (kind == "chained")
                return new HostBuilder().ConfigureServices(Register).ConfigureHostConfiguration(c => c.AddRaftKv("settings:")).Build();
            if (kind == "application")
            {
                var application = Host.CreateEmptyApplicationBuilder(null);
                Register(application.Services);
                application.Configuration.AddRaftKv("settings:");
                return application.Build();
            }

            var web = WebApplication.CreateEmptyBuilder(new());
            web.Services.AddSingleton<IServer, NoServer>();
            web.Configuration.AddRaftKv("settings:");
            Register(web.Services);
            return web.Build();
        }

        void Register(IServiceCollection services)
        {
            services.AddHostedService<Worker>().AddOptions<Shop>().BindConfiguration("Shop").Validate(s => s.Limit > 0).ValidateOnStart();
            (ClientRun.Current is null ? services.AddRaftKv() : services.AddRaftKvClient(_ => { })).AddApi(cluster.Nodes[0]).AddSingleton(Patient);
        }
    }

    [Theory]
    [InlineData(false, "7")]
    [InlineData(true, "7")]
    [InlineData(false, "0")]
    [InlineData(true, "0")]
    public async Task The_dependencies_of_a_validator_see_the_settings_and_it_still_runs(bool isRegisteredFirst, string limit)
    {
        await using var cluster = await StartClusterAsync();
        await cluster.Tenant.PutAsync("settings:Shop:Limit", limit);
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddRaftKv("settings:");
        if (!isRegisteredFirst)
            builder.Services.AddRaftKv(cluster.Nodes[0]);
        builder.Services.AddSingleton(services => Tuple.Create(services.GetRequiredService<IConfiguration>()["Shop:Limit"]))
            .AddSingleton<IValidateOptions<Shop>>(services => new ValidateOptions<Shop, Tuple<string?>>(
                null, services.GetRequiredService<Tuple<string?>>(), (_, seen) => seen.Item1 == "7", "wrong limit"))
            .AddOptions<Shop>().ValidateOnStart();
        builder.Services.AddRaftKv(cluster.Nodes[0]).AddSingleton(Patient);
        using var host = builder.Build();
        Assert.Equal(limit == "7" ? null : "wrong limit", (await Record.ExceptionAsync(() => host.StartAsync()))?.Message);
        await host.StopAsync();
    }

#pragma warning disable SYSLIB0066 // applications that were written for .NET 10 have such validators
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_application_s_own_startup_validator_sees_the_settings_wherever_it_is_registered(bool isRegisteredFirst)
    {
        await using var cluster = await StartClusterAsync();
        await cluster.Tenant.PutAsync("settings:Shop:Limit", "7");
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddRaftKv("settings:");
        // The host has its own validator before RaftKv is added, so RaftKv's takes no place from a later TryAdd.
        Assert.Contains(builder.Services, service => service.ServiceType == typeof(IStartupValidator));
        if (!isRegisteredFirst)
            builder.Services.AddRaftKv(cluster.Nodes[0]);
        builder.Services.AddSingleton<IStartupValidator, OwnValidator>().AddRaftKv(cluster.Nodes[0]).AddSingleton(Patient);
        using var host = builder.Build();
        Assert.Equal("7", (await Assert.ThrowsAsync<InvalidDataException>(() => host.StartAsync())).Message);
        await host.StopAsync();
    }

    private sealed class OwnValidator(IConfiguration configuration) : IStartupValidator
    {
        private readonly string _limit = configuration["Shop:Limit"] ?? "no limit";

        public void Validate() => throw new InvalidDataException(_limit);
    }
#pragma warning restore SYSLIB0066

    [Fact]
    public async Task The_application_s_own_node_starts_first_and_a_later_source_overrides_a_value_that_prevents_the_start()
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-settings-").FullName;
        try
        {
            Assert.Equal(0, await RunAsync([], write: "many"));
            await Assert.ThrowsAsync<InvalidOperationException>(() => RunAsync([], write: "never"));
            Assert.Equal(1, await RunAsync(["--Shop:Limit=1"], write: "7"));
            Assert.Equal(7, await RunAsync([], write: "8"));
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }

        async Task<int> RunAsync(string[] arguments, string write)
        {
            var builder = Host.CreateEmptyApplicationBuilder(null);
            builder.Configuration.AddRaftKv("settings:").AddCommandLine(arguments);
            builder.Services.AddSingleton(Patient).AddHostedService<Worker>().AddOptions<Shop>().BindConfiguration("Shop");
            builder.Services.AddRaftKv(o => (o.DataDirectory, o.Groups, o.RequestTimeout) = (directory, 1, TimeSpan.FromMinutes(1)));
            var host = builder.Build();
            await using var disposal = (IAsyncDisposable)host;
            await host.StartAsync();
            await host.Services.GetRequiredService<Tenant>().PutAsync("settings:Shop:Limit", write);
            await host.StopAsync();
            return host.Services.GetServices<IHostedService>().OfType<Worker>().Single().Limit;
        }
    }

    [ApiFact]
    public async Task A_quota_that_is_smaller_than_one_read_of_all_partitions_does_not_refuse_the_settings()
    {
        await using var cluster = await StartClusterAsync();
        var config = await cluster.Api().Tenants.CreateAsync("config", new TenantSettings { Partitions = 8, MaxOperationsPerSecond = 2 });
        await config.PutAsync("Color", "blue");
        await Wait.UntilAsync(async () => await Record.ExceptionAsync(() => config.ScanAsync("").ToListAsync().AsTask()) is QuotaExceededException);
        using var host = await StartHostAsync(cluster.Nodes[0], c => c.AddRaftKv("", "config"));
        Assert.Equal("blue", ConfigurationOf(host)["Color"]);
    }

    [ApiFact]
    public async Task New_changed_removed_and_expired_keys_arrive_also_after_the_providers_were_built_again()
    {
        await using var cluster = await StartClusterAsync();
        await cluster.Api().Tenant.PutAsync("settings:Shop:Limit", "1");
        await cluster.Api().Tenant.PutAsync("settings:Removed", "x");
        await cluster.Api().Tenant.PutAsync("settings:Expired", "x", new WriteOptions { ExpiresAfter = TimeSpan.FromHours(1) });
        using var host = await StartHostAsync(cluster.Nodes[0], c => c.AddRaftKv("settings:").AddRaftKv("local/"));
        var (configuration, shop) = (ConfigurationOf(host), host.Services.GetRequiredService<IOptionsMonitor<Shop>>());
        ((ConfigurationManager)configuration).Sources.RemoveAt(0);
        configuration.Reload();
        Assert.Equal((1, "x", "x"), (shop.CurrentValue.Limit, configuration["Removed"], configuration["Expired"]));

        await cluster.Api().Tenant.PutAsync("settings:Shop:Limit", "2");
        await cluster.Api().Tenant.DeleteAsync("settings:Removed");
        await Wait.UntilAsync(() => shop.CurrentValue.Limit == 2 && configuration["Removed"] is null);
        await cluster.Clock.AdvanceAsync(TimeSpan.FromHours(2));
        await cluster.Api().Tenant.PutAsync("local/Shop:Limit", "3");
        await Wait.UntilAsync(() => shop.CurrentValue.Limit == 3 && configuration["Expired"] is null);
    }

    [ApiFact]
    [Trait(Timing.Name, Timing.Real)]
    public async Task Changes_during_a_reload_give_one_more_reload_with_the_latest_values_even_if_the_history_has_lost_them()
    {
        await using var cluster = await StartClusterAsync(configure: o => o.ChangeHistoryBytes = 1 << 20);
        using var host = await StartHostAsync(cluster.Nodes[0], c => c.AddRaftKv("settings:"));
        var (configuration, seen) = (ConfigurationOf(host), new ConcurrentQueue<string?>());
        var written = new TaskCompletionSource();
        using var callback = ChangeToken.OnChange(configuration.GetReloadToken, () =>
        {
            seen.Enqueue(configuration["N"]);
            written.Task.Wait(TimeSpan.FromMinutes(2));
        });
        await cluster.Api().Tenant.PutAsync("settings:N", "0");
        await Wait.UntilAsync(() => !seen.IsEmpty);
        for (var i = 1; i <= 30; i++)
        {
            await cluster.Api().Tenant.PutAsync("settings:N", $"{i}");
            await cluster.Api().Tenant.PutAsync("other", new string('x', 100_000));
        }

        written.SetResult();
        await Wait.UntilAsync(() => seen.Count > 1);
        Assert.Equal(["0", "30"], seen);
    }

    [ApiFact]
    public async Task A_value_that_the_application_refuses_is_not_logged_and_the_next_one_arrives()
    {
        await using var cluster = await StartClusterAsync();
        using var host = await StartHostAsync(cluster.Nodes[0], c => c.AddRaftKv("settings:"));
        var shop = host.Services.GetRequiredService<IOptionsMonitor<Shop>>();
        await cluster.Api().Tenant.PutAsync("settings:Shop:Limit", "hunter2");
        Assert.DoesNotContain("hunter2", await AwaitEventAsync(36), StringComparison.Ordinal);
        Assert.Contains("(Shop:Limit)", await AwaitEventAsync(36), StringComparison.Ordinal);
        var limit = 0;
        using var callback = shop.OnChange(s => Volatile.Write(ref limit, s.Limit));
        await cluster.Api().Tenant.PutAsync("settings:Shop:Limit", "5");
        await Wait.UntilAsync(() => Volatile.Read(ref limit) == 5);
    }

    [ApiFact]
    public async Task Keys_that_are_no_settings_are_left_out_and_too_many_bytes_keep_the_last_values()
    {
        await using var cluster = await StartClusterAsync();
        var kv = cluster.Api().Tenant;
        await kv.PutAsync("s:limit", "lower");
        await kv.PutAsync("s:Limit", "upper");
        await kv.PutAsync("s:", "no name");
        await kv.PutAsync("s:bytes"u8.ToArray(), new byte[] { 0xFF });
        await kv.PutAsync(new byte[] { (byte)'s', (byte)':', 0xFF }, "text"u8.ToArray());
        await kv.Hash("s:hash").PutAsync("field", "value");
        await using var held = await kv.LockAsync("s:lock");
        using var host = await StartHostAsync(cluster.Nodes[0], c => c.AddRaftKv("s:"));
        var configuration = ConfigurationOf(host);
        Assert.Equal(["Limit"], configuration.Providers.Last().GetChildKeys([], null));
        Assert.Contains("5 in all", await AwaitEventAsync(35), StringComparison.Ordinal);

        await kv.PutAsync("s:huge", new string('x', SettingsScan.MaxBytes));
        await kv.DeleteAsync("s:Limit");
        await AwaitEventAsync(34);
        Assert.Equal("upper", configuration["Limit"]);
        await kv.DeleteAsync("s:huge");
        await Wait.UntilAsync(() => configuration["Limit"] == "lower");
    }

    [ApiFact]
    public async Task An_instance_is_not_ready_until_it_has_its_settings_or_knows_that_there_are_none()
    {
        await using var cluster = await StartClusterAsync();
        await cluster.Api().Tenant.PutAsync("s:huge", new string('x', SettingsScan.MaxBytes));
        using var host = await StartHostAsync(cluster.Nodes[0], c => c.AddRaftKv("s:").AddRaftKv("", "absent"));
        var health = host.Services.GetRequiredService<HealthCheckService>();
        await Wait.UntilAsync(async () => (await HealthCheckTests.CheckAsync(cluster.Nodes[0].Node)).Status == HealthStatus.Healthy);
        var entry = (await health.CheckHealthAsync()).Entries["raftkv"];
        Assert.Equal(HealthStatus.Degraded, entry.Status);
        Assert.Contains("'s:' of tenant default are not loaded", entry.Description, StringComparison.Ordinal);
        await cluster.Api().Tenant.DeleteAsync("s:huge");
        await Wait.UntilAsync(async () => (await health.CheckHealthAsync()).Status == HealthStatus.Healthy);
    }

    [ApiFact]
    public async Task A_tenant_can_be_created_after_the_start_and_again_after_a_drop()
    {
        await using var cluster = await StartClusterAsync();
        var tenants = cluster.Api().Tenants;
        using var host = await StartHostAsync(cluster.Nodes[0], c => c.AddRaftKv("", "config"));
        await AwaitEventAsync(33);
        await (await tenants.CreateAsync("config", new TenantSettings { Partitions = 3 })).PutAsync("Color", "blue");
        await Wait.UntilAsync(() => ConfigurationOf(host)["Color"] == "blue");
        await tenants.DropAsync("config");
        await (await tenants.CreateAsync("config")).PutAsync("Color", "red");
        await Wait.UntilAsync(() => ConfigurationOf(host)["Color"] == "red");
    }

    [Fact]
    public async Task A_killed_node_that_restarts_without_a_majority_has_the_last_values_and_follows_when_the_majority_is_back()
    {
        await using var cluster = await StartClusterAsync(3);
        var (first, second) = (cluster.Nodes[0], cluster.Nodes[1]);
        await (await first.Node.Tenants.CreateAsync("config")).PutAsync("Size", "large");
        await Wait.UntilAsync(async () => await first.Node.Tenants.ReadLocalRecordAsync("config", default) is not null
            && await first.Node.Tenants.Open("config").GetAsync("Size", new ReadOptions { Consistency = ReadConsistency.Stale }) is not null);
        // The size is only in the replica, and the color only in the file.
        await first.Node.Runtime.CheckpointAsync(Timeout.InfiniteTimeSpan);
        await first.Tenant.PutAsync("settings:Color", "blue");
        (await StartHostAsync(first, c => c.AddRaftKv("settings:"))).Dispose();
        await Task.WhenAll(cluster.Nodes.Select(n => n.KillAsync()));
        await first.RestartAsync();

        using var host = await StartHostAsync(
            first, c => c.AddRaftKv("settings:").AddRaftKv("", "config"), Patient with { Cluster = TimeSpan.FromMilliseconds(500) });
        var configuration = ConfigurationOf(host);
        Assert.Equal(("blue", "large"), (configuration["Color"], configuration["Size"]));
        await AwaitEventAsync(33);
        await second.RestartAsync();
        await second.Tenant.PutAsync("settings:Color", "red");
        await Wait.UntilAsync(() => configuration["Color"] == "red");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_start_without_a_replica_has_the_values_of_the_file_unless_that_is_damaged(bool isEncrypted)
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-settings-").FullName;
        try
        {
            await RunAsync(async tenants => await (await tenants.CreateAsync("config")).PutAsync("Password", "hunter2"));
            await RunAsync(tenants => tenants.DropAsync("config"));
            Assert.Equal("hunter2", await RunAsync(_ => Task.CompletedTask));
            var path = Assert.Single(Directory.GetFiles(directory, "settings-*"));
            var content = await File.ReadAllBytesAsync(path);
            Assert.Equal(isEncrypted, content.AsSpan().IndexOf("hunter2"u8) < 0);
            content[^5] ^= 1;
            await File.WriteAllBytesAsync(path, content);
            Assert.Null(await RunAsync(_ => AwaitEventAsync(302)));
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }

        async Task<string?> RunAsync(Func<TenantDirectory, Task> step)
        {
            var builder = Host.CreateEmptyApplicationBuilder(null);
            builder.Configuration.AddRaftKv("", "config");
            builder.Services.AddSingleton(Patient).AddSingleton<ILoggerProvider>(_ => new EventLog(_log)).AddRaftKv(o =>
                (o.DataDirectory, o.Groups, o.RequestTimeout, o.MasterKey) =
                (directory, 1, TimeSpan.FromMinutes(1), isEncrypted ? string.Concat(Enumerable.Range(10, 32)) : null));
            var host = builder.Build();
            await using var disposal = (IAsyncDisposable)host;
            await host.StartAsync();
            var password = ConfigurationOf(host)["Password"];
            await step(host.Services.GetRequiredService<RaftKvNode>().Tenants);
            await host.StopAsync();
            return password;
        }
    }

    [Theory]
    [InlineData(new ulong[] { 1, 2, 2, 2 }, 3)]
    [InlineData(new ulong[] { 1, 2, 3, 4, 5 }, 4)]
    public async Task Keys_are_read_until_two_scans_agree_but_at_most_four_times(ulong[] revisions, int expectedScans)
    {
        var scans = 0;
        var keys = await SettingsScan.ReadAsync(_ => Keys(1, revisions[scans++]), default);
        Assert.Equal((expectedScans, revisions[expectedScans - 1]), (scans, keys!.Single().Entry.Revision));
    }

    [Fact]
    public async Task A_scan_ends_at_the_limit_of_keys()
    {
        Assert.NotNull(await SettingsScan.ReadAsync(_ => Keys(SettingsScan.MaxKeys, 1), default));
        Assert.Null(await SettingsScan.ReadAsync(_ => Keys(SettingsScan.MaxKeys + 1, 1), default));
    }

    [Theory]
    [InlineData("", null, "prefix")]
    [InlineData("settings", null, "prefix")]
    [InlineData("settings:", "no name", "tenant")]
    public void A_wrong_argument_is_refused_at_once(string prefix, string? tenant, string parameter) =>
        Assert.Throws<ArgumentException>(parameter, () => new ConfigurationBuilder().AddRaftKv(prefix, tenant));

    private static IAsyncEnumerable<KeyEntry> Keys(int count, ulong revision) =>
        AsyncEnumerable.Repeat(new KeyEntry("k"u8.ToArray(), new Entry(default, revision, null)), count);

    private static IConfigurationRoot ConfigurationOf(IHost host) => (IConfigurationRoot)host.Services.GetRequiredService<IConfiguration>();

    private static Task<MemoryCluster> StartClusterAsync(int nodes = 1, Action<RaftKvOptions>? configure = null) =>
        MemoryCluster.StartAsync(nodes, o =>
        {
            o.RequestTimeout = TimeSpan.FromMinutes(1);
            configure?.Invoke(o);
        });

    private async Task<IHost> StartHostAsync(TestNode node, Action<IConfigurationBuilder> configure, FirstReadTimes? times = null)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        configure(builder.Configuration);
        builder.Services.AddSingleton<ILoggerProvider>(_ => new EventLog(_log));
        builder.Services.AddHealthChecks().AddRaftKv();
        builder.Services.AddSingleton(times ?? Patient).AddApi(node).AddOptions<Shop>().BindConfiguration("Shop");
        var host = builder.Build();
        await host.StartAsync();
        return host;
    }

    private async Task<string> AwaitEventAsync(int number)
    {
        string? found = null;
        await Wait.UntilAsync(() => (found = _log.FirstOrDefault(line => line.StartsWith($"{number}:", StringComparison.Ordinal))) is not null);
        return found!;
    }

    private sealed class Shop
    {
        public int Limit { get; set; }
    }

    private sealed class Worker(IOptions<Shop> shop) : BackgroundService
    {
        public int Limit { get; } = shop.Value.Limit;

        protected override Task ExecuteAsync(CancellationToken stoppingToken) => Task.CompletedTask;
    }

    private sealed class NoServer : IServer
    {
        public IFeatureCollection Features { get; } = new FeatureCollection();

        public Task StartAsync<TContext>(IHttpApplication<TContext> application, CancellationToken cancellationToken)
            where TContext : notnull => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public void Dispose()
        {
        }
    }

    private sealed class EventLog(ConcurrentQueue<string> lines) : ILoggerProvider, ILogger
    {
        public ILogger CreateLogger(string categoryName) => this;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Warning;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
            lines.Enqueue($"{eventId.Id}: {formatter(state, exception)} {exception}");

        public void Dispose()
        {
        }
    }
}
