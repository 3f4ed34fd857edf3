using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Testing;

/// <summary>A node with many tenants reads only the changed records of the catalogue.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ManyTenantsTests
{
    [Fact]
    public async Task Routes_quotas_and_weights_follow_the_catalogue()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => (o.Groups, o.RequestTimeout) = (2, TimeSpan.FromMinutes(1)));
        var node = cluster.Nodes[0].Node;
        var tenants = await Task.WhenAll(Enumerable.Range(0, CatalogueCursor.FewTenants + 10).Select(i => node.Tenants.CreateAsync($"t{i}")));
        await Task.WhenAll(tenants.Select(async tenant => await tenant.GetAsync("key")));
        await node.Tenants.Parts.Administration.CreateAsync("unused", new() { MaxOperationsPerSecond = 1 }, default);
        // The first passes still read all records.
        for (var i = 0; i < 3; i++)
        {
            var (tenant, other) = (tenants[i], 3 - tenants[i].Client.RouteOf([]).Group);
            await node.Tenants.MoveAsync($"t{i}", 0, other);
            await Wait.UntilAsync(() => tenant.Client.RouteOf([]).Group == other);
            var weights = node.Runtime.Weights;
            await node.Tenants.AlterAsync($"t{i}", s => s with { MaxOperationsPerSecond = 1, Weight = 7 });
            await AwaitQuotaAsync(tenant);
            await Wait.UntilAsync(() => node.Runtime.Weights != weights);
        }

        await AwaitQuotaAsync(node.Tenants.Open("unused"));
        await node.Tenants.DropAsync("t9");
        await Wait.UntilAsync(() => tenants[9].Client.Keys.Layout is null);
        Assert.Equal(["t5"], node.Parts.Routers.TakeOutdated(["groups", "tenant/t5"]).Select(router => router.Name).Except(["unused"]));

        static Task AwaitQuotaAsync(Tenant tenant) =>
            Wait.UntilAsync(async () => await Record.ExceptionAsync(async () => await tenant.GetAsync("key")) is QuotaExceededException);
    }

    [Fact]
    public async Task The_cursor_names_the_changed_tenants_or_asks_for_all_records()
    {
        await using var cluster = await TestCluster.StartAsync();
        var (node, cursor) = (cluster.Nodes[0].Node, new CatalogueCursor());
        await node.Tenants.CreateAsync("a");
        Assert.Null(await ReadAsync());
        await node.Tenants.CreateAsync("b");
        Assert.Equal(["b"], CatalogueCursor.TenantsOf((await ReadAsync())!));
        for (var i = 0; i < 3; i++)
            await node.Parts.Catalogue.PutAsync("long"u8.ToArray(), new byte[500_000], default, default);
        Assert.Null(await ReadAsync());

        ValueTask<IReadOnlyList<string>?> ReadAsync() => PendingOperation<IReadOnlyList<string>?>.SendAsync(
            node.Executor, PartitionRoute.Catalogue, OperationKind.StaleRead, TimeSpan.FromMinutes(1), cursor.Encode, cursor.Advance, default);
    }
}
