using System.Diagnostics;
using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Settings;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Three nodes hold one group each, and one of them is given up.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class LostGroupTests
{
    private RaftKvNode _node = null!;
    private int _victim;

    private TenantParts Parts => _node.Tenants.Parts;

    [Fact]
    public async Task Lists_and_backups_name_the_loss_and_the_tenant_is_restored_into_the_same_cluster()
    {
        await using var cluster = await StartAsync(lost: 2);
        var shop = await CreateAsync("shop", 2, 3);
        await CreateAsync("sound", 3);
        var revision = (await (await CreateAsync("gone", 2)).GetAsync("k"))!.Value.Revision;
        await Task.WhenAll(Enumerable.Range(0, 19).Select(async i => await shop.PutAsync($"k{i}", "old")));
        var directory = cluster.DirectoryOf(0) + "-backups";
        var before = await _node.BackupAsync(directory);
        await StopAsync(cluster);
        var atLoss = RevisionClock.At(Ambient.Time.GetUtcNow().ToUnixTimeMilliseconds());
        await GiveUpAsync(cluster);

        var listed = await _node.Tenants.ListAsync().ToDictionaryAsync(t => t.Name);
        Assert.Equal(["gone", "shop"], listed.Values.Where(t => t.LostPartitions == 1).Select(t => t.Name));
        await _node.Tenants.AlterAsync("shop", settings => settings with { MaxKeys = 1_000 });
        var after = await _node.BackupAsync(directory);
        Assert.Equal(["gone", "shop"], after.IncompleteTenants);
        Assert.Equal([2u], (await BackupVerification.RunAsync(directory)).RestorePoints[1].LostGroups);
        await Assert.ThrowsAsync<GroupChangeException>(() => _node.Groups.RemoveAsync(2));
        await _node.Tenants.DropAsync("gone");
        Assert.True((await (await CreateAsync("gone", 3)).GetAsync("k"))!.Value.Revision > Math.Max(revision, atLoss));

        await _node.RestoreAsync(directory, new() { Tenants = ["sound"], Replace = true });
        await AssertRefusedAsync(directory, new() { Replace = true }, "the last backup with all its keys");
        await using (var file = File.OpenRead(after.File!))
        {
            await Assert.ThrowsAsync<RestoreException>(() => _node.RestoreAsync(file, new() { Tenants = ["shop"], As = "part" }));
            file.Position = 0;
            await _node.RestoreAsync(file, new() { Tenants = ["shop"], As = "part", AllowIncomplete = true });
        }

        await using (var fresh = new TestCluster(1, o => o.RestoreFrom = directory))
        {
            var failure = await Assert.ThrowsAsync<RaftKvStartException>(() => fresh.StartAsync(0));
            Assert.Contains("the last backup with all its keys", failure.Message, StringComparison.Ordinal);
        }

        await AssertRefusedAsync(directory, new() { Tenants = ["shop"], As = "rest" }, "the last backup with all its keys");
        var rest = await _node.RestoreAsync(directory, new() { Tenants = ["shop"], As = "rest", At = after.Time });
        Assert.Equal(listed["shop"].Keys, rest.Tenants[0].Keys);
        Assert.Contains("lacks the keys", rest.Notices[0], StringComparison.Ordinal);
        await _node.Tenants.DropAsync("shop");
        await _node.RestoreAsync(directory, new() { Tenants = ["shop"], At = before.Time });
        Assert.True(await _node.Tenants.DescribeAsync("shop") is { Keys: 20, LostPartitions: 0 });
        await _node.Groups.RemoveAsync(2).WithPatience();
        Assert.Empty((await _node.BackupAsync(directory)).IncompleteTenants);
    }

    [Fact]
    public async Task A_rollback_gives_lost_partitions_other_groups_and_the_tenant_keeps_its_id_tokens_and_quota()
    {
        await using var cluster = await StartAsync(lost: 2);
        var shop = await CreateAsync("shop", 2, 3, 2);
        await Task.WhenAll(Enumerable.Range(0, 19).Select(async i => await shop.PutAsync($"k{i}", "old")));
        var (directory, id) = (cluster.DirectoryOf(0) + "-backups", (await Parts.Catalogue.GetTenantAsync("shop", default)).Record.Id);
        await _node.BackupAsync(directory);
        await Task.WhenAll(Enumerable.Range(0, 30).Select(async i => await shop.PutAsync($"k{i}", "new")));
        var token = await _node.Tenants.CreateTokenAsync("shop");
        await _node.Tenants.AlterAsync("shop", settings => settings with { MaxValueBytes = 10 });
        await StopAsync(cluster);
        var atLoss = RevisionClock.At(Ambient.Time.GetUtcNow().ToUnixTimeMilliseconds());
        await GiveUpAsync(cluster);

        await _node.RestoreAsync(directory, new() { Tenants = ["shop"], Replace = true });
        Assert.True(await _node.Tenants.DescribeAsync("shop") is { Keys: 20, LostPartitions: 0, Groups: [not 2, 3, not 2] });
        Assert.Equal(id, (await Parts.Catalogue.GetTenantAsync("shop", default)).Record.Id);
        Assert.NotNull(await Parts.Tokens.FindTokenAsync(token, "shop", isLocal: false, default));
        await Wait.UntilAsync(() => Enumerable.Range(0, 19).All(i => shop.Client.RouteOf(Encoding.UTF8.GetBytes($"k{i}")).Group != 2));
        for (var i = 0; i < 19; i++)
        {
            Assert.True(await shop.GetAsync($"k{i}") is { Text: "old" } entry && entry.Revision > atLoss);
            await Assert.ThrowsAsync<QuotaExceededException>(async () => await shop.PutAsync($"k{i}", new string('v', 11)));
        }

        await _node.Groups.RemoveAsync(2).WithPatience();
        Assert.True(await _node.BackupAsync(directory) is { Keys: 20, IncompleteTenants: [] });
    }

    [Fact]
    public async Task Each_tenant_gets_its_last_backup_with_all_keys()
    {
        await using var cluster = await StartAsync(lost: 2);
        var directory = cluster.DirectoryOf(0) + "-backups";
        foreach (var (name, group) in new[] { ("a", 2u), ("b", 2u), ("sound", 3u) })
            await CreateAsync(name, group);
        var whole = await _node.BackupAsync(directory);
        await CreateAsync("new", 2);
        var single = await _node.BackupAsync(directory, new() { Tenants = ["b"] });
        await StopAsync(cluster);
        await GiveUpAsync(cluster);
        var after = await _node.BackupAsync(directory);

        var backups = await BackupDirectory.OpenAsync(new BackupPlaces(new PhysicalFileSystem()).ForReading(directory), default);
        var found = await new BackupChoice(backups, new() { Tenants = ["a", "b", "new", "sound"] }, "", "").FindLastWholeAsync(null, default);
        Assert.Equal([(after.Time, "sound"), (single.Time, "b"), (whole.Time, "a")], found.Select(f => (f.Header.Time, f.Tenants.Single().Name)));

        // The place can be the wrong one, so the command drops nothing by itself.
        File.Delete(whole.File!);
        backups = await BackupDirectory.OpenAsync(new BackupPlaces(new PhysicalFileSystem()).ForReading(directory), default);
        await Assert.ThrowsAsync<BackupChoiceException>(
            () => new BackupChoice(backups, new() { Tenants = ["a"] }, "", "").FindLastWholeAsync(null, default));
    }

    [Fact]
    public async Task A_survivor_s_replica_of_a_lost_group_is_compared_with_the_last_backup_that_has_the_group()
    {
        await using var cluster = await StartAsync(lost: 2);
        var directory = cluster.DirectoryOf(0) + "-backups";
        await CreateAsync("shop", 2);
        var whole = await _node.BackupAsync(directory);
        await StopAsync(cluster);
        await GiveUpAsync(cluster);
        await _node.BackupAsync(directory);
        var other = (_victim + 1) % 3;
        await cluster.StopAsync(other);

        // The node stands for one that has all groups, and has stopped in time for all but group 2.
        var report = await SurvivorRecovery.Open(cluster.DirectoryOf(other)).InspectAsync(default);
        var (meta, late) = (report.Held[0], report.Held[0].Time + 1000);
        report = report with { Held = [meta, new(1, 1, 1, late), new(2, 1, 1, 1), new(3, 1, 1, late)], Lost = [], Missing = [] };
        var line = Assert.Single((await ArchiveComparison.RunAsync(directory, "n", report, null, default)).Lines);
        Assert.StartsWith($"n is behind the backups in group 2: the restore point '{TimeText.Exact(whole.Time)}'", line, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_keys_of_a_lost_partition_return_above_its_revisions_also_if_those_are_ahead_of_the_date()
    {
        var floor = RevisionClock.At(Ambient.Time.GetUtcNow().AddYears(1).ToUnixTimeMilliseconds());
        await using var cluster = await StartAsync(lost: 2, floor: (long)floor);
        var (shop, directory) = (await CreateAsync("shop", 2), cluster.DirectoryOf(0) + "-backups");
        var before = await _node.BackupAsync(directory);
        var seen = (await shop.PutAsync("k", "new")).Revision;
        await StopAsync(cluster);
        await GiveUpAsync(cluster);
        await _node.RestoreAsync(directory, new() { Tenants = ["shop"], At = before.Time, Replace = true });
        await Wait.UntilAsync(() => shop.Client.RouteOf("k"u8).Group != 2);
        Assert.True(seen > floor && await shop.GetAsync("k") is { Text: "old" } entry && entry.Revision > seen);
    }

    /// <summary>Otherwise a transaction could change restored data and old data together.</summary>
    [Fact]
    public async Task A_lost_partition_returns_after_the_switch_of_the_others_also_if_another_node_ends_the_restore()
    {
        await using var cluster = await StartAsync(lost: 2);
        var shop = await CreateAsync("shop", 2, 3);
        await StopAsync(cluster);
        await GiveUpAsync(cluster);
        // A node has loaded an empty backup, and stops after its commit.
        var note = new RestoreRecord(900, ["shop"], [new(900, 1), new(901, 3)]);
        var (present, _) = await Parts.Catalogue.GetTenantAsync("shop", default);
        note = note with { Replaced = [new(2, present.Partitions[0].Number, 900), new(3, present.Partitions[1].Number, 901)] };
        var order = await Parts.Catalogue.TryWriteAsync(new CatalogueUpdate().Put(note.Key, note.Write()), default);
        foreach (var twin in note.Partitions)
        {
            await WriteAsync(twin.Route, into => BeginImportCommand.Encode(into, BeginImportCommand.Backup, order, order, 0));
            await WriteAsync(twin.Route, into => ActivateCommand.Encode(into, order, 1UL << 52, default, PartitionGuards.None));
        }

        var key = Enumerable.Range(0, 100).Select(i => Encoding.UTF8.GetBytes($"k{i}")).First(k => shop.Client.RouteOf(k).Group == 3);
        await shop.PutAsync(key, "old"u8.ToArray());
        await Parts.Catalogue.TryWriteAsync(new CatalogueUpdate().Put(note.Key, (note with { IsCommitted = true, Order = order }).Write()), default);
        Assert.NotEqual(0, (await _node.Groups.DescribeAsync(1)).Partitions);
        using var late = new TimeLimit(Patience);
        await foreach (var _ in Parts.Catalogue.WatchAsync(CatalogueKeys.TenantPrefix, late.Token))
        {
            if ((await Parts.Catalogue.GetTenantAsync("shop", default)).Record.Partitions[0].Number == 900)
                break;
        }

        Assert.Null(await shop.GetAsync(key));
        Assert.Equal([1u, 3], (await _node.Tenants.DescribeAsync("shop")).Groups);
    }

    [Fact]
    public async Task The_default_tenant_is_never_empty_if_it_is_rolled_back_before_the_removal_of_its_group()
    {
        await using var cluster = await StartAsync(lost: 1);
        await _node.Groups.SetWeightAsync(1, DataGroup.MaxWeight);
        var database = new Tenant(_node.Runtime, _node.Tenants.RoutesOfDatabase("default", 0, 1), CommandLimits.Default, Patience);
        await database.PutAsync("k", "old");
        await _node.DefaultTenant.PutAsync("k", "old");
        var directory = cluster.DirectoryOf(0) + "-backups";
        await _node.BackupAsync(directory);
        await StopAsync(cluster);
        var atLoss = RevisionClock.At(Ambient.Time.GetUtcNow().ToUnixTimeMilliseconds());
        await GiveUpAsync(cluster);
        Assert.Equal(2, (await _node.Tenants.DescribeAsync("default")).LostPartitions);

        // An operator repeats the restore after an interruption.
        await _node.RestoreAsync(directory, new() { Replace = true });
        var report = await _node.RestoreAsync(directory, new() { Replace = true });
        Assert.Equal(["The default tenant serves its keys when group 1 is removed."], report.Notices);
        await Assert.ThrowsAsync<UnavailableException>(async () => await _node.DefaultTenant.PutAsync("k", "new"));
        await Assert.ThrowsAsync<GroupChangeException>(() => _node.Groups.RemoveAsync(2).WithPatience());
        await _node.Groups.RemoveAsync(1).WithPatience();
        await Wait.UntilAsync(() => _node.DefaultKeys.RouteOfPartition(0).Group == 2);
        Assert.True(await _node.DefaultTenant.GetAsync("k") is { Text: "old" } entry && entry.Revision > atLoss);
        Assert.Equal("old", (await database.GetAsync("k"))?.Text);
        Assert.True(await _node.BackupAsync(directory) is { Keys: 2, IncompleteTenants: [] });
    }

    [Fact]
    public async Task The_default_tenant_s_next_group_can_be_removed_before_a_rollback_which_then_takes_the_one_after_it()
    {
        await using var cluster = await StartAsync(lost: 1);
        await _node.DefaultTenant.PutAsync("k", "old");
        var directory = cluster.DirectoryOf(0) + "-backups";
        await _node.BackupAsync(directory);
        await StopAsync(cluster);
        await GiveUpAsync(cluster);

        await _node.Groups.RemoveAsync(2).WithPatience();
        await _node.RestoreAsync(directory, new() { Replace = true });
        await _node.Groups.RemoveAsync(1).WithPatience();
        await Wait.UntilAsync(() => _node.DefaultKeys.RouteOfPartition(0).Group == 3);
        Assert.Equal("old", (await _node.DefaultTenant.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task Neither_the_default_tenant_s_lost_group_nor_its_next_one_is_removed_during_its_rollback()
    {
        await using var cluster = await StartAsync(lost: 1);
        for (var i = 0; i < 6; i++)
            await _node.DefaultTenant.PutAsync($"k{i}", new string('v', 500_000));
        var directory = cluster.DirectoryOf(0) + "-backups";
        await _node.BackupAsync(directory);
        await StopAsync(cluster);
        await GiveUpAsync(cluster);

        var rollback = _node.RestoreAsync(directory, new() { Replace = true, MaxBytesPerSecond = 1_000_000 });
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(1), default);
        var refusal = await Assert.ThrowsAnyAsync<RaftKvException>(() => _node.Groups.RemoveAsync(1).WithPatience());
        Assert.Contains("restore", refusal.Message, StringComparison.Ordinal);
        await Assert.ThrowsAsync<GroupChangeException>(() => _node.Groups.RemoveAsync(2).WithPatience());

        await rollback;
        await _node.Groups.RemoveAsync(1).WithPatience();
        await Wait.UntilAsync(() => _node.DefaultKeys.RouteOfPartition(0).Group == 2);
        Assert.Equal(500_000, (await _node.DefaultTenant.GetAsync("k0"))?.Value.Length);
    }

    [Theory]
    [InlineData(1u, 2u)]
    [InlineData(2u, 1u)]
    public async Task A_transaction_is_committed_if_a_remaining_group_knows_that_and_is_otherwise_listed_as_abandoned(uint lost, uint other)
    {
        await using var cluster = await StartAsync(lost);
        Tenant[] tenants = [await CreateAsync("a", other), await CreateAsync("b", 3)];
        var (known, unknown) = (await ReserveVotesAsync(), await ReserveVotesAsync());
        await StopAsync(cluster);
        foreach (var name in new[] { "a", "b" })
        {
            await VoteAsync(name, known, "known"u8.ToArray());
            await VoteAsync(name, unknown, "k"u8.ToArray());
        }

        await CommitAsync(known[2]);
        await GiveUpAsync(cluster);

        var backup = await _node.BackupAsync(Stream.Null);
        Assert.Equal((4, lost == 1), (backup.Keys, backup.IncompleteTenants.Contains("default")));
        foreach (var tenant in tenants)
            Assert.Equal(("new", "old"), ((await tenant.GetAsync("known"))?.Text, (await tenant.GetAsync("k"))?.Text));
        var list = await _node.Transactions.ListAsync();
        Assert.Empty(list.Transactions);
        Assert.Empty(list.UnreachableGroups);
        var abandoned = Assert.Single(list.Abandoned!);
        Assert.Equal((unknown[0].Session, "a"), (abandoned.Id.Session, abandoned.Tenant));
        Assert.Equal([other, 3], abandoned.Groups);
        Assert.Equal(TransactionStatus.Abandoned, (await _node.Transactions.GetAsync(abandoned.Id)).Status);
        if (lost != abandoned.Id.Group)
            Assert.Equal(OutcomeKind.Unknown, (await tenants[0].GetOutcomeAsync(abandoned.Id)).Kind);
        // The removal waits until the group has forgotten its commits.
        await _node.Groups.RemoveAsync(3).WithPatience();
    }

    [Fact]
    public async Task Moves_from_and_to_the_group_lose_no_keys_that_another_group_has()
    {
        await using var cluster = await StartAsync(lost: 2);
        var lost = await CreateAsync("lost", 2);
        Tenant[] saved =
        [
            await CreateAsync("arrived", 2), await CreateAsync("redirected", 2), await CreateAsync("released", 3), await CreateAsync("divided", 3),
            await CreateAsync("diverted", 3), await CreateAsync("escaped", 3), await CreateAsync("staying", 3),
        ];
        var half = await Parts.Partitions.ReserveNumbersAsync(2, default);
        PartitionMoveRecord[] moves =
        [
            await PlanAsync("redirected", 3), await PlanAsync("diverted", 2), await PlanAsync("escaped", 1), await PlanAsync("arrived", 3),
            await PlanAsync("released", 2), await PlanAsync("divided", 1) with { Halves = [new(half, 1, 1), new(half + 1, 2, 1)] },
            await PlanAsync("staying", 2), await PlanAsync("lost", 3),
        ];
        foreach (var move in moves[..^2])
            await TransferAsync(move);

        await StopAsync(cluster);
        await GiveUpAsync(cluster);
        // An operator has given three moves another target after their release.
        foreach (var (i, to) in new[] { (0, 1u), (1, 1u), (2, 2u) })
            moves[i] = (moves[i] with { To = to }).Replacing(moves[i]);
        foreach (var move in moves)
            await Parts.Moves.ReportAsync(move, 0, default);
        await AwaitMovesAsync(0);

        foreach (var tenant in saved)
        {
            // Routes follow the catalogue in the background, and a lost group redirects no request.
            await Wait.UntilAsync(() => tenant.Client.RouteOf("k"u8).Group != 2);
            Assert.Equal("old", (await tenant.GetAsync("k"))?.Text);
            await tenant.PutAsync("k", "new");
        }

        Assert.Equal(ResultStatus.Moved, (await Parts.Requests.ReadUsageAsync(new(1, half), OperationKind.Read, default)).Status);
        Assert.Equal(UnavailableCause.Fault, (await Assert.ThrowsAsync<UnavailableException>(async () => await lost.PutAsync("k", "new"))).Cause);
        Assert.Equal(["lost"], await _node.Tenants.ListAsync().Where(t => t.LostPartitions > 0).Select(t => t.Name).ToListAsync());
        Assert.True(await _node.BackupAsync(Stream.Null) is { Keys: 7, IncompleteTenants: ["lost"] });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    [Trait(Timing.Name, Timing.Real)]
    public async Task The_default_tenant_goes_on_in_the_next_group_after_the_removal_of_its_lost_one(bool replaces)
    {
        await using var cluster = await StartAsync(lost: 1);
        var options = new RaftKvClientOptions
        {
            Addresses = _node.Running.ClientListener!.EndPoint.ToString(),
            Token = await _node.Tenants.CreateTokenAsync("default"),
            RequestTimeout = Patience / 2,
        };
        using var client = new RaftKvClient(options);
        await client.Tenant.PutAsync("k", "old");
        var revision = (await _node.DefaultTenant.GetAsync("k"))!.Value.Revision;
        using var end = new TimeLimit(Patience);
        var feed = new TenantFeed(Parts.Catalogue, Parts.Requests, null, "later"u8.ToArray(), isPrefix: false);
        var following = feed.RunAsync(end.Token);
        var directory = cluster.DirectoryOf(0) + "-backups";
        var before = await _node.BackupAsync(directory);
        await StopAsync(cluster);
        var atLoss = RevisionClock.At(Ambient.Time.GetUtcNow().ToUnixTimeMilliseconds());
        await GiveUpAsync(cluster);
        var position = (await feed.ReadAsync(0, end.Token)).Position;

        await AssertRefusedAsync(directory, new(), "which was given up");
        await _node.Groups.RemoveAsync(1).WithPatience();
        await Wait.UntilAsync(() => _node.DefaultKeys.RouteOfPartition(0).Group == 2 && client.Executor.DefaultRoute.Group == 2);
        await Assert.ThrowsAsync<GroupChangeException>(() => _node.Groups.RemoveAsync(2));
        await client.Tenant.PutAsync("later", "new");
        Assert.True((await _node.DefaultTenant.GetAsync("later"))!.Value.Revision > Math.Max(revision, atLoss));
        while ((await feed.ReadAsync(position, end.Token)).Names is not ["default"])
            end.Token.ThrowIfCancellationRequested();
        await end.CancelAsync();
        await following;
        Assert.Empty((await _node.BackupAsync(directory)).IncompleteTenants);
        Assert.Equal(1, (await _node.RestoreAsync(directory, new() { Tenants = ["default"], As = "copy" })).Tenants[0].Keys);

        await client.Tenant.DeleteAsync("later");
        await _node.RestoreAsync(directory, new() { At = before.Time, Replace = replaces });
        Assert.True(await _node.Tenants.DescribeAsync("default") is { Keys: 1, LostPartitions: 0, Groups: [2] });
        using var fresh = new RaftKvClient(options);
        Assert.Equal("old", (await fresh.Tenant.GetAsync("k"))?.Text);
        var other = (_victim + 2) % 3;
        await Wait.UntilAsync(() => cluster[other].Describe().DefaultGroup == 2);
        await cluster.StopAsync(other);
        Assert.Equal("old", (await (await cluster.StartAsync(other)).DefaultTenant.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task A_database_of_the_default_tenant_is_restored_after_the_removal_of_its_group()
    {
        await using var cluster = await StartAsync(lost: 2);
        await _node.Groups.SetWeightAsync(2, DataGroup.MaxWeight);
        var database = new Tenant(_node.Runtime, _node.Tenants.RoutesOfDatabase("default", 0, 1), CommandLimits.Default, Patience);
        await database.PutAsync("k", "old");
        var directory = cluster.DirectoryOf(0) + "-backups";
        await _node.BackupAsync(directory);
        await StopAsync(cluster);
        await GiveUpAsync(cluster);

        await AssertRefusedAsync(directory, new(), "which was given up");
        Assert.True((await _node.Groups.DescribeAsync(2)).IsGivenUp);
        await _node.Groups.RemoveAsync(2).WithPatience();
        await Wait.UntilAsync(() => _node.Describe().Groups.All(g => g.Id != 2));
        await _node.RestoreAsync(directory, new() { Replace = true });
        Assert.Equal("old", (await database.GetAsync("k"))?.Text);
        Assert.Empty((await _node.BackupAsync(directory)).IncompleteTenants);
    }

    [Fact]
    public async Task A_group_is_given_up_although_the_catalogue_has_missed_the_end_of_its_move()
    {
        await using var cluster = await StartAsync(lost: 2);
        await StopAsync(cluster);
        await _node.Groups.ChangeAsync(map => map.With(map.Find(2)! with { Former = map.Find(3)!.Replicas }), default);
        await GiveUpAsync(cluster);
        Assert.True(await _node.Groups.DescribeAsync(2) is { IsGivenUp: true, Weight: 0 });
        await _node.BackupAsync(Stream.Null);
    }

    [Fact]
    public async Task A_node_that_was_given_up_serves_nothing_with_or_without_the_other_nodes_until_it_is_recovered()
    {
        await using var cluster = await StartAsync(lost: 1);
        await _node.DefaultTenant.PutAsync("k", "old");
        await StopAsync(cluster);
        await GiveUpAsync(cluster);

        await cluster.StartAsync(_victim);
        Assert.True(cluster[_victim].Runtime.Failure.IsCompleted);
        await AssertRemovedAsync(cluster[_victim]);
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StopAsync));

        Assert.True((await cluster.StartAsync(_victim)).Runtime.Failure.IsCompleted);
        await AssertRemovedAsync(cluster[_victim]);
        await cluster.StopAsync(_victim);

        await SurvivorRecovery.Open(cluster.DirectoryOf(_victim)).RunAsync(default).WithPatience();
        await (await cluster.StartAsync(_victim)).FirstReady.WithPatience();
        Assert.Equal("old", (await cluster[_victim].DefaultTenant.GetAsync("k"))?.Text);

        static async Task AssertRemovedAsync(RaftKvNode node)
        {
            Assert.StartsWith("this node was removed from the cluster;", await node.Failure.WithPatience(), StringComparison.Ordinal);
            await Assert.ThrowsAsync<UnavailableException>(async () => await node.DefaultTenant.GetAsync("k"));
            await Assert.ThrowsAsync<UnavailableException>(async () => await node.DefaultTenant.PutAsync("k", "new"));
        }
    }

    [Fact]
    public async Task A_group_whose_loss_is_recorded_serves_only_stale_reads_despite_a_leader_until_the_cluster_is_rebuilt()
    {
        await using var cluster = new TestCluster(2, o => o.RequestTimeout = Patience / 2);
        await cluster.StartAllAsync();
        var tenant = cluster[0].DefaultTenant;
        await tenant.PutAsync("k", "old");
        await cluster[0].Groups.ChangeAsync(map => map.With(map.Find(1)! with { IsLost = true }), default);
        await Wait.UntilAsync(() => cluster[0].Runtime.IsGivenUp(1));
        await Assert.ThrowsAsync<UnavailableException>(async () => await tenant.GetAsync("k"));
        await Assert.ThrowsAsync<UnavailableException>(async () => await tenant.PutAsync("k", "new"));
        await cluster[0].AwaitAppliedAsync("k", "old");

        await cluster.StopAsync(0);
        await SurvivorRecovery.Open(cluster.DirectoryOf(0)).RunAsync(default).WithPatience();
        await (await cluster.StartAsync(0)).FirstReady.WithPatience();
        Assert.Equal("old", (await cluster[0].DefaultTenant.GetAsync("k"))?.Text);
    }

    [Theory]
    [InlineData(1u, 2u)]
    [InlineData(2u, 1u)]
    public async Task A_delayed_vote_and_commit_do_not_tear_an_abandoned_transaction(uint lost, uint other)
    {
        await using var cluster = await StartAsync(lost);
        var (early, late) = (await CreateAsync("a", other), await CreateAsync("b", 3));
        var votes = await ReserveVotesAsync();
        await StopAsync(cluster);
        await VoteAsync("a", votes, "k"u8.ToArray());
        await GiveUpAsync(cluster);
        Assert.Equal("old", (await early.GetAsync("k"))?.Text);

        await VoteAsync("b", votes, "k"u8.ToArray());
        await CommitAsync(votes[2]);
        Assert.Equal("old", (await late.GetAsync("k"))?.Text);
        Assert.Single((await _node.Transactions.ListAsync()).Abandoned!);
    }

    /// <summary>The groups that the survivor lacks begin empty, and take commands only when they have the cluster's feature level.</summary>
    [Theory]
    [InlineData("transaction")]
    [InlineData("rollback")]
    public async Task A_survivor_ends_an_operation_that_has_a_part_in_a_group_which_it_lacks(string operation)
    {
        await using var cluster = await StartAsync(lost: 1);
        await CreateAsync("shop", 1, 2);
        var (votes, (shop, _)) = (await ReserveVotesAsync(), await Parts.Catalogue.GetTenantAsync("shop", default));
        var note = new RestoreRecord(900, ["shop"], [new(900, 1), new(901, 2)])
        {
            Replaced = [new(1, shop.Partitions[0].Number, 900), new(2, shop.Partitions[1].Number, 901)], IsCommitted = true, Order = 1,
        };
        // The cluster cannot end the operation without the node of group 2.
        await cluster.StopAsync((int)_node.Runtime.Groups.Find(2)!.Replicas[0] - 1);
        _node = cluster[_victim];
        await (operation == "transaction" ? VoteAsync(new PartitionRoute(1, shop.Partitions[0].Number), votes, "k"u8.ToArray())
            : Parts.Catalogue.TryWriteAsync(new CatalogueUpdate().Put(note.Key, note.Write()), default));
        await cluster.StopAsync(_victim);

        Assert.Equal(["shop"], await SurvivorRecovery.Open(cluster.DirectoryOf(_victim)).RunAsync(acceptsLoss: true));
    }

    [Fact]
    public async Task Transactions_are_abandoned_only_after_the_upgrade()
    {
        await using var cluster = await StartAsync(lost: 1, isUpgraded: false);
        await StopAsync(cluster);
        await GiveUpAsync(cluster);
        var keeper = new StrandedTransactionKeeper(Parts, 0, () => _node.Runtime.Groups, NullLogger.Instance);
        Assert.False(_node.Runtime.Groups.IsLost(1) || keeper.IsDue(default) || keeper.IsDue(new(long.MaxValue, true, true)));
        await Assert.ThrowsAsync<GroupChangeException>(() => _node.Groups.RemoveAsync(1));
        await _node.Members.UpgradeAsync();
        await Wait.UntilAsync(() => keeper.IsDue(new(long.MaxValue, true, true)));
    }

    [Fact]
    public async Task Moves_and_transactions_wait_for_a_moving_group_until_its_loss_is_recorded()
    {
        await using var cluster = await StartAsync(lost: 1, isUpgraded: false);
        var (released, held) = (await CreateAsync("released", 3), await CreateAsync("held", 3));
        var move = await PlanAsync("released", 1);
        await TransferAsync(move);
        var votes = await ReserveVotesAsync();
        await StopAsync(cluster);
        await VoteAsync("held", votes, "k"u8.ToArray());
        await _node.Groups.ChangeAsync(map => map.With(map.Find(1)! with { Former = map.Find(1)!.Replicas }), default);
        await GiveUpAsync(cluster);
        await _node.Members.UpgradeAsync();
        await Wait.UntilAsync(() => _node.Runtime.FeatureLevel == FeatureLevel.Current);

        await Parts.Moves.ReportAsync(move, 0, default);
        await Assert.ThrowsAsync<UnavailableException>(() =>
            Parts.Moves.ContinueMoveAsync(move, static (_, _) => Task.FromResult<PartitionMoveRecord?>(null), default));
        Assert.Equal(ResultStatus.Moved, (await Parts.Requests.ReadUsageAsync(move.Source, OperationKind.Read, default)).Status);
        await new StrandedTransactionKeeper(Parts, 0, () => _node.Runtime.Groups, NullLogger.Instance).ReconcileAsync(default, default);
        Assert.True(await Parts.Requests.HasStrandedTransactionsAsync(_node.Runtime.Groups, default));

        await _node.Groups.RemoveAsync(1).WithPatience();
        Assert.Equal(("old", "old"), ((await released.GetAsync("k"))?.Text, (await held.GetAsync("k"))?.Text));
    }

    [Fact]
    public async Task Revisions_keep_growing_after_a_loss_although_restores_have_raised_them_far_above_the_date()
    {
        await using var cluster = await StartAsync(lost: 1);
        var tenant = await CreateAsync("a", 1);
        await _node.DefaultTenant.PutAsync("k", "old");
        for (var i = 0; i < 2; i++)
        {
            var directory = $"{cluster.DirectoryOf(0)}-backups{i}";
            await _node.BackupAsync(directory);
            await _node.RestoreAsync(directory, new() { Replace = true });
        }

        var (ofDefault, ofOther) = (await WriteAsync(_node.DefaultTenant), await WriteAsync(tenant));
        await StopAsync(cluster);
        await GiveUpAsync(cluster);
        await _node.Tenants.DropAsync("a");
        await _node.Groups.RemoveAsync(1).WithPatience();
        await Wait.UntilAsync(() => _node.DefaultKeys.RouteOfPartition(0).Group == 2);
        Assert.Equal((true, true), (await WriteAsync(_node.DefaultTenant) > ofDefault, await WriteAsync(await CreateAsync("a", 3)) > ofOther));

        static async Task<ulong> WriteAsync(Tenant tenant)
        {
            await tenant.PutAsync("k", "new");
            return (await tenant.GetAsync("k"))!.Value.Revision;
        }
    }

    private async Task<TestCluster> StartAsync(uint lost, bool isUpgraded = true, long floor = 0)
    {
        var cluster = new TestCluster(3, o =>
        {
            (o.Groups, o.ReplicationFactor, o.RequestTimeout, o.KeepsFirstLevel) = (3, 1, Patience / 2, !isUpgraded);
            o.RevisionFloor = floor;
            o.ClientAddress = Ambient.Simulator is not null ? null : "127.0.0.1:0";
        });
        await cluster.StartAllAsync();
        await cluster.AwaitSingleReplicasAsync();
        _victim = (int)cluster[0].Runtime.Groups.Find(lost)!.Replicas[0] - 1;
        _node = cluster[(_victim + 1) % 3];
        await Wait.UntilAsync(() => !isUpgraded || cluster.Nodes.All(n => n!.Runtime.FeatureLevel == FeatureLevel.Current));
        return cluster;
    }

    private async Task StopAsync(TestCluster cluster)
    {
        await cluster.StopAsync(_victim);
        await _node.AwaitMembersAsync(members => !members[_victim].Alive && members.Count(m => m.Alive) == 2);
    }

    private async Task GiveUpAsync(TestCluster cluster)
    {
        await _node.Members.GiveUpAsync($"n{_victim + 1}");
        await Wait.UntilAsync(() => cluster.Nodes.All(n => n is null || n.Describe().Groups.Any(g => g.IsGivenUp)));
        // The new members alone show the loss. The map of groups follows separately.
        var map = await _node.Members.Records.ReadGroupsAsync(default);
        await Wait.UntilAsync(() => cluster.Nodes.All(n => n is null || n.Runtime.Groups.Version >= map.Version));
    }

    /// <summary>Creates a tenant with a partition in each of the groups, and with the key <c>k</c>.</summary>
    private async Task<Tenant> CreateAsync(string name, params uint[] groups)
    {
        var tenant = await _node.Tenants.CreateAsync(name, new TenantSettings { Partitions = groups.Length });
        for (var i = 0; i < groups.Length; i++)
            await _node.Tenants.MoveAsync(name, i, groups[i]);
        await AwaitMovesAsync(0);
        await tenant.PutAsync("k", "old");
        return tenant;
    }

    private async Task AwaitMovesAsync(int count)
    {
        using var late = new TimeLimit(Patience);
        await foreach (var _ in Parts.Catalogue.WatchAsync(PartitionMoveRecord.Prefix, late.Token))
        {
            if (await Parts.Catalogue.ListMovesAsync(late.Token).CountAsync(late.Token) == count)
                return;
        }
    }

    private async Task<PartitionMoveRecord> PlanAsync(string tenant, uint to)
    {
        var (record, _) = await Parts.Catalogue.GetTenantAsync(tenant, default);
        return new(tenant, record.Id, record.Partitions[0].Number, 0, record.Partitions[0].Group, to);
    }

    /// <summary>The groups complete a move, and the catalogue does not learn of it.</summary>
    private async Task TransferAsync(PartitionMoveRecord move)
    {
        var ended = new TaskCompletionSource<MoveOutcome>(TaskCreationOptions.RunContinuationsAsynchronously);
        var order = await Parts.Catalogue.TryWriteAsync(new CatalogueUpdate().Put("order"u8.ToArray(), ""), default);
        new PartitionMover(_node.Runtime, move, order, _node.Runtime.LongestCommand, (_, outcome) => ended.SetResult(outcome)).Start();
        Assert.Equal(MoveOutcome.Moved, await ended.Task.WithPatience());
    }

    private Task<VoteId[]> ReserveVotesAsync()
    {
        var reserved = new TaskCompletionSource<VoteId[]>(TaskCreationOptions.RunContinuationsAsynchronously);
        new TransactionSessions(_node.Runtime).ReserveVotes([1, 2, 3], Parts.Requests.Deadline, (votes, _) => reserved.SetResult(votes!));
        return reserved.Task;
    }

    /// <summary>Prepares a write in the group of a tenant, like a coordinator that dies afterwards.</summary>
    private async Task VoteAsync(string tenant, VoteId[] votes, byte[] key) =>
        await VoteAsync((await Parts.Descriptions.ListPartitionsAsync(tenant, default))[0].Route, votes, key);

    private async Task VoteAsync(PartitionRoute route, VoteId[] votes, byte[] key)
    {
        var vote = votes[route.Group - 1];
        await WriteAsync(route, into =>
        {
            using PooledBuffer put = new(), batch = new();
            PutCommand.Encode(put, key, "new"u8);
            new BatchBuilder(batch, allOrNothing: true).Add(put.Span);
            PrepareTransactionCommand.Encode(into, votes[0], vote == votes[0] ? votes[1..] : [], false, 60_000,
                [(route.Partition, batch.Memory[CommandEnvelope.Size..])]);
            CommandEnvelope.SetIdentity(into.WritableSpan, vote.Session, vote.Sequence, 1);
        });
    }

    private Task CommitAsync(VoteId vote) => WriteAsync(new(vote.Group, 0), into =>
    {
        EndTransactionsCommand.Encode(into);
        EndTransactionsCommand.Add(into, vote, TransactionEnding.Committed);
    });

    private async Task WriteAsync(PartitionRoute route, Action<PooledBuffer> encode) =>
        Assert.Equal(ResultStatus.Ok, (await Parts.Requests.SendAsync(route, OperationKind.Write, encode, default)).Status);

    private async Task AssertRefusedAsync(string directory, RestoreOptions options, string advice) => Assert.Contains(
        advice, (await Assert.ThrowsAsync<RestoreException>(() => _node.RestoreAsync(directory, options))).Message, StringComparison.Ordinal);
}
