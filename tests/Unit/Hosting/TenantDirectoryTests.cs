using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Tenants, with one group in memory that plays the role of all groups, or with <see cref="SeparateGroups"/>.</summary>
[Trait(Timing.Name, Timing.Simulated)]
public sealed class TenantDirectoryTests : IDisposable
{
    private static readonly HashRing Ring = new([new(1), new(2), new(3)], virtualNodes: 16);

    private readonly MemoryExecutor _executor = new();
    private readonly TenantDirectory _tenants;

    public TenantDirectoryTests() =>
        _tenants = ClientRun.Current?.StartNode().Tenants ?? new TenantDirectory(_executor, () => Ring, new CommandLimits(), TimeSpan.FromMinutes(2));

    public void Dispose() => _executor.Dispose();

    /// <summary>A message about an older change may arrive last. The group must still get the latest settings of the catalogue.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_late_message_about_an_older_change_is_corrected(bool drops)
    {
        var late = new HeldUpExecutor(_executor);
        var slow = new TenantDirectory(late, () => Ring, new CommandLimits(), TimeSpan.FromMinutes(2));
        var tenant = await _tenants.CreateAsync("orders");
        var isHeldUp = false;
        late.Before = operation =>
        {
            // The first message to a group is delayed.
            if (isHeldUp || CommandEnvelope.Kind(operation.Command.Span) != CommandKind.SetPartition)
                return null;
            isHeldUp = true;
            return () => drops ? _tenants.DropAsync("orders") : _tenants.AlterAsync("orders", s => s with { MaxKeys = 100 });
        };
        await slow.AlterAsync("orders", s => s with { MaxKeys = 1 });
        if (drops)
        {
            await Assert.ThrowsAsync<UnknownTenantException>(() => tenant.PutAsync("x", "1").AsTask());
            return;
        }

        await tenant.PutAsync("x", "1");
        await tenant.PutAsync("y", "1");
    }

    /// <summary>The message about a quota creates the partition if the group does not have it.</summary>
    [Fact]
    public async Task A_late_message_about_a_quota_does_not_restore_a_dropped_tenant()
    {
        var tenant = await _tenants.CreateAsync("orders", new TenantSettings { MaxKeys = 10 });
        await tenant.PutAsync("x", "1");
        var id = (await _tenants.ReadLocalRecordAsync("orders", default))!.Id;
        await new Tenant(_executor, _tenants.RoutesOfDatabase("orders", id, 1), new(), TimeSpan.FromMinutes(2)).PutAsync("x", "1");
        var late = new HeldUpExecutor(_executor);
        var isHeldUp = false;
        late.Before = operation =>
        {
            if (isHeldUp || CommandEnvelope.Kind(operation.Command.Span) != CommandKind.SetPartition)
                return null;
            isHeldUp = true;
            return () => _tenants.DropAsync("orders");
        };
        await new DatabaseQuotas(new TenantDirectory(late, () => Ring, new CommandLimits(), TimeSpan.FromMinutes(2)).Parts.Databases)
            .ReconcileAsync(default, default);
        Assert.True(isHeldUp);
        await Assert.ThrowsAsync<UnknownTenantException>(() => tenant.PutAsync("x", "2").AsTask());
    }

    [ApiFact]
    public async Task Tenants_do_not_see_each_other_s_keys()
    {
        var orders = await _tenants.CreateAsync("orders");
        var users = await _tenants.CreateAsync("users", new TenantSettings { Partitions = 3 });
        await orders.PutAsync("k", "of orders");
        await users.PutAsync("k", "of users");
        Assert.Equal("of orders", (await orders.GetAsync("k"))!.Value.Text);
        Assert.Equal("of users", (await _tenants.Open("users").GetAsync("k"))!.Value.Text);
        Assert.Equal(["k"], await NamesAsync(orders));
        await orders.DeleteAsync("k");
        Assert.NotNull(await users.GetAsync("k"));
    }

    [ApiFact]
    public async Task A_scan_lists_the_keys_of_all_partitions_in_order()
    {
        var tenant = await _tenants.CreateAsync("wide", new TenantSettings { Partitions = 7 });
        var keys = Enumerable.Range(0, 200).Select(i => $"key-{i * 37 % 200:D3}").ToList();
        foreach (var key in keys)
            await tenant.PutAsync(key, "v");
        // A tenant that was just opened learns during the scan how many partitions it has.
        Assert.Equal(keys.Order(StringComparer.Ordinal), await NamesAsync(_tenants.Open("wide")));
        var description = await _tenants.DescribeAsync("wide");
        Assert.Equal((200, 200 * 8), (description.Keys, description.Bytes));
        Assert.Equal(7, description.Groups.Count);
    }

