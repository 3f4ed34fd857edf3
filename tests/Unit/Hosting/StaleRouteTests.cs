using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Requests of a node whose routes of a tenant are outdated.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class StaleRouteTests
{
    [Fact]
    public async Task A_request_to_a_removed_group_is_rerouted()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        await node.Tenants.CreateAsync("orders");
        var record = (await node.Tenants.ReadLocalRecordAsync("orders", default))!;
        var keys = PrivateRouter(node, "orders", record.With(0, record.Partitions[0] with { Group = 77 }));
        var write = new AwaitedOperation(OperationKind.Write, node);
        write.Address(keys, keys.HashOf("k"u8));
        PutCommand.Encode(write.Command, "k"u8, "v"u8);
        await write.RunAsync();
        Assert.Equal("v", (await node.Tenants.Open("orders").GetAsync("k"))?.Text);
    }

    /// <summary>Neither half may execute the batch: it would write keys of the other half where no read finds them.</summary>
    [Fact]
    public async Task A_batch_whose_keys_were_separated_by_a_split_runs_as_a_transaction()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        await node.Tenants.CreateAsync("orders");
        var before = (await node.Tenants.ReadLocalRecordAsync("orders", default))!;
        var keys = PrivateRouter(node, "orders", before);
        await node.Tenants.AlterAsync("orders", s => s with { Partitions = 2 });
        await Wait.UntilAsync(async () => (await node.Tenants.DescribeAsync("orders")).Groups.Count >= 2);
        // These routes are older than the division.
        var apart = new AwaitedOperation(OperationKind.Write, node);
        string[] names = [.. Enumerable.Range(0, 16).Select(i => $"k{i}")];
        apart.Address(KeysOf(keys, names));
        using var batch = names.Aggregate(node.DefaultTenant.CreateBatch(), (all, name) => all.Put(name, "1"));
        batch.CopyTo(apart.Command);
        Assert.Equal((OperationStatus.Completed, true), (await apart.SubmitAsync(), apart.IsTransaction));
        foreach (var name in names)
            Assert.Equal("1", (await node.Tenants.Open("orders").GetAsync(name))?.Text);
    }

    /// <summary>
    /// The caller knows an earlier tenant of the same name, which had more partitions. The request must fail instead of being rerouted for
    /// ever.
    /// </summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_request_to_a_partition_that_no_longer_exists_fails(bool isTenantKnown)
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        await node.Tenants.CreateAsync("orders");
        var read = new AwaitedOperation(OperationKind.Read, node);
        var record = isTenantKnown ? await node.Tenants.ReadLocalRecordAsync("orders", default) : null;
        read.AddressPartition(PrivateRouter(node, "orders", record), 4);
        GetCommand.Encode(read.Command, "k"u8);
        Assert.Equal((OperationStatus.Unavailable, true), (await read.SubmitAsync(), read.IsPartitionDivided));
    }

    /// <summary>
    /// The catalogue names the group of a new tenant shortly before that group has the partition. A request in between must not wait until
    /// its deadline.
    /// </summary>
    [Fact]
    public async Task A_request_that_arrives_before_its_partition_exists_is_retried()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        await node.Tenants.CreateAsync("orders");
        var orders = (await node.Tenants.ReadLocalRecordAsync("orders", default))!;
        var partition = new TenantPartition(4_000_000, orders.Partitions[0].Group);
        var record = orders with { Id = partition.Number, Partitions = [partition] };
        await WriteAsync(node, PartitionRoute.Catalogue, into => PutCommand.Encode(into, TenantRecord.KeyOf("late"), record.Write()));

        var keys = PrivateRouter(node, "late");
        var write = new AwaitedOperation(OperationKind.Write, node);
        write.Address(keys, keys.HashOf("k"u8));
        PutCommand.Encode(write.Command, "k"u8, "v"u8);
        var written = write.RunAsync();
        // By then the group has refused the write: each of these requests takes one turn of the same shard.
        for (var i = 0; i < 10; i++)
            await WriteAsync(node, partition.Route with { Partition = orders.Partitions[0].Number }, into => PutCommand.Encode(into, "k"u8, "v"u8));
        Assert.False(written.IsCompleted);
        await WriteAsync(node, partition.Route, into => SetPartitionCommand.Encode(into, record.QuotaOf(partition), 0));
        await written;
    }

    /// <summary>Returns a router that does not follow the node's catalogue.</summary>
    private static IKeyRouter PrivateRouter(RaftKvNode node, string name, TenantRecord? record = null)
    {
        var routers = new TenantRouters(node.Executor, Ambient.Time);
        return record is null ? routers.Of(name) : routers.Admit(name, record, revision: 1);
    }

    private static Task WriteAsync(RaftKvNode node, PartitionRoute route, Action<PooledBuffer> encode)
    {
        var operation = new AwaitedOperation(OperationKind.Write, node) { Route = route };
        encode(operation.Command);
        return operation.RunAsync();
    }

    private static RequestKeys KeysOf(IKeyRouter router, params string[] keys)
    {
        var found = new RequestKeys(router);
        Assert.All(keys, key => Assert.True(found.TryAdd(System.Text.Encoding.UTF8.GetBytes(key))));
        return found;
    }
}
