using RaftKv.Hosting.Cluster;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;
using Xunit.Abstractions;
using Xunit.Sdk;

namespace RaftKv.Tests.Jepsenish.Scenarios.Procedures;

/// <summary>
/// <c>samples/Shop</c> grows from one instance to six, loses a machine, and shrinks to three, while customers order. The operator only starts and
/// stops instances, waits for their health checks, and names those that leave.
/// </summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Soak)]
public sealed class ShopGrowthTests(ITestOutputHelper output)
{
    [SkippableFact]
    public async Task The_ledger_is_exact_after_a_growth_from_one_instance_a_lost_machine_and_a_shrink()
    {
        using var cluster = new ShopCluster("shop");
        var customers = new Customers(cluster);
        var checks = new ShopChecks(cluster, customers);
        try
        {
            await checks.OpenShopAsync(instances: 1);
            await customers.OrderDuringAsync(() => GrowAndShrinkAsync(cluster, customers));
            await checks.LedgerIsExactAsync();
            await checks.EachInstanceBooksAsync();
            await checks.SalesEqualLedgerAsync();
            output.WriteLine($"orders: {customers.Book}");
        }
        catch (Exception e)
        {
            throw new XunitException($"{e.Message}\n{cluster.KeepLogs()}", e);
        }
    }

    private static async Task GrowAndShrinkAsync(ShopCluster cluster, Customers customers)
    {
        await customers.AwaitOrdersAsync();
        await cluster.AddAsync("n2");
        await cluster.AddAsync("n3");
        // The third instance is ready, so the cluster can do without the one that had the only copy.
        await AssertCanStopAsync(cluster.All[0]);
        await cluster.AddAsync("n4", "n5", "n6");
        await customers.AwaitOrdersAsync();

        var lost = cluster.All[4];
        await lost.KillAsync();
        Directory.Delete(lost.DataDirectory, recursive: true);
        await customers.AwaitOrdersAsync();
        await cluster.StartAsync(lost);
        await AssertCanStopAsync(cluster.All[1]);

        foreach (var leaving in cluster.All[1..4])
        {
            await cluster.OperateAsync(HttpMethod.Delete, $"nodes/{leaving.Name}");
            await cluster.StopAsync(leaving);
            cluster.Discard(leaving);
        }

        await AssertCanStopAsync(cluster.All[^1]);
        Assert.Equal(["n1", "n5", "n6"], (await cluster.DescribeAsync<MemberDescription[]>("nodes")).Select(m => m.Name).Order());

        async Task AssertCanStopAsync(ShopInstance instance)
        {
            await cluster.StopAsync(instance);
            await customers.AwaitOrdersAsync();
            await cluster.StartAsync(instance);
        }
    }
}