    /// <summary>A tenant that was just opened does not know how many partitions it has.</summary>
    [ApiFact]
    public async Task A_batch_can_be_the_first_request_to_an_opened_tenant()
    {
        await _tenants.CreateAsync("wide", new TenantSettings { Partitions = 64 });
        var tenant = _tenants.Open("wide");
        using var apart = tenant.CreateBatch().Put("1", "1").Put("2", "2").Put("3", "3").Put("4", "4");
        Assert.True((await tenant.BatchAsync(apart)).Succeeded);
        Assert.Equal("4", (await tenant.GetAsync("4"))?.Text);
        tenant = _tenants.Open("wide");
        using var together = tenant.CreateBatch().Put("{a}1", "1").Put("{a}2", "2");
        Assert.True((await tenant.BatchAsync(together)).Succeeded);
        Assert.Equal("2", (await tenant.GetAsync("{a}2"))?.Text);
    }

    [Fact]
    public async Task Weights_are_listed_for_each_partition_and_removed_with_their_tenant()
    {
        await _tenants.CreateAsync("light", new TenantSettings { Partitions = 3, Weight = 50 });
        await _tenants.CreateAsync("usual");
        await _tenants.AlterAsync("usual", s => s with { Weight = 300 });
        await _tenants.AlterAsync("default", s => s with { Weight = 10 });
        var weights = await _tenants.Parts.Databases.ReadLocalWeightsAsync(default);
        Assert.Equal([1u, 1u, 1u, 4u], Enumerable.Range(1, 4).Select(p => weights.Of((uint)p).Tenant));
        Assert.Equal([10, 50, 50, 50, 300, 100], Enumerable.Range(0, 6).Select(p => weights.Of((uint)p).Weight));
        await _tenants.AlterAsync("usual", s => s with { Weight = 100 });
        await _tenants.DropAsync("light");
        weights = await _tenants.Parts.Databases.ReadLocalWeightsAsync(default);
        Assert.Equal([10, 100, 100, 100, 100], Enumerable.Range(0, 5).Select(p => weights.Of((uint)p).Weight));
    }

    [Fact]
    public async Task A_database_shares_the_weight_of_its_tenant()
    {
        await _tenants.CreateAsync("light", new TenantSettings { Weight = 50 });
        var id = (await _tenants.ReadLocalRecordAsync("light", default))!.Id;
        await new Tenant(_executor, _tenants.RoutesOfDatabase("light", id, 1), new(), TimeSpan.FromMinutes(2)).PutAsync("k", "v");
        var weights = await _tenants.Parts.Databases.ReadLocalWeightsAsync(default);
        Assert.Equal([(id, 50), (id, 50)], new[] { id, id + 1 }.Select(p => (weights.Of(p).Tenant, weights.Of(p).Weight)));
    }

    [ApiFact]
    public async Task The_default_tenant_can_have_limits_and_tokens_but_no_quota()
    {
        await _tenants.AlterAsync("default", s => s with { MaxOperationsPerSecond = 7 });
        await _tenants.CreateTokenAsync("default");
        var described = await _tenants.DescribeAsync("default");
        Assert.Equal((7, 1), (described.Settings.MaxOperationsPerSecond, described.Tokens));
        Assert.Equal(["default"], (await ListAsync()).Select(t => t.Name));
        await Assert.ThrowsAsync<ArgumentException>(() => _tenants.AlterAsync("default", s => s with { MaxKeys = 1 }));
        await Assert.ThrowsAsync<ArgumentException>(() => _tenants.AlterAsync("default", s => s with { Partitions = 2 }));
    }

    [ApiFact]
    public async Task The_default_tenant_can_be_opened_by_its_name()
    {
        await _tenants.Open("default").PutAsync("k", "v");
        Assert.Equal(1, (await _tenants.DescribeAsync("default")).Keys);
    }

    [ApiFact]
    public async Task A_batch_can_have_keys_in_several_partitions()
    {
        var tenant = await _tenants.CreateAsync("wide", new TenantSettings { Partitions = 64 });
        using var together = tenant.CreateBatch().Put("{a}1", "1").Put("{a}2", "2").Increment("{a}3");
        Assert.True((await tenant.BatchAsync(together)).Succeeded);
        using var apart = tenant.CreateBatch();
        for (var i = 0; i < 10; i++)
            apart.Put($"k{i}", "v");
        Assert.True((await tenant.BatchAsync(apart)).Succeeded);
        Assert.Equal("v", (await tenant.GetAsync("k7"))?.Text);
    }

