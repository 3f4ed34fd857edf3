using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.RawClient;

namespace RaftKv.Tests.Unit.Remote;

/// <summary>Scans and workers under a quota of operations, in a node and in clients with both kinds of tokens.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class QuotaPacingTests : IAsyncLifetime
{
    private TestCluster _cluster = null!;

    public static TheoryData<string> Ways => ["node", "administrator", "tenant"];

    private RaftKvNode Node => _cluster.Nodes[0].Node;

    public async Task InitializeAsync() =>
        _cluster = await TestCluster.StartAsync(1, o => (o.RequestTimeout, o.Groups) = (Wait.Patience, 3));

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Theory]
    [MemberData(nameof(Ways))]
    public async Task Enumerations_that_have_begun_wait_for_the_quota(string way)
    {
        const int Count = 1_200;
        var tenant = await CreateAsync(way);
        await Task.WhenAll(Enumerable.Range(0, Count).Select(async i =>
        {
            await tenant.PutAsync($"k{i}", "");
            await tenant.Hash("h").PutAsync($"{i}", "");
            await tenant.Set("s").AddAsync($"{i}");
            await tenant.SortedSet("z").PutAsync($"{i}", i);
            await tenant.List("m").AddLastAsync("");
            await tenant.Stream("t").AppendAsync("");
            await tenant.Queue("q").EnqueueAsync("");
        }));
        Func<Task<int>>[] scans =
        [
            await BeginAsync(tenant.ScanAsync("k")),
            await BeginAsync(tenant.ScanAsync(KeyRange.Prefix("k"), new() { Reverse = true })),
            await BeginAsync(tenant.ScanPartitionAsync("k"u8.ToArray(), "k"u8.ToArray(), "l"u8.ToArray())),
            await BeginAsync(tenant.Hash("h").ScanAsync()),
            await BeginAsync(tenant.Set("s").ScanAsync()),
            await BeginAsync(tenant.SortedSet("z").ScanAsync()),
            await BeginAsync(tenant.List("m").ScanAsync()),
            await BeginAsync(tenant.Stream("t").ScanAsync()),
            await BeginAsync(tenant.Queue("q").PeekAsync()),
        ];
        var impatient = await BeginAsync(tenant.ScanAsync("k", new ScanOptions { PageSize = 10, Timeout = TimeSpan.FromSeconds(5) }));
        (await LimitAsync(1)).CountOperations(3_600);
        var rests = Array.ConvertAll(scans, scan => scan());
        await Assert.ThrowsAsync<QuotaExceededException>(impatient);
        await Assert.ThrowsAsync<QuotaExceededException>(() => BeginAsync(tenant.ScanAsync("k")));
        Assert.DoesNotContain(rests, rest => rest.IsCompleted);
        await LimitAsync(1_000);
        Assert.All(await Task.WhenAll(rests), count => Assert.Equal(Count, count));
    }

    [Theory]
    [MemberData(nameof(Ways))]
    public async Task A_deletion_slows_down_at_the_quota(string way)
    {
        var tenant = await CreateAsync(way);
        await Hosting.RangeTests.FillAsync(tenant, "k", 800);
        await LimitAsync(400);
        Assert.Equal(800, await tenant.DeleteRangeAsync(KeyRange.All));
    }

    [Theory]
    [MemberData(nameof(Ways))]
    public async Task Of_the_workers_that_race_for_a_message_only_the_winner_counts(string way)
    {
        var queue = (await CreateAsync(way)).Queue("q");
        await queue.EnqueueAsync("later", new() { Delay = TimeSpan.FromHours(1) });
        var limiter = await LimitAsync(1);
        for (var worker = 0; worker < 20; worker++)
        {
            await queue.Stored.PeekAsync(isOfWorker: true, default);
            Assert.Empty((await queue.Stored.TakeAsync(1)).Deliveries);
            Assert.True(limiter.IsFull);
        }

        var free = Node.Tenants.OpenWithoutQuota("a", TimeSpan.Zero).Queue("q");
        await Assert.ThrowsAsync<QuotaExceededException>(async () =>
        {
            for (var i = 0; i < 100; i++)
            {
                await free.EnqueueAsync("now");
                Assert.Single((await queue.Stored.TakeAsync(1)).Deliveries);
            }
        });
    }

    [Theory]
    [InlineData("node", 1)]
    [InlineData("node", 4)]
    [InlineData("administrator", 1)]
    [InlineData("administrator", 4)]
    [InlineData("tenant", 1)]
    [InlineData("tenant", 4)]
    public async Task A_transaction_is_admitted_once_and_slows_down(string way, int partitions)
    {
        var tenant = await CreateAsync(way, partitions);
        var (limiter, options) = (await LimitAsync(100), new RequestOptions { Timeout = TimeSpan.FromSeconds(20) });
        foreach (var writes in new[] { false, true })
        {
            await Wait.UntilAsync(() => limiter.IsFull);
            var began = Ambient.Time.GetTimestamp();
            await tenant.TransactAsync(async tx =>
            {
                await tx.GetManyAsync(Enumerable.Range(0, 150).Select(i => $"m{i}"));
                for (var i = 0; i < 200; i++)
                    await tx.GetAsync($"k{i}");
                if (writes)
                    Assert.True(await tenant.Queue("q").In(tx).EnqueueAsync("v", new() { Id = "id" }));
            }, options);
            Assert.InRange(Ambient.Time.GetElapsedTime(began).TotalSeconds, 1, 15);
        }

        limiter.CountOperations(200);
        await Assert.ThrowsAsync<QuotaExceededException>(() => tenant.UpdateAsync("k", _ => "v"));
        await LimitAsync(1_000);
        Assert.Equal(1, await tenant.Queue("q").CountAsync());
    }

    [Theory]
    [MemberData(nameof(Ways))]
    public async Task A_transaction_goes_on_as_debt_unless_the_node_cannot_trust_it(string way)
    {
        var (tenant, limiter) = (await CreateAsync(way), await LimitAsync(100));
        var failure = await Record.ExceptionAsync(() => tenant.TransactAsync(async tx =>
        {
            await tx.GetAsync("a");
            limiter.CountOperations(1_000);
            tx.Put("b", $"{await tx.GetAsync("b")}");
        }, new() { Timeout = TimeSpan.FromSeconds(2) }));
        Assert.Equal(way == "tenant" ? typeof(QuotaExceededException) : null, failure?.GetType());
    }

    [Theory]
    [InlineData("node", 4)]
    [InlineData("administrator", 1)]
    [InlineData("administrator", 4)]
    public async Task The_debt_of_a_transaction_is_counted_and_has_a_limit(string way, int partitions)
    {
        var (tenant, limiter) = (await CreateAsync(way, partitions), await LimitAsync(100));
        await RunAsync(debt: 1_000);
        // The added debt, the reads and the writes take 10 s, 5 s and 5 s.
        Assert.InRange(limiter.Debt / 1e9, 16, 25);
        await Wait.UntilAsync(() => limiter.IsFull);
        await Assert.ThrowsAsync<QuotaExceededException>(() => RunAsync(debt: 4_000));

        Task RunAsync(int debt) => tenant.TransactAsync(async tx =>
        {
            await tx.GetAsync("a");
            limiter.CountOperations(debt);
            await tx.GetAsync("b");
            await tx.GetManyAsync(Enumerable.Range(0, 500).Select(i => $"r{i}"));
            for (var i = 0; i < 500; i++)
                tx.Put($"w{i}", "");
        }, new() { Timeout = TimeSpan.FromSeconds(2) });
    }

    [Fact]
    public async Task A_read_of_several_groups_does_not_use_up_the_quota_for_which_it_waits()
    {
        var (tenant, limiter) = (await CreateAsync("tenant", partitions: 4), await LimitAsync(100));
        var began = Ambient.Time.GetTimestamp();
        await tenant.TransactAsync(async tx =>
        {
            await tx.GetAsync("a");
            limiter.CountOperations(200);
            await tx.GetManyAsync(Enumerable.Range(0, 200).Select(i => $"r{i}"));
            tx.Put("a", "");
        }, new() { Timeout = TimeSpan.FromSeconds(60) });
        Assert.InRange(Ambient.Time.GetElapsedTime(began).TotalSeconds, 1, 15);
    }

    [Theory]
    [MemberData(nameof(Ways))]
    public async Task A_later_page_ends_although_other_callers_keep_the_quota_empty(string way)
    {
        var tenant = await CreateAsync(way);
        await Hosting.RangeTests.FillAsync(tenant, "k", 15);
        var (scan, limiter) = (await BeginAsync(tenant.ScanAsync("k", new ScanOptions { PageSize = 10 })), await LimitAsync(100));
        limiter.CountOperations(300);
        await using var others = Ambient.Time.CreateTimer(_ => limiter.CountOperations(100), null, TimeSpan.Zero, TimeSpan.FromSeconds(1));
        var failure = await Record.ExceptionAsync(() => scan().WaitAsync(3 * tenant.Client.Timeout, Ambient.Time));
        Assert.Equal(way == "tenant" ? typeof(QuotaExceededException) : null, failure?.GetType());
    }

    [Fact]
    public async Task A_deletion_outlasts_the_request_timeout_at_a_small_quota()
    {
        await Hosting.RangeTests.FillAsync(await CreateAsync("node"), "k", 600);
        var token = await Node.Tenants.CreateTokenAsync("a");
        var tenant = _cluster.CreateClient(o => (o.Tenant, o.Token, o.RequestTimeout) = ("a", token, TimeSpan.FromSeconds(2))).Tenant;
        await LimitAsync(10);
        Assert.Equal(600, await tenant.DeleteRangeAsync(KeyRange.All));
    }

    [Fact]
    public async Task A_refused_read_of_several_groups_costs_nothing()
    {
        var (tenant, limiter) = (await CreateAsync("tenant", partitions: 4), await LimitAsync(100));
        await tenant.GetAsync("a");
        limiter.CountOperations(300);
        var began = Ambient.Time.GetTimestamp();
        await Assert.ThrowsAsync<QuotaExceededException>(() =>
            tenant.TransactAsync(async tx => await tx.GetManyAsync(Enumerable.Range(0, 400).Select(i => $"r{i}"))));
        await Wait.UntilAsync(() => limiter.IsFull);
        Assert.InRange(Ambient.Time.GetElapsedTime(began).TotalSeconds, 2, 3.5);
    }

    [Fact]
    public async Task Beyond_their_pace_peeks_wait_and_empty_takes_count()
    {
        var queue = (await CreateAsync("tenant")).Queue("q").Stored;
        await LimitAsync(1);
        var owner = Node.Running.Clients.OwnerOf((await ListRoutesAsync(Node, "a"))[0].Partition);
        owner.Peeks.Take(int.MaxValue, Node.Runtime.Now);
        owner.FollowUps.Take(int.MaxValue, Node.Runtime.Now);
        var peek = queue.PeekAsync(isOfWorker: true, default).AsTask();
        await Wait.UntilAsync(async () => await Record.ExceptionAsync(() => queue.TakeAsync(1)) is QuotaExceededException);
        Assert.False(peek.IsCompleted);
    }

    /// <summary>Reads the first item. The result reads the others, and returns the number of all.</summary>
    private static async Task<Func<Task<int>>> BeginAsync<T>(IAsyncEnumerable<T> scan)
    {
        var items = scan.GetAsyncEnumerator();
        Assert.True(await items.MoveNextAsync());
        return async () =>
        {
            await using var disposal = items;
            var count = 1;
            while (await items.MoveNextAsync())
                count++;
            return count;
        };
    }

    private async Task<Tenant> CreateAsync(string way, int partitions = 1)
    {
        var own = await Node.Tenants.CreateAsync("a", new() { Partitions = partitions });
        var token = way == "tenant" ? await Node.Tenants.CreateTokenAsync("a") : null;
        return way == "node" ? own : _cluster.CreateClient(o => (o.Tenant, o.Token) = ("a", token)).Tenant;
    }

    private async Task<TenantLimiter> LimitAsync(int operations)
    {
        var limiter = Node.Running.Clients.Limiters.Acquire("a");
        await Node.Tenants.AlterAsync("a", s => s with { MaxOperationsPerSecond = operations });
        // The node fills the bucket after it has set the quota.
        await Wait.UntilAsync(() => limiter.OperationsPerSecond == operations && limiter.IsChecked);
        return limiter;
    }
}
