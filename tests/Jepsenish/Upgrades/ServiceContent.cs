using System.Threading.RateLimiting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// Data that only the .NET API writes: queues, a schedule and rate limits. A service in this process takes the place of a node. It writes
/// with the assemblies of one version, and checks with those of another. Delays last for decades, so the checks stay valid.
/// </summary>
internal static class ServiceContent
{
    private const string Cron = "30 2 29 2 *", PlanKey = "{schedule:leap}:planned", InterruptedKey = "interrupted-run";
    private const int LongQueue = 200;

    /// <summary>A fourth line for the plan. The planner ignores and removes it, which shows that it has read the other three.</summary>
    private const string UnreadMark = "\nunread";

    private static readonly string[] Tenants = ["default", "split"];
    private static readonly TimeSpan Decades = TimeSpan.FromDays(20_000);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    /// <summary>Questions that show the content without changing it.</summary>
    public static IEnumerable<string> Questions => Tenants
        .SelectMany(t => new[] { $"http GET /v1/tenants/{t}/queues/mail", $"http GET /v1/tenants/{t}/queues/{{mail}}:dead", $"{t} EXISTS limit" })
        .Concat([$"default GET {PlanKey}", "http GET /v1/tenants/default/queues/schedule:leap"]);

    /// <summary>Stops the first node, writes with the assemblies of the cluster's program, and starts the node again.</summary>
    public static async Task WriteWithReleaseAsync(RealCluster cluster, string release, string? keyFile)
    {
        var node = cluster.Nodes[0];
        Assert.Equal(0, await node.Process!.TerminateAsync(Patience));
        await ReleasedAssemblies.Bind(cluster.Executable, WriteAsync)(release, node.DataDirectory, MembersOf(cluster), keyFile);
        await cluster.HealAsync();
        await Bench.AwaitWritesAsync(node);
    }

    /// <summary>Stops the only node, writes with the current assemblies, and checks with those of the cluster's program.</summary>
    public static async Task WriteAndCheckWithReleaseAsync(RealCluster cluster, string release)
    {
        var node = Assert.Single(cluster.Nodes);
        Assert.Equal(0, await node.Process!.TerminateAsync(Patience));
        await RunServicesAsync([CreateService(node.DataDirectory, MembersOf(cluster), keyFile: null, run: null, keepsLevel: true)],
            async service => await service.Tenants.CreateAsync(Tenants[1]));
        await WriteAsync(release, node.DataDirectory, MembersOf(cluster), keyFile: null);
        var check = ReleasedAssemblies.Bind(cluster.Executable, CheckDirectoriesAsync);
        await check(release, [node.DataDirectory], MembersOf(cluster), null, false);
    }

    /// <summary>Runs services in place of stopped nodes. They use up the messages, the permits and the run of the schedule.</summary>
    public static Task CheckAsync(RealCluster cluster, string release, IEnumerable<RealNode> stopped, string? keyFile, bool isRestored) =>
        CheckDirectoriesAsync(release, [.. stopped.Select(n => n.DataDirectory)], MembersOf(cluster), keyFile, isRestored);

    /// <summary>Runs a service in place of the only node, and continues a watch from before its stop.</summary>
    public static Task CheckChangesAsync(RealCluster cluster, string? keyFile) =>
        RunServicesAsync([CreateService(Assert.Single(cluster.Nodes).DataDirectory, MembersOf(cluster), keyFile, run: null)],
            node => DeclaredContent.CheckChangesAsync(node.DefaultTenant));

    /// <summary>Runs a service in place of the only node, which has imported the default tenant and is stopped.</summary>
    public static Task CheckImportAsync(RealCluster cluster, string release)
    {
        var hasLevel6 = ReleasedHost.HasLevel6(release);
        var service = CreateService(Assert.Single(cluster.Nodes).DataDirectory, MembersOf(cluster), keyFile: null, run: null, hasUsers: hasLevel6);
        return RunServicesAsync([service], async node =>
        {
            if (hasLevel6)
                await DeclaredContent.CheckAsync(service.Services, [Tenants[0]], isCopy: true);
            await CheckQueuesAsync(node.DefaultTenant);
            await RecordContent.CheckAsync(node.DefaultTenant);
        });
    }