    /// <summary>All partitions of this tenant are in one group, so the batch is an ordinary write.</summary>
    [Fact]
    public async Task The_outcome_of_a_batch_over_several_partitions_can_be_queried()
    {
        var oneGroup = new HashRing([new(1)], virtualNodes: 16);
        var tenant = await new TenantDirectory(
            _executor, () => oneGroup, new CommandLimits(), TimeSpan.FromMinutes(2)).CreateAsync("wide", new TenantSettings { Partitions = 64 });
        await tenant.GetAsync("1");
        using var batch = tenant.CreateBatch().Increment("1").Increment("2").Increment("3");
        _executor.Fault = _ => (OperationStatus.OutcomeUnknown, "no answer");
        var unknown = await Assert.ThrowsAsync<OutcomeUnknownException>(() => tenant.BatchAsync(batch).AsTask());
        Assert.Equal(new RequestId(1, 7, 9), unknown.Request);
    }

    [ApiFact]
    public async Task A_batch_can_be_sent_through_any_instance_of_its_tenant()
    {
        await _tenants.CreateAsync("orders");
        await _tenants.CreateAsync("users");
        using var batch = _tenants.Open("orders").CreateBatch().Put("k", "v");
        Assert.True((await _tenants.Open("orders").BatchAsync(batch)).Succeeded);
        await Assert.ThrowsAsync<ArgumentException>(() => _tenants.Open("users").BatchAsync(batch).AsTask());
    }

    [ApiFact]
    public async Task A_new_tenant_does_not_see_the_keys_of_a_dropped_one_with_the_same_name()
    {
        var first = await _tenants.CreateAsync("orders");
        await first.PutAsync("k", "v");
        Assert.True(await _tenants.DropAsync("orders"));
        Assert.False(await _tenants.DropAsync("orders"));
        Assert.Equal("There is no tenant orders.", (await Assert.ThrowsAsync<UnknownTenantException>(async () => await first.GetAsync("k"))).Message);
        await Assert.ThrowsAsync<UnknownTenantException>(() => _tenants.DescribeAsync("orders"));
        var second = await _tenants.CreateAsync("orders");
        Assert.Null(await second.GetAsync("k"));
        // The first instance was opened by name and addresses the new tenant.
        Assert.Null(await first.GetAsync("k"));
    }

    [ApiFact]
    public async Task Tenant_names_are_validated_and_unique()
    {
        foreach (var name in new[] { "", "a b", "ä", "a/b", new string('a', 65), "\0" })
            await Assert.ThrowsAsync<ArgumentException>(() => _tenants.CreateAsync(name));
        await Assert.ThrowsAsync<ArgumentException>(() => _tenants.CreateAsync("default"));
        await Assert.ThrowsAsync<ArgumentException>(() => _tenants.DropAsync("default"));
        await _tenants.CreateAsync(new string('a', 64));
        await Assert.ThrowsAsync<TenantExistsException>(() => _tenants.CreateAsync(new string('a', 64)));
        Assert.Equal(["default", new string('a', 64)], (await ListAsync()).Select(t => t.Name));
    }

    /// <summary>A node stops after it has written the catalogue and before it has informed the groups. Another node informs them.</summary>
    [Fact]
    public async Task A_creation_that_a_stopped_node_left_incomplete_is_finished()
    {
        _executor.Fault = operation => operation.Route.Partition == 0 ? null : (OperationStatus.Unavailable, "the node stops");
        await Assert.ThrowsAsync<UnavailableException>(() => _tenants.CreateAsync("orders"));
        _executor.Fault = null;
        var tenant = _tenants.Open("orders");
        Assert.Contains(
            "is being created",
            (await Assert.ThrowsAsync<UnavailableException>(async () =>
                await tenant.PutAsync("k", "v", new WriteOptions { Timeout = TimeSpan.FromMilliseconds(100) }))).Message,
            StringComparison.Ordinal);
        await _tenants.Parts.Administration.FinishPendingAsync(CancellationToken.None);
        await tenant.PutAsync("k", "v");
        await _tenants.Parts.Administration.FinishPendingAsync(CancellationToken.None);
        Assert.Equal("v", (await tenant.GetAsync("k"))!.Value.Text);
    }

