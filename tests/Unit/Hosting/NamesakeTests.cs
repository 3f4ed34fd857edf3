using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Caching;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;
using Cluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A tenant is dropped and created again. Its handles follow the name, and running work does not.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class NamesakeTests : IAsyncLifetime
{
    private const string Name = "acme";

    private Cluster _cluster = null!;
    private Tenant _named = null!;

    private TenantDirectory Operator => _cluster.Nodes[0].Node.Tenants;

    public async Task InitializeAsync()
    {
        _cluster = await Cluster.StartAsync(1, options => options.RequestTimeout = Patience);
        _named = await _cluster.Api().Tenants.CreateAsync(Name, new() { Partitions = 2 });
    }

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [ApiFact]
    public async Task New_work_reaches_the_new_tenant_although_the_routes_are_those_of_the_old_one()
    {
        Func<Task>[] calls =
        [
            async () => await _named.PutAsync("key", "old"),
            () => _named.UpdateAsync("key", old => old is null ? "new" : throw new InvalidOperationException(old)),
            async () => Assert.Empty(await _named.ScanAsync("").ToListAsync()),
            async () => await (await _named.LockAsync("lock")).DisposeAsync(),
            () => WriteManyAsync(_named),
        ];
        foreach (var call in calls)
        {
            await call();
            await CreateAgainAsync();
        }
    }

    [ApiFact]
    public async Task A_handler_is_cancelled_and_cannot_reach_the_new_tenant()
    {
        var began = new TaskCompletionSource<(Tenant, CancellationToken)>(TaskCreationOptions.RunContinuationsAsynchronously);
        using var stop = new CancellationTokenSource();
        await _named.Queue("jobs").EnqueueAsync("old");
        var workers = _cluster.Api().Tenants.ProcessAsync(
            "jobs",
            (message, current, token) => began.TrySetResult((current.Tenant, token))
                ? new TaskCompletionSource().Task.WaitAsync(token)
                : current.Tenant.PutAsync("done", message.Value, cancellationToken: token).AsTask(),
            new() { Queue = new() { LeaseTime = TimeSpan.FromHours(1) } },
            stop.Token);
        var (former, cancellation) = await began.Task.WithPatience();
        await CreateAgainAsync();
        await Wait.UntilAsync(() => cancellation.IsCancellationRequested);

        using var batch = _named.CreateBatch();
        batch.Put("key", "old");
        await IsRefusedAsync(former.GetAsync("key").AsTask());
        await IsRefusedAsync(former.BatchAsync(batch).AsTask());
        await IsRefusedAsync(WriteManyAsync(former));
        // Messages of one queue share commands.
        var sent = Enumerable.Range(0, 20).Select(i => (i % 2 == 0 ? _named : former).Queue("mail").EnqueueAsync("m").AsTask()).ToList();
        await Task.WhenAll(sent.Select((task, i) => i % 2 == 0 ? task : IsRefusedAsync(task)));
        Assert.Equal(10, await _named.Queue("mail").CountAsync());

        await _named.Queue("jobs").EnqueueAsync("new");
        await Wait.UntilAsync(async () => (await _named.GetAsync("done"))?.Text == "new");
        await stop.CancelAsync();
        await workers;
    }

    [ApiFact]
    public async Task A_transaction_does_not_commit_to_another_tenant_than_it_has_read()
    {
        await _named.PutAsync("other", "The routes are known, so a node reads without a command.");
        await IsRefusedAsync(_named.TransactAsync(async tx =>
        {
            await tx.GetAsync("missing");
            await CreateAgainAsync();
            await _named.Hash("hash").In(tx).PutAsync("field", "old");
        }));
        Assert.Empty(await _named.ScanAsync("").ToListAsync());
    }

    [ApiFact]
    public async Task A_load_does_not_continue_in_the_new_tenant()
    {
        var partial = await Assert.ThrowsAsync<PartialLoadException>(() => _named.LoadAsync(ListAsync()));
        Assert.IsType<UnknownTenantException>(partial.InnerException);
        Assert.Empty(await _named.ScanAsync("").ToListAsync());

        async IAsyncEnumerable<KeyValuePair<string, string>> ListAsync()
        {
            for (var i = 0; i <= 1_000; i++)
                yield return new($"k{i:D4}", "old");
            await Wait.UntilAsync(async () => await _named.CountAsync(KeyRange.All) == 1_000);
            await CreateAgainAsync();
        }
    }

    [ApiFact]
    public async Task A_handle_of_the_old_tenant_does_not_reach_the_new_one_through_a_transaction()
    {
        var former = _named.Pin();
        await former.PutAsync("key", "old");
        await _named.TransactAsync(WriteAsync);
        await CreateAgainAsync();
        await IsRefusedAsync(_named.TransactAsync(WriteAsync));
        await IsRefusedAsync(_named.TransactAsync(async tx =>
        {
            await tx.GetAsync("key");
            await WriteAsync(tx);
        }));
        Assert.Empty(await _named.ScanAsync("").ToListAsync());

        async Task WriteAsync(TenantTransaction tx) => await former.Hash("hash").In(tx).PutAsync("field", "old");
    }

    [ApiFact]
    public async Task No_enumeration_continues_in_the_new_tenant()
    {
        // In portions, because a slow node refuses a long backlog.
        foreach (var texts in Enumerable.Range(0, 1_001).Select(i => $"{i}").Chunk(32))
        {
            await Task.WhenAll(texts.SelectMany(text => new[]
            {
                _named.PutAsync($"{{k}}{text}", "").AsTask(), _named.Hash("hash").PutAsync(text, "").AsTask(),
                _named.Set("set").AddAsync(text).AsTask(), _named.List("list").AddLastAsync(text).AsTask(),
                _named.SortedSet("sorted").PutAsync(text, 1).AsTask(), _named.Stream("stream").AppendAsync(text).AsTask(),
                _named.Queue("queue").EnqueueAsync(text).AsTask(),
            }));
        }

        var rests = await Task.WhenAll(
            BeginAsync(_named.ScanAsync("{k}")), BeginAsync(_named.ScanPartitionAsync("{k}"u8.ToArray(), default, default)),
            BeginAsync(_named.Hash("hash").ScanAsync()), BeginAsync(_named.Set("set").ScanAsync()), BeginAsync(_named.List("list").ScanAsync()),
            BeginAsync(_named.SortedSet("sorted").ScanAsync()), BeginAsync(_named.Stream("stream").ScanAsync()),
            BeginAsync(_named.Stream("stream").WatchAsync()), BeginAsync(_named.Queue("queue").PeekAsync()),
            BeginAsync(new Election(_named, "election").ObserveAsync()));
        await CreateAgainAsync();
        await Assert.AllAsync(rests, rest => IsRefusedAsync(rest()));

        static async Task<Func<Task>> BeginAsync<T>(IAsyncEnumerable<T> items)
        {
            var enumerator = items.GetAsyncEnumerator();
            Assert.True(await enumerator.MoveNextAsync());
            return async () =>
            {
                while (await enumerator.MoveNextAsync())
                    _ = enumerator.Current;
            };
        }
    }

    [ApiFact]
    public async Task A_held_lock_is_lost_and_does_not_renew_the_lock_of_the_same_owner_in_the_new_tenant()
    {
        await using var held = await _named.LockAsync("lock", new() { Owner = "app", TimeToLive = TimeSpan.FromHours(1) });
        var waiting = _named.LockAsync("lock");
        await Wait.UntilAsync(async () => (await _named.ListLocksAsync().SingleAsync()).Waiting.Count == 1);
        var next = await CreateAgainAsync();
        await IsRefusedAsync(waiting);
        await next.AcquireLockAsync("lock", "app", new() { TimeToLive = TimeSpan.FromMinutes(5) });
        await held.RenewAsync();
        Assert.True(held.IsLost);
        await _cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(6));
        Assert.True((await next.AcquireLockAsync("lock", "other", new() { Wait = TimeSpan.Zero })).IsHeld);
    }

    [ApiFact]
    public async Task A_delivery_is_lost_and_does_not_complete_the_message_with_its_number_in_the_new_tenant()
    {
        var queue = _named.Queue("jobs", new() { LeaseTime = TimeSpan.FromHours(1) });
        await queue.EnqueueAsync("old");
        var old = await queue.DequeueAsync();
        await CreateAgainAsync();
        await queue.EnqueueAsync("new");
        var fresh = await queue.DequeueAsync();
        await Wait.UntilAsync(() => old.Lost.IsCancellationRequested);
        Assert.False(await old.CompleteAsync());
        Assert.True(await fresh.CompleteAsync());
    }

    [ApiFact]
    public async Task A_change_of_settings_is_not_repeated_for_the_new_tenant()
    {
        var calls = 0;
        await IsRefusedAsync(_cluster.Api().Tenants.AlterAsync(Name, settings =>
        {
            if (calls++ == 0)
                Task.Run(CreateAgainAsync).ForBlocking().Wait();
            return settings with { MaxKeys = 7 };
        }));
        Assert.Equal(0, (await Operator.DescribeAsync(Name)).Settings.MaxKeys);
    }

    [ApiFact]
    public async Task A_rate_limiter_forgets_the_permits_of_the_old_tenant()
    {
        using var limiter = _named.RateLimiter("rate", new() { TokenLimit = 3, TokensPerPeriod = 1, ReplenishmentPeriod = TimeSpan.FromDays(1) });
        Assert.True((await limiter.AcquireAsync(3)).IsAcquired);
        await CreateAgainAsync();
        Assert.True((await limiter.AcquireAsync()).IsAcquired);
        Assert.Equal(2, limiter.GetStatistics()!.CurrentAvailablePermits);
    }

    [ApiFact]
    public async Task Local_copies_of_the_cache_end_with_their_tenant()
    {
        var services = new ServiceCollection().AddApi(_cluster.Nodes[0]).AddRaftKvCache(options => options.Tenant = Name);
        services.AddKeyedSingleton(Name, _named).AddHybridCache();
        await using var provider = services.BuildServiceProvider();
        var cache = provider.GetRequiredService<HybridCache>();
        await cache.SetAsync("key", "old");
        var local = new HybridCacheEntryOptions { Flags = HybridCacheEntryFlags.DisableDistributedCache };
        await Operator.DropAsync(Name);
        await Wait.UntilAsync(async () => await cache.GetOrCreateAsync("key", _ => ValueTask.FromResult("new"), local) == "new");
    }

    [ApiFact]
    public async Task The_key_ring_waits_for_a_restore_but_does_not_pass_to_a_new_tenant()
    {
        var ring = new KeyRingStore(_named, KeyRingStore.OpenCatalogue(_named));
        var key = $"<key id='{Guid.Empty}' />";
        var revocation = $"<revocation>{key}</revocation>";
        await ring.AddAsync(key, null);
        await ring.AddAsync(revocation, null);
        await Operator.DropAsync(Name);
        Assert.Contains(key, await ring.ReadAsync());
        await Operator.CreateAsync(Name);
        // A backup from before the revocation can still bring the key back.
        Assert.Equal(revocation, Assert.Single(await ring.ReadAsync()));
    }

    private static async Task IsRefusedAsync(Task work) => await Assert.ThrowsAsync<UnknownTenantException>(() => work.WithPatience());

    private static Task WriteManyAsync(Tenant tenant) => tenant.TransactAsync(tx =>
    {
        for (var i = 0; i < 10; i++)
            tx.Put($"key{i}", "value");
        return Task.CompletedTask;
    });

    private async Task<Tenant> CreateAgainAsync()
    {
        await Operator.DropAsync(Name);
        return await Operator.CreateAsync(Name, new() { Partitions = 2 });
    }
}