    private static async Task CheckDirectoriesAsync(
        string release, string[] directories, Dictionary<string, string> members, string? keyFile, bool isRestored)
    {
        var hasLevel6 = ReleasedHost.HasLevel6(release);
        List<IHost> services = [.. directories.Select(d => CreateService(d, members, keyFile, run: null, hasUsers: hasLevel6))];
        await RunServicesAsync(services, async node =>
        {
            if (hasLevel6)
                await DeclaredContent.CheckAsync(services[0].Services, Tenants, isRestored);
            foreach (var tenant in Tenants)
            {
                await CheckQueuesAsync(node.Tenants.Open(tenant));
                if (ReleasedHost.HasLevel5(release))
                    await RecordContent.CheckAsync(node.Tenants.Open(tenant));
                // This read also waits for a leader, which the limiter does only for a second.
                Assert.NotNull(await node.Tenants.Open(tenant).GetAsync("limit"));
                await using var limiter = LimiterOf(node.Tenants.Open(tenant));
                Assert.True((await limiter.AcquireAsync(3)).IsAcquired);
                using var refused = await limiter.AcquireAsync(1);
                Assert.False(refused.IsAcquired);
            }

            await node.DefaultTenant.PutAsync(PlanKey, await ReadPlanAsync(node) + UnreadMark);
        });
        var run = new TaskCompletionSource<string>(TaskCreationOptions.RunContinuationsAsynchronously);
        await RunServicesAsync([.. directories.Select(d => CreateService(d, members, keyFile, run))], async node =>
        {
            Assert.Equal((await node.DefaultTenant.GetAsync(InterruptedKey))?.Text, await run.Task);
            Assert.True(await RealTime.Until(async () => !(await ReadPlanAsync(node)).EndsWith(UnreadMark, StringComparison.Ordinal), Patience),
                "the planner has not written its plan");
            // A planner that cannot read the plan replaces its time by the present.
            Assert.Contains("-02-29T02:30", await ReadPlanAsync(node), StringComparison.Ordinal);
        });
    }

    private static async Task<string> ReadPlanAsync(RaftKvNode node) => (await node.DefaultTenant.GetAsync(PlanKey))?.Text ?? "";

    private static async Task WriteAsync(string release, string directory, Dictionary<string, string> members, string? keyFile)
    {
        // An old plan makes an occurrence due. The service then writes its own plan, and the message of the run.
        await RunServicesAsync([CreateService(directory, members, keyFile, run: null, keepsLevel: true)],
            node => node.DefaultTenant.PutAsync(PlanKey, $"2021-01-01T00:00:00+00:00\n{Cron}\nUTC").AsTask());
        var run = new TaskCompletionSource<string>(TaskCreationOptions.RunContinuationsAsynchronously);
        var service = CreateService(directory, members, keyFile, run, keepsLevel: true, hasUsers: ReleasedHost.HasLevel6(release));
        await RunServicesAsync([service], async node =>
        {
            await node.DefaultTenant.PutAsync(InterruptedKey, await run.Task);
            foreach (var tenant in Tenants)
            {
                await WriteQueuesAsync(node.Tenants.Open(tenant));
                if (ReleasedHost.HasLevel5(release))
                    await RecordContent.WriteAsync(node.Tenants.Open(tenant));
                await using var limiter = LimiterOf(node.Tenants.Open(tenant));
                Assert.True((await limiter.AcquireAsync(2)).IsAcquired);
            }

            if (ReleasedHost.HasLevel6(release))
                await DeclaredContent.WriteAsync(service.Services, Tenants);
        });
    }

    private static async Task WriteQueuesAsync(Tenant tenant)
    {
        var mail = tenant.Queue("mail", new QueueOptions { MaxAttempts = 2 });
        await mail.EnqueueAsync("completed");
        await (await mail.DequeueAsync()).CompleteAsync();
        await mail.EnqueueAsync("dead");
        await (await mail.DequeueAsync()).RetryAsync(TimeSpan.Zero, "first error");
        await (await mail.DequeueAsync()).RetryAsync(TimeSpan.Zero, "last error");
        await mail.EnqueueAsync("postponed");
        await (await mail.DequeueAsync()).RetryAsync(2 * Decades, "not yet");
        await mail.EnqueueAsync("failed");
        await (await mail.DequeueAsync()).RetryAsync(TimeSpan.Zero, "busy");
        await mail.EnqueueAsync("ready");
        await mail.EnqueueAsync("delayed", new EnqueueOptions { Delay = Decades, Id = "reminder" });
        for (var i = 0; i < LongQueue; i++)
            await tenant.Queue("long").EnqueueAsync($"message {i}");
    }

