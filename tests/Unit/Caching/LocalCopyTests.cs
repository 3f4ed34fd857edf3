using System.Buffers;
using System.Text;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.Caching.Memory;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Caching;
using RaftKv.Hosting;
using RaftKv.Testing;
using RaftKv.Tests.Unit.Hosting;
using Xunit;
using TestCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Caching;

/// <summary>Instances of an application with Microsoft's <c>HybridCache</c>. These tests also pin what the cache knows of that package.</summary>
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

    [Theory]
    [InlineData("set", "new")]
    [InlineData("remove", "made")]
    [InlineData("tag", "made")]
    [InlineData("*", "made")]
    public async Task A_change_reaches_the_other_instances(string change, string expected)
    {
        var (a, b) = (Start(), Start(services => services.AddHybridCache()));
        await a.Cache.SetAsync("k", "old", tags: ["tag"]);
        await b.SyncAsync();
        Assert.Equal("old", await b.GetAsync("k"));
        Assert.True(b.HasCopy("k"));
        await a.ChangeAsync(change);
        await b.SyncAsync();
        Assert.Equal(expected, await b.GetAsync("k"));
    }

    [Fact]
    public async Task A_copy_that_is_stored_after_the_change_has_arrived_does_not_stay()
    {
        var serializer = new HeldSerializer();
        var (a, b) = (Start(), Start(services => services.AddSingleton<IHybridCacheSerializer<string>>(serializer)));
        await a.Cache.SetAsync("k", "old");
        await b.SyncAsync();
        var reading = Task.Run(() => b.GetAsync("k"));
        await serializer.Gate.Reached.Task;
        await a.Cache.SetAsync("k", "new");
        await b.SyncAsync();
        serializer.Gate.Open.SetResult();
        Assert.Equal("old", await reading);
        await NodeWaits.UntilAsync(() => !b.HasCopy("k"));
        Assert.Equal("new", await b.GetAsync("k"));
    }

    [Theory]
    [InlineData("set", "new", false)]
    [InlineData("remove", "made", false)]
    [InlineData("tag", "made", false)]
    [InlineData("*", "made", false)]
    [InlineData("remove", "made", true)]
    [InlineData("tag", "made", true)]
    [InlineData("other", "old", false)]
    public async Task The_value_of_a_factory_is_not_cached_if_its_entry_changed_meanwhile(string change, string expected, bool isOwnChange)
    {
        var (a, b, gate) = (Start(), Start(), new Gate());
        await b.Cache.RemoveByTagAsync("other");
        var making = b.Cache.GetOrCreateAsync("k", MakeAsync, tags: ["tag"]);
        await gate.Reached.Task;
        await (isOwnChange ? b : a).ChangeAsync(change);
        await b.SyncAsync();
        gate.Open.SetResult();
        Assert.Equal("old", await making);
        await NodeWaits.UntilAsync(async () => expected == "old" ? await _cluster.Tenant.GetAsync("cache:k") is not null : !b.HasCopy("k"));
        Assert.Equal(expected, await b.GetAsync("k"));

        async ValueTask<string> MakeAsync(CancellationToken token)
        {
            await gate.PassAsync();
            return "old";
        }
    }

    [Fact]
    public async Task Own_writes_keep_their_copy_and_no_instance_repeats_an_invalidation()
    {
        var (a, b) = (Start(), Start());
        await b.Cache.SetAsync("other", "v", tags: ["tag"]);
        await a.Cache.RemoveByTagAsync("tag");
        var invalidation = await _cluster.Tenant.GetAsync("cache:__MSFT_HCT__tag");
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
        Assert.Equal(invalidation!.Value.Revision, (await _cluster.Tenant.GetAsync("cache:__MSFT_HCT__tag"))!.Value.Revision);

        // No echo is expected any more that could hide this change, which is that of a released version.
        await new RaftKvCache(_cluster.Tenant, "cache:", _cluster.Clock).RemoveAsync("k");
        await a.SyncAsync();
        Assert.False(a.HasCopy("k"));
    }

    [Fact]
    public async Task Writers_that_race_leave_no_copy_that_differs_from_the_cluster()
    {
        Instance[] instances = [Start(), Start()];
        for (var round = 0; round < 20; round++)
        {
            await Task.WhenAll(Enumerable.Range(0, 4).Select(i => Task.Run(() => instances[i % 2].Cache.SetAsync("k", $"{i}").AsTask())));
            await Task.WhenAll(instances.Select(i => i.SyncAsync()));
            Assert.Equal(await instances[0].GetAsync("k"), await instances[1].GetAsync("k"));
        }
    }

    [Fact]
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

    [Fact]
    public async Task Without_HybridCache_or_with_the_option_off_nothing_is_watched()
    {
        var sessions = Build(new ServiceCollection().AddRaftKvCache()).GetRequiredService<IDistributedCache>();
        await sessions.SetAsync("k", [1]);
        Assert.True(await ((IBufferDistributedCache)sessions).TryGetAsync("k", new ArrayBufferWriter<byte>()));
        await sessions.RemoveAsync("k");
        Assert.Null(Assert.IsType<WatchedCache>(sessions).Watch);
        Assert.IsType<RaftKvCache>(Start(services => services.AddRaftKvCache(o => o.InvalidateLocalCopies = false)).Distributed);
    }

    [Fact]
    public async Task Keyed_caches_in_an_own_tenant_agree()
    {
        var (a, b) = (Start(Register), Start(Register));
        var keyed = b.Services.GetRequiredKeyedService<HybridCache>("keyed");
        foreach (var invalidating in new[] { a, b })
        {
            await keyed.SetAsync("k", "old", tags: ["tag"]);
            await invalidating.Cache.RemoveByTagAsync("tag");
            await NodeWaits.UntilAsync(async () => await keyed.GetOrCreateAsync("k", _ => ValueTask.FromResult("made"), tags: ["tag"]) == "made");
        }

        static void Register(IServiceCollection services) =>
            services.AddTenant("pages").AddRaftKvCache(o => (o.Tenant, o.KeyPrefix) = ("pages", "")).AddKeyedHybridCache("keyed");
    }

    [Fact]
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

    [Fact]
    public async Task A_watch_that_has_lost_its_place_drops_all_copies_and_keeps_the_entries_that_are_valid()
    {
        var held = new HeldCache();
        var (a, b) = (Start(), Start(services => services.AddKeyedSingleton<HybridCache>("held", held)));
        b.Memory.Set("own", "of the application");
        await b.Cache.SetAsync("k", "old");
        await b.Cache.SetAsync("tagged", "old", tags: ["tag"]);
        await b.Cache.SetAsync("valid", "old", tags: ["valid"]);
        await b.Cache.SetAsync("other", "old", tags: ["hold"]);
        await a.Cache.RemoveByTagAsync("hold");
        await held.Gate.Reached.Task;
        await a.Cache.SetAsync("k", "new");
        await a.Cache.RemoveByTagAsync("tag");
        for (var i = 0; i < 24; i++)
            await _cluster.Tenant.PutAsync("filler"u8.ToArray(), new byte[HistoryBytes / 8]);
        held.Gate.Open.SetResult();

        await NodeWaits.UntilAsync(() => !b.HasCopy("valid"));
        await b.SyncAsync();
        Assert.Equal(("new", "made"), (await b.GetAsync("k"), await b.GetAsync("tagged")));
        Assert.Equal("old", await b.GetAsync("valid", "valid"));
        Assert.Equal("of the application", b.Memory.Get("own"));
    }

    [Fact]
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

    [Fact]
    public async Task The_cache_works_after_the_stop_of_the_watch()
    {
        var a = Start();
        foreach (var service in a.Services.GetServices<IHostedService>())
            await service.StopAsync(default);
        await a.Cache.SetAsync("k", "v");
        Assert.Equal("v", await Start().GetAsync("k"));
    }

    private Instance Start(Action<IServiceCollection>? register = null)
    {
        var services = new ServiceCollection();
        register?.Invoke(services);
        services.AddRaftKvCache().AddHybridCache();
        return new Instance(Build(services), _cluster.Tenant);
    }

    private ServiceProvider Build(IServiceCollection services)
    {
        _providers.Add(services.AddRaftKv(_cluster.Nodes[0]).AddSingleton<TimeProvider>(_cluster.Clock).BuildServiceProvider());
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
            await NodeWaits.UntilAsync(() => !HasCopy(marker));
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

    /// <summary>Holds the watch when it passes an invalidation on.</summary>
    private sealed class HeldCache : HybridCache
    {
        public Gate Gate { get; } = new();

        public override ValueTask RemoveByTagAsync(string tag, CancellationToken cancellationToken = default) => new(Gate.PassAsync());

        public override ValueTask RemoveAsync(string key, CancellationToken cancellationToken = default) => throw new NotSupportedException();

        public override ValueTask SetAsync<T>(
            string key, T value, HybridCacheEntryOptions? options = null, IEnumerable<string>? tags = null,
            CancellationToken cancellationToken = default) => throw new NotSupportedException();

        public override ValueTask<T> GetOrCreateAsync<TState, T>(
            string key, TState state, Func<TState, CancellationToken, ValueTask<T>> factory, HybridCacheEntryOptions? options = null,
            IEnumerable<string>? tags = null, CancellationToken cancellationToken = default) => throw new NotSupportedException();
    }
}
