using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Restores that replace tenants, interrupted or disturbed before each of their requests.</summary>
public sealed class ReplaceTests
{
    private const int Keys = 8;

    /// <summary>The backup lacks database 1, and the cluster lacks database 2.</summary>
    [Fact]
    public async Task A_node_that_stops_anywhere_leaves_all_old_data_or_all_restored_data()
    {
        var outcomes = new HashSet<(bool IsRestored, Type? Failure)>();
        for (var (at, isDone) = (0, false); !isDone; at++)
        {
            using var cluster = await Cluster.CreateAsync();
            cluster.Groups.StopsAfter = at;
            var failure = await Record.ExceptionAsync(() => RestoreAsync(cluster.Groups));
            (cluster.Groups.StopsAfter, isDone) = (null, failure is null);
            var isRestored = await cluster.EndAsync();
            Assert.True(failure is OutcomeUnknownException || isRestored == isDone, $"{at}: {failure}");
            outcomes.Add((isRestored, failure?.GetType()));
        }

        Assert.Contains((true, typeof(OutcomeUnknownException)), outcomes);
        Assert.Contains((false, typeof(RestoreException)), outcomes);
    }

    [Theory]
    [InlineData("move")]
    [InlineData("ring")]
    [InlineData("split")]
    [InlineData("drop")]
    [InlineData("database")]
    public async Task A_change_of_the_partitions_never_happens_between_the_load_and_the_switch(string change)
    {
        var refused = 0;
        for (var at = 1; ; at++)
        {
            using var cluster = await Cluster.CreateAsync();
            var (requests, isLoading, isRecorded, wasLoading, hasChanged) = (0, false, false, false, default(bool?));
            var slow = new HeldUpExecutor(cluster.Groups)
            {
                Before = operation =>
                {
                    isLoading |= operation.Command.Span[0] == (byte)CommandKind.BeginImport;
                    return Interlocked.Increment(ref requests) == at ? ChangeAsync : null;
                },
            };
            var failure = await Record.ExceptionAsync(() => RestoreAsync(slow));
            if (hasChanged is null)
                break;
            Assert.True(failure is null || (hasChanged.Value && !isLoading), $"{at}: {failure}");
            Assert.NotEqual(isRecorded, hasChanged);
            // No keeper ends the move here.
            if (hasChanged.Value && !wasLoading && change is "move" or "ring" or "split")
                Assert.IsType<UnavailableException>(failure);
            refused += hasChanged.Value ? 0 : 1;

            async Task ChangeAsync()
            {
                isRecorded = (await cluster.Tenants.Parts.Catalogue.ListRestoresAsync(ReadConsistency.Linearizable, default)).Count > 0;
                wasLoading = isLoading;
                hasChanged = await cluster.TryChangeAsync(change);
            }
        }

        Assert.True(refused > 20, $"{refused} changes were refused");
    }

    [Fact]
    public async Task A_caller_that_cancels_during_the_pause_leaves_no_request_waiting()
    {
        using var cluster = await Cluster.CreateAsync();
        using var cancellation = new CancellationTokenSource();
        var slow = new HeldUpExecutor(cluster.Groups)
        {
            Before = operation => operation.Command.Span[0] == (byte)CommandKind.Pause ? cancellation.CancelAsync : null,
        };
        await RestoreAsync(slow, cancellationToken: cancellation.Token);
        Assert.Empty(await cluster.Tenants.Parts.Catalogue.ListRestoresAsync(ReadConsistency.Linearizable, default));
        Assert.True(await cluster.EndAsync());
    }

    [Fact]
    public async Task A_tenant_that_a_starting_service_creates_meanwhile_is_replaced_too()
    {
        using var cluster = await Cluster.CreateAsync();
        await cluster.Tenants.DropAsync("orders");
        var creations = 0;
        var slow = new HeldUpExecutor(cluster.Groups)
        {
            // Partitions are reserved after the tenants were matched.
            Before = operation => operation.Kind == OperationKind.Write && operation.Command.Span.IndexOf("last-partition"u8) >= 0
                && creations++ == 0
                ? () => cluster.Tenants.CreateAsync("orders", new() { Partitions = 2 }) : null,
        };
        await RestoreAsync(slow);
        Assert.Equal(2, (await cluster.Tenants.Parts.Descriptions.ListPartitionsAsync("orders", default)).Count);
        Assert.True(await cluster.EndAsync());
    }