    /// <summary>As in a group that is added after a recovery. A move into an older group must not look like another recovery.</summary>
    [Fact]
    public async Task A_new_tenant_in_a_young_group_begins_above_the_revisions_of_the_catalogue()
    {
        using var groups = new SeparateGroups(3);
        groups.Lengthen(0, 1_000);
        Assert.True(await LockAsync(await OnNode(groups).CreateAsync("orders")) > 1_000);
    }

    /// <summary>Fencing tokens are revisions, and a revision depends on the length of the group's log.</summary>
    [Fact]
    public async Task Fencing_tokens_grow_from_a_dropped_tenant_to_the_next_one_of_its_name_in_any_group()
    {
        using var groups = new SeparateGroups(3);
        var tenants = OnNode(groups);
        groups.Lengthen(1, 1_000);
        var last = 0UL;
        // Each tenant has a new partition, and the ring spreads these over all groups.
        for (var i = 0; i < 12; i++)
        {
            var token = await LockAsync(await tenants.CreateAsync("orders"));
            Assert.True(token > last, $"token {token} after {last}");
            last = token;
            await tenants.DropAsync("orders");
        }
    }

    [Fact]
    public async Task The_names_of_its_tokens_are_free_although_a_group_of_the_dropped_tenant_has_no_leader()
    {
        await _tenants.CreateAsync("orders");
        await _tenants.Parts.Tokens.CreateTokenAsync("report", TokenRole.ReadOnly, "orders", null, default);
        _executor.Fault = operation => operation.Route.Partition == 0 ? null : (OperationStatus.Unavailable, "no leader");
        await Assert.ThrowsAsync<UnavailableException>(() => _tenants.DropAsync("orders"));
        await _tenants.Parts.Tokens.CreateTokenAsync("report", TokenRole.ReadOnly, "default", null, default);
        _executor.Fault = null;
        await _tenants.Parts.Administration.FinishPendingAsync(default);
        Assert.Equal("default", Assert.Single(await _tenants.Parts.Tokens.ListTokensAsync(default)).Tenant);
    }

    /// <summary>Two nodes find the expired token. One removes it and creates another, before the other one removes it.</summary>
    [Fact]
    public async Task A_new_token_is_not_taken_for_the_expired_one_of_its_name()
    {
        var catalogue = new Tenant(_executor, new FixedRoute(PartitionRoute.Catalogue), new(), TimeSpan.FromMinutes(2));
        await catalogue.PutAsync(TokenRecord.KeyOfHash("old"), new TokenRecord("report", "read-only", 1) { Tenant = "default", Expires = 2 }.Write());
        await catalogue.PutAsync(TokenRecord.NameKeyOf("report"), "old"u8.ToArray());
        var isCreated = false;
        var late = new HeldUpExecutor(_executor)
        {
            Before = operation =>
            {
                if (isCreated || CommandEnvelope.Kind(operation.Command.Span) != CommandKind.Batch)
                    return null;
                isCreated = true;
                return () => _tenants.Parts.Tokens.CreateTokenAsync("report", TokenRole.ReadOnly, "default", null, default);
            },
        };
        await new TenantDirectory(late, () => Ring, new CommandLimits(), TimeSpan.FromMinutes(2))
            .Parts.Tokens.CreateTokenAsync("other", TokenRole.ReadOnly, "default", null, default);
        Assert.Equal(["other", "report"], (await _tenants.Parts.Tokens.ListTokensAsync(default)).Select(t => t.Name));
    }

    /// <summary>The last revision of the dropped tenant is not known yet. The creation of the next one asks the groups for it.</summary>
    [Fact]
    public async Task A_tenant_is_created_only_after_the_groups_have_removed_the_earlier_one_of_its_name()
    {
        using var groups = new SeparateGroups(3);
        var earlier = await LockAsync(await InLongestGroupAsync(groups));
        // The catalogue is changed, and no group is informed yet.
        await RunUntilStopAsync(groups, 3, node => node.DropAsync("orders"));
        // The group still counts as a holder, so it cannot be removed before it is asked.
        Assert.Equal(1, (await OnNode(groups).Parts.Moves.CountHeldAsync(1, default)).Partitions);
        groups[1].Fault = _ => (OperationStatus.Unavailable, "no leader");
        await Assert.ThrowsAsync<UnavailableException>(() => OnNode(groups).CreateAsync("orders"));
        Assert.Null(await OnNode(groups).ReadLocalRecordAsync("orders", default));
        groups[1].Fault = null;
        var next = await OnNode(groups).CreateAsync("orders");
        Assert.True(await LockAsync(next) > earlier);
        await OnNode(groups).DropAsync("orders");
        Assert.Equal(0, (await OnNode(groups).Parts.Moves.CountHeldAsync(1, default)).Partitions);
    }

