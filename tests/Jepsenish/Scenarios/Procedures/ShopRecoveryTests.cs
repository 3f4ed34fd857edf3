using System.Net;
using System.Runtime.Versioning;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Scenarios.Procedures;

/// <summary>The workers of <c>samples/Shop</c> keep running while all its instances are lost, and are restored at the same addresses.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Drills)]
[SupportedOSPlatform("linux")]
public sealed class ShopRecoveryTests(ITestOutputHelper output)
{
    /// <summary>A restore numbers the tenants by their names, so this one gets the partition that the workers know as the shop's.</summary>
    private const string Neighbour = "neighbour";

    private const int MaxQuietLines = 10, MaxRestores = 6;

    private static readonly TimeSpan QuietTime = TimeSpan.FromSeconds(5);

    [SkippableFact]
    public async Task No_order_of_a_running_worker_is_missing_or_reaches_another_tenant()
    {
        using var cluster = new ShopCluster("shop");
        var customers = new Customers(cluster);
        var checks = new ShopChecks(cluster, customers);
        try
        {
            await checks.OpenShopAsync();
            await cluster.OperateAsync(HttpMethod.Put, $"tenants/{Neighbour}");
            var formerId = await ReadIdAsync(cluster, cluster.Tenant);
            Assert.InRange(formerId, 1u, 100u);
            // The instances that race to create the shop can skip numbers. These tenants take them in the restore.
            for (var id = 1; id < formerId; id++)
                await cluster.OperateAsync(HttpMethod.Put, $"tenants/filler-{id}");
            var workers = await cluster.AddWorkersAsync(2);
            foreach (var worker in workers)
                await cluster.UntilAsync($"{worker.Name} accepts an order", () => customers.OrderAsync(worker));

            // No order comes between the backup and the loss, so the ledger must have every accepted one.
            var backup = Path.Combine(Path.GetDirectoryName(cluster.Archive)!, "last.raftkv");
            await File.WriteAllBytesAsync(backup, await cluster.OperateAsync(HttpMethod.Post, "backup"));
            cluster.Settings = [$"--RaftKv:RestoreFrom={backup}"];
            // An instance that loses the race for the restore can have used up the first numbers.
            for (var i = 0; i < MaxRestores && await ReadIdAsync(cluster, Neighbour) != formerId; i++)
                await LoseAndRestoreAsync(cluster, customers, workers);
            Assert.Equal(formerId, await ReadIdAsync(cluster, Neighbour));

            await Task.WhenAll(workers.Select(worker => RefusesQuietlyAsync(cluster, customers, worker)));
            await cluster.RestartAsync(workers[0]);
            await cluster.UntilAsync("the restarted worker accepts an order", () => customers.OrderAsync(workers[0]));
            Assert.False(await customers.OrderAsync(workers[1]));

            output.WriteLine($"orders: {customers.Book}");
            await checks.LedgerIsExactAsync();
            await checks.SalesEqualLedgerAsync();
            Assert.Equal(0, (await cluster.DescribeAsync<TenantDescription>($"tenants/{Neighbour}")).Keys);
        }
        catch
        {
            output.WriteLine(cluster.KeepLogs());
            throw;
        }
    }

    private static async Task LoseAndRestoreAsync(ShopCluster cluster, Customers customers, ShopInstance[] workers)
    {
        await Task.WhenAll(cluster.All.Select(instance => instance.KillAsync()));
        Array.ForEach(cluster.All, instance => Directory.Delete(instance.DataDirectory, recursive: true));
        var restore = Task.WhenAll(cluster.All.Select(cluster.StartAsync));
        await Task.WhenAll([restore, .. workers.Select(worker => OrderUntilAsync(customers, worker, restore))]);
    }

    private static async Task OrderUntilAsync(Customers customers, ShopInstance worker, Task end)
    {
        for (; !end.IsCompleted; await RealTime.Pass(TimeSpan.FromMilliseconds(100)))
            await customers.OrderAsync(worker);
    }

    private static async Task<uint> ReadIdAsync(ShopCluster cluster, string name) =>
        (await cluster.DescribeAsync<Origins>("tenant-origins")).Tenants.Single(tenant => tenant.Name == name).Id;

    private async Task RefusesQuietlyAsync(ShopCluster cluster, Customers customers, ShopInstance worker)
    {
        // The endpoint answers only with the status. ASP.NET Core logs the description.
        await cluster.UntilAsync($"the health check of {worker.Name} asks for a restart", async () =>
            await worker.SendAsync(HttpMethod.Get, "health") == HttpStatusCode.ServiceUnavailable
            && worker.Process.Errors.Any(line => line.Contains("Unhealthy", StringComparison.Ordinal)
                && line.Contains("created again", StringComparison.Ordinal) && line.Contains("restart", StringComparison.OrdinalIgnoreCase)));
        Assert.False(await customers.OrderAsync(worker));
        var before = worker.Process.Errors.Count;
        await RealTime.Pass(QuietTime);
        var lines = worker.Process.Errors.Skip(before).ToList();
        output.WriteLine($"{worker.Name} has logged {before} lines, and then {lines.Count} in {QuietTime.TotalSeconds} s");
        Assert.True(lines.Count <= MaxQuietLines, $"{worker.Name} floods its log: {worker.LastLines}");
    }

    private sealed record Origins(Origin[] Tenants);

    private sealed record Origin(string Name, uint Id);
}
