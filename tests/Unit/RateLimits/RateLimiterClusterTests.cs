using System.Threading.RateLimiting;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.RateLimits;

/// <summary>Rate limiters on whole nodes. A call without an answer is refused here, but may have used up its permit.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class RateLimiterClusterTests
{
    private static readonly TimeSpan Day = TimeSpan.FromDays(1);
    private static readonly TokenBucketRateLimiterOptions Options = new() { TokenLimit = 10, TokensPerPeriod = 1, ReplenishmentPeriod = Day };

    [ApiFact]
    public async Task Three_nodes_grant_the_limit_and_the_refill_also_with_a_new_leader()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        await ExpectGrantsAsync(10, cluster.Nodes.Select(n => n.Api().Tenant));
        await cluster.Clock.AdvanceAsync(4.5 * Day);
        var leader = cluster.Leader;
        var draining = ExpectGrantsAsync(4, cluster.Nodes.Where(n => n != leader).Select(n => n.Api().Tenant));
        await leader.KillAsync();
        await draining;
        await leader.RestartAsync();
        await ExpectGrantsAsync(0, cluster.Nodes.Select(n => n.Api().Tenant));
        await cluster.Clock.AdvanceAsync(0.5 * Day);
        await ExpectGrantsAsync(1, cluster.Nodes.Select(n => n.Api().Tenant));
        await cluster.Clock.AdvanceAsync(100 * Day);
        await ExpectGrantsAsync(10, cluster.Nodes.Select(n => n.Api().Tenant));
    }

    [ApiFact]
    public async Task An_advance_of_the_clock_ends_a_refusal()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        foreach (var tenant in new[] { cluster.Api().Tenant, await cluster.Api().Tenants.CreateAsync("shop") })
        {
            using var limiter = tenant.RateLimiter("k", Options);
            var isAnswered = !(await limiter.AcquireAsync(10)).MetadataNames.Any();
            await limiter.AcquireAsync();
            await cluster.Clock.AdvanceAsync(10 * Day);
            var lease = await limiter.AcquireAsync();
            // On a slow machine, the first request can time out and take effect after the advance.
            Assert.True(lease.IsAcquired || !isAnswered);
        }
    }

    [ApiFact]
    public async Task A_restored_bucket_is_as_empty_as_at_the_backup()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        var node = cluster.Nodes[0].Node;
        await ExpectGrantsAsync(10, [await cluster.Api().Tenants.CreateAsync("shop")]);
        await cluster.Clock.AdvanceAsync(3.5 * Day);
        using var backup = new MemoryStream();
        await node.BackupAsync(backup, new BackupOptions { Tenants = ["shop"] });
        await cluster.Clock.AdvanceAsync(50 * Day);
        backup.Position = 0;
        await node.RestoreAsync(backup, new RestoreOptions { Tenants = ["shop"], As = "copy" });
        await ExpectGrantsAsync(3, [cluster.Api().Tenants.Open("copy")]);
    }

    [ApiFact]
    public async Task The_quota_of_operations_refuses_leases()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        var tenant = await cluster.Api().Tenants.CreateAsync("shop", new TenantSettings { MaxOperationsPerSecond = 1 });
        using var limiter = tenant.RateLimiter("k", new() { TokenLimit = int.MaxValue, TokensPerPeriod = 1, ReplenishmentPeriod = Day });
        var began = Ambient.Time.GetTimestamp();
        while (true)
        {
            Assert.True(Ambient.Time.GetElapsedTime(began) < TimeSpan.FromMinutes(1), "The quota has refused no call.");
            var leases = await Task.WhenAll(Enumerable.Range(0, 10).Select(_ => limiter.AcquireAsync().AsTask()));
            var exceeded = leases.Where(l => l.TryGetMetadata(MetadataName.ReasonPhrase, out var reason)
                && reason!.Contains("quota of 1 operations", StringComparison.Ordinal)).ToList();
            Assert.DoesNotContain(exceeded, l => l.IsAcquired);
            if (exceeded.Count > 0)
                return;
        }
    }

    [ApiFact]
    public async Task A_tenant_that_does_not_exist_is_an_error_for_a_strict_limiter()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        using var limiter = cluster.Api().Tenants.Open("mistyped").RateLimiter("k", Options, allowWhenUnavailable: false);
        var began = Ambient.Time.GetTimestamp();
        await Assert.ThrowsAsync<UnknownTenantException>(async () =>
        {
            // On a slow machine, a call can time out first.
            while (Ambient.Time.GetElapsedTime(began) < TimeSpan.FromMinutes(1))
                await limiter.AcquireAsync();
        });
    }

    /// <summary>Takes permits with four callers for each tenant, until the cluster has refused each caller.</summary>
    private static async Task ExpectGrantsAsync(int expected, IEnumerable<Tenant> tenants)
    {
        var (granted, unanswered) = (0, 0);
        await Task.WhenAll(tenants.SelectMany(t => Enumerable.Repeat(t, 4)).Select(async tenant =>
        {
            using var limiter = tenant.RateLimiter("k", Options, allowWhenUnavailable: false);
            while (Volatile.Read(ref granted) <= expected
                && await limiter.AcquireAsync() is var lease && !lease.TryGetMetadata(MetadataName.RetryAfter, out _))
            {
                if (!lease.TryGetMetadata(MetadataName.ReasonPhrase, out var reason))
                    Interlocked.Increment(ref granted);
                else if (reason!.StartsWith("The outcome of write", StringComparison.Ordinal))
                    Interlocked.Increment(ref unanswered);
                else
                    // During an outage the limiter answers at once, so a read waits for the cluster.
                    await tenant.GetAsync("k");
            }
        })).WaitAsync(TimeSpan.FromMinutes(2), Ambient.Time);
        Assert.InRange(granted, expected - unanswered, expected);
    }
}
