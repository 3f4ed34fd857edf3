using System.Text;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Caching;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using FakeExecutor = RaftKv.Tests.Unit.Hosting.FakeExecutor;

namespace RaftKv.Tests.Unit.Caching;

/// <summary>A cache whose tenant has reached its quota.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class FullCacheTests : IAsyncLifetime
{
    private const int MaxKeys = 400;

    private readonly ServiceCollection _services = new();
    private TestCluster _cluster = null!;

    public async Task InitializeAsync() => _cluster = await TestCluster.StartAsync();

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [ApiTheory]
    [InlineData(1, MaxKeys, 0)]
    [InlineData(4, MaxKeys, 0)]
    [InlineData(1, 0, MaxKeys * 100)]
    public async Task A_full_cache_takes_new_entries_and_keeps_many_others(int partitions, int maxKeys, int maxBytes)
    {
        var (cache, tenant) = await CreateAsync(new TenantSettings { Partitions = partitions, MaxKeys = maxKeys, MaxBytes = maxBytes });
        await tenant.PutAsync("other", "is no entry of the cache");
        for (var i = 0; i < 2 * MaxKeys; i++)
        {
            await cache.SetStringAsync($"page:{i}", $"text {i} {new string('.', 70)}");
            Assert.StartsWith($"text {i} ", await cache.GetStringAsync($"page:{i}"), StringComparison.Ordinal);
        }

        Assert.InRange((await KeysAsync(tenant)).Count, MaxKeys / 2, MaxKeys);
        Assert.NotNull(await tenant.GetAsync("other"));
    }

    [ApiFact]
    public async Task Entries_that_expire_next_make_room()
    {
        var (cache, tenant) = await CreateAsync(new TenantSettings { MaxKeys = 20 });
        for (var i = 0; i < 20; i++)
            await cache.SetStringAsync(
                $"{i}", "v", new DistributedCacheEntryOptions { SlidingExpiration = TimeSpan.FromHours(i % 2 == 0 ? 1 : 2) });
        await cache.SetStringAsync("new", "v");
        Assert.Equal(
            Enumerable.Range(0, 20).Where(i => i % 2 == 1).Select(i => $"cache:{i}").Append("cache:new").Order(StringComparer.Ordinal),
            await KeysAsync(tenant));
    }

    [ApiTheory]
    [InlineData("a")]
    [InlineData("z")]
    public async Task New_entries_with_another_prefix_do_not_evict_each_other(string prefix)
    {
        await Wait.UntilAsync(() => _cluster.Nodes[0].Node.Executor.FeatureLevel >= 4);
        var (cache, tenant) = await CreateAsync(new TenantSettings { MaxKeys = MaxKeys });
        await Task.WhenAll(Enumerable.Range(0, MaxKeys).Select(
            i => cache.SetStringAsync($"page:{i}", "v", new DistributedCacheEntryOptions { SlidingExpiration = TimeSpan.FromHours(1) })));
        for (var i = 299; i >= 100; i--)
            await cache.SetStringAsync($"{prefix}{i}", "v", new DistributedCacheEntryOptions { SlidingExpiration = TimeSpan.FromHours(2) });
        Assert.Equal(200, await tenant.ScanAsync($"cache:{prefix}").CountAsync());
    }

    [ApiFact]
    public async Task Instances_that_write_at_once_remove_entries_one_after_the_other()
    {
        var (cache, tenant) = await CreateAsync(new TenantSettings { MaxKeys = MaxKeys });
        await Task.WhenAll(Enumerable.Range(0, MaxKeys).Select(i => cache.SetStringAsync($"old {i}", "v")));
        await Task.WhenAll(Enumerable.Range(0, 20).Select(i => cache.SetStringAsync($"new {i}", "v")));
        Assert.InRange((await KeysAsync(tenant)).Count, MaxKeys - 40, MaxKeys);
    }

    [ApiFact]
    public async Task A_value_for_which_no_room_can_be_made_is_refused()
    {
        var (cache, tenant) = await CreateAsync(new TenantSettings { MaxBytes = 1000 });
        await cache.SetStringAsync("k", "small");
        await Assert.ThrowsAsync<QuotaExceededException>(() => cache.SetAsync("k", new byte[2000]));
        Assert.Empty(await KeysAsync(tenant));
    }

    [ApiTheory]
    [InlineData(1000, 0, TenantQuota.Bytes)]
    [InlineData(0, 1000, TenantQuota.ValueBytes)]
    public async Task A_value_that_can_never_fit_costs_no_other_entry(int maxBytes, int maxValueBytes, TenantQuota quota)
    {
        var (cache, tenant) = await CreateAsync(new TenantSettings { MaxBytes = maxBytes, MaxValueBytes = maxValueBytes });
        await cache.SetStringAsync("k", "small");
        await cache.SetStringAsync("other", "small");
        var refusal = await Assert.ThrowsAsync<QuotaExceededException>(() => cache.SetAsync("k", new byte[2000]));
        Assert.Equal((quota, 1000L), (refusal.Quota, refusal.Limit));
        Assert.Equal(["cache:other"], await KeysAsync(tenant));
    }

    [ApiFact]
    public async Task Only_the_full_partition_loses_entries()
    {
        var (cache, tenant) = await CreateAsync(new TenantSettings { Partitions = 4, MaxKeys = 40 });
        var full = tenant.Client.RouteOf("{a}"u8);
        var others = Enumerable.Range(0, 100).Select(i => $"{i}").Where(k => tenant.Client.RouteOf(Encoding.UTF8.GetBytes($"cache:{k}")) != full)
            .Take(8).ToList();
        foreach (var key in others.Concat(Enumerable.Range(0, 30).Select(i => $"{{a}}{i}")))
            await cache.SetStringAsync(key, "v");
        Assert.Empty(others.Select(k => $"cache:{k}").Except(await KeysAsync(tenant)));
    }

    /// <summary>The keys of tags lie between those with Z and those with a.</summary>
    [ApiTheory]
    [InlineData("Z")]
    [InlineData("a")]
    [Trait(Timing.Name, Timing.Real)]
    public async Task A_value_stays_invalid_when_a_full_cache_has_made_room(string neighbour)
    {
        _services.AddHybridCache();
        var (cache, tenant) = await CreateAsync(new TenantSettings { MaxKeys = 150 });
        await using var first = _services.BuildServiceProvider();
        var hybrid = first.GetRequiredService<HybridCache>();
        // The value expires after the tags, so a sample prefers them.
        await hybrid.SetAsync("k", "old", new HybridCacheEntryOptions { Expiration = TimeSpan.FromDays(2000) }, ["t0"]);
        for (var i = 0; i < 100; i++)
            await hybrid.RemoveByTagAsync($"t{i}");
        for (var i = 0; i < 100; i++)
            await cache.SetStringAsync($"{neighbour}{i}", "v");

        Assert.Equal(100, (await KeysAsync(tenant)).Count(k => k.StartsWith("cache:__MSFT_HCT__", StringComparison.Ordinal)));
        await using var second = _services.BuildServiceProvider();
        Assert.Equal("new", await second.GetRequiredService<HybridCache>().GetOrCreateAsync("k", _ => ValueTask.FromResult("new"), tags: ["t0"]));
    }

    [ApiFact]
    public async Task A_tenant_that_is_full_of_tags_asks_for_a_larger_quota()
    {
        var (cache, _) = await CreateAsync(new TenantSettings { MaxKeys = 1 });
        await cache.SetStringAsync("__MSFT_HCT__t", "time");
        var refusal = await Assert.ThrowsAsync<QuotaExceededException>(() => cache.SetStringAsync("k", "v"));
        Assert.EndsWith("Raise the quota.", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_removal_works_if_the_disk_has_no_room_for_its_mark()
    {
        using var group = new FakeExecutor();
        var executor = new HeldUpExecutor(group);
        var tenant = new Tenant(executor, new FixedRoute(new PartitionRoute(1, 0)), CommandLimits.Default, TimeSpan.FromMinutes(1));
        var cache = new RaftKvCache(tenant, "cache:", Ambient.Time);
        await cache.SetStringAsync("k", "v");
        var writes = 0;
        executor.Before = _ => ++writes == 1 ? throw new UnavailableException("the disk is nearly full") : null;
        Assert.True(await cache.RemoveAndReportAsync("k", default));
        Assert.Null(await tenant.GetAsync("cache:k"));
    }

    [Fact]
    public async Task A_value_that_is_refused_for_memory_leaves_no_outdated_one()
    {
        using var group = new FakeExecutor();
        var executor = new HeldUpExecutor(group);
        var tenant = new Tenant(executor, new FixedRoute(new PartitionRoute(1, 0)), CommandLimits.Default, TimeSpan.FromMinutes(1));
        var cache = new RaftKvCache(tenant, "cache:", Ambient.Time);
        await cache.SetStringAsync("k", "old");
        var writes = 0;
        executor.Before = _ => ++writes == 1 ? throw new UnavailableException(UnavailableCause.NoMemory, "the node is full") : null;
        await Assert.ThrowsAsync<UnavailableException>(() => cache.SetStringAsync("k", "new"));
        Assert.Null(await cache.GetStringAsync("k"));
    }

    /// <summary>The rate allows requests again just after two refusals.</summary>
    [Fact]
    public async Task A_refusal_for_the_rate_removes_no_entry()
    {
        using var group = new FakeExecutor();
        var executor = new HeldUpExecutor(group);
        var tenant = new Tenant(executor, new FixedRoute(new PartitionRoute(1, 0)), CommandLimits.Default, TimeSpan.FromSeconds(5));
        var cache = new RaftKvCache(tenant, "cache:", Ambient.Time);
        await cache.SetStringAsync("k", "v");
        var operation = PendingOperation<bool>.Rent();
        operation.QuotaRefusal = "the rate is used up";
        var refusal = await Assert.ThrowsAsync<QuotaExceededException>(() => operation.RunAsync(group, _ => true, default).AsTask());
        var refusals = 0;
        executor.Before = _ => ++refusals <= 2 ? throw refusal : null;
        await Assert.ThrowsAsync<QuotaExceededException>(() => cache.SetStringAsync("k", "w"));
        executor.Before = null;
        Assert.Equal(TenantQuota.Operations, refusal.Quota);
        Assert.Equal("v", await cache.GetStringAsync("k"));
    }

    /// <summary>The outage begins during the turn of the first write. The two others get an answer only when both have asked.</summary>
    [Fact]
    public async Task Writes_that_wait_for_room_during_an_outage_time_out_side_by_side()
    {
        using var group = new FakeExecutor { ForcedStatus = OperationStatus.Unavailable };
        var executor = new HeldUpExecutor(group);
        var tenant = new Tenant(executor, new FixedRoute(new PartitionRoute(1, 0)), CommandLimits.Default, TimeSpan.FromSeconds(5));
        var cache = new RaftKvCache(tenant, "cache:", Ambient.Time);
        var (firstTimeout, secondTimeout, count) = (new TaskCompletionSource(), new TaskCompletionSource(), 0);
        executor.Before = _ =>
        {
            var request = Interlocked.Increment(ref count);
            if (request is 1 or 3 or 4)
                throw new QuotaExceededException("planted by the test") { Quota = TenantQuota.Keys };
            if (request == 6)
                secondTimeout.SetResult();
            return () => request == 2 ? firstTimeout.Task : secondTimeout.Task;
        };
        var writes = Enumerable.Range(0, 3).Select(i => cache.SetStringAsync($"{i}", "v")).ToList();
        firstTimeout.SetResult();
        foreach (var write in writes)
            await Assert.ThrowsAsync<UnavailableException>(() => write.WaitAsync(TimeSpan.FromSeconds(30), Ambient.Time));
    }

    [ApiFact]
    public async Task The_scans_of_all_partitions_list_each_key_of_a_range_once()
    {
        var (_, tenant) = await CreateAsync(new TenantSettings { Partitions = 4 });
        var keys = Enumerable.Range(10, 40).Select(i => Encoding.UTF8.GetBytes($"{i}")).ToList();
        foreach (var key in keys)
            await tenant.PutAsync(key, key);
        foreach (var partition in keys[5..35].GroupBy(k => tenant.Client.RouteOf(k)))
        {
            var found = new List<byte[]>();
            await foreach (var entry in tenant.ScanPartitionAsync(partition.First(), keys[5], keys[35], new ScanOptions { PageSize = 2 }))
                found.Add(entry.Entry.Value.ToArray());
            Assert.Equal(partition, found);
        }
    }

    private async Task<(IDistributedCache Cache, Tenant Tenant)> CreateAsync(TenantSettings settings)
    {
        _services.AddApi(_cluster.Nodes[0]).AddTenant("pages", settings).AddRaftKvCache(o => o.Tenant = "pages");
        var provider = _services.BuildServiceProvider();
        var tenant = provider.GetRequiredKeyedService<Tenant>("pages");
        await tenant.DeleteAsync("k");
        return (provider.GetRequiredService<IDistributedCache>(), tenant);
    }

    private static async Task<List<string>> KeysAsync(Tenant tenant)
    {
        var keys = new List<string>();
        await foreach (var key in tenant.ScanAsync("cache:"))
            keys.Add(key.Name);
        return keys;
    }
}