    private static async Task CheckQueuesAsync(Tenant tenant)
    {
        var mail = tenant.Queue("mail");
        Assert.False(await mail.EnqueueAsync("again", new EnqueueOptions { Id = "reminder" }));
        Assert.Equal(("failed", 2, "busy"), await CompleteNextAsync(mail));
        Assert.Equal(("ready", 1, null), await CompleteNextAsync(mail));
        Assert.Null(await mail.TryDequeueAsync());
        var waiting = await mail.PeekAsync().ToListAsync();
        Assert.Equal([("delayed", 0), ("postponed", 1)], waiting.Select(m => (m.Value, m.Attempts)));
        Assert.Equal(waiting[0].EnqueuedAt + Decades, waiting[0].DueAt, TimeSpan.FromSeconds(1));
        Assert.Equal("last error", Assert.Single(await mail.DeadLetters.PeekAsync().ToListAsync()).Error);
        Assert.Equal(1, await mail.RetryDeadLettersAsync());
        Assert.Equal("dead", (await CompleteNextAsync(mail)).Value);
        Assert.Equal(("message 0", 1, null), await CompleteNextAsync(tenant.Queue("long")));
        Assert.Equal(Enumerable.Range(1, LongQueue - 1).Select(i => $"message {i}"),
            await tenant.Queue("long").PeekAsync().Select(m => m.Value).ToListAsync());
    }

    private static async Task<(string Value, int Attempt, string? Error)> CompleteNextAsync(TenantQueue<string> queue)
    {
        await using var message = await queue.DequeueAsync();
        Assert.True(await message.CompleteAsync());
        return (message.Value, message.Attempt, message.Error);
    }

    private static RateLimiter LimiterOf(Tenant tenant) => tenant.RateLimiter("limit",
        new TokenBucketRateLimiterOptions { TokenLimit = 5, TokensPerPeriod = 1, ReplenishmentPeriod = Decades }, allowWhenUnavailable: false);

    private static Dictionary<string, string> MembersOf(RealCluster cluster) =>
        cluster.Nodes.ToDictionary(n => n.Name, n => $"127.0.0.1:{n.PeerPort}");

    /// <summary>With <paramref name="run"/>, the service has the schedule. Its run reports the planned time, and lasts until the stop.</summary>
    private static IHost CreateService(string directory, Dictionary<string, string> members, string? keyFile, TaskCompletionSource<string>? run,
        bool keepsLevel = false, bool hasUsers = false)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddRaftKv(options =>
        {
            options.NodeName = Path.GetFileName(directory);
            options.DataDirectory = directory;
            options.Members = [.. members.Select(m => new RaftKvMember(m.Key, m.Value))];
            options.ListenAddress = members[options.NodeName];
            options.KeyFile = keyFile;
            options.ManualUpgrade = keepsLevel;
            options.LogSegmentBytes = 1 << 20;
            options.RequestTimeout = Patience / 2;
        });
        if (hasUsers)
            DeclaredContent.Register(builder.Services);
        if (run is not null)
        {
            builder.Services.AddRaftKvSchedule("leap", Cron, "UTC", (scheduled, _, stop) =>
            {
                run.TrySetResult($"{scheduled.PlannedAt:O}");
                return new TaskCompletionSource().Task.WaitAsync(stop);
            });
        }

        return builder.Build();
    }

    /// <summary>Starts services, uses the node of the first one, and stops them.</summary>
    private static async Task RunServicesAsync(List<IHost> services, Func<RaftKvNode, Task> use)
    {
        try
        {
            await Task.WhenAll(services.Select(s => s.StartAsync())).WaitAsync(Patience);
            var node = services[0].Services.GetRequiredService<RaftKvNode>();
            await node.FirstReady.WaitAsync(Patience);
            await use(node).WaitAsync(2 * Patience);
        }
        finally
        {
            await Task.WhenAll(services.Select(s => s.StopAsync()));
            services.ForEach(s => s.Dispose());
        }
    }
}