    [Fact]
    public async Task A_drop_that_is_overtaken_does_not_drop_the_next_tenant_of_the_name()
    {
        using var cluster = await Cluster.CreateAsync();
        var writes = 0;
        var slow = new HeldUpExecutor(cluster.Groups) { Before = o => o.Kind == OperationKind.Write && writes++ == 0 ? CreateAgainAsync : null };
        Assert.False(await new TenantDirectory(slow, () => null, CommandLimits.Default, TimeSpan.FromMinutes(1)).DropAsync("orders"));
        Assert.Equal(0, (await cluster.Tenants.DescribeAsync("orders")).Keys);

        async Task CreateAgainAsync()
        {
            await cluster.Tenants.DropAsync("orders");
            await cluster.Tenants.CreateAsync("orders");
        }
    }

    [Fact]
    public async Task A_restore_of_many_partitions_is_removed_from_the_disk_that_it_has_filled()
    {
        using var cluster = await Cluster.CreateAsync();
        var record = new TenantRecord
        {
            Id = 1, InitialPartitionCount = 64, Partitions = [.. Enumerable.Range(1, 64).Select(p => new TenantPartition((uint)p, 1))],
        };
        await cluster.Tenants.Restores().Records.BeginRestoreAsync(
            [.. Enumerable.Range(0, 50).Select(i => new RestoredTenant($"t{i}", 0, record))], null, default);
        cluster.Groups[0].Fault = operation => operation.Kind == OperationKind.Write && !DiskHealth.NeedsNoSpace(0, operation.Command.Span)
            ? (OperationStatus.Unavailable, "the disk is full") : null;
        Assert.False(await cluster.EndAsync());
    }

    [Fact]
    public async Task Every_replacement_changes_the_revision_of_a_key_and_later_writes_exceed_it()
    {
        using var cluster = await Cluster.CreateAsync();
        var orders = cluster.Tenants.Open("orders");
        for (var round = 0; round < 3; round++)
        {
            var watched = (await orders.GetAsync("k1"))!.Value.Revision;
            var written = (await orders.PutAsync("k1", "later")).Revision;
            await RestoreAsync(cluster.Groups);
            Assert.False((await orders.CompareAndSetAsync("k1", watched, "derived from the later value")).Succeeded);
            Assert.InRange(written, watched + 1, (await orders.GetAsync("k1"))!.Value.Revision - 1);
        }
    }

    [Fact]
    public async Task A_guard_that_needs_one_partition_is_not_spread_over_several()
    {
        using var cluster = await Cluster.CreateAsync();
        var refusal = await Assert.ThrowsAsync<RestoreException>(() => RestoreAsync(cluster.Groups, PartitionGuards.None.With("k"u8, [.. "l"u8])));
        Assert.Contains("needs a single partition", refusal.Message, StringComparison.Ordinal);
        Assert.False(await cluster.EndAsync());
    }

    [Fact]
    public async Task A_cluster_of_an_earlier_level_refuses_and_says_how_to_raise_it()
    {
        using var cluster = await Cluster.CreateAsync(level: 3);
        var refusal = await Assert.ThrowsAsync<RestoreException>(() => RestoreAsync(cluster.Groups));
        Assert.Contains("needs feature level 4", refusal.Message, StringComparison.Ordinal);
        Assert.False(await cluster.EndAsync());
    }

    /// <summary>A write of a later level would wait at the leader, and the writes of all tenants behind it.</summary>
    [Fact]
    public async Task The_refusal_of_a_default_tenant_with_keys_needs_no_write()
    {
        using var cluster = await Cluster.CreateAsync(FeatureLevel.First);
        cluster.Groups[1].Fault = operation => operation.Kind == OperationKind.Write ? (OperationStatus.Unavailable, "the level is too low") : null;
        await Assert.ThrowsAsync<RestoreException>(
            () => cluster.Tenants.Restores().Records.BeginRestoreAsync(
                [new RestoredTenant("default", 0, TenantRecord.CreateDefault())], null, default));
    }

