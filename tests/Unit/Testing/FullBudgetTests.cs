using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Testing;

/// <summary>What an application sees of a node whose memory budget is used up.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class FullBudgetTests
{
    [Fact]
    public async Task The_status_names_the_refused_tenant()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var node = cluster.Nodes[0].Node;
        var large = await node.Tenants.CreateAsync("large");
        for (var i = 0; i < 10; i++)
            await large.PutAsync($"k{i}", "1");
        await (await node.Tenants.CreateAsync("small")).PutAsync("k", "1");
        node.Runtime.Memory.Track("keys", MemoryPart.Indexes, () => node.Runtime.Memory.ShortAt);
        await Wait.UntilAsync(() => node.Describe().Nodes[0].Problem?.EndsWith("tenants: large", StringComparison.Ordinal) is true);
    }

    [Fact]
    public async Task A_full_node_removes_and_backs_up_but_neither_adds_nor_restores()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var node = cluster.Nodes[0].Node;
        var orders = await node.Tenants.CreateAsync("orders", new TenantSettings { Partitions = 8 });
        var keys = Enumerable.Range(0, 20).Select(i => $"order:{i}").ToList();
        foreach (var key in keys.Append("kept"))
            await orders.PutAsync(key, "1");
        node.Runtime.Memory.Track("keys", MemoryPart.Indexes, () => node.Runtime.Memory.Limit);
        await Wait.UntilAsync(() => node.Runtime.Memory.Shortage is not null);

        var refusal = await Assert.ThrowsAsync<UnavailableException>(async () => await orders.PutAsync("new", "1"));
        Assert.Contains("node n1 has used up its memory budget", refusal.Message, StringComparison.Ordinal);
        Assert.Equal(0, node.Describe().Memory!.HeadroomBytes);
        await Assert.ThrowsAsync<UnavailableException>(() => ChangeAllAsync(static (transaction, key) => transaction.Put(key, "2")));
        await ChangeAllAsync(static (transaction, key) => transaction.Delete(key));

        using var stream = new MemoryStream();
        Assert.Equal(1, (await node.BackupAsync(stream)).Keys);
        stream.Position = 0;
        var options = new RestoreOptions { Tenants = ["orders"], As = "copy" };
        var failure = await Assert.ThrowsAsync<RestoreException>(() => node.RestoreAsync(stream, options));
        Assert.Contains("does not fit", failure.Message, StringComparison.Ordinal);

        async Task ChangeAllAsync(Action<TenantTransaction, string> change) => await orders.TransactAsync(async transaction =>
        {
            await transaction.GetAsync("kept");
            keys.ForEach(key => change(transaction, key));
        });
    }
}
