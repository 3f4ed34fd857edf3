using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;
using MemoryCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>Cuts through all groups of clusters in memory.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ClusterCutTests
{
    [Fact]
    public async Task A_cut_keeps_its_records_while_clients_go_on()
    {
        await using var cluster = await StartAsync(1, groups: 3);
        var node = cluster.Nodes[0].Node;
        var orders = await node.Tenants.CreateAsync("orders", new TenantSettings { Partitions = 4 });
        await cluster.Tenant.PutAsync("color", "blue");
        for (var i = 0; i < 100; i++)
            await orders.PutAsync($"key-{i:D3}", $"{i}");

        await using var cut = await node.Cuts.OpenAsync(CancellationToken.None);
        await cluster.Tenant.PutAsync("color", "red");
        await cluster.Tenant.PutAsync("later", "x");
        for (var i = 0; i < 100; i += 2)
            await orders.DeleteAsync($"key-{i:D3}");

        Assert.Equal(["default", "orders"], cut.Tenants.Select(t => t.Name));
        Assert.Equal([new("color", "blue")], await cut.ReadAsync("default"));
        Assert.Equal(Enumerable.Range(0, 100).Select(i => $"key-{i:D3}={i}"), (await cut.ReadAsync("orders")).Select(r => $"{r.Key}={r.Value}"));
        Assert.Equal(100, cut.Tenants[1].Partitions.Sum(p => p.Keys));
    }

    [Fact]
    public async Task A_later_cut_returns_the_changes_since_an_earlier_one()
    {
        await using var cluster = await StartAsync(3);
        var node = cluster.Nodes[1].Node;
        var tenant = cluster.Nodes[1].Tenant;
        for (var i = 0; i < 50; i++)
            await tenant.PutAsync($"key-{i:D3}", "1");
        EarlierCut first;
        SortedDictionary<string, string> copy;
        await using (var cut = await node.Cuts.OpenAsync(CancellationToken.None))
        {
            (first, copy) = (new(cut), await cut.ReadAsync("default"));
            cut.KeepKeys(instead: 0);
        }

        await tenant.PutAsync("key-007", "2");
        await tenant.PutAsync("new", "3");
        await tenant.DeleteAsync("key-010");
        await using var second = await node.Cuts.OpenAsync(CancellationToken.None);
        var changes = new SortedDictionary<string, string>(StringComparer.Ordinal);
        Assert.True(await second.AddToAsync(changes, 0, first));
        Assert.Equal(["key-007=2", "new=3"], changes.Select(c => $"{c.Key}={c.Value}"));
        Assert.True(await second.AddToAsync(copy, 0, first));
        Assert.Equal(await second.ReadAsync("default"), copy);
        Assert.False(await second.AddToAsync(copy, 0, since: first with { Id = 1 }));
        // The earlier records came from a replica with a wrong state.
        Assert.False(await second.AddToAsync(copy, 0, since: first with { Partitions = first.Partitions.ToDictionary(p => p.Key, p => ~p.Value) }));
    }

    /// <summary>Each copy is ahead of the date. The next backup must tell another cluster of that, but not push this one further ahead.</summary>
    [Fact]
    public async Task A_partial_backup_knows_the_revisions_of_dropped_copies_and_their_jumps_do_not_add_up()
    {
        await using var cluster = await StartAsync(1);
        var node = cluster.Nodes[0].Node;
        await (await node.Tenants.CreateAsync("shop")).PutAsync("color", "blue");
        var revisions = new List<ulong>();
        for (var round = 0; round < 3; round++)
        {
            using var backup = new MemoryStream();
            await node.BackupAsync(backup, new BackupOptions { Tenants = ["shop"] });
            using var reader = await BackupReader.OpenAsync(new MemoryStream(backup.ToArray()), "the backup", null, default);
            Assert.True(reader.Header.HighestRevision >= revisions.LastOrDefault());
            await node.RestoreAsync(new MemoryStream(backup.ToArray()), new RestoreOptions { Tenants = ["shop"], As = $"copy{round}" });
            revisions.Add((await node.Tenants.Open($"copy{round}").PutAsync("color", "red")).Revision);
            if (round == 0)
                await node.Tenants.DropAsync("copy0");
        }

        Assert.InRange(revisions[^1], revisions[0], revisions[0] + (1UL << 39));
    }

    /// <summary>The groups of a restore serve its partitions a moment before the catalogue names their tenant.</summary>
    [Fact]
    public async Task A_later_cut_returns_all_records_of_a_tenant_that_was_being_restored()
    {
        await using var cluster = await StartAsync(1);
        var node = cluster.Nodes[0].Node;
        await (await node.Tenants.CreateAsync("shop")).PutAsync("color", "blue");
        var catalogue = new Tenant(node.Runtime, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, Patience);
        var shop = (await node.Tenants.ReadLocalRecordAsync("shop", default))!;
        await catalogue.DeleteAsync(TenantRecord.KeyOf("shop"));
        EarlierCut first;
        await using (var cut = await node.Cuts.OpenAsync(CancellationToken.None))
        {
            first = new(cut);
            cut.KeepKeys(instead: 0);
        }

        await catalogue.PutAsync(TenantRecord.KeyOf("shop"), shop.Write());
        await using var second = await node.Cuts.OpenAsync(CancellationToken.None);
        Assert.False(await second.AddToAsync([], shop.Partitions[0].Number, first));
        Assert.Equal([new("color", "blue")], await second.ReadAsync("shop"));
    }

    /// <summary>A restore takes an empty database out of service, and drops it a moment later. It had keys at the earlier cut.</summary>
    [Fact]
    public async Task A_later_cut_replaces_the_records_of_a_database_that_a_restore_has_taken()
    {
        await using var cluster = await StartAsync(1);
        var node = cluster.Nodes[0].Node;
        var database = new Tenant(node.Runtime, node.Tenants.RoutesOfDatabase("default", 0, 5), CommandLimits.Default, Patience);
        await database.PutAsync("color", "blue");
        EarlierCut first;
        await using (var cut = await node.Cuts.OpenAsync(CancellationToken.None))
        {
            first = new(cut);
            cut.KeepKeys(instead: 0);
        }

        await database.DeleteAsync("color");
        var route = (await node.Tenants.ReadLocalRecordAsync("default:0:5", default))!.Partitions[0].Route;
        Assert.Equal(ResultStatus.Ok, await PendingOperation<ResultStatus>.SendAsync(
            node.Runtime, route, OperationKind.Write, Patience,
            command => BeginImportCommand.Encode(command, BeginImportCommand.Backup, 1_000_000, 1_000_000, 0),
            operation => new CommandResult(operation.Result.Span).Status, default));
        await using var second = await node.Cuts.OpenAsync(CancellationToken.None);
        Assert.False(await second.AddToAsync([], route.Partition, first));
        Assert.Empty(await second.ReadAsync("default:0:5"));
    }

    /// <summary>A drop removes the tenant's record first, and then its databases. A later tenant of the same name has another id.</summary>
    [Fact]
    public async Task A_cut_during_the_drop_of_a_tenant_has_none_of_its_databases()
    {
        await using var cluster = await StartAsync(1);
        var node = cluster.Nodes[0].Node;
        await node.Tenants.CreateAsync("shop");
        var catalogue = new Tenant(node.Runtime, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, Patience);
        var shop = (await node.Tenants.ReadLocalRecordAsync("shop", default))!;
        foreach (var name in new[] { "gone:7:1", $"shop:{shop.Id + 1}:1", $"shop:{shop.Id}:2", "default:0:3" })
            await catalogue.PutAsync(TenantRecord.KeyOf(name), shop.Write());
        await using var cut = await node.Cuts.OpenAsync(CancellationToken.None);
        Assert.Equal(["default", "default:0:3", "shop", $"shop:{shop.Id}:2"], cut.Tenants.Select(t => t.Name));
    }

    /// <summary>
    /// Clients of all nodes transfer money between groups while another node makes cuts. The record of a prepared write is longer than its key.
    /// </summary>
    [Theory]
    [InlineData(10)]
    [InlineData(CommandLimits.KeyCeiling)]
    [Trait(Timing.Name, Timing.Real)]
    public async Task Each_cut_has_whole_transactions(int keyLength)
    {
        var keys = Enumerable.Range(0, 6).Select(i => $"account {i}".PadRight(keyLength)).ToList();
        await using var cluster = await StartAsync(3, groups: 3);
        await cluster.Nodes[0].Node.Tenants.CreateAsync("bank", new TenantSettings { Partitions = 6 });
        using var stop = new CancellationTokenSource();
        var first = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var transfers = Enumerable.Range(0, 6).Select(worker => Task.Run(async () =>
        {
            var tenant = cluster.Nodes[worker % 3].Node.Tenants.Open("bank");
            for (var i = 0; !stop.IsCancellationRequested; i++)
            {
                var (from, to) = ((worker + i) % 6, (worker + (3 * i) + 1) % 6);
                using var batch = tenant.CreateBatch().Increment(keys[from], -1).Increment(keys[to]);
                await tenant.BatchAsync(batch);
                first.TrySetResult();
            }
        })).ToList();
        await await Task.WhenAny([first.Task, .. transfers]);
        var seen = 0L;
        for (var i = 0; i < 20; i++)
        {
            await using var cut = await cluster.Nodes[i % 3].Node.Cuts.OpenAsync(CancellationToken.None);
            var accounts = await cut.ReadAsync("bank");
            Assert.Equal(0, accounts.Values.Sum(v => long.Parse(v, CultureInfo.InvariantCulture)));
            seen += accounts.Count;
        }

        await stop.CancelAsync();
        await Task.WhenAll(transfers);
        Assert.True(seen > 0);
    }

    /// <summary>The log is kept for followers that lag, because a snapshot would end their open cuts.</summary>
    private static Task<MemoryCluster> StartAsync(int nodes, int groups = 2) =>
        MemoryCluster.StartAsync(nodes, o => (o.Groups, o.RequestTimeout, o.RetainedLogBytes) = (groups, Patience, 64 << 20));
}
