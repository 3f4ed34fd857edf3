using RaftKv.Consensus.Groups.Clock;
using RaftKv.Engine;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Remote;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Watches;
using RaftKv.Testing;
using RaftKv.Testing.Machines;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Identity;

/// <summary>Each new life of a cluster begins above the numbers of all earlier ones.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class GrowingTokenTests
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);
    private static readonly LockOptions AtOnce = new() { Wait = TimeSpan.Zero };

    /// <summary>The only backup and the only copy are from the beginning.</summary>
    [Theory]
    [InlineData("rollback rollback put-back recover")]
    [InlineData("found restore rollback found restore")]
    [InlineData("recover put-back put-back recover found found")]
    public async Task Tokens_grow_and_never_pass_the_clock(string steps)
    {
        await using var site = await Site.StartAsync(3, o => o.ManualUpgrade = true);
        var backup = await site.BackUpAsync();
        await site.CopyAsync();
        var last = await site.GrantAsync();
        foreach (var step in steps.Split(' '))
        {
            await (step switch
            {
                "put-back" => site.PutBackAsync(),
                "recover" => site.RecoverAsync(),
                "found" => site.FoundAsync(),
                _ => site.Node.RestoreAsync(new MemoryStream(backup), new() { Replace = step == "rollback" }),
            });
            var token = await site.GrantAsync();
            await ClientClock.Default.DelayAsync(TimeSpan.FromMilliseconds(200), default);
            Assert.InRange(token, last + 1, RevisionClock.At(Ambient.Time.GetUtcNow().ToUnixTimeMilliseconds()));
            last = token;
        }
    }

    [Fact]
    public async Task A_client_that_outlives_a_put_back_loses_no_write_and_finds_the_earlier_routes()
    {
        await using var site = await Site.StartAsync(1);
        await site.Node.Tenants.CreateAsync("shop");
        await site.Node.Tenants.MoveAsync("shop", 0, 1);
        await site.CopyAsync();
        using var running = site.Connect();
        await running.Tenant.PutAsync("before", "");
        await site.Node.Tenants.MoveAsync("shop", 0, 2);
        await running.Tenants.Open("shop").PutAsync("before", "");
        var position = (await running.Tenant.WatchAsync().FirstAsync()).Position;

        await site.PutBackAsync();
        using var later = site.Connect();
        for (var i = 0; i < 50; i++)
            await later.Tenant.PutAsync("other", "");
        foreach (var name in new[] { "default", "shop" })
        {
            await running.Tenants.Open(name).PutAsync("order", "paid");
            Assert.Equal("paid", (await site.Node.Tenants.Open(name).GetAsync("order"))?.Text);
        }

        await Assert.ThrowsAsync<HistoryCompactedException>(
            () => running.Tenant.WatchAsync("", new() { From = position }).FirstAsync(batch => batch.Changes.Count > 0).AsTask());
    }

    [Theory]
    [InlineData(0, 1 << 16)]
    [InlineData(1 << 29, 0)]
    public async Task Concurrent_reservations_share_a_gap_and_leave_none_in_the_upper_half_of_the_ids(int used, int maxGap)
    {
        const int Count = 50;
        await using var site = await Site.StartAsync(1);
        var before = await site.Node.Parts.Catalogue.IncrementAsync(CatalogueKeys.LastPartition, used, default);
        var partitions = site.Node.Tenants.Parts.Partitions;
        partitions.ShouldLeaveGap = true;
        var numbers = await Task.WhenAll(Enumerable.Range(0, Count).Select(_ => partitions.ReserveNumbersAsync(1, default)));
        Assert.Distinct(numbers);
        Assert.InRange(numbers.Max() - before - Count, 0L, maxGap);
    }

    [Fact]
    public async Task A_caller_of_a_tenant_that_a_put_back_has_lost_does_not_reach_its_namesake()
    {
        await using var site = await Site.StartAsync(1);
        await site.CopyAsync();
        await site.Node.Tenants.CreateAsync("shop");
        using var client = site.Connect();
        var id = (await site.Node.Parts.Catalogue.FindTenantAsync("shop", default))!.Id;
        var kept = new Tenant(await client.Tenants.Open("shop").Client.PinAsync(id, default));
        await kept.PutAsync("k", "first customer");
        await site.PutBackAsync();
        await (await site.Node.Tenants.CreateAsync("shop")).PutAsync("k", "second customer");
        await Assert.ThrowsAsync<UnknownTenantException>(async () => await kept.GetAsync("k"));
        Assert.Equal("second customer", (await client.Tenants.Open("shop").GetAsync("k"))?.Text);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_recovery_ends_locks_leases_and_deliveries_and_a_restart_keeps_them(bool recovers)
    {
        await using var site = await Site.StartAsync(3);
        using var client = site.Connect();
        LockToken held = await client.Tenant.LockAsync("job", new LockOptions { TimeToLive = Hour });
        LockToken lease = await client.Tenant.CreateLeaseAsync(Hour);
        await site.Tenant.PutAsync("leased", "", new WriteOptions { Lease = lease });
        await site.Tenant.Queue("work").EnqueueAsync("message");
        await client.Tenant.Queue("work").DequeueAsync();
        Assert.Equal(1, (await site.Tenant.Queue("work").PeekAsync().SingleAsync()).Attempts);

        await (recovers ? site.RecoverAsync() : site.CopyAsync());
        var late = await Record.ExceptionAsync(async () => await site.Tenant.PutAsync("result", "", new WriteOptions { Lock = held }));
        Assert.Equal(recovers ? typeof(StaleFencingTokenException) : null, late?.GetType());
        Assert.Equal(recovers, await site.Tenant.GetAsync("leased") is null);
        Assert.Equal(recovers, (await site.Tenant.AcquireLockAsync("job", "b", AtOnce)).IsHeld);
        Assert.Equal(recovers ? 0 : 1, (await site.Tenant.Queue("work").PeekAsync().SingleAsync()).Attempts);
    }

    [Fact]
    public async Task A_rolling_restart_raises_revisions_only_for_a_new_floor()
    {
        var floor = 0L;
        await using var site = await Site.StartAsync(3, o => o.RevisionFloor = floor);
        var first = await site.GrantAsync();
        await site.RestartInTurnAsync();
        Assert.InRange(await site.GrantAsync(), first, first + 1_000);
        floor = RevisionClock.Highest;
        await site.RestartInTurnAsync();
        var raised = await site.GrantAsync();
        Assert.InRange(raised, (ulong)floor + 1, (ulong)floor + 1_000);

        floor = 0;
        await site.CopyAsync();
        await site.Node.RestoreAsync(new MemoryStream(await site.BackUpAsync()), new() { Replace = true });
        await site.RecoverAsync(floor: 0);
        Assert.InRange(await site.GrantAsync(), raised + 1, 1UL << 53);
    }

    [Fact]
    public async Task Restores_of_a_backup_that_is_ahead_of_the_date_say_so_and_repeat_no_token()
    {
        var floor = RevisionClock.Highest;
        await using var site = await Site.StartAsync(1, o => o.RevisionFloor = floor);
        var backup = await site.BackUpAsync();
        floor = 0;
        for (var i = 0; i < 2; i++)
        {
            var last = await site.GrantAsync();
            await site.FoundAsync();
            var report = await site.Node.RestoreAsync(new MemoryStream(backup));
            Assert.Contains("revisionFloor", Assert.Single(report.Notices), StringComparison.Ordinal);
            Assert.True(await site.GrantAsync() > last);
        }
    }

    private sealed class Site(TestCluster cluster) : INodeDialler, IAsyncDisposable
    {
        public RaftKvNode Node => cluster[0];

        public Tenant Tenant => Node.DefaultTenant;

        public static async Task<Site> StartAsync(int nodes, Action<RaftKvOptions>? configure = null)
        {
            var cluster = new TestCluster(nodes, configure);
            await cluster.StartAllAsync();
            return new Site(cluster);
        }

        public RaftKvClient Connect() => new(
            new RaftKvClientOptions { Addresses = "memory", Token = TestDialler.AdministratorToken }.CheckAndCopy(),
            null, this, MonotonicClock.Current, new());

        public async Task<ulong> GrantAsync()
        {
            var held = await Tenant.AcquireLockAsync("job", "me", AtOnce);
            await Tenant.ReleaseLockAsync("job", "me");
            return held.FencingToken;
        }

        public async Task<byte[]> BackUpAsync()
        {
            using var backup = new MemoryStream();
            await Tenant.PutAsync("k", "v");
            await Node.BackupAsync(backup);
            return backup.ToArray();
        }

        public Task CopyAsync() => RestartAsync(directory => Copy(directory, directory + ".copy"));

        public Task FoundAsync() => RestartAsync(directory => Directory.Delete(directory, recursive: true));

        public Task PutBackAsync() => RestartAsync(directory =>
        {
            Directory.Delete(directory, recursive: true);
            Copy(directory + ".copy", directory);
        });

        public async Task RecoverAsync(ulong? floor = null)
        {
            await StopAsync();
            var recovery = SurvivorRecovery.Open(cluster.DirectoryOf(0));
            recovery.RevisionFloor = floor;
            await recovery.RunAsync(default);
            await (await cluster.StartAsync(0)).FirstReady;
        }

        public async Task RestartInTurnAsync()
        {
            for (var i = 0; i < cluster.Nodes.Length; i++)
            {
                await cluster.StopAsync(i);
                await (await cluster.StartAsync(i)).FirstReady;
                await cluster[i].DefaultTenant.PutAsync("k", "v");
            }
        }

        public Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellationToken) => Task.FromResult<IReadOnlyList<string>>(["n1"]);

        public Task<IFrameChannel> ConnectAsync(string address, CancellationToken cancellationToken)
        {
            var port = cluster.Nodes[0] is { IsReady: true } node ? node.Running.Clients : throw new IOException("the node does not run");
            var (client, served) = MemoryChannel.Connect(static () => false);
            port.Tokens.Configure(TestDialler.AdministratorToken);
            port.Accept(served, "memory");
            return Task.FromResult<IFrameChannel>(client);
        }

        public ValueTask DisposeAsync() => cluster.DisposeAsync();

        private static void Copy(string from, string to)
        {
            foreach (var directory in Directory.GetDirectories(from, "*", SearchOption.AllDirectories).Prepend(from))
                Directory.CreateDirectory(to + directory[from.Length..]);
            foreach (var file in Directory.GetFiles(from, "*", SearchOption.AllDirectories))
                File.Copy(file, to + file[from.Length..]);
        }

        private async Task StopAsync()
        {
            await Task.WhenAll(cluster.Nodes.Index().Where(n => n.Item is not null).Select(n => cluster.StopAsync(n.Index)));
            await ClientClock.Default.DelayAsync(TimeSpan.FromSeconds(1), default);
        }

        private async Task RestartAsync(Action<string> change)
        {
            await StopAsync();
            for (var i = 0; i < cluster.Nodes.Length; i++)
                change(cluster.DirectoryOf(i));
            await cluster.StartAllAsync();
        }
    }
}
