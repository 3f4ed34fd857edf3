using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Watches, on real nodes.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class WatchTests
{
    [ApiFact]
    public async Task Each_change_is_reported_once_in_order_and_a_batch_as_a_whole()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        await using var watch = tenant.WatchAsync("k").GetAsyncEnumerator();
        Assert.True(await watch.MoveNextAsync());
        Assert.Empty(watch.Current.Changes);
        await tenant.PutAsync("other", "not watched");
        using (var batch = tenant.CreateBatch().Put("k1", "a").Put("k2", "b").Put("k1", "c").Delete("other"))
            await tenant.BatchAsync(batch);
        await tenant.DeleteAsync("k2");
        await tenant.PutAsync("k3", "d", new WriteOptions { ExpiresAfter = TimeSpan.FromMilliseconds(20) });
        Assert.Equal(["Put k2=b, Put k1=c", "Deleted k2=", "Put k3=d", "Expired k3="], await ReadChangesAsync(watch, 4));
    }

    [ApiFact]
    public async Task A_watch_can_resume_at_another_node()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        var position = await PositionAsync(cluster[0].Api().Tenant);
        for (var i = 0; i < 50; i++)
            await cluster[i % 3].Api().Tenant.PutAsync("k", i.ToString(CultureInfo.InvariantCulture));
        await using (var watch = cluster[0].Api().Tenant.WatchAsync("k", new WatchOptions { From = position }).GetAsyncEnumerator())
        {
            Assert.Equal(Enumerable.Range(0, 20).Select(i => $"Put k={i}"), await ReadChangesAsync(watch, 20));
            position = watch.Current.Position;
        }

        await cluster.StopAsync(0);
        await cluster[1].Api().Tenant.PutAsync("k", "50");
        await using var next = cluster[2].Api().Tenant.WatchAsync("k", new WatchOptions { From = position }).GetAsyncEnumerator();
        Assert.Equal(Enumerable.Range(20, 31).Select(i => $"Put k={i}"), await ReadChangesAsync(next, 31));
        // The restarted node has no change history of its own and asks the leader.
        var back = await cluster.StartAsync(0);
        await using var again = back.Api().Tenant.WatchAsync("k", new WatchOptions { From = position }).GetAsyncEnumerator();
        Assert.Equal(Enumerable.Range(20, 31).Select(i => $"Put k={i}"), await ReadChangesAsync(again, 31));
    }

    [ApiFact]
    public async Task Divisions_and_moves_of_partitions_leave_no_gap_in_a_watch()
    {
        const int keys = 100;
        await using var cluster = new TestCluster(1, o => o.Groups = 3);
        var node = await cluster.StartAsync(0);
        var tenant = await node.Api().Tenants.CreateAsync("orders");
        using var stop = new CancellationTokenSource();
        var written = new long[keys];
        var last = new long[keys];
        await using var watch = tenant.WatchAsync("key").GetAsyncEnumerator();
        Assert.True(await watch.MoveNextAsync());
        var writers = Enumerable.Range(0, 4).Select(w => Task.Run(async () =>
        {
            for (var i = w; !stop.IsCancellationRequested; i = (i + 4) % keys)
                written[i] = await tenant.IncrementAsync($"key{i}");
        })).ToList();
        var divided = Task.Run(async () =>
        {
            await node.Api().Tenants.AlterAsync("orders", s => s with { Partitions = 4 });
            await Wait.UntilAsync(async () => (await node.Api().Tenants.DescribeAsync("orders")).Groups.Count >= 4);
            await stop.CancelAsync();
            await Task.WhenAll(writers);
            await tenant.PutAsync("key-end", "0");
        });
        for (var isOver = false; !isOver;)
        {
            Assert.True(await watch.MoveNextAsync());
            foreach (var change in watch.Current.Changes)
            {
                if (isOver |= change.Name == "key-end")
                    continue;
                var (key, value) = (
                    int.Parse(change.Name.AsSpan(3), CultureInfo.InvariantCulture),
                    long.Parse(change.Entry!.Value.Text, CultureInfo.InvariantCulture));
                Assert.Equal(last[key] + 1, value);
                last[key] = value;
            }
        }

        await divided;
        // Other partitions may have changes left to report.
        while (!last.SequenceEqual(written))
        {
            Assert.True(await watch.MoveNextAsync());
            foreach (var change in watch.Current.Changes)
                last[int.Parse(change.Name.AsSpan(3), CultureInfo.InvariantCulture)]++;
        }
    }

    [ApiFact]
    public async Task A_watch_that_is_too_slow_can_resume_where_the_history_begins()
    {
        await using var cluster = new TestCluster(1, o => o.ChangeHistoryBytes = 1 << 20);
        var node = await cluster.StartAsync(0);
        var tenant = node.Api().Tenant;
        // The catalogue's first change takes a part of the history's memory, and would move the beginning once more.
        await Wait.UntilAsync(() => node.Runtime.Groups.ReplicationFactor != 0);
        var position = await PositionAsync(tenant);
        await using var slow = tenant.WatchAsync("k").GetAsyncEnumerator();
        Assert.True(await slow.MoveNextAsync());
        for (var i = 0; i < 100; i++)
            await tenant.PutAsync($"k{i}", new string('x', 50_000));
        var compacted = await Assert.ThrowsAsync<HistoryCompactedException>(async () =>
        {
            while (await slow.MoveNextAsync())
            {
            }
        });
        await Assert.ThrowsAsync<HistoryCompactedException>(async () => await PositionAsync(tenant, position, batches: 2));
        await using var next = tenant.WatchAsync("k", new WatchOptions { From = compacted.FirstAvailable }).GetAsyncEnumerator();
        Assert.True(await next.MoveNextAsync());
        Assert.True(await next.MoveNextAsync());
        var first = int.Parse(next.Current.Changes[0].Name.AsSpan(1), CultureInfo.InvariantCulture);
        for (var i = first + 1; i < 100; i++)
        {
            Assert.True(await next.MoveNextAsync());
            Assert.Equal($"k{i}", Assert.Single(next.Current.Changes).Name);
        }
    }

    [ApiFact]
    public async Task An_invalid_position_or_one_of_another_tenant_is_refused()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        var other = await node.Api().Tenants.CreateAsync("other", new TenantSettings { Partitions = 2 });
        foreach (var text in new[] { "", "x", "AQ", "!!", new string('A', 100_000) })
            Assert.Contains(
                "no position of this tenant",
                Assert.Throws<ArgumentException>(() => node.Api().Tenant.WatchAsync("", new WatchOptions { From = text })).Message,
                StringComparison.Ordinal);
        var position = await PositionAsync(other);
        await Assert.ThrowsAsync<ArgumentException>(() => PositionAsync(node.Api().Tenant, position));
        Assert.Equal(position, await PositionAsync(other, position));
    }

    [Fact]
    public async Task A_watch_waits_for_routes_that_are_published_after_its_first_answer()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        var routes = new LateRoutes();
        var position = PositionAsync(new Tenant(node.Executor, routes, CommandLimits.Default, TimeSpan.FromSeconds(30)));
        var publish = await routes.Asked.WaitAsync(TimeSpan.FromSeconds(30), Ambient.Time);
        Assert.False(position.IsCompleted);
        publish();
        var from = await position;
        Assert.Equal(from, await PositionAsync(node.DefaultTenant, from));
    }

    private static async Task<string> PositionAsync(Tenant tenant, string? from = null, int batches = 1)
    {
        await foreach (var batch in tenant.WatchAsync("", new WatchOptions { From = from }))
        {
            if (--batches == 0)
                return batch.Position;
        }

        throw new InvalidOperationException("a watch has ended");
    }

    private static async Task<List<string>> ReadChangesAsync(IAsyncEnumerator<ChangeBatch> watch, int count)
    {
        var changes = new List<string>();
        while (changes.Count < count)
        {
            Assert.True(await watch.MoveNextAsync());
            if (watch.Current.Changes.Count > 0)
                changes.Add(string.Join(", ", watch.Current.Changes.Select(c => $"{c.Type} {c.Name}={c.Entry?.Text}")));
        }

        return changes;
    }

    /// <summary>Routes of the default tenant whose layout is unknown until the test ends their look-up.</summary>
    private sealed class LateRoutes : IKeyRouter
    {
        private readonly TaskCompletionSource<Action> _asked = new(TaskCreationOptions.RunContinuationsAsynchronously);

        /// <summary>Returns the action that publishes the layout.</summary>
        public Task<Action> Asked => _asked.Task;

        public int Partitions => 1;

        public KeyLayout? Layout { get; private set; }

        public ulong HashOf(ReadOnlySpan<byte> key) => 0;

        public PartitionRoute RouteOf(ulong hash) => PartitionRoute.Default;

        public PartitionRoute RouteOfPartition(int index) => PartitionRoute.Default;

        public bool TryReroute(Operation operation) => false;

        public void Refresh(long deadline, Action<Refusal?> refreshed) => _asked.SetResult(() =>
        {
            Layout = new FixedRoute(PartitionRoute.Default).Layout;
            refreshed(null);
        });
    }
}