    /// <summary>The group may have deleted the partition already when the creation of the next tenant asks for its last revision.</summary>
    [Fact]
    public async Task The_last_revision_survives_a_node_stop_at_any_step_of_a_drop()
    {
        for (var steps = 0; steps < 13; steps++)
        {
            using var groups = new SeparateGroups(3);
            var tenant = await InLongestGroupAsync(groups);
            // The revisions come from the group with the longest log, and the partition is in another group afterwards.
            await MoveAsync(groups, 2);
            var earlier = await LockAsync(tenant);
            await RunUntilStopAsync(groups, steps, node => node.DropAsync("orders"));
            await OnNode(groups).Parts.Administration.FinishPendingAsync(default);
            await OnNode(groups).DropAsync("orders");
            for (var i = 0; i < 3; i++)
            {
                Assert.True(await LockAsync(await OnNode(groups).CreateAsync("orders")) > earlier, $"stopped after {steps} steps");
                await OnNode(groups).DropAsync("orders");
            }
        }
    }

    /// <summary>
    /// The target group of a move has the partition when the tenant is dropped, and the catalogue does not know it yet. A node with an older
    /// route to that group still finds the partition there and gets revisions from it.
    /// </summary>
    [Fact]
    public async Task Revisions_that_a_partition_had_on_its_way_to_another_group_count_too()
    {
        using var groups = new SeparateGroups(3);
        await OnNode(groups).CreateAsync("orders");
        await MoveAsync(groups, 2);
        var tenant = OnNode(groups).Open("orders");
        await tenant.GetAsync("k");
        await MoveAsync(groups, 1);
        await OnNode(groups).BeginMoveAsync("orders", 0, 2);
        Assert.NotNull(await groups.SendAsync((await OnNode(groups).Parts.Moves.ReadMovesLocallyAsync(default)).Single(), order: 1_000_000));
        groups.Lengthen(2, 1_000);
        var earlier = await LockAsync(tenant);
        await OnNode(groups).DropAsync("orders");
        for (var i = 0; i < 3; i++)
        {
            Assert.True(await LockAsync(await OnNode(groups).CreateAsync("orders")) > earlier);
            await OnNode(groups).DropAsync("orders");
        }
    }

    /// <summary>
    /// A group is removed when it holds no partition. A partition that the count missed during a move would be deleted with its keys.
    /// </summary>
    [Fact]
    public async Task A_partition_that_arrives_during_the_count_of_a_group_is_counted()
    {
        using var groups = new SeparateGroups(3);
        await OnNode(groups).CreateAsync("orders");
        await MoveAsync(groups, 2);
        await OnNode(groups).BeginMoveAsync("orders", 0, 1);
        var (heldUp, scans) = (new HeldUpExecutor(groups), 0);
        heldUp.Before = operation =>
            CommandEnvelope.Kind(operation.Command.Span) == CommandKind.Scan && ++scans == 2 ? () => MoveAsync(groups, 1) : null;
        var counted = await new TenantDirectory(heldUp, () => Ring, new CommandLimits(), TimeSpan.FromMinutes(2))
            .Parts.Moves.CountHeldAsync(1, default);
        Assert.InRange(counted.Partitions, 1, 2);
    }

    /// <summary>The move was planned with an outdated list of groups, and a removed group is deleted as soon as it is empty.</summary>
    [Fact]
    public async Task No_partition_moves_to_a_removed_group()
    {
        using var groups = new SeparateGroups(3);
        var (heldUp, ring) = (new HeldUpExecutor(groups), Ring);
        var node = new TenantDirectory(heldUp, () => ring, new CommandLimits(), TimeSpan.FromMinutes(2));
        await node.CreateAsync("orders");
        var record = (await node.ReadLocalRecordAsync("orders", default))!;
        var from = record.Partitions[0].Group;
        var move = new PartitionMoveRecord("orders", record.Id, record.Partitions[0].Number, 0, from, (from % 3) + 1);
        ring = new HashRing(Ring.Groups.Where(g => g.Group != move.To));
        Assert.False(await node.Parts.Moves.TryBeginMoveAsync(move, default));
        // The group may also be removed between the check of the groups and the record of the move.
        ring = Ring;
        var catalogue = new Tenant(groups, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, TimeSpan.FromMinutes(2));
        heldUp.Before = operation =>
            CommandEnvelope.Kind(operation.Command.Span) == CommandKind.Batch ? () =>
                catalogue.PutAsync(CatalogueKeys.Groups, CatalogueKeys.Groups).AsTask() : null;
        Assert.False(await node.Parts.Moves.TryBeginMoveAsync(move, default));
        heldUp.Before = null;
        await catalogue.DeleteAsync(CatalogueKeys.Groups);
        Assert.True(await node.Parts.Moves.TryBeginMoveAsync(move, default));
    }

