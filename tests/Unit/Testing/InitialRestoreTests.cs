using Microsoft.AspNetCore.DataProtection;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Caching;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using LineLogger = RaftKv.Tests.Unit.Transport.LineLogger;
using MemoryObjects = RaftKv.Tests.Harness.Backup.MemoryObjects;
using SmallNode = RaftKv.Tests.Unit.Hosting.SmallNode;

namespace RaftKv.Tests.Unit.Testing;

/// <summary>Clusters that start with <see cref="RaftKvOptions.RestoreFrom"/>.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class InitialRestoreTests : IAsyncLifetime
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-initial-").FullName;
    private readonly LineLogger _log = new();
    private DateTimeOffset _early;
    private string _secret = "";

    private string Backups => Path.Combine(_home, "backups");

    public async Task InitializeAsync()
    {
        await using var lost = await TestCluster.StartAsync();
        await using var services = AddKeys(new ServiceCollection().AddRaftKv(lost.Nodes[0])).BuildServiceProvider();
        _secret = services.GetDataProtector("card").Protect("secret");
        var node = lost.Nodes[0].Node;
        var orders = await node.Tenants.CreateAsync("orders");
        await orders.PutAsync("k", "early");
        _early = (await node.BackupAsync(Backups)).Time;
        await orders.PutAsync("k", "late");
        await node.BackupAsync(Backups);
    }

    public Task DisposeAsync()
    {
        Directory.Delete(_home, recursive: true);
        return Task.CompletedTask;
    }

    [Fact]
    public async Task Services_that_were_registered_first_start_with_the_restored_data()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddInMemoryCollection([new("RaftKv:RestoreFrom", Backups), new("RaftKv:RestoreAt", $"{_early:O}")]);
        AddKeys(builder.Services).AddHostedService<EarlyService>().AddRaftKv(builder.Configuration.GetSection("RaftKv")).AddTenant("orders")
            .AddRaftKv(o => SmallNode.Configure(o, _home, FreePorts.Take()));
        using var host = builder.Build();
        await host.StartAsync();
        Assert.Equal("early", host.Services.GetServices<IHostedService>().OfType<EarlyService>().Single().Seen);
        Assert.Equal("secret", host.Services.GetDataProtector("card").Unprotect(_secret));
        await host.StopAsync();
    }

    [Fact]
    public async Task Three_nodes_restore_once_and_start_again_without_the_path()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.RestoreFrom = Backups);
        foreach (var node in cluster.Nodes)
            Assert.Equal("late", await ReadAsync(node.Node));
        await cluster.Nodes[0].Node.Tenants.Open("orders").DeleteAsync("k");
        Directory.Delete(Backups, recursive: true);
        await cluster.Nodes[1].KillAsync();
        await cluster.Nodes[1].RestartAsync();
        Assert.Null(await ReadAsync(cluster.Nodes[1].Node));
    }

    [Fact]
    public async Task A_wrong_path_fails_the_start_and_the_next_start_restores()
    {
        var options = SmallNode.Options(_home);
        options.RestoreAt = _early;
        Assert.Matches("only with RestoreFrom", Assert.ThrowsAny<ArgumentException>(options.Validate).Message);
        (options.RestoreFrom, options.ArchiveDirectory) = (Backups + "-typo", Backups);
        Assert.Matches("-typo does not exist", (await Assert.ThrowsAsync<RaftKvStartException>(() => RaftKvNode.StartAsync(options))).Message);
        Assert.Equal(2, Directory.GetFiles(Backups).Length);
        options.RestoreFrom = Backups;
        await using var node = await RaftKvNode.StartAsync(options);
        Assert.Equal("early", await ReadAsync(node));
    }

    [Fact]
    public async Task A_store_that_is_away_fails_the_start_only_until_the_cluster_is_restored()
    {
        var (options, isAway) = (SmallNode.Options(_home), true);
        var objects = new MemoryObjects { BeforeRequest = (_, _) => isAway ? throw MemoryObjects.Refusal(503, "SlowDown") : Task.CompletedTask };
        foreach (var file in Directory.GetFiles(Backups))
            objects.Objects[Path.GetFileName(file)] = await File.ReadAllBytesAsync(file);
        (options.RestoreFrom, options.ArchiveDirectory, options.BackupStores) = ("s3://b", "s3://b", [objects.Store]);
        options.RequestTimeout = TimeSpan.FromMinutes(1);
        Assert.Matches("503 SlowDown", (await Assert.ThrowsAsync<RaftKvStartException>(() => RaftKvNode.StartAsync(options))).Message);
        isAway = false;
        await using (var restored = await RaftKvNode.StartAsync(options))
            Assert.Equal("late", await ReadAsync(restored));
        isAway = true;
        await using var node = await RaftKvNode.StartAsync(options);
        Assert.Equal("late", await ReadAsync(node));
    }

    [Theory]
    [InlineData("default")]
    [InlineData("other")]
    public async Task A_cluster_with_data_is_left_alone_also_after_it_is_emptied(string name)
    {
        await using var cluster = await TestCluster.StartAsync();
        var node = cluster.Nodes[0].Node;
        var tenant = name == "default" ? cluster.Tenant : await node.Tenants.CreateAsync(name);
        await tenant.PutAsync("k", "mine");
        await RunAsync(node);
        await _log.ExpectAsync("Warning", "already had data");
        Assert.True(await tenant.DeleteAsync("k"));
        await RunAsync(node);
        await Assert.ThrowsAsync<UnknownTenantException>(() => node.Tenants.DescribeAsync("orders"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_empty_tenant_the_backup_and_the_key_of_an_instance_without_the_option_are_no_data(bool hasKey)
    {
        await using var cluster = await TestCluster.StartAsync();
        var node = cluster.Nodes[0].Node;
        await using var services = AddKeys(new ServiceCollection().AddRaftKv(cluster.Nodes[0])).AddTenant("orders", new() { Partitions = 2 })
            .BuildServiceProvider();
        var orders = services.GetRequiredKeyedService<Tenant>("orders");
        Assert.Null(await orders.GetAsync("k"));
        if (hasKey)
            services.GetDataProtector("card").Protect("new");
        await node.BackupAsync(Backups);
        await RunAsync(node);
        Assert.Equal("late", (await orders.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task Another_node_takes_over_if_the_restoring_one_dies()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (dying, other) = (cluster.Nodes[0], cluster.Nodes[1].Node);
        var loading = new CutOffWhileLoading(dying);
        var interrupted = dying.Node.RestoreAsync(Backups, new RestoreOptions { IsInitial = true, Progress = loading });
        await loading.Reached.Task;
        await dying.KillAsync();
        await Assert.ThrowsAnyAsync<RaftKvException>(() => interrupted);
        await RunAsync(other);
        Assert.Equal("late", await ReadAsync(other));
    }

    [Fact]
    public async Task A_waiting_node_shows_the_progress_of_the_restoring_one_with_the_size_of_the_chosen_tenant()
    {
        await using var lost = await TestCluster.StartAsync();
        await lost.Tenant.PutAsync("left out", new string('v', 1_000_000));
        var orders = await lost.Nodes[0].Node.Tenants.CreateAsync("orders");
        for (var i = 0; i < 16; i++)
            await orders.PutAsync($"{i:x}", new string('v', i < 8 ? 900_000 : 100_000));
        var backup = await lost.Nodes[0].Node.BackupAsync(Backups);
        await using var cluster = await TestCluster.StartAsync(3);
        var other = cluster.Nodes[1].Node;
        var restoring = cluster.Nodes[0].Node.RestoreAsync(
            backup.File!, new() { IsInitial = true, Tenants = ["orders"], MaxBytesPerSecond = 1 << 20 });
        await Wait.UntilAsync(async () => await other.Parts.Catalogue.ListRestoresAsync(ReadConsistency.Linearizable, default) is [_]);
        await Task.WhenAll(restoring, RunAsync(other));
        Assert.Matches(@"another node restores the cluster: [34]\d %, about [5-7] s left: .* of about 8 MB are loaded", string.Concat(_log.Lines));
    }

    [Fact]
    public async Task A_node_without_a_majority_says_that_it_waits_for_the_cluster()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await cluster.Nodes[1].KillAsync();
        await cluster.Nodes[2].KillAsync();
        var (node, reasons) = (cluster.Nodes[0].Node, new List<string>());
        await Wait.UntilAsync(() => !node.IsReady);
        var restore = new InitialRestore(node.Parts.Tenants, node.Parts.Backups, node.Options, Backups, _log) { OnWaiting = reasons.Add };
        await Assert.ThrowsAsync<RaftKvStartException>(() => restore.RunAsync(Task.FromResult("the test ends"), default));
        Assert.StartsWith("this node waits for the cluster", Assert.Single(reasons), StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_log_has_the_reason_of_a_failed_attempt()
    {
        RaftKvNode? node = null;
        var objects = new MemoryObjects { BeforeRequest = async (_, end) => await node!.DefaultTenant.PutAsync("k", "mine", default, end) };
        foreach (var file in Directory.GetFiles(Backups))
            objects.Objects[Path.GetFileName(file)] = await File.ReadAllBytesAsync(file);
        await using var cluster = await TestCluster.StartAsync(1, o => o.BackupStores = [objects.Store]);
        node = cluster.Nodes[0].Node;
        await new InitialRestore(node.Parts.Tenants, node.Parts.Backups, node.Options, "s3://b", _log).RunAsync(node.Failure, default).WithPatience();
        Assert.Contains("The default tenant has 1 key", string.Concat(_log.Lines), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_write_to_a_tenant_that_was_opened_by_name_waits_for_the_restore()
    {
        var options = SmallNode.Options(_home);
        (options.RestoreFrom, options.RequestTimeout) = (Backups, TimeSpan.FromSeconds(30));
        await using var node = new RaftKvNode(options);
        var written = node.Tenants.Open("default").PutAsync("new", "1").AsTask();
        await Task.WhenAll(node.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default), written);
        Assert.Equal("late", await ReadAsync(node));
        Assert.Equal("1", (await node.DefaultTenant.GetAsync("new"))?.Text);
    }

    [Fact]
    public async Task Requests_that_wait_for_the_restore_learn_why_the_node_could_not_start()
    {
        var options = SmallNode.Options(_home);
        options.RestoreFrom = Backups;
        options.RequestTimeout = TimeSpan.FromSeconds(30);
        await using var node = new RaftKvNode(options, starter: _ => throw new InvalidDataException("planted by the test"));
        Tenant[] tenants = [node.DefaultTenant, node.Tenants.Open("orders"), node.Tenants.OpenOrCreate("new", null)];
        var writes = tenants.Select(t => t.PutAsync("k", "early").AsTask()).ToList();
        await Assert.ThrowsAsync<RaftKvStartException>(() => node.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default));
        writes.AddRange(tenants.Select(t => t.PutAsync("k", "late").AsTask()));
        foreach (var write in writes)
            Assert.Matches("could not start: planted by the test", (await Assert.ThrowsAsync<UnavailableException>(() => write)).Message);
    }

    [Fact]
    public async Task A_tenant_makes_room_only_if_all_its_databases_are_empty()
    {
        await using var cluster = await TestCluster.StartAsync();
        var node = cluster.Nodes[0].Node;
        await node.Tenants.CreateAsync("orders");
        var routes = node.Tenants.RoutesOfDatabase("orders", (await node.Tenants.ReadLocalRecordAsync("orders", default))!.Id, 3);
        var database = new Tenant(node.Executor, routes, CommandLimits.Default, node.Options.RequestTimeout);
        await database.PutAsync("k", "written while the backup was chosen");
        await node.Tenants.Restores().Initial.DropBeforeInitialRestoreAsync("orders", default);
        Assert.Null(await ReadAsync(node));
        Assert.True(await database.DeleteAsync("k"));
        await RunAsync(node);
        Assert.Equal("late", await ReadAsync(node));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_tenant_that_a_dead_node_took_out_of_service_serves_again(bool hasData)
    {
        await using var cluster = await TestCluster.StartAsync();
        var node = cluster.Nodes[0].Node;
        await node.Tenants.CreateAsync("orders");
        var route = (await node.Tenants.ReadLocalRecordAsync("orders", default))!.Partitions[0].Route;
        var order = await node.Parts.Catalogue.TryWriteAsync(new CatalogueUpdate().Put(CatalogueKeys.LastRestore, "0"), default);
        // The command succeeds when the new cluster has raised its feature level.
        await Wait.UntilAsync(async () => await PendingOperation<bool>.SendAsync(
            node.Executor, route, OperationKind.Write, node.Options.RequestTimeout,
            command => BeginImportCommand.Encode(command, BeginImportCommand.Backup, order, order, 0),
            operation => new CommandResult(operation.Result.Span).Status == ResultStatus.Ok, default));
        if (hasData)
            await (await node.Tenants.CreateAsync("accounts")).PutAsync("k", "mine");
        await RunAsync(node);
        Assert.Equal(hasData ? null : "late", await ReadAsync(node));
        await node.Tenants.Open("orders").PutAsync("k", "new");
    }

    private static IServiceCollection AddKeys(IServiceCollection services) =>
        services.AddDataProtection().SetApplicationName("shop").PersistKeysToRaftKv().Services;

    private static async Task<string?> ReadAsync(RaftKvNode node) => (await node.Tenants.Open("orders").GetAsync("k"))?.Text;

    private async Task RunAsync(RaftKvNode node)
    {
        using var patience = new TimeLimit(TimeSpan.FromMinutes(1));
        var restore = new InitialRestore(node.Parts.Tenants, node.Parts.Backups, node.Options, Backups, _log);
        var failure = await Record.ExceptionAsync(() => restore.RunAsync(node.Failure, patience.Token));
        Assert.True(failure is null, string.Join('\n', [.. _log.Lines, $"{failure}"]));
    }

    private sealed class CutOffWhileLoading(TestNode node) : IProgress<RestoreProgress>
    {
        public TaskCompletionSource Reached { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public void Report(RestoreProgress value)
        {
            if (value.Keys == 0)
                return;
            node.CutOff();
            Reached.TrySetResult();
        }
    }

    /// <summary>Writes in its constructor, and reads in the first phase of the start.</summary>
    private sealed class EarlyService(Tenant tenant, [FromKeyedServices("orders")] Tenant orders) : IHostedLifecycleService
    {
        private readonly Task _written = Task.WhenAll(tenant.PutAsync("new", "1").AsTask(), orders.PutAsync("new", "1").AsTask());

        public string? Seen { get; private set; }

        public async Task StartingAsync(CancellationToken cancellationToken) =>
            Seen = (await orders.GetAsync("k", cancellationToken: cancellationToken))?.Text;

        public Task StartAsync(CancellationToken cancellationToken) => _written;

        public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
