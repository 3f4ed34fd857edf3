using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Quotas and rate limits of tenants for embedded callers, with one group in memory.</summary>
public sealed class TenantQuotaTests : IDisposable
{
    private static readonly HashRing Ring = new([new(1)], virtualNodes: 16);

    private readonly MemoryExecutor _executor = new();
    private readonly TenantLimiters _limiters = new(new StandingClock());
    private readonly TenantDirectory _tenants;

    public TenantQuotaTests() =>
        _tenants = new TenantDirectory(_executor, () => Ring, new CommandLimits(), TimeSpan.FromMinutes(2), limiters: _limiters);

    public void Dispose() => _executor.Dispose();

    [Fact]
    public async Task Embedded_requests_count_against_the_rate_limit_and_a_batch_counts_each_operation()
    {
        var tenant = await _tenants.CreateAsync("small", new TenantSettings { MaxOperationsPerSecond = 5 });
        // The first request also looks up the routes, which counts too.
        await tenant.GetAsync("a");
        _limiters.All.Single().ApplyLimits(await _tenants.ReadLocalRecordAsync("small", default));
        using var batch = tenant.CreateBatch().Put("a", "1").Put("b", "1").Put("c", "1");
        Assert.True((await tenant.BatchAsync(batch)).Succeeded);
        await tenant.PutAsync("d", "1");
        await tenant.GetAsync("d");
        var refused = tenant.GetAsync("d");
        Assert.Equal(
            "Tenant small has used up its quota of 5 operations a second at this node; nothing was done.",
            (await Assert.ThrowsAsync<QuotaExceededException>(() => refused.AsTask())).Message);
        await Assert.ThrowsAsync<QuotaExceededException>(() => tenant.BatchAsync(batch).AsTask());
    }

    [Fact]
    public async Task A_batch_with_only_conditions_counts_as_one_operation()
    {
        var tenant = await _tenants.CreateAsync("small", new TenantSettings { MaxOperationsPerSecond = 2 });
        await tenant.GetAsync("a");
        _limiters.All.Single().ApplyLimits(await _tenants.ReadLocalRecordAsync("small", default));
        using var batch = tenant.CreateBatch().Require("a", 0);
        await tenant.BatchAsync(batch);
        await tenant.BatchAsync(batch);
        await Assert.ThrowsAsync<QuotaExceededException>(() => tenant.BatchAsync(batch).AsTask());
    }

    [Fact]
    public async Task Large_values_of_embedded_callers_count_as_several_operations()
    {
        var tenant = await _tenants.CreateAsync("small", new TenantSettings { MaxOperationsPerSecond = 10 });
        await tenant.GetAsync("a");
        _limiters.All.Single().ApplyLimits(await _tenants.ReadLocalRecordAsync("small", default));
        await tenant.PutAsync("a", new string('v', 50_000));
        _executor.HasLease = false;
        await tenant.GetAsync("a");
        await tenant.GetAsync("b");
        _executor.HasLease = true;
        await tenant.GetAsync("b");
        await Assert.ThrowsAsync<QuotaExceededException>(() => tenant.GetAsync("b").AsTask());
    }

    [Fact]
    public async Task Quotas_are_enforced_named_in_the_error_and_can_be_changed()
    {
        var tenant = await _tenants.CreateAsync("small", new TenantSettings { MaxBytes = 10, MaxValueBytes = 8 });
        await tenant.PutAsync("a", "12345678");
        var full = await Assert.ThrowsAsync<QuotaExceededException>(async () => await tenant.PutAsync("b", "12"));
        Assert.Contains("more than 10 bytes, its share of the quota", full.Message, StringComparison.Ordinal);
        var longer = await Assert.ThrowsAsync<QuotaExceededException>(async () => await tenant.PutAsync("a", "123456789"));
        Assert.Contains("quota of 8 bytes per value", longer.Message, StringComparison.Ordinal);
        await _tenants.AlterAsync("small", now => now with { MaxBytes = 20, MaxValueBytes = 0 });
        await tenant.PutAsync("b", "12");
        Assert.Equal(new TenantSettings { MaxBytes = 20 }, (await _tenants.DescribeAsync("small")).Settings);
        await Assert.ThrowsAsync<ArgumentException>(() => _tenants.AlterAsync("default", now => now with { Partitions = 2 }));
    }
}
