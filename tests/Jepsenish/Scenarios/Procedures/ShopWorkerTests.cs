using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Scenarios.Procedures;

/// <summary>Three instances of <c>samples/Shop</c> with data, and waves of workers without, while customers order at all of them.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Drills)]
[SupportedOSPlatform("linux")]
public sealed class ShopWorkerTests(ITestOutputHelper output)
{
    private const int Waves = 5, WorkersPerWave = 4, OrdersAtOnce = 8;

    [SkippableFact]
    public async Task The_ledger_is_exact_and_the_members_stay_while_twenty_workers_and_an_instance_are_killed()
    {
        // With this time for a payment, the instances have few idle cashiers, and leave orders to the workers.
        using var cluster = new ShopCluster("default") { Settings = ["--Shop:PaymentTime=00:00:00.5"] };
        var customers = new Customers(cluster);
        var checks = new ShopChecks(cluster, customers);
        try
        {
            await checks.OpenShopAsync();
            await customers.OrderDuringAsync(() => RunWavesAsync(cluster, customers));
            output.WriteLine($"orders: {customers.Book}");
            await checks.LedgerIsExactAsync();
            await checks.SalesEqualLedgerAsync();
            var ledger = await ReadLedgerAsync(cluster);
            output.WriteLine($"bookings: {ledger.Length}, {ledger.Count(b => b.Instance[0] == 'w')} by workers, "
                + $"{ledger.Count(b => b.Attempt > 1)} begun more than once");
        }
        catch
        {
            output.WriteLine(cluster.KeepLogs());
            throw;
        }
    }

    private async Task RunWavesAsync(ShopCluster cluster, Customers customers)
    {
        var members = await cluster.AwaitAsync("three members vote in all groups", () => ReadMembersAsync(cluster),
            all => all.Length == 3 && all.All(member => member.Votes == all[0].Votes));
        for (var wave = 1; wave <= Waves; wave++)
        {
            var workers = await cluster.AddWorkersAsync(WorkersPerWave);
            await AwaitWorkOfEachAsync(cluster, customers, workers);
            if (wave == Waves)
            {
                await cluster.UntilAsync("an interrupted order is booked", async () => (await ReadLedgerAsync(cluster)).Any(b => b.Attempt > 1));
                await KillLeaderAsync(cluster, customers, workers);
            }

            Assert.Equal(members, await ReadMembersAsync(cluster));
            await KillDuringOrdersAsync(customers, workers, workers);
        }

        await customers.AwaitOrdersAsync();
        Assert.Equal(members, await ReadMembersAsync(cluster));
    }

    /// <summary>Kills the instance to which the workers send their requests. It comes back after each of them has worked without it.</summary>
    private async Task KillLeaderAsync(ShopCluster cluster, Customers customers, ShopInstance[] workers)
    {
        var name = await cluster.AwaitAsync("the shop's group has a leader", async () =>
        {
            var status = await cluster.DescribeAsync<Status>("cluster");
            return status.Groups.Single(group => group.Id == status.DefaultGroup).Leader;
        }, found => found is not null);
        var leader = cluster.All.Single(instance => instance.Name == name);
        var begin = RealTime.Now;
        var accepted = await KillDuringOrdersAsync(customers, workers, [leader]);
        output.WriteLine($"the workers accepted {accepted} orders around the kill of {name}, within {(RealTime.Now - begin) / 1_000_000} ms");
        await AwaitWorkOfEachAsync(cluster, customers, workers);
        await cluster.StartAsync(leader);
    }

    /// <summary>Kills processes while orders at the workers are under way. Returns the number of accepted orders.</summary>
    private static async Task<int> KillDuringOrdersAsync(Customers customers, ShopInstance[] workers, ShopInstance[] victims)
    {
        var orders = SendOrders(customers, workers);
        await Task.WhenAny(orders);
        await Task.WhenAll(victims.Select(victim => victim.KillAsync()));
        return (await Task.WhenAll(orders)).Count(isAccepted => isAccepted);
    }

    /// <summary>Waits until each worker has accepted an order and has booked one.</summary>
    private static async Task AwaitWorkOfEachAsync(ShopCluster cluster, Customers customers, ShopInstance[] workers)
    {
        var before = (await ReadLedgerAsync(cluster)).Length;
        await Task.WhenAll(workers.Select(worker => cluster.UntilAsync($"{worker.Name} accepts an order", () => customers.OrderAsync(worker))));
        await cluster.AwaitAsync("no worker is without a new booking", async () =>
        {
            await Task.WhenAll([RealTime.Pass(TimeSpan.FromMilliseconds(300)), .. SendOrders(customers, workers)]);
            var cashiers = (await ReadLedgerAsync(cluster)).Skip(before).Select(booking => booking.Instance);
            return string.Join(", ", workers.Select(worker => worker.Name).Except(cashiers));
        }, idle => idle.Length == 0);
    }

    private static Task<bool>[] SendOrders(Customers customers, ShopInstance[] workers) =>
        [.. Enumerable.Range(0, OrdersAtOnce).SelectMany(_ => workers.Select(worker => customers.OrderAsync(worker)))];

    private static async Task<Booking[]> ReadLedgerAsync(ShopCluster cluster) => (await cluster.AwaitAsync(
        "the ledger is read", () => cluster.All.First(i => i.Process.IsAlive).ReadAsync<Booking[]>("ledger"), ledger => ledger is not null))!;

    private static Task<Member[]> ReadMembersAsync(ShopCluster cluster) => cluster.DescribeAsync<Member[]>("nodes");

    private sealed record Booking(string Instance, int Attempt);

    private sealed record Member(string Name, string Address, bool Draining, int Votes);

    private sealed record Status(uint DefaultGroup, Group[] Groups);

    private sealed record Group(uint Id, string? Leader);
}