    private static TenantDirectory DirectoryOf(IOperationExecutor groups) => new(
        groups, () => new HashRing([new(1), new(2), new(3)], virtualNodes: 16), new CommandLimits(), TimeSpan.FromSeconds(5));

    private static async Task RestoreAsync(IOperationExecutor groups, PartitionGuards? guards = null, CancellationToken cancellationToken = default)
    {
        var backup = new MemoryBackup();
        BackupTenant[] tenants =
            [backup.Add("default", null), backup.Add("orders", RecordOf(40), guards: guards), backup.Add("default:0:2", RecordOf(41))];
        foreach (var (tenant, i) in tenants.SelectMany(tenant => Enumerable.Range(0, Keys).Select(i => (tenant, i))))
            backup.Put(tenant, $"k{i}", "restored");
        await new ClusterRestore(groups, DirectoryOf(groups).Parts, TimeSpan.FromSeconds(5)) { Patience = TimeSpan.Zero }
            .RunAsync(new MemoryStream(await backup.WriteAsync()), new() { Replace = true }, cancellationToken);

        static TenantRecord RecordOf(uint id) => new() { Id = id, InitialPartitionCount = 1, Partitions = [new TenantPartition(id, 9)] };
    }

    private sealed class Cluster : IDisposable
    {
        public SeparateGroups Groups { get; } = new(3);

        public TenantDirectory Tenants => field ??= DirectoryOf(Groups);

        public static async Task<Cluster> CreateAsync(int level = FeatureLevel.Current)
        {
            var cluster = new Cluster();
            for (var group = 0u; group <= 3; group++)
                cluster.Groups[group].FeatureLevel = level;
            foreach (var tenant in new[] { await cluster.Tenants.CreateAsync("orders", new() { Partitions = 3 }), cluster.Open(0), cluster.Open(1) })
            {
                for (var i = 0; i < Keys; i++)
                    await tenant.PutAsync($"k{i + 1}", "old");
            }

            return cluster;
        }

        /// <summary>Ends the restore as the leader of the meta group would. Returns true if all data is restored, false if all is old.</summary>
        public async Task<bool> EndAsync()
        {
            foreach (var (note, _) in await Tenants.Parts.Catalogue.ListRestoresAsync(ReadConsistency.Linearizable, default))
                await Tenants.Restores().Records.EndRestoreAsync(note.Key, default);
            var isRestored = await Open(0).GetAsync("k0") is not null;
            foreach (var tenant in new[] { Tenants.Open("orders"), Open(0), Open(isRestored ? 2 : 1) })
            {
                for (var i = 0; i < Keys; i++)
                    Assert.Equal(isRestored ? "restored" : "old", (await tenant.GetAsync($"k{(isRestored ? i : i + 1)}"))?.Text);
            }

            var machines = Enumerable.Range(1, 3).Select(group => Groups[(uint)group]).ToList();
            Assert.Equal(3 * Keys, machines.Sum(m => m.State.Partitions.Sum(p => m.State.Count(new Space(p, Keyspace.User)))));
            Assert.DoesNotContain(machines, machine => machine.IsAnyPaused);
            return isRestored;
        }

        public async Task<bool> TryChangeAsync(string change)
        {
            var first = (await Tenants.Parts.Descriptions.ListPartitionsAsync("orders", default))[0];
            var other = (first.Group % 3) + 1;
            try
            {
                if (change == "split")
                    await Tenants.AlterAsync("orders", settings => settings with { Partitions = 4 });
                return change switch
                {
                    "move" => (await Tenants.BeginMoveAsync("orders", 0, other)).Number != 0,
                    "ring" => await Tenants.Parts.Moves.TryBeginMoveAsync(new("orders", first.Number, first.Number, 0, first.Group, other), default),
                    "split" => await Tenants.Parts.Splits.TryBeginSplitsAsync([], 1, default),
                    "drop" => await Tenants.DropAsync("orders"),
                    _ => (await Open(5).PutAsync("k", "v")).Revision > 0,
                };
            }
            catch (UnavailableException)
            {
                return false;
            }
        }

        public void Dispose() => Groups.Dispose();

        private Tenant Open(int database) => database == 0 ? Tenants.Open("default")
            : new(Groups, Tenants.RoutesOfDatabase("default", 0, database), new CommandLimits(), TimeSpan.FromSeconds(5));
    }
}
