using System.Globalization;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Batches whose keys are in several partitions and groups, on real nodes.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class TransactionTests
{
    private const int Accounts = 6, Transfers = 40;

    /// <summary>All nodes transfer money between accounts at the same time.</summary>
    [ApiFact]
    public async Task Transfers_between_partitions_keep_the_total()
    {
        await using var cluster = new TestCluster(3, o => o.Groups = 3);
        var nodes = await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StartAsync));
        await nodes[0].Api().Tenants.CreateAsync("bank", new TenantSettings { Partitions = 6 });
        await Task.WhenAll(Enumerable.Range(0, 6).Select(async worker =>
        {
            var tenant = nodes[worker % 3].Api().Tenants.Open("bank");
            for (var i = 0; i < Transfers; i++)
            {
                var (from, to) = ((worker + i) % Accounts, (worker + (3 * i) + 1) % Accounts);
                using var batch = tenant.CreateBatch().Increment($"account {from}", -1).Increment($"account {to}").Increment("transfers");
                Assert.True((await tenant.BatchAsync(batch)).Succeeded);
            }
        }));
        var bank = nodes[1].Api().Tenants.Open("bank");
        Assert.Equal($"{6 * Transfers}", (await bank.GetAsync("transfers"))?.Text);
        var total = 0L;
        for (var i = 0; i < Accounts; i++)
            total += long.Parse((await bank.GetAsync($"account {i}"))?.Text ?? "0", CultureInfo.InvariantCulture);
        Assert.Equal(0, total);
    }

    [ApiFact]
    public async Task A_failed_condition_in_one_partition_cancels_the_whole_batch()
    {
        await using var cluster = new TestCluster(1, o => o.Groups = 3);
        var node = await cluster.StartAsync(0);
        var tenant = await node.Api().Tenants.CreateAsync("orders", new TenantSettings { Partitions = 8 });
        var revision = (await tenant.PutAsync("state 3", "open")).Revision;
        using var batch = tenant.CreateBatch().Require("state 0", 0).Require("state 3", revision)
            .Put("state 3", "paid").Put("state 5", "x").Delete("state 7");
        var first = await tenant.BatchAsync(batch);
        Assert.True(first.Succeeded);
        Assert.Equal(("paid", "x"), ((await tenant.GetAsync("state 3"))?.Text, (await tenant.GetAsync("state 5"))?.Text));
        var second = await tenant.BatchAsync(batch);
        Assert.Equal((false, 1), (second.Succeeded, second.FailedCondition));
        Assert.Equal((await tenant.GetAsync("state 3"))!.Value.Revision, second.Revision);

        // A write that fails cancels the whole batch.
        await tenant.PutAsync("text", "x");
        using var wrong = tenant.CreateBatch().Put("state 0", "1").Put("state 1", "1").Increment("text");
        await Assert.ThrowsAsync<WrongValueException>(() => tenant.BatchAsync(wrong).AsTask());
        Assert.Null(await tenant.GetAsync("state 0"));
        Assert.Null(await tenant.GetAsync("state 1"));
    }

    /// <summary>A tenant that was just opened does not know its partitions yet.</summary>
    [ApiFact]
    public async Task The_first_request_to_a_tenant_can_be_a_batch_over_several_partitions()
    {
        await using var cluster = new TestCluster(1, o => o.Groups = 2);
        var node = await cluster.StartAsync(0);
        await node.Api().Tenants.CreateAsync("orders", new TenantSettings { Partitions = 4 });
        var tenant = node.Api().Tenants.Open("orders");
        using var batch = tenant.CreateBatch();
        for (var i = 0; i < 20; i++)
            batch.Put($"{i}", $"{i}");
        Assert.True((await tenant.BatchAsync(batch)).Succeeded);
        for (var i = 0; i < 20; i++)
            Assert.Equal($"{i}", (await tenant.GetAsync($"{i}"))?.Text);
    }
}
