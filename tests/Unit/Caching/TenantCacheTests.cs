using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Caching;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;
using TestCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Caching;

/// <summary>The cache of the current tenant, in two instances. <c>HybridCache</c> uses the machine's timers, so the time is not simulated.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class TenantCacheTests : IAsyncLifetime
{
    private static readonly HybridCacheEntryOptions OnlyLocal = new()
    {
        Flags = HybridCacheEntryFlags.DisableDistributedCache | HybridCacheEntryFlags.DisableUnderlyingData,
    };

    private readonly List<ServiceProvider> _providers = [];
    private TestCluster _cluster = null!;

    private TenantDirectory Tenants => _cluster.Api().Tenants;

    public async Task InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));
        await Tenants.CreateAsync("a");
        await Tenants.CreateAsync("b");
    }

    public async Task DisposeAsync()
    {
        _providers.ForEach(p => p.Dispose());
        await _cluster.DisposeAsync();
    }

    [ApiFact]
    public async Task Each_tenant_has_its_own_entries_copies_and_tags_beside_those_of_the_application()
    {
        var instance = Start();
        var (a, b, shared) = (Open(instance, "a"), Open(instance, "b"), instance.GetRequiredService<HybridCache>());
        await shared.SetAsync("k", "shared");
        await a.Hybrid.SetAsync("k", "of a", tags: ["tag"]);
        Assert.Equal("of b", await GetAsync(b, "of b"));
        await b.Hybrid.RemoveByTagAsync("tag");
        Assert.Equal(("of a", "next"), (await GetAsync(Open(instance, "a")), await GetAsync(b, "next")));
        Assert.Equal("of a", await GetCopyAsync(Open(instance, "a")));
        Assert.Equal("shared", await shared.GetOrCreateAsync("k", _ => ValueTask.FromResult("made")));

        await a.Distributed.SetStringAsync("plain", "of a");
        Assert.Equal(("of a", null), (await Open(Start(), "a").Distributed.GetStringAsync("plain"), await b.Distributed.GetStringAsync("plain")));
        Assert.Equal(["cache:k", "cache:plain"], await Tenants.Open("a").ScanAsync("").Select(e => e.Name).ToListAsync());
    }

    [ApiFact]
    public async Task Empty_values_cannot_fill_the_memory_and_scopes_share_their_evictions()
    {
        var instance = Start();
        var (cache, other) = (Open(instance, "a"), Open(instance, "a"));
        var local = new HybridCacheEntryOptions { Flags = HybridCacheEntryFlags.DisableDistributedCache };
        await cache.Hybrid.SetAsync("k", "first", local);
        Assert.Equal("first", await GetCopyAsync(cache));
        for (var i = 0; i < 4000; i++)
            await cache.Hybrid.SetAsync($"unknown {i}", "", local);
        Assert.NotEqual("first", await GetCopyAsync(cache));
        Assert.Same(((RaftKvCache)cache.Distributed).Turns, ((RaftKvCache)other.Distributed).Turns);
    }

    [ApiFact]
    public async Task A_cache_with_many_tags_begins_anew()
    {
        var instance = Start();
        var (cache, tenant) = (Open(instance, "a"), Tenants.Open("a").Pin());
        var first = await FindAsync();
        for (var i = 0; i < 50; i++)
            await cache.Hybrid.GetOrCreateAsync($"{i}", _ => ValueTask.FromResult(""), tags: Enumerable.Range(100 * i, 100).Select(n => $"{n}"));
        Assert.NotSame(first, await FindAsync());

        async Task<HybridCache> FindAsync()
        {
            using var use = await instance.GetRequiredService<TenantCaches>().UseAsync(tenant, default);
            return use.Cache;
        }
    }

    [ApiTheory]
    [InlineData("set", "new")]
    [InlineData("remove", "made")]
    [InlineData("tag", "made")]
    public async Task A_change_reaches_the_other_instance(string change, string expected)
    {
        var (here, there) = (Open(Start(), "a"), Open(Start(), "a"));
        await here.Hybrid.SetAsync("k", "old", tags: ["tag"]);
        Assert.Equal(("old", "old"), (await GetAsync(there), await GetCopyAsync(there)));
        await (change switch
        {
            "set" => here.Hybrid.SetAsync("k", "new", tags: ["tag"]),
            "remove" => here.Hybrid.RemoveAsync("k"),
            _ => here.Hybrid.RemoveByTagAsync("tag"),
        });
        await Wait.UntilAsync(async () => await GetAsync(there) == expected);
    }

    [ApiFact]
    public async Task A_rollback_takes_back_the_entries_copies_and_tags_of_its_tenant_only()
    {
        var instance = Start();
        var (a, b) = (Open(instance, "a"), Open(instance, "b"));
        await a.Hybrid.SetAsync("k", "100", tags: ["tag"]);
        var backup = await BackupAsync();
        await a.Hybrid.RemoveByTagAsync("tag");
        await a.Hybrid.SetAsync("k", "1", tags: ["tag"]);
        await b.Hybrid.SetAsync("k", "of b");
        await RollBackAsync(backup);
        // The copies go a moment before their cache, which still has the later time of the tag.
        await Wait.UntilAsync(() => CountOf(instance) == 1);
        Assert.Equal((null, "100", "of b"), (await GetCopyAsync(a), await GetAsync(a), await GetCopyAsync(b)));
    }

    [ApiFact]
    public async Task The_value_of_a_factory_that_outlasts_a_rollback_is_not_cached()
    {
        var instance = Start();
        var (a, backup) = (Open(instance, "a"), await BackupAsync());
        var (begun, value) = (new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously), new TaskCompletionSource<string>());
        var making = a.Hybrid.GetOrCreateAsync("k", _ =>
        {
            begun.SetResult();
            return new ValueTask<string>(value.Task);
        }).AsTask();
        await begun.Task.WithPatience();
        await RollBackAsync(backup);
        await Wait.UntilAsync(() => CountOf(instance) == 0);
        value.SetResult("undone");
        Assert.Equal("undone", await making);
        // This write follows that of the factory, if there is one.
        await a.Distributed.SetStringAsync("later", "");
        Assert.Equal("made", await GetAsync(a));
    }

    [ApiFact]
    public async Task The_value_of_a_factory_with_a_context_is_not_stored_after_a_removal_at_another_instance()
    {
        var (a, other) = (Open(Start(), "a"), Open(Start(), "a"));
        Assert.Equal("old", await a.Hybrid.GetOrCreateAsync("k", async (HybridCacheEntryContext _, CancellationToken stop) =>
        {
            await other.Hybrid.RemoveAsync("k", stop);
            return "old";
        }));
        // This write follows that of the factory, if there is one.
        await a.Distributed.SetStringAsync("later", "");
        Assert.Equal("made", await GetAsync(other));
    }

    [ApiFact]
    public async Task A_new_tenant_of_the_same_name_gets_no_copy_and_the_former_scope_none_of_the_new_tenant()
    {
        var instance = Start();
        var former = Open(instance, "a");
        await former.Hybrid.SetAsync("k", "former");
        await Tenants.DropAsync("a");
        await Wait.UntilAsync(() => CountOf(instance) == 0);
        await Assert.ThrowsAsync<UnknownTenantException>(() => GetAsync(Open(instance, "a")));
        await Tenants.CreateAsync("a");
        Assert.Equal("new", await GetAsync(Open(instance, "a"), "new"));
        Assert.Equal("late", await GetAsync(former, "late"));
        Assert.Equal("new", await GetAsync(Open(instance, "a")));
        await Assert.ThrowsAsync<UnknownTenantException>(() => former.Distributed.GetAsync("k"));
    }

    [ApiFact]
    public async Task A_further_tenant_displaces_the_copies_of_another_unless_its_call_is_under_way()
    {
        var instance = Start(new() { MaxLocalTenants = 1 });
        var (a, b, value) = (Open(instance, "a"), Open(instance, "b"), new TaskCompletionSource<string>());
        var making = a.Hybrid.GetOrCreateAsync("k", _ => new ValueTask<string>(value.Task)).AsTask();
        await Wait.UntilAsync(() => CountOf(instance) == 1);
        await b.Hybrid.SetAsync("k", "of b");
        Assert.Equal(2, CountOf(instance));
        value.SetResult("of a");
        await making;
        Assert.Equal(1, CountOf(instance));
        await Wait.UntilAsync(async () => await a.Distributed.GetAsync("k") is not null);
        Assert.Null(await GetCopyAsync(b));
        Assert.Equal(("of a", "of b"), (await GetAsync(a), await GetAsync(b)));
    }

    [ApiFact]
    public async Task A_value_above_the_local_limit_is_read_from_the_tenant()
    {
        var a = Open(Start(new() { MaxLocalBytesPerTenant = 4 }), "a");
        await a.Hybrid.SetAsync("k", "four");
        Assert.Equal("four", await GetCopyAsync(a));
        await a.Hybrid.SetAsync("k", "longer");
        Assert.Equal((null, "longer"), (await GetCopyAsync(a), await GetAsync(a)));
    }

    [ApiFact]
    public async Task A_message_of_the_default_tenant_has_a_cache_too()
    {
        var cache = new TenantCache(new() { Name = "default", Tenant = _cluster.Api().Tenant }, Start().GetRequiredService<TenantCaches>());
        await cache.Hybrid.SetAsync("k", "value");
        Assert.Equal("value", await GetCopyAsync(cache));
    }

    [Fact]
    public async Task Only_the_hybrid_cache_needs_its_package()
    {
        _providers.Add(new ServiceCollection().AddApi(_cluster.Nodes[0]).AddTenantResolver(_ => null).AddRaftKvTenantCache().BuildServiceProvider());
        var a = Open(_providers[0], "a");
        await a.Distributed.SetStringAsync("k", "value");
        Assert.Contains("AddHybridCache", (await Assert.ThrowsAsync<InvalidOperationException>(() => GetAsync(a))).Message, StringComparison.Ordinal);
    }

    private static TenantCache Open(ServiceProvider instance, string tenant) =>
        instance.CreateTenantScope(tenant).ServiceProvider.GetRequiredService<TenantCache>();

    private static int CountOf(ServiceProvider instance) => instance.GetRequiredService<TenantCaches>().Count;

    private static async Task<string> GetAsync(TenantCache cache, string made = "made") =>
        await cache.Hybrid.GetOrCreateAsync("k", _ => ValueTask.FromResult(made), tags: ["tag"]);

    private static async Task<string?> GetCopyAsync(TenantCache cache) =>
        await cache.Hybrid.GetOrCreateAsync("k", _ => ValueTask.FromResult(""), OnlyLocal);

    private ServiceProvider Start(TenantCacheOptions? options = null)
    {
        var services = new ServiceCollection().AddApi(_cluster.Nodes[0]).AddSingleton<TimeProvider>(_cluster.Clock).AddTenantResolver(_ => null);
        services.AddRaftKvTenantCache(options).AddRaftKvCache().AddHybridCache();
        _providers.Add(services.BuildServiceProvider(validateScopes: true));
        return _providers[^1];
    }

    private async Task<byte[]> BackupAsync()
    {
        using var stream = new MemoryStream();
        await _cluster.Nodes[0].Node.BackupAsync(stream);
        return stream.ToArray();
    }

    private Task<RestoreReport> RollBackAsync(byte[] backup) =>
        _cluster.Nodes[0].Node.RestoreAsync(new MemoryStream(backup), new RestoreOptions { Tenants = ["a"], Replace = true });
}
