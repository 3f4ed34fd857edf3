using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Hashes together with the other features of a tenant.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed partial class TenantHashTests
{
    [ApiFact]
    public async Task A_typed_hash_survives_its_leader_and_expires_as_a_whole()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var leader = cluster.Leader;
        var tenant = cluster.Nodes.First(n => n != leader).Api().Tenant;
        var points = tenant.Hash("points", PointJson.Default.Point);
        await points.PutAsync("a", new Point(1, 2));
        await points.ExpireAsync(TimeSpan.FromHours(1));
        await leader.KillAsync();
        var put = await points.PutAsync("b", new Point(3, 4));
        var entry = (await points.GetAsync("a"))!;
        Assert.Equal((new Point(1, 2), put.Revision, true), (entry.Value, entry.Revision, entry.ExpiresAt is not null));

        await tenant.Hash("points").PutAsync("c", "no JSON");
        var thrown = await Assert.ThrowsAsync<JsonException>(async () => await points.ScanAsync().ToListAsync());
        Assert.StartsWith("The value of field 'c' of key 'points' is no JSON", thrown.Message, StringComparison.Ordinal);
        await cluster.Clock.AdvanceAsync(TimeSpan.FromHours(1));
        Assert.Equal(0, await points.CountAsync());
    }

    [ApiFact]
    public async Task A_stale_read_needs_no_leader_even_after_a_restart()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await cluster.Api().Tenant.Hash("h").PutAsync("a", "1");
        var stale = new ReadOptions { Consistency = ReadConsistency.Stale };
        using var patience = new TimeLimit(TimeSpan.FromMinutes(1));
        await Wait.UntilAsync(async () => await cluster.Api().Tenant.Hash("h").CountAsync(stale, patience.Token) != 0);
        await Task.WhenAll(cluster.Nodes.Skip(1).Select(n => n.KillAsync()));
        Assert.Equal("1", (await cluster.Api().Tenant.Hash("h").GetAsync("a", stale))?.Value);
        await cluster.Nodes[0].KillAsync();
        await cluster.Nodes[0].RestartAsync();
        Assert.InRange(await cluster.Api().Tenant.Hash("h").CountAsync(stale), 0, 1);
    }

    [ApiFact]
    public async Task Watches_show_the_kind_and_scans_with_values_skip_hashes_by_default()
    {
        await using var cluster = await TestCluster.StartAsync();
        var tenant = cluster.Api().Tenant;
        await using var watch = tenant.WatchAsync("p:").GetAsyncEnumerator();
        await watch.MoveNextAsync();
        await tenant.Hash("p:1").PutAsync("a", "1");
        while (watch.Current.Changes.Count == 0)
            await watch.MoveNextAsync();
        Assert.True(watch.Current.Changes is [{ Name: "p:1", Entry: { Kind: KeyKind.Hash, Text: "" } }]);

        var view = tenant.View("p:", PointJson.Default.Point);
        await view.PutAsync("2", new Point(1, 2));
        Assert.Equal([(KeyKind.Hash, 0), (KeyKind.Value, 13)],
            await tenant.ScanAsync("p:", new ScanOptions { IncludeCollections = true })
                .Select(e => (e.Entry.Kind, e.Entry.Value.Length)).ToListAsync());
        Assert.Equal(KeyKind.Hash, (await tenant.ScanAsync("p:", new ScanOptions { KeysOnly = true }).FirstAsync()).Entry.Kind);
        Assert.Equal("p:2", (await tenant.ScanAsync("p:", new ScanOptions { PageSize = 1 }).SingleAsync()).Name);
        Assert.Equal("p:2", (await tenant.ScanPartitionAsync("p:2"u8.ToArray(), default, default).SingleAsync()).Name);
        Assert.Equal("2", (await view.ScanAsync().SingleAsync()).Key);
    }

    [ApiFact]
    public async Task Each_change_of_a_guarded_hash_needs_the_current_token()
    {
        await using var cluster = await TestCluster.StartAsync();
        var tenant = cluster.Api().Tenant;
        var hash = tenant.Hash("guarded");
        await tenant.GuardAsync("guarded", "job");
        var lost = await tenant.LockAsync("job");
        await lost.DisposeAsync();
        await using var held = await tenant.LockAsync("job");
        Func<RequestOptions, Task>[] changes =
        [
            o => hash.PutAsync("a", "1", new WriteOptions { Lock = o.Lock }).AsTask(),
            o => hash.IncrementAsync("b", 1, o).AsTask(),
            o => hash.UpdateAsync("b", _ => "2", o),
            o => tenant.TransactAsync(tx => hash.In(tx).IncrementAsync("b").AsTask(), o),
            o => tenant.TransactAsync(tx => hash.In(tx).IncrementAsync("b", 1, o).AsTask()),
            o => hash.ExpireAsync(TimeSpan.FromDays(1), o).AsTask(),
            o => hash.RemoveAsync("a", o).AsTask(),
            o => hash.ClearAsync(o).AsTask(),
        ];
        foreach (var change in changes)
        {
            var before = await RevisionAsync();
            await Assert.ThrowsAsync<StaleFencingTokenException>(() => change(default));
            await Assert.ThrowsAsync<StaleFencingTokenException>(() => change(new RequestOptions { Lock = new LockToken("job", lost.FencingToken) }));
            Assert.Equal(before, await RevisionAsync());
            await change(new RequestOptions { Lock = held });
            Assert.NotEqual(before, await RevisionAsync());
        }

        await Assert.ThrowsAsync<WrongValueException>(() => tenant.Hash("job").ClearAsync().AsTask());

        async Task<ulong> RevisionAsync() =>
            (await tenant.ScanAsync("guarded", new ScanOptions { KeysOnly = true }).FirstOrDefaultAsync()).Entry.Revision;
    }

    [ApiFact]
    public async Task A_lost_lock_takes_precedence_over_a_refusal_in_any_partition()
    {
        await using var cluster = await TestCluster.StartAsync();
        var tenant = await cluster.Api().Tenants.CreateAsync("wide", new TenantSettings { Partitions = 4, MaxValueBytes = 1_000 });
        // The first request loads the routes.
        await tenant.GetAsync("any");
        var keys = Enumerable.Range(0, 100).Select(i => $"{{{i}}}").DistinctBy(key => tenant.Client.RouteOf(Encoding.UTF8.GetBytes(key))).ToList();
        Assert.Equal(4, keys.Count);
        foreach (var tag in keys)
        {
            await using var held = await tenant.LockAsync($"{tag}job");
            var (current, lost) = (new WriteOptions { Lock = held }, new WriteOptions { Lock = new LockToken($"{tag}job", held.FencingToken + 1) });
            foreach (var key in keys)
            {
                var put = await tenant.PutAsync(key, "text");
                var (isSet, revision, value) = await tenant.CompareAndSetAsync(key, "other", "new", current);
                Assert.Equal((false, put.Revision, "text"), (isSet, revision, Encoding.UTF8.GetString(value.Span)));
                await Assert.ThrowsAsync<StaleFencingTokenException>(() => tenant.CompareAndSetAsync(key, "other", "new", lost).AsTask());
                var wrong = await Assert.ThrowsAsync<WrongValueException>(() => tenant.Hash(key).PutAsync("a", "1", current).AsTask());
                Assert.Equal(key, Encoding.UTF8.GetString(wrong.Key.Span));
                await Assert.ThrowsAsync<StaleFencingTokenException>(() => tenant.Hash(key).PutAsync("a", "1", lost).AsTask());
                var full = await Assert.ThrowsAsync<QuotaExceededException>(() => tenant.PutAsync(key, new string('v', 1_001), current).AsTask());
                Assert.Equal((TenantQuota.ValueBytes, 1_000), (full.Quota, full.Limit));
            }
        }
    }

    [ApiFact]
    public async Task Bad_arguments_a_cancelled_token_and_a_quota_change_nothing()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => (o.MaxKeyBytes, o.MaxValueBytes) = (4_096, 65_536));
        var tenant = await cluster.Api().Tenants.CreateAsync("small", new TenantSettings { MaxValueBytes = 10 });
        var hash = tenant.Hash("h");
        Assert.Throws<TooLongException>(() => tenant.Hash(new string('k', 4_097)));
        await Assert.ThrowsAsync<TooLongException>(async () => await hash.GetAsync(new string('f', 4_097)));
        await Assert.ThrowsAsync<TooLongException>(async () => await hash.PutAsync("a", new string('v', 65_537)));
        await Assert.ThrowsAsync<ArgumentNullException>(async () => await hash.PutAsync("a", null!));
        await Assert.ThrowsAsync<ArgumentException>(async () => await hash.PutAsync("\ud800", "1"));
        await Assert.ThrowsAsync<ArgumentException>(async () => await hash.PutAsync("a", "1", new() { ExpiresAfter = TimeSpan.FromDays(1) }));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await hash.ExpireAsync(TimeSpan.Zero));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () => await hash.PutAsync("a", "1", default, new(canceled: true)));
        await Assert.ThrowsAsync<QuotaExceededException>(async () => await hash.PutAsync("a", "eleven long"));
        await Assert.ThrowsAsync<QuotaExceededException>(() => hash.UpdateAsync("a", _ => "eleven long"));
        Assert.Equal(0, await hash.CountAsync());
    }

    [Fact]
    public async Task Calls_are_refused_at_once_until_the_feature_level_is_raised()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => (o.KeepsFirstLevel, o.RequestTimeout) = (true, TimeSpan.FromHours(1)));
        var (tenant, hash) = (cluster.Tenant, cluster.Tenant.Hash("h"));
        Func<Task>[] calls =
        [
            () => hash.CountAsync().AsTask(), () => hash.PutAsync("a", "1").AsTask(), () => hash.ExpireAsync(null).AsTask(),
            () => tenant.TransactAsync(tx => hash.In(tx).ClearAsync().AsTask()),
        ];
        foreach (var call in calls)
        {
            var thrown = await Assert.ThrowsAsync<UnavailableException>(() => call().WaitAsync(TimeSpan.FromMinutes(1), Ambient.Time));
            Assert.Matches("^Collections need feature level 3.*raftkv cluster upgrade", thrown.Message);
        }

        await cluster.Nodes[0].Node.Members.UpgradeAsync();
        foreach (var call in calls)
            await call();
    }

    [Fact]
    public async Task A_level_that_is_only_recorded_allows_reads_and_no_writes()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.KeepsFirstLevel = true);
        cluster.Nodes[0].Node.Runtime.Versions.ClusterLevel = 3;
        var hash = cluster.Tenant.Hash("h");
        Assert.Equal(0, await hash.CountAsync());
        var thrown = await Assert.ThrowsAsync<UnavailableException>(
            async () => await hash.PutAsync("a", "1", new() { Timeout = TimeSpan.FromMilliseconds(50) }));
        Assert.StartsWith("Collections need feature level 3", thrown.Message, StringComparison.Ordinal);
    }

    private sealed record Point(int X, int Y);

    [JsonSerializable(typeof(Point))]
    private sealed partial class PointJson : JsonSerializerContext;
}