    [Fact]
    public async Task A_group_without_a_leader_does_not_delay_tenants_in_other_groups()
    {
        using var groups = new SeparateGroups(3);
        for (uint group = 1; group <= 3; group++)
            groups[group].Fault = _ => (OperationStatus.Unavailable, "no leader");
        var names = Enumerable.Range(0, 9).Select(i => $"t{i}").ToList();
        foreach (var name in names)
            await Assert.ThrowsAsync<UnavailableException>(() => OnNode(groups).CreateAsync(name));
        groups[2].Fault = groups[3].Fault = null;
        await Assert.ThrowsAsync<UnavailableException>(() => OnNode(groups).Parts.Administration.FinishPendingAsync(default));
        foreach (var name in names)
        {
            if ((await OnNode(groups).ReadLocalRecordAsync(name, default))!.Partitions[0].Group != 1)
                await OnNode(groups).Open(name).PutAsync("k", "v");
        }
    }

    /// <summary>
    /// Otherwise a released lock would stay held until its time to live ends, and keys would expire although the holder of their lease
    /// runs.
    /// </summary>
    [Fact]
    public async Task Renewals_and_releases_of_locks_and_leases_are_exempt_from_the_rate_limit()
    {
        var limiters = new TenantLimiters(new StandingClock());
        var tenants = new TenantDirectory(_executor, () => Ring, new CommandLimits(), TimeSpan.FromMinutes(2), limiters: limiters);
        var tenant = await tenants.CreateAsync("small", new TenantSettings { MaxOperationsPerSecond = 5 });
        var held = await tenant.LockAsync("held");
        await tenant.AcquireLockAsync("lock", "me");
        var lease = new LockToken("lease", (await tenant.AcquireLockAsync("lease", "me", new() { TimeToLive = TimeSpan.FromHours(1) })).FencingToken);
        limiters.All.Single().ApplyLimits(await tenants.ReadLocalRecordAsync("small", default));
        for (var i = 0; i < 5; i++)
            await tenant.GetAsync("k");
        await Assert.ThrowsAsync<QuotaExceededException>(() => tenant.GetAsync("k").AsTask());
        Assert.True((await tenant.RenewLockAsync("lock", "me", TimeSpan.FromMinutes(1))).IsHeld);
        Assert.True(await tenant.ReleaseLockAsync("lock", "me"));
        Assert.True(await tenant.KeepLeaseAsync(lease, TimeSpan.FromMinutes(1)));
        Assert.True(await tenant.RevokeLeaseAsync(lease));
        await held.DisposeAsync();
        await using var next = await _tenants.Open("small").TryLockAsync("held");
        Assert.NotNull(next);
    }

    private static TenantDirectory OnNode(SeparateGroups groups) => new(groups, () => Ring, new CommandLimits(), TimeSpan.FromMinutes(2));

    /// <summary>Runs an action on a node that stops after a number of operations.</summary>
    private static async Task RunUntilStopAsync(SeparateGroups groups, int steps, Func<TenantDirectory, Task> action)
    {
        groups.StopsAfter = steps;
        try
        {
            await action(OnNode(groups));
        }
        catch (UnavailableException)
        {
            // The node has stopped before the action was complete.
        }

        groups.StopsAfter = null;
    }

