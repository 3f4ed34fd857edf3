using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Lengths of the pages of a scan.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ScanPageTests : IDisposable
{
    private const int Keys = 2_200;

    private readonly FakeExecutor _executor = new();

    public void Dispose() => _executor.Dispose();

    [Fact]
    public async Task Pages_grow_so_that_a_caller_of_few_keys_reads_few() =>
        Assert.Equal([10, 100, 1_000, 1_000, 90], await PagesAsync(OfApplication(), default));

    [Fact]
    public async Task A_page_size_holds_from_the_first_page_on() =>
        Assert.Equal([1_500, 700], await PagesAsync(OfApplication(), new ScanOptions { PageSize = 1_500 }));

    [Fact]
    public async Task The_node_reads_its_catalogue_in_long_pages() => Assert.Equal([1_000, 1_000, 200], await PagesAsync(Open(null), default));

    [Fact]
    public async Task Short_pages_cost_no_more_of_the_quota_than_a_full_page()
    {
        var limiter = new TenantLimiter("orders", new StandingClock());
        var tenant = Open(limiter);
        using var batch = tenant.CreateBatch();
        for (var i = 0; i < 200; i++)
            batch.Put($"key {i}", "v");
        await tenant.BatchAsync(batch);
        limiter.ApplyLimits(new TenantRecord { Id = 1, InitialPartitionCount = 1, Partitions = [], MaxOperationsPerSecond = 1 });
        Assert.Equal(200, await tenant.ScanAsync("").CountAsync());
        await Assert.ThrowsAsync<QuotaExceededException>(() => tenant.ScanAsync("").ToListAsync().AsTask());
    }

    private Tenant OfApplication() => Open(new TenantLimiters(MonotonicClock.Instance).Acquire("orders"));

    private Tenant Open(TenantLimiter? limiter) =>
        new(_executor, new FixedRoute(new PartitionRoute(1, 0)), CommandLimits.Default, TimeSpan.FromSeconds(5), limiter);

    /// <summary>Returns the number of keys that each request of a scan has read.</summary>
    private async Task<List<int>> PagesAsync(Tenant tenant, ScanOptions options)
    {
        using var batch = tenant.CreateBatch();
        for (var i = 0; i < Keys; i++)
            batch.Put($"key {i}", "v");
        await tenant.BatchAsync(batch);
        var requests = await tenant.ScanAsync("", options).Select(_ => _executor.Submitted).ToListAsync();
        return [.. requests.CountBy(request => request).Select(page => page.Value)];
    }
}
