using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Restores while clients write, and while tenants and databases are created and dropped.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RestoreWithClientsTests : IDisposable
{
    private const int Groups = 3;
    private const ulong LastRevision = 1UL << 41;

    private static readonly RestoredTenant DefaultTenant = new("default", 0, RecordOf(1), HasSettings: false);

    private readonly SeparateGroups _groups = CreateGroups();
    private readonly TenantDirectory _tenants;

    public RestoreWithClientsTests() => _tenants = DirectoryOf(_groups);

    public void Dispose() => _groups.Dispose();

    /// <summary>The write arrives before any of the requests with which the restore begins.</summary>
    [Theory]
    [InlineData(2)]
    [InlineData(FeatureLevel.Current)]
    public async Task A_write_to_another_database_of_the_default_tenant_refuses_its_restore_or_is_refused(int level)
    {
        var (accepted, refused) = (0, 0);
        for (var at = 0; ; at++)
        {
            using var groups = CreateGroups(level);
            var clients = DirectoryOf(groups);
            await CreateEmptyAsync(groups, clients, 1, 2);
            var isWritten = default(bool?);
            var restore = await BeginAsync(groups, at, async () => isWritten = await SucceedsAsync(() => DatabaseOf(groups, clients, 2)
                .PutAsync("probe", "v", new WriteOptions { Timeout = TimeSpan.FromMilliseconds(20) }).AsTask()));
            if (isWritten is not { } hasKey)
                break;
            Assert.Equal(hasKey, restore is null);
            if (restore is not null)
                await clients.Restores().Records.EndRestoreAsync(restore.Note.Key, default);
            Assert.Equal(hasKey, await DatabaseOf(groups, clients, 2).GetAsync("probe") is not null);
            // The databases are in service again.
            await DatabaseOf(groups, clients, 1).PutAsync("k", "v");
            await DatabaseOf(groups, clients, 2).PutAsync("k", "v");
            (accepted, refused) = hasKey ? (accepted + 1, refused) : (accepted, refused + 1);
        }

        Assert.True(accepted > 5 && refused > 2, $"{accepted} writes were accepted, {refused} refused");
    }

    /// <summary>
    /// 1. The end of an earlier restore changes the record of a database, before any of the requests with which the next restore begins.
    /// 2. Its message lets the group serve the database again, just after that restore has taken it.
    /// 3. A client writes to the database.
    /// </summary>
    [Fact]
    public async Task The_end_of_an_earlier_restore_does_not_let_the_next_one_drop_a_key()
    {
        for (var at = 0; ; at++)
        {
            using var groups = CreateGroups();
            var clients = DirectoryOf(groups);
            var earlier = await clients.Restores().Records.BeginRestoreAsync([DefaultTenant], null, default);
            var catalogue = new Tenant(groups, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, TimeSpan.FromSeconds(5));
            await catalogue.PutAsync(earlier.Note.Key, (earlier.Note with { IsCancelled = true }).Write());
            await CreateEmptyAsync(groups, clients, 2);
            var (sent, arrives, answered) = (new TaskCompletionSource(), new TaskCompletionSource(), new TaskCompletionSource());
            var slow = new HeldUpExecutor(groups)
            {
                Before = operation =>
                {
                    if (sent.Task.IsCompleted)
                        answered.TrySetResult();
                    return Is(operation, CommandKind.SetPartition) && sent.TrySetResult() ? () => arrives.Task : null;
                },
            };
            var (ending, requests, isTaken, isWritten) = (default(Task), 0, false, false);
            var next = new HeldUpExecutor(groups)
            {
                Before = operation =>
                {
                    var wasTaken = isTaken;
                    isTaken = Is(operation, CommandKind.BeginImport);
                    return wasTaken ? WriteAsync : requests++ == at ? EndAsync : null;
                },
            };
            await SucceedsAsync(() => DirectoryOf(next).Restores().Records.BeginRestoreAsync([DefaultTenant], null, default));
            arrives.TrySetResult();
            if (ending is null)
                break;
            await ending;
            if (isWritten)
                Assert.NotEmpty(await catalogue.ScanAsync(TenantDatabase.PrefixOf(0)).ToListAsync());

            Task EndAsync() => Task.WhenAny(sent.Task, ending = DirectoryOf(slow).Restores().Records.EndRestoreAsync(earlier.Note.Key, default));

            async Task WriteAsync()
            {
                if (ending is null)
                    return;
                arrives.TrySetResult();
                await Task.WhenAny(answered.Task, ending);
                isWritten = await SucceedsAsync(() => DatabaseOf(groups, clients, 2)
                    .PutAsync("probe", "v", new WriteOptions { Timeout = TimeSpan.FromMilliseconds(20) }).AsTask());
            }
        }
    }

    /// <summary>
    /// 1. A restore stands still before it sets the quota of an empty database, and the cluster ends it.
    /// 2. The next restore drops the database.
    /// 3. The quota arrives, and creates the dropped partition again. A client still has the route to it.
    /// </summary>
    [Fact]
    public async Task A_late_quota_of_a_restore_at_level_2_leaves_no_partition_that_refuses_writes()
    {
        using var groups = CreateGroups(2);
        var clients = DirectoryOf(groups);
        var database = DatabaseOf(groups, clients, 2);
        await database.DeleteAsync("k");
        var isHeldUp = false;
        var slow = new HeldUpExecutor(groups) { Before = operation => !isHeldUp && Is(operation, CommandKind.SetPartition) ? OvertakeAsync : null };
        Assert.False(await SucceedsAsync(() => DirectoryOf(slow).Restores().Records.BeginRestoreAsync([DefaultTenant], null, default)));
        await database.PutAsync("k", "v");
        Assert.Equal("v", (await DatabaseOf(groups, clients, 2).GetAsync("k"))?.Text);

        async Task OvertakeAsync()
        {
            isHeldUp = true;
            await clients.Restores().Records.EndRestoreAsync(
                (await clients.Parts.Catalogue.ListRestoresAsync(ReadConsistency.Linearizable, default))[0].Note.Key, default);
            await clients.Restores().Records.EndRestoreAsync(
                (await clients.Restores().Records.BeginRestoreAsync([DefaultTenant], null, default)).Note.Key, default);
        }
    }

    /// <summary>The level decides how a restore takes databases out of service.</summary>
    [Fact]
    public void The_tenants_of_a_started_node_know_the_feature_level()
    {
        var starting = new StartingExecutor();
        starting.ForwardTo(_groups);
        Assert.Equal(FeatureLevel.Current, ((IOperationExecutor)starting).FeatureLevel);
    }

    /// <summary>A request that finds no tenant looks for a restore of it.</summary>
    [Fact]
    public async Task Requests_for_a_missing_tenant_end_also_if_the_restores_cannot_be_read()
    {
        var orders = _tenants.Open("orders");
        _groups[0].Fault = operation => operation.Kind == OperationKind.StaleRead ? (OperationStatus.Unavailable, "the node is busy") : null;
        await Assert.ThrowsAsync<UnknownTenantException>(() => orders.GetAsync("k").AsTask().WaitAsync(TimeSpan.FromMinutes(1)));
        _groups[0].Fault = null;
        await _tenants.CreateAsync("orders");
        await orders.PutAsync("k", "v");
    }

    /// <summary>The first request for a key of a database creates it.</summary>
    [Fact]
    public async Task A_client_that_reads_another_database_does_not_make_the_restore_fail_at_its_end()
    {
        for (var (at, isRead) = (0, true); isRead; at++)
        {
            using var groups = CreateGroups();
            var clients = DirectoryOf(groups);
            await CreateEmptyAsync(groups, clients, 3);
            isRead = false;
            var restore = await BeginAsync(groups, at, async () =>
            {
                isRead = true;
                await SucceedsAsync(() => DatabaseOf(groups, clients, 3)
                    .GetAsync("k", new ReadOptions { Timeout = TimeSpan.FromMilliseconds(20) }).AsTask());
            });
            await clients.Restores().Commit.CommitRestoreAsync(restore!, LastRevision, null, default);
        }
    }

    [Fact]
    public async Task Keys_in_another_database_refuse_the_restore_of_the_default_tenant_and_stay()
    {
        await DatabaseOf(_groups, _tenants, 3).PutAsync("k", "v");
        var refusal = await Assert.ThrowsAsync<RestoreException>(() => RestoreAsync(CreateBackup(), new RestoreOptions { Tenants = ["default"] }));
        Assert.StartsWith("The default tenant has 1 key,", refusal.Message, StringComparison.Ordinal);
        Assert.Equal("v", (await DatabaseOf(_groups, _tenants, 3).GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task The_name_of_a_tenant_is_taken_while_it_is_restored()
    {
        var (refusals, instance) = (new List<string>(), default(Tenant));
        var progress = new SynchronousProgress(report =>
        {
            if (instance is not null || report.Step != RestoreStep.Loading)
                return;
            instance = _tenants.OpenOrCreate("orders", null);
            Func<Task>[] requests =
            [
                () => _tenants.CreateAsync("orders"), () => _tenants.DropAsync("orders"), () => _tenants.DescribeAsync("orders"),
                () => _tenants.Open("orders").GetAsync("k7").AsTask(), () => DatabaseOf(_groups, _tenants, 3).GetAsync("k7").AsTask(),
            ];
            refusals.AddRange(requests.Select(r => Assert.IsType<UnavailableException>(
                Assert.Throws<AggregateException>(() => r().Wait()).InnerException).Message));
        });
        await RestoreAsync(CreateBackup(), new RestoreOptions { Progress = progress });
        Assert.Equal(5, refusals.Count);
        Assert.All(refusals[..4], r =>
            Assert.EndsWith("enant orders is being restored from a backup; try again when that has ended.", r, StringComparison.Ordinal));
        Assert.EndsWith("the default tenant is being restored from a backup; try again when that has ended.", refusals[4], StringComparison.Ordinal);
        Assert.Equal("v7", (await instance!.GetAsync("k7"))?.Text);
    }

    /// <summary>The restore begins before any of the requests that create the tenant.</summary>
    [Fact]
    public async Task Of_a_restore_and_a_creation_of_the_same_tenant_one_succeeds()
    {
        var (created, restored) = (0, 0);
        for (var at = 0; ; at++)
        {
            using var groups = CreateGroups();
            var (tenants, begins) = (DirectoryOf(groups), default(bool?));
            var creation = DirectoryOf(HoldUp(groups, at, async () =>
                begins = await SucceedsAsync(
                    () => tenants.Restores().Records.BeginRestoreAsync([new RestoredTenant("orders", 0, RecordOf(2))], null, default))));
            var isCreated = await SucceedsAsync(() => creation.CreateAsync("orders"));
            if (begins is null)
                break;
            Assert.NotEqual(isCreated, begins);
            (created, restored) = isCreated ? (created + 1, restored) : (created, restored + 1);
        }

        Assert.True(created > 0 && restored > 0);
    }

    /// <summary>The leader of the meta group ends the restore before any of the requests that commit it.</summary>
    [Fact]
    public async Task A_restore_that_ends_during_its_commit_is_not_committed()
    {
        for (var (at, isEnded) = (0, true); isEnded; at++)
        {
            using var groups = CreateGroups();
            var tenants = DirectoryOf(groups);
            var restore = await tenants.Restores().Records.BeginRestoreAsync([new RestoredTenant("orders", 0, RecordOf(2))], null, default);
            isEnded = false;
            var commits = DirectoryOf(HoldUp(groups, at, async () =>
            {
                Assert.False(await tenants.Restores().Records.EndRestoreAsync(restore.Note.Key, default));
                isEnded = true;
            }));
            var isCommitted = await SucceedsAsync(() => commits.Restores().Commit.CommitRestoreAsync(restore, LastRevision, null, default));
            Assert.NotEqual(isEnded, isCommitted);
            Assert.Equal(isEnded, await tenants.ReadLocalRecordAsync("orders", default) is null);
        }
    }

    /// <summary>The restoring node does not know that its last renewal has changed the record.</summary>
    [Fact]
    public async Task A_renewal_without_an_answer_does_not_prevent_the_commit()
    {
        var restore = await _tenants.Restores().Records.BeginRestoreAsync([new RestoredTenant("orders", 0, RecordOf(2))], null, default);
        Assert.NotEqual(restore.Order, await _tenants.Restores().Records.RenewRestoreAsync(restore.Note, restore.Order, default));
        await _tenants.Restores().Commit.CommitRestoreAsync(restore, LastRevision, null, default);
        Assert.True(await _tenants.Restores().Records.EndRestoreAsync(restore.Note.Key, default));
        Assert.NotNull(await _tenants.ReadLocalRecordAsync("orders", default));
    }

    [Fact]
    public async Task A_tenant_that_was_growing_gets_its_other_partitions_after_the_restore()
    {
        var backup = new MemoryBackup();
        var tenant = backup.Add("orders", RecordOf(2) with { TargetPartitionCount = 4 });
        for (var i = 0; i < 50; i++)
            backup.Put(tenant, "k" + i, "v");
        await RestoreAsync(backup);
        while (await _tenants.Parts.Splits.TryBeginSplitsAsync(await _tenants.Parts.Moves.ReadMovesLocallyAsync(default), 2, default))
            await _tenants.EndMovesAsync(_groups);
        var description = await _tenants.DescribeAsync("orders");
        Assert.Equal((4, 50), (description.Groups.Count, description.Keys));
    }

    /// <summary>Such a backup was made between the two steps of a drop.</summary>
    [Fact]
    public async Task Databases_of_a_tenant_that_was_being_dropped_are_not_restored()
    {
        var backup = CreateBackup();
        backup.Put(backup.Add("orders:39:5", RecordOf(1, 70)), "dropped", "v");
        backup.Put(backup.Add("users:30:5", RecordOf(1, 71)), "dropped", "v");
        var report = await RestoreAsync(backup);
        Assert.Equal([("default", 21L), ("orders", 20L)], report.Tenants.Select(t => (t.Name, t.Keys)));
        var refusal = await Assert.ThrowsAsync<RestoreException>(() => RestoreAsync(backup, new RestoreOptions { Tenants = ["users"] }));
        Assert.StartsWith("The backup has no tenant users.", refusal.Message, StringComparison.Ordinal);
    }

    /// <summary>A recovery after the backup has lifted all tenants above the highest revision of any.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_restore_of_one_tenant_begins_above_the_revisions_of_the_others(bool isFilteredBySender)
    {
        const ulong ahead = 1UL << 52;
        var backup = new MemoryBackup();
        backup.Put(backup.Add("default", null, ahead), "k", "v");
        backup.Put(backup.Add("orders", RecordOf(2)), "k", "v");
        var bytes = await backup.WriteAsync();
        if (isFilteredBySender)
        {
            using var chain = await BackupChain.OpenAsync(new MemoryStream(bytes), "the backup", null, default);
            using var filtered = new MemoryStream();
            await chain.CopyToAsync(filtered, ["orders"], null, default);
            bytes = filtered.ToArray();
        }

        await new ClusterRestore(_groups, _tenants.Parts, TimeSpan.FromSeconds(5))
            .RunAsync(new MemoryStream(bytes), new RestoreOptions { Tenants = ["orders"] }, default);
        Assert.True((await _tenants.Open("orders").PutAsync("later", "v")).Revision > ahead);
    }

    /// <summary>The lost cluster went on after its last backup. Each cluster here has a backup of the one before.</summary>
    [Fact]
    public async Task Fencing_tokens_of_a_restored_cluster_exceed_all_that_the_lost_one_can_have_given()
    {
        var last = 5_000UL;
        for (var cluster = 0; cluster < 50; cluster++)
        {
            using var groups = CreateGroups();
            var (tenants, backup) = (DirectoryOf(groups), new MemoryBackup());
            backup.Put(backup.Add("default", null, last), "k", "v");
            backup.Put(backup.Add("orders", RecordOf(2), last), "k", "v");
            await RestoreAsync(backup, null, groups, tenants);
            foreach (var name in new[] { "default", "orders" })
            {
                var tenant = tenants.Open(name);
                var token = (await tenant.PutAsync("later", "v")).Revision;
                Assert.True(token > last);
                await foreach (var batch in tenant.WatchAsync())
                {
                    await tenant.PutAsync("watched", "v");
                    await foreach (var next in tenant.WatchAsync("", new WatchOptions { From = batch.Position }))
                    {
                        if (next.Changes.Count == 0)
                            continue;
                        Assert.Equal("watched", next.Changes[0].Name);
                        break;
                    }

                    break;
                }
            }

            last = (await tenants.Open("orders").PutAsync("later", "v")).Revision;
        }
    }

    /// <summary>The cluster that a restore has filled is lost before its first backup, and the same backup is restored again.</summary>
    [Fact]
    public async Task Fencing_tokens_exceed_those_of_an_earlier_restore_of_the_same_backup()
    {
        var last = 0UL;
        for (var cluster = 0; cluster < 2; cluster++)
        {
            using var groups = CreateGroups();
            var tenants = DirectoryOf(groups);
            groups[0].Time = new DateTimeOffset(2027, 1, 1, 0, cluster, 0, TimeSpan.Zero).ToUnixTimeMilliseconds();
            await new ClusterRestore(groups, tenants.Parts, TimeSpan.FromSeconds(5))
                .RunAsync(new MemoryStream(await CreateBackup().WriteAsync()), new(), default);
            var tenant = tenants.Open("default");
            Assert.True((await tenant.PutAsync("first", "v")).Revision > last);
            groups.Lengthen(PartitionRoute.Default.Group, 1_000);
            last = (await tenant.PutAsync("last", "v")).Revision;
        }
    }

    private static bool Is(Operation operation, CommandKind kind) => operation.Command.Span[0] == (byte)kind;

    private static SeparateGroups CreateGroups(int level = FeatureLevel.Current)
    {
        var groups = new SeparateGroups(Groups);
        for (var group = 0u; group <= Groups; group++)
            groups[group].FeatureLevel = level;
        return groups;
    }

    private static TenantDirectory DirectoryOf(IOperationExecutor groups) => new(
        groups, () => new HashRing([new(1), new(2), new(3)], virtualNodes: 16), new CommandLimits(), TimeSpan.FromSeconds(5));

    private static Tenant DatabaseOf(IOperationExecutor groups, TenantDirectory tenants, int database) =>
        new(groups, tenants.RoutesOfDatabase("default", 0, database), new CommandLimits(), TimeSpan.FromSeconds(5));

    private static async Task CreateEmptyAsync(IOperationExecutor groups, TenantDirectory tenants, params int[] databases)
    {
        foreach (var database in databases)
            await DatabaseOf(groups, tenants, database).DeleteAsync("k");
    }

    /// <summary>Begins a restore of the default tenant with database 3. Runs an action before one of its requests. Null if it is refused.</summary>
    private static async Task<BegunRestore?> BeginAsync(SeparateGroups groups, int request, Func<Task> action)
    {
        try
        {
            return await DirectoryOf(HoldUp(groups, request, action)).Restores().Records.BeginRestoreAsync(
                [DefaultTenant, new RestoredTenant("default", 3, RecordOf(1))], null, default);
        }
        catch (RestoreException)
        {
            return null;
        }
    }

    private static HeldUpExecutor HoldUp(SeparateGroups groups, int request, Func<Task> action)
    {
        var requests = 0;
        return new HeldUpExecutor(groups) { Before = _ => Interlocked.Increment(ref requests) == request + 1 ? action : null };
    }

    private static async Task<bool> SucceedsAsync(Func<Task> request)
    {
        try
        {
            await request();
            return true;
        }
        catch (RaftKvException)
        {
            return false;
        }
    }

    private static TenantRecord RecordOf(int partitions, uint first = 40) => new()
    {
        Id = first, InitialPartitionCount = partitions,
        Partitions = [.. Enumerable.Range(0, partitions).Select(i => new TenantPartition(first + (uint)i, 9))],
    };

    private static MemoryBackup CreateBackup()
    {
        var backup = new MemoryBackup();
        foreach (var (tenant, prefix) in new[] { (backup.Add("default", null), "d"), (backup.Add("orders", RecordOf(3)), "v") })
        {
            for (var i = 0; i < 20; i++)
                backup.Put(tenant, string.Create(CultureInfo.InvariantCulture, $"k{i}"), string.Create(CultureInfo.InvariantCulture, $"{prefix}{i}"));
        }

        backup.Put(backup.Add("default:0:3", RecordOf(1, 60)), "k7", "e7");
        return backup;
    }

    private Task<RestoreReport> RestoreAsync(MemoryBackup backup, RestoreOptions? options = null) => RestoreAsync(backup, options, _groups, _tenants);

    private static async Task<RestoreReport> RestoreAsync(
        MemoryBackup backup, RestoreOptions? options, SeparateGroups groups, TenantDirectory tenants) =>
        await new ClusterRestore(groups, tenants.Parts, TimeSpan.FromSeconds(5)) { Patience = TimeSpan.Zero }
            .RunAsync(new MemoryStream(await backup.WriteAsync()), options ?? new(), default);

    private sealed class SynchronousProgress(Action<RestoreProgress> report) : IProgress<RestoreProgress>
    {
        public void Report(RestoreProgress value) => report(value);
    }
}
