using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Adds partitions to a tenant that is in use.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class DivisionTests
{
    private const int Keys = 300;

    [Fact]
    public async Task A_tenant_gets_more_partitions_during_reads_writes_and_scans()
    {
        await using var cluster = new TestCluster(1, o => o.Groups = 3);
        var node = await cluster.StartAsync(0);
        var tenant = await node.Tenants.CreateAsync("orders", new TenantSettings { MaxKeys = 10_000 });
        for (var i = 0; i < Keys; i++)
            await tenant.PutAsync($"key-{i:D3}", "0");
        using var stop = new CancellationTokenSource();
        var written = new long[Keys];
        var writers = Enumerable.Range(0, 4).Select(w => Task.Run(async () =>
        {
            for (var i = w; !stop.IsCancellationRequested; i = (i + 4) % Keys)
                written[i] = await tenant.IncrementAsync($"key-{i:D3}");
        })).ToList();
        var scans = Task.Run(async () =>
        {
            while (!stop.IsCancellationRequested)
                await CheckScanAsync(tenant);
        });
        await node.Tenants.AlterAsync("orders", s => s with { Partitions = 5 });
        await Wait.UntilAsync(async () => (await node.Tenants.DescribeAsync("orders")).Groups.Count >= 5);
        await stop.CancelAsync();
        await Task.WhenAll([.. writers, scans]);

        await CheckScanAsync(tenant);
        for (var i = 0; i < Keys; i++)
            Assert.Equal(
                written[i], long.Parse((await tenant.GetAsync($"key-{i:D3}"))!.Value.Text, System.Globalization.CultureInfo.InvariantCulture));
        var description = await node.Tenants.DescribeAsync("orders");
        Assert.Equal((Keys, 5, 10_000), (description.Keys, description.Settings.Partitions, description.Settings.MaxKeys));
        Assert.Contains(
            "cannot be reduced to 4",
            (await Assert.ThrowsAsync<ArgumentException>(() => node.Tenants.AlterAsync("orders", s => s with { Partitions = 4 }))).Message,
            StringComparison.Ordinal);
        await node.Tenants.DropAsync("orders");
        Assert.Null(await (await node.Tenants.CreateAsync("orders")).GetAsync("key-000"));
    }

    private static async Task CheckScanAsync(Tenant tenant)
    {
        var names = new List<string>();
        await foreach (var entry in tenant.ScanAsync("key-", new ScanOptions { PageSize = 7 }))
            names.Add(entry.Name);
        Assert.Equal(Enumerable.Range(0, Keys).Select(i => $"key-{i:D3}"), names);
    }
}
