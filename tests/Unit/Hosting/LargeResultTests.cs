using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

[Trait(Tier.Name, Tier.Gate)]
public sealed class LargeResultTests
{
    [Fact]
    public async Task Transactions_whose_results_fill_their_sessions_take_effect_once()
    {
        const int Keys = 8, Transactions = 12;
        await using var cluster = new TestCluster(1, static o => (o.Groups, o.RequestTimeout) = (2, TimeSpan.FromSeconds(60)));
        await cluster.StartAllAsync();
        var tenants = new List<Tenant>();
        for (var i = 0; i < Transactions; i++)
        {
            tenants.Add(await cluster[0].Tenants.CreateAsync($"t{i}", new TenantSettings { Partitions = 2 }));
            await tenants[i].PutAsync("large"u8.ToArray(), new byte[1 << 20]);
        }

        await Task.WhenAll(tenants.Select(static async tenant =>
        {
            using var batch = tenant.CreateBatch();
            for (var key = 0; key < Keys; key++)
                batch.Get("large").Increment($"n{key}");
            await tenant.TransactAsync(batch);
            for (var key = 0; key < Keys; key++)
                Assert.Equal(2, await tenant.IncrementAsync($"n{key}"));
        }));
    }
}
