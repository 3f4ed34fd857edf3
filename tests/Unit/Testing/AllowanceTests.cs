using System.Text;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Testing;

/// <summary>The library's writes of a tenant's access token, beyond the quota.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class AllowanceTests
{
    private const string Name = "a";

    /// <summary>Writes a key of 100 bytes as the library writes its own.</summary>
    internal static async Task PutAsync(Tenant tenant, string key)
    {
        using var batch = tenant.CreateBatch();
        await tenant.BatchAsync(batch.Put(Encoding.UTF8.GetBytes(key), new byte[100 - key.Length], default, CommandKind.PutBeyondQuota));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task They_fill_twice_the_quota(bool limitsBytes)
    {
        await using var cluster = await TestCluster.StartAsync();
        var tenant = await CreateAsync(cluster, limitsBytes ? new() { MaxBytes = 1_000 } : new() { MaxKeys = 10 });
        Assert.Equal(20, await FillAsync(tenant));
        await Assert.ThrowsAsync<QuotaExceededException>(async () => await LockAsync());
        await tenant.DeleteAsync("0");
        await Assert.ThrowsAsync<QuotaExceededException>(async () => await tenant.TryLockAsync("ordinary"));
        await tenant.DeleteAsync("1");
        await using var held = await LockAsync();
        Assert.NotNull(held);

        async Task<HeldLock?> LockAsync() => await tenant.Client.TryLockAsync("own", new() { IsBeyondQuota = true }, default);
    }

    [Fact]
    public async Task The_allowance_begins_at_level_7()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => (o.ManualUpgrade, o.FoundingLevel) = (true, 6));
        var tenant = await CreateAsync(cluster, new() { MaxKeys = 5 });
        Assert.Equal(5, await FillAsync(tenant));
        await cluster.Nodes[0].Node.Members.UpgradeAsync();
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(2), default);
        Assert.Equal(10, await FillAsync(tenant));
    }

    [Fact]
    public async Task A_batch_cannot_exchange_them_for_more_data_beyond_the_allowance()
    {
        await using var cluster = await TestCluster.StartAsync();
        var tenant = await CreateAsync(cluster, new() { MaxKeys = 2 });
        await FillAsync(tenant);
        using var batch = tenant.CreateBatch();
        batch.Delete("0").Put("own"u8.ToArray(), default, default, CommandKind.PutBeyondQuota).Put("0", "back");
        await Assert.ThrowsAsync<QuotaExceededException>(async () => await tenant.BatchAsync(batch));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public async Task Random_transactions_take_no_partition_beyond_its_allowance(int groups)
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.Groups = groups);
        var (tenant, random) = (await CreateAsync(cluster, new() { Partitions = 3, MaxKeys = 6 }), new Random(1));
        var (own, most) = (new List<string>(), 0);
        for (var step = 0; step < 400; step++)
        {
            using var batch = tenant.CreateBatch();
            for (var i = random.Next(1, 4); i > 0; i--)
            {
                var key = $"{step}/{i}";
                batch.Put(Encoding.UTF8.GetBytes(key), default, default, random.Next(2) == 0 ? CommandKind.Put : CommandKind.PutBeyondQuota);
                if (random.Next(3) == 0)
                    batch.Delete(random.Next(2) == 0 || own.Count == 0 ? key : own[random.Next(own.Count)]);
            }

            Assert.True(await Record.ExceptionAsync(async () => await tenant.BatchAsync(batch)) is null or QuotaExceededException);
            own = await tenant.ScanAsync(KeyRange.All).Select(found => found.Name).ToListAsync();
            most = own.CountBy(key => tenant.Client.RouteOf(Encoding.UTF8.GetBytes(key))).Select(part => part.Value).Append(most).Max();
        }

        Assert.Equal(4, most);
    }

    private static async Task<Tenant> CreateAsync(TestCluster cluster, TenantSettings settings)
    {
        await cluster.Nodes[0].Node.Tenants.CreateAsync(Name, settings);
        var token = await cluster.Nodes[0].Node.Tenants.CreateTokenAsync(Name);
        return cluster.CreateClient(o => (o.Tenant, o.Token) = (Name, token)).Tenant;
    }

    /// <summary>Returns the number of keys at which the tenant refuses the next one.</summary>
    private static async Task<long> FillAsync(Tenant tenant)
    {
        await Assert.ThrowsAsync<QuotaExceededException>(async () =>
        {
            for (var i = 0; i < 100; i++)
                await PutAsync(tenant, $"{i}");
        });
        return await tenant.CountAsync(KeyRange.All);
    }
}