    /// <summary>
    /// A delayed progress report must not overwrite the newer state of the move, or the former group would never be told to delete the
    /// partition.
    /// </summary>
    [Fact]
    public async Task A_late_progress_report_does_not_prevent_the_deletion_in_the_former_group()
    {
        using var groups = new SeparateGroups(3);
        var node = OnNode(groups);
        await (await node.CreateAsync("orders")).PutAsync("key", "value");
        var from = (await node.DescribeAsync("orders")).Groups[0];
        var to = (from % 3) + 1;
        await node.BeginMoveAsync("orders", 0, to);
        var move = Assert.Single(await node.Parts.Moves.ReadMovesLocallyAsync(default));
        var known = 0UL;
        Assert.False(await node.Parts.Moves.ContinueMoveAsync(move, (sent, order) => groups.SendAsync(sent, known = order), default));
        Assert.Equal(0UL, await node.Parts.Moves.ReportAsync(move with { SentBytes = 1 }, known, default));
        Assert.True(await node.Parts.Moves.ContinueMoveAsync(move, groups.SendAsync, default));
        Assert.Equal([0, 1], new[] { from, to }.Select(g => groups[g].Count(new Space(move.Partition, Keyspace.User))));
    }

    /// <summary>
    /// Only the source group knows whether it has released the partition. The catalogue records the requested change, which is decided when
    /// the source group has a leader.
    /// </summary>
    [Theory]
    [InlineData(1, false)]
    [InlineData(1, true)]
    [InlineData(3, false)]
    [InlineData(3, true)]
    public async Task A_move_can_be_changed_while_its_source_group_has_no_leader(uint to, bool wasReleased)
    {
        using var groups = new SeparateGroups(3);
        var node = OnNode(groups);
        var tenant = await node.CreateAsync("orders");
        await tenant.PutAsync("key", "value");
        await MoveAsync(groups, 1);
        await node.BeginMoveAsync("orders", 0, 2);
        var move = Assert.Single(await node.Parts.Moves.ReadMovesLocallyAsync(default));
        // The node that runs the move stops before it can update the catalogue.
        if (wasReleased)
            await node.Parts.Moves.ContinueMoveAsync(move, async (sent, order) => await groups.SendAsync(sent, order) is null ? sent : null, default);
        groups[1].Fault = _ => (OperationStatus.Unavailable, "no leader");
        var moved = Task.CompletedTask;
        if (to == 1)
            Assert.True((await node.BeginMoveAsync("orders", 0, 1)).IsTakenBack);
        else
            moved = await StartMoveAsync(node, to);
        await foreach (var listed in node.ListMovesAsync())
            Assert.Equal((move.Partition, 1u, to == 1), (listed.Number, listed.From, listed.IsTakenBack));
        if (to == 1)
            Assert.Contains(
                "Group 1 does not answer",
                (await Assert.ThrowsAsync<GroupChangeException>(() => node.MoveAsync("orders", 0, 1))).Message,
                StringComparison.Ordinal);
        groups[1].Fault = null;
        await node.EndMovesAsync(groups);
        Assert.Equal(wasReleased ? 2 : to, Assert.Single((await node.DescribeAsync("orders")).Groups));
        Assert.Equal("value", (await tenant.GetAsync("key"))?.Text);
        // The partition is pinned only if it is in the group that was requested last.
        Assert.Equal(!wasReleased, (await node.ReadLocalRecordAsync("orders", default))!.Partitions[0].IsPinned);
        if (wasReleased && to != 1)
            Assert.Contains(
                "is in group 2, not in group 3", (await Assert.ThrowsAsync<GroupChangeException>(() => moved)).Message, StringComparison.Ordinal);
        else
            await moved;
    }

