using System.Buffers;
using System.Text;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.Caching.Memory;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using RaftKv.Caching;
using RaftKv.Hosting;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;
using TestCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Caching;

/// <summary>Instances of an application with Microsoft's <c>HybridCache</c>. These tests also pin what the cache knows of that package.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class LocalCopyTests : IAsyncLifetime
{
    private const int HistoryBytes = 1 << 20;

    private readonly List<ServiceProvider> _providers = [];
    private TestCluster _cluster = null!;

    public async Task InitializeAsync() =>
        _cluster = await TestCluster.StartAsync(1, o => (o.RequestTimeout, o.ChangeHistoryBytes) = (TimeSpan.FromMinutes(1), HistoryBytes));

    public async Task DisposeAsync()
    {
        _providers.ForEach(p => p.Dispose());
        await _cluster.DisposeAsync();
    }

    [ApiTheory]
    [InlineData("set", "new")]
    [InlineData("remove", "made")]
    [InlineData("tag", "made")]
    [InlineData("*", "made")]
    public async Task A_change_reaches_the_other_instances(string change, string expected)
    {
        var (a, b) = (Start(), await StartAsync(services => services.AddHybridCache()));
        await a.Cache.SetAsync("k", "old", tags: ["tag"]);
        await b.SyncAsync();
        Assert.Equal("old", await b.GetAsync("k"));
        Assert.True(b.HasCopy("k"));
        await a.ChangeAsync(change);
        await b.SyncAsync();
        Assert.Equal(expected, await b.GetAsync("k"));
    }

    [ApiFact]
    public async Task A_copy_that_is_stored_after_the_change_has_arrived_does_not_stay()
    {
        var serializer = new HeldSerializer();
        var (a, b) = (Start(), await StartAsync(services => services.AddSingleton<IHybridCacheSerializer<string>>(serializer)));
        await a.Cache.SetAsync("k", "old");
        await b.SyncAsync();
        var reading = Task.Run(() => b.GetAsync("k"));
        await serializer.Gate.Reached.Task;
        await a.Cache.SetAsync("k", "new");
        await b.SyncAsync();
        serializer.Gate.Open.SetResult();
        Assert.Equal("old", await reading);
        await Wait.UntilAsync(() => !b.HasCopy("k"));
        Assert.Equal("new", await b.GetAsync("k"));
    }

    [ApiTheory]
    [InlineData("set", "new", false)]
    [InlineData("remove", "made", false)]
    [InlineData("tag", "made", false)]
    [InlineData("*", "made", false)]
    [InlineData("remove", "made", true)]
    [InlineData("tag", "made", true)]
    [InlineData("other", "old", false)]
    public async Task The_value_of_a_factory_is_not_cached_if_its_entry_changed_meanwhile(string change, string expected, bool isOwnChange)
    {
        var (a, b, gate) = (Start(), await StartAsync(), new Gate());
        await b.Cache.RemoveByTagAsync("other");
        var making = b.MakeAsync(gate);
        await gate.Reached.Task;
        await (isOwnChange ? b : a).ChangeAsync(change);
        await b.SyncAsync();
        gate.Open.SetResult();
        Assert.Equal("old", await making);
        await Wait.UntilAsync(async () => expected == "old" ? await _cluster.Api().Tenant.GetAsync("cache:k") is not null : !b.HasCopy("k"));
        Assert.Equal(expected, await b.GetAsync("k"));
    }

    [ApiTheory]
    [InlineData("set", "new", false)]
    [InlineData("remove", "made", false)]
    [InlineData("set", "new", true)]
    [InlineData("remove", "made", true)]
    public async Task A_factory_does_not_undo_a_change_that_the_watch_has_not_reported_yet(string change, string expected, bool wasRemoved)
    {
        var (held, gate) = (new Gate(), new Gate());
        var (a, b) = (Start(), await StartAsync(services => HeldCache.Add(services, held)));
        if (wasRemoved)
            await a.Cache.RemoveAsync("k");
        await a.Cache.RemoveByTagAsync("valid");
        await held.Reached.Task;
        var making = b.MakeAsync(gate);
        await gate.Reached.Task;
        await a.ChangeAsync(change);
        await EndFactoryAsync(b, gate, making);
        Assert.Equal(expected, await b.GetAsync("k"));
        held.Open.SetResult();
    }

    [ApiFact]
    public async Task A_removed_entry_is_made_and_shared_again_and_its_mark_expires()
    {
        var a = await StartAsync();
        await a.Cache.RemoveAsync("k");
        await a.Cache.RemoveAsync("other");
        await a.SyncAsync();
        Assert.Null(await a.Distributed.GetAsync("k"));
        Assert.Equal("made", await a.GetAsync("k"));
        await Wait.UntilAsync(async () => await a.Distributed.GetAsync("k") is not null);
        await _cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(1));
        Assert.Null(await _cluster.Api().Tenant.GetAsync("cache:other"));
    }

    [ApiFact]
    public async Task Many_later_invalidations_do_not_hide_that_of_a_running_factory()
    {
        var (b, gate) = (await StartAsync(), new Gate());
        var making = b.MakeAsync(gate);
        await gate.Reached.Task;
        await b.Cache.RemoveByTagAsync("tag");
        for (var time = 0; time < 1024; time++)
            await ((WatchedCache)b.Distributed).Watch!.Tags.OnInvalidatedAsync("valid", time);
        await EndFactoryAsync(b, gate, making);
        Assert.Equal("made", await b.GetAsync("k"));
    }

    [ApiTheory]
    [InlineData("tag")]
    [InlineData("*")]
    public async Task An_invalidation_reaches_an_instance_whose_clock_is_behind(string tag)
    {
        var (a, b) = (Start(clock: new ClockAhead(_cluster.Clock)), await StartAsync());
        await a.Cache.SetAsync("k", "old", tags: [new string('é', 100), "tag"]);
        await a.Cache.RemoveByTagAsync(tag);
        await b.SyncAsync();
        Assert.Equal("made", await b.GetAsync("k"));
    }

    [ApiFact]
    public async Task A_HybridCache_with_another_backend_is_not_invalidated()
    {
        var backend = new OtherBackend();
        var (a, b) = (Start(), await StartAsync(services => services
            .AddKeyedSingleton<IDistributedCache>("backend", backend).AddKeyedHybridCache("other", o => o.DistributedCacheServiceKey = "backend")));
        await b.Cache.RemoveByTagAsync("valid");
        await a.Cache.RemoveByTagAsync("tag");
        await b.SyncAsync();
        Assert.Null(await backend.GetAsync("__MSFT_HCT__valid"));
        Assert.Null(await backend.GetAsync("__MSFT_HCT__tag"));
    }

    [ApiFact]
    public async Task A_HybridCache_that_fails_stops_neither_an_invalidation_nor_the_watch()
    {
        var failing = new Gate();
        failing.Open.SetException(new IOException("it is down"));
        var (a, b) = (Start(), await StartAsync(services => HeldCache.Add(services, failing)));
        await b.Cache.RemoveByTagAsync("own");
        Assert.NotNull(await _cluster.Api().Tenant.GetAsync("cache:__MSFT_HCT__own"));
        await b.Cache.SetAsync("kept", "v");
        await b.Cache.SetAsync("k", "old", tags: ["tag"]);
        await a.Cache.RemoveByTagAsync("tag");
        await b.SyncAsync();
        Assert.True(b.HasCopy("kept"));
        Assert.Equal("made", await b.GetAsync("k"));
    }

    [ApiFact]
    public async Task A_full_cache_reports_the_removal_of_a_missing_entry_and_a_removal_needs_no_room()
    {
        var (a, b) = (Start(Register), await StartAsync(Register));
        await b.Cache.SetAsync("k", "old", new() { Flags = HybridCacheEntryFlags.DisableDistributedCacheWrite });
        await a.Distributed.SetAsync("filler", [1]);
        await a.Cache.RemoveAsync("k");
        await b.SyncAsync();
        Assert.False(b.HasCopy("k"));

        await a.Services.GetRequiredKeyedService<Tenant>("pages").PutAsync("of another program", "v");
        await a.Cache.RemoveAsync("k");

        static void Register(IServiceCollection services) =>
            services.AddTenant("pages", new() { Partitions = 1, MaxKeys = 1 }).AddRaftKvCache(o => o.Tenant = "pages");
    }

    [ApiFact]
    public async Task Own_writes_keep_their_copy_and_no_instance_repeats_an_invalidation()
    {
        var (a, b) = (await StartAsync(), Start());
        await b.Cache.SetAsync("other", "v", tags: ["tag"]);
        await a.Cache.RemoveByTagAsync("tag");
        var invalidation = await _cluster.Api().Tenant.GetAsync("cache:__MSFT_HCT__tag");
        for (var i = 0; i < 10; i++)
        {
            await a.Cache.RemoveAsync("k");
            await a.Cache.SetAsync("k", "first", tags: ["tag"]);
            await a.Cache.SetAsync("k", "second", tags: ["tag"]);
        }

        await a.SyncAsync();
        await b.SyncAsync();
        Assert.True(a.HasCopy("k"));
        Assert.Equal("second", await a.GetAsync("k"));
        Assert.Equal(invalidation!.Value.Revision, (await _cluster.Api().Tenant.GetAsync("cache:__MSFT_HCT__tag"))!.Value.Revision);

        // No echo is expected any more that could hide this change, which is that of a released version.
        await new RaftKvCache(_cluster.Api().Tenant, "cache:", _cluster.Clock).RemoveAsync("k");
        await a.SyncAsync();
        Assert.False(a.HasCopy("k"));
    }

    [ApiFact]
    public async Task Writers_that_race_leave_no_copy_that_differs_from_the_cluster()
    {
        Instance[] instances = [await StartAsync(), await StartAsync()];
        for (var round = 0; round < 20; round++)
        {
            await Task.WhenAll(Enumerable.Range(0, 4).Select(i => Task.Run(() => instances[i % 2].Cache.SetAsync("k", $"{i}").AsTask())));
            await Task.WhenAll(instances.Select(i => i.SyncAsync()));
            Assert.Equal(await instances[0].GetAsync("k"), await instances[1].GetAsync("k"));
        }
    }

    [ApiFact]
    public async Task Sessions_and_entries_of_the_application_stay_out_of_it()
    {
        var (a, b) = (Start(), Start());
        await b.Cache.SetAsync("k", "v");
        b.Memory.Set("session", "of the application");
        await a.Distributed.SetAsync("session", [1], new() { SlidingExpiration = TimeSpan.FromMinutes(20) });
        await a.Distributed.RefreshAsync("session");
        await a.Distributed.RemoveAsync("session");
        await b.SyncAsync();
        Assert.Equal("of the application", b.Memory.Get("session"));
        Assert.True(b.HasCopy("k"));
    }

    [ApiFact]
    public async Task Without_HybridCache_or_with_the_option_off_nothing_is_watched()
    {
        var sessions = Build(new ServiceCollection().AddRaftKvCache()).GetRequiredService<IDistributedCache>();
        await sessions.SetAsync("k", [1]);
        Assert.True(await ((IBufferDistributedCache)sessions).TryGetAsync("k", new ArrayBufferWriter<byte>()));
        await sessions.RemoveAsync("k");
        Assert.Null(Assert.IsType<WatchedCache>(sessions).Watch);
        Assert.IsType<RaftKvCache>(Start(services => services.AddRaftKvCache(o => o.InvalidateLocalCopies = false)).Distributed);
    }

    [ApiFact]
    public async Task Keyed_caches_in_an_own_tenant_agree()
    {
        var (a, b) = (Start(Register), Start(Register));
        var keyed = b.Services.GetRequiredKeyedService<HybridCache>("keyed");
        foreach (var invalidating in new[] { a, b })
        {
            await keyed.SetAsync("k", "old", tags: ["tag"]);
            await invalidating.Cache.RemoveByTagAsync("tag");
            await Wait.UntilAsync(async () => await keyed.GetOrCreateAsync("k", _ => ValueTask.FromResult("made"), tags: ["tag"]) == "made");
        }

        static void Register(IServiceCollection services) =>
            services.AddTenant("pages").AddRaftKvCache(o => (o.Tenant, o.KeyPrefix) = ("pages", "")).AddKeyedHybridCache("keyed");
    }

    [ApiFact]
    public async Task An_instance_that_has_never_seen_a_tag_ignores_its_invalidated_entries()
    {
        var a = Start();
        for (var i = 0; i < 5; i++)
        {
            await a.Cache.SetAsync($"k{i}", "old", tags: ["tag"]);
            await a.Cache.RemoveByTagAsync("tag");
            Assert.Equal("made", await Start().GetAsync($"k{i}"));
        }
    }

    [ApiFact]
    public async Task A_watch_that_has_lost_its_place_drops_all_copies_and_keeps_the_entries_that_are_valid()
    {
        var held = new Gate();
        var (a, b) = (Start(), await StartAsync(services => HeldCache.Add(services, held)));
        b.Memory.Set("own", "of the application");
        await b.Cache.SetAsync("k", "old");
        await b.Cache.SetAsync("tagged", "old", tags: ["tag"]);
        await b.Cache.SetAsync("valid", "old", tags: ["valid"]);
        await b.Cache.SetAsync("other", "old", tags: ["hold"]);
        await a.Cache.RemoveByTagAsync("hold");
        await held.Reached.Task;
        await a.Cache.SetAsync("k", "new");
        await a.Cache.RemoveByTagAsync("tag");
        for (var i = 0; i < 24; i++)
            await _cluster.Api().Tenant.PutAsync("filler"u8.ToArray(), new byte[HistoryBytes / 8]);
        held.Open.SetResult();

        await Wait.UntilAsync(() => !b.HasCopy("valid"));
        await b.SyncAsync();
        Assert.Equal(("new", "made"), (await b.GetAsync("k"), await b.GetAsync("tagged")));
        Assert.Equal("old", await b.GetAsync("valid", "valid"));
        Assert.Equal("of the application", b.Memory.Get("own"));
    }

    [ApiFact]
    public async Task Keys_and_tags_that_an_instance_does_not_use_take_no_memory()
    {
        var (a, b) = (Start(), Start());
        await b.SyncAsync();
        await a.Cache.RemoveByTagAsync("unused");
        await b.SyncAsync();
        Assert.Equal(0, ((WatchedCache)b.Distributed).Watch!.Tags.Invalidations);

        var copies = new LocalCopies(b.Memory);
        for (var i = 0; i < 10_000; i++)
        {
            copies.BeginLoad($"{i}", 0);
            if (i % 1000 == 0)
                GC.Collect(1);
        }

        Assert.InRange(copies.Count, 1, 5000);
    }

    [ApiFact]
    public async Task The_cache_works_after_the_stop_of_the_watch()
    {
        var (a, b) = (Start(), await StartAsync());
        foreach (var service in a.Services.GetServices<IHostedService>())
            await service.StopAsync(default);
        await a.Cache.SetAsync("k", "v");
        Assert.Equal("v", await b.GetAsync("k"));
    }

    /// <summary>Lets a factory end, and waits until its value is dropped or in the cluster.</summary>
    private static async Task EndFactoryAsync(Instance instance, Gate gate, Task<string> making)
    {
        gate.Open.SetResult();
        Assert.Equal("old", await making);
        await Wait.UntilAsync(
            async () => !instance.HasCopy("k") || (await instance.Distributed.GetAsync("k")).AsSpan().IndexOf("old"u8) >= 0);
    }

    /// <summary>Starts an instance and lets it read the tags. If such a read takes 4 s, <c>HybridCache</c> ignores all earlier entries.</summary>
    private async Task<Instance> StartAsync(Action<IServiceCollection>? register = null)
    {
        var instance = Start(register);
        await instance.Cache.GetOrCreateAsync(
            "missing", _ => ValueTask.FromResult(""), new() { Flags = HybridCacheEntryFlags.DisableUnderlyingData }, ["tag", "valid"]);
        return instance;
    }

    private Instance Start(Action<IServiceCollection>? register = null, TimeProvider? clock = null)
    {
        var services = new ServiceCollection();
        register?.Invoke(services);
        services.AddRaftKvCache().AddHybridCache();
        var provider = Build(services, clock);
        return new Instance(provider, provider.GetKeyedService<Tenant>("pages") ?? _cluster.Api().Tenant);
    }

    private ServiceProvider Build(IServiceCollection services, TimeProvider? clock = null)
    {
        _providers.Add(services.AddApi(_cluster.Nodes[0]).AddSingleton(clock ?? _cluster.Clock).BuildServiceProvider());
        return _providers[^1];
    }

    private sealed class Instance(IServiceProvider services, Tenant tenant)
    {
        public IServiceProvider Services => services;

        public HybridCache Cache => services.GetRequiredService<HybridCache>();

        public IMemoryCache Memory => services.GetRequiredService<IMemoryCache>();

        public IDistributedCache Distributed => services.GetRequiredService<IDistributedCache>();

        public bool HasCopy(string key) => Memory.TryGetValue(key, out _);

        public async Task<string> GetAsync(string key, string tag = "tag") =>
            await Cache.GetOrCreateAsync(key, _ => ValueTask.FromResult("made"), tags: [tag]);

        /// <summary>Reads the key with a factory that waits at a gate.</summary>
        public async Task<string> MakeAsync(Gate gate) => await Cache.GetOrCreateAsync(
            "k",
            async _ =>
            {
                await gate.PassAsync();
                return "old";
            },
            tags: ["tag"]);

        public ValueTask ChangeAsync(string change) => change switch
        {
            "set" => Cache.SetAsync("k", "new"),
            "remove" => Cache.RemoveAsync("k"),
            _ => Cache.RemoveByTagAsync(change),
        };

        /// <summary>Waits until the instance has handled all earlier changes.</summary>
        public async Task SyncAsync()
        {
            var marker = $"{Guid.NewGuid()}";
            await Cache.SetAsync(marker, "");
            await tenant.DeleteAsync($"cache:{marker}");
            await Wait.UntilAsync(() => !HasCopy(marker));
        }
    }

    private sealed class Gate
    {
        public TaskCompletionSource Reached { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public TaskCompletionSource Open { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public Task PassAsync()
        {
            Reached.TrySetResult();
            return Open.Task;
        }
    }

    /// <summary>Holds a load between its read and the storing of its copy.</summary>
    private sealed class HeldSerializer : IHybridCacheSerializer<string>
    {
        public Gate Gate { get; } = new();

        public string Deserialize(ReadOnlySequence<byte> source)
        {
            Gate.PassAsync().Wait();
            return Encoding.UTF8.GetString(source);
        }

        public void Serialize(string value, IBufferWriter<byte> target) => Encoding.UTF8.GetBytes(value, target);
    }

    private sealed class ClockAhead(TimeProvider clock) : TimeProvider
    {
        public override DateTimeOffset GetUtcNow() => clock.GetUtcNow().AddHours(1);
    }

    /// <summary><c>HybridCache</c> ignores a backend that has exactly the base type.</summary>
    private sealed class OtherBackend() : MemoryDistributedCache(Options.Create(new MemoryDistributedCacheOptions()));

    /// <summary>Holds the watch when it passes an invalidation on.</summary>
    private sealed class HeldCache(HybridCache inner, Gate gate) : HybridCache
    {
        public static void Add(IServiceCollection services, Gate gate) =>
            services.AddKeyedSingleton<HybridCache>("held", (provider, _) => new HeldCache(provider.GetRequiredService<HybridCache>(), gate));

        public override ValueTask RemoveByTagAsync(string tag, CancellationToken cancellationToken = default) => new(gate.PassAsync());

        public override ValueTask RemoveAsync(string key, CancellationToken cancellationToken = default) => throw new NotSupportedException();

        public override ValueTask SetAsync<T>(
            string key, T value, HybridCacheEntryOptions? options = null, IEnumerable<string>? tags = null,
            CancellationToken cancellationToken = default) => throw new NotSupportedException();

        public override ValueTask<T> GetOrCreateAsync<TState, T>(
            string key, TState state, Func<TState, CancellationToken, ValueTask<T>> factory, HybridCacheEntryOptions? options = null,
            IEnumerable<string>? tags = null, CancellationToken cancellationToken = default) =>
            inner.GetOrCreateAsync(key, state, factory, options, tags, cancellationToken);
    }
}