    [Fact]
    public async Task A_caller_that_awaits_a_move_gets_an_exception_when_the_move_is_cancelled()
    {
        using var groups = new SeparateGroups(3);
        var node = OnNode(groups);
        await node.CreateAsync("orders");
        await MoveAsync(groups, 1);
        var moved = await StartMoveAsync(node, 2);
        await node.BeginMoveAsync("orders", 0, 1);
        Assert.Contains(
            "is in group 1, not in group 2", (await Assert.ThrowsAsync<GroupChangeException>(() => moved)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_requested_move_pins_the_partition_although_the_ring_has_started_the_same_move()
    {
        using var groups = new SeparateGroups(3);
        var node = OnNode(groups);
        await node.CreateAsync("orders");
        var record = (await node.ReadLocalRecordAsync("orders", default))!;
        var (number, from) = (record.Partitions[0].Number, record.Partitions[0].Group);
        var to = (from % 3) + 1;
        Assert.True(await node.Parts.Moves.TryBeginMoveAsync(new PartitionMoveRecord("orders", record.Id, number, 0, from, to), default));
        await MoveAsync(groups, to);
        Assert.Equal(new TenantPartition(number, to, IsPinned: true), (await node.ReadLocalRecordAsync("orders", default))!.Partitions[0]);
        // A move that was planned before the partition was pinned is refused.
        Assert.False(await node.Parts.Moves.TryBeginMoveAsync(new PartitionMoveRecord("orders", record.Id, number, 0, to, from), default));
    }

    /// <summary>The source group answers only after the second request for more partitions.</summary>
    [Fact]
    public async Task A_cancelled_division_keeps_a_later_request_for_more_partitions()
    {
        using var groups = new SeparateGroups(3);
        var node = OnNode(groups);
        await node.CreateAsync("orders", new TenantSettings { Partitions = 2 });
        await node.AlterAsync("orders", s => s with { Partitions = 3 });
        Assert.True(await node.Parts.Splits.TryBeginSplitsAsync([], 1, default));
        var move = Assert.Single(await node.Parts.Moves.ReadMovesLocallyAsync(default));
        groups[move.From].Fault = _ => (OperationStatus.Unavailable, "no leader");
        Assert.True((await node.BeginMoveAsync("orders", move.Index, move.From)).IsTakenBack);
        await Assert.ThrowsAsync<UnavailableException>(() => node.AlterAsync("orders", s => s with { Partitions = 4 }));
        groups[move.From].Fault = null;
        await node.EndMovesAsync(groups);
        var record = (await node.ReadLocalRecordAsync("orders", default))!;
        Assert.Equal((2, 4), (record.Partitions.Count, record.TargetPartitionCount));
    }

    /// <summary>
    /// The node that created the tenant has stopped before it informed the group. That the group does not know the partition does not mean
    /// that it has released it.
    /// </summary>
    [Fact]
    public async Task A_move_of_a_partition_that_its_group_does_not_know_yet_can_be_cancelled()
    {
        using var groups = new SeparateGroups(3);
        var node = OnNode(groups);
        for (uint group = 1; group <= 3; group++)
            groups[group].Fault = _ => (OperationStatus.Unavailable, "the node stops");
        await Assert.ThrowsAsync<UnavailableException>(() => node.CreateAsync("orders"));
        for (uint group = 1; group <= 3; group++)
            groups[group].Fault = null;
        var record = (await node.ReadLocalRecordAsync("orders", default))!;
        var (number, from) = (record.Partitions[0].Number, record.Partitions[0].Group);
        var move = new PartitionMoveRecord("orders", record.Id, number, 0, from, (from % 3) + 1);
        Assert.True(await node.Parts.Moves.TryBeginMoveAsync(move, default));
        Assert.True((await node.BeginMoveAsync("orders", 0, from)).IsTakenBack);
        await Assert.ThrowsAsync<UnavailableException>(() => node.Parts.Moves.ContinueMoveAsync(move, groups.SendAsync, default));
        await node.Parts.Administration.FinishPendingAsync(default);
        await node.EndMovesAsync(groups);
        Assert.Equal(from, Assert.Single((await node.DescribeAsync("orders")).Groups));
    }

    private static async Task<Tenant> InLongestGroupAsync(SeparateGroups groups)
    {
        var tenant = await OnNode(groups).CreateAsync("orders");
        await MoveAsync(groups, 1);
        groups.Lengthen(1, 1_000);
        return tenant;
    }

    /// <summary>Starts a move and waits until the catalogue has recorded it. Returns the task of the move.</summary>
    private static async Task<Task> StartMoveAsync(TenantDirectory node, uint to)
    {
        var moved = node.MoveAsync("orders", 0, to);
        await Wait.UntilAsync(async () => !(await node.Parts.Moves.ReadMovesLocallyAsync(default)).All(m => m.To != to));
        return moved;
    }

    private static async Task MoveAsync(SeparateGroups groups, uint to)
    {
        var node = OnNode(groups);
        await node.BeginMoveAsync("orders", 0, to);
        await node.EndMovesAsync(groups);
    }

    private static async Task<ulong> LockAsync(Tenant tenant) => (await tenant.AcquireLockAsync("lock", "me")).FencingToken;

    private static async Task<List<string>> NamesAsync(Tenant tenant)
    {
        var names = new List<string>();
        await foreach (var entry in tenant.ScanAsync("", new ScanOptions { PageSize = 7 }))
            names.Add(Encoding.UTF8.GetString(entry.Key.Span));
        return names;
    }

    private async Task<List<TenantDescription>> ListAsync()
    {
        var all = new List<TenantDescription>();
        await foreach (var tenant in _tenants.ListAsync())
            all.Add(tenant);
        return all;
    }
}
