using System.Buffers.Binary;
using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Restores from a backup into a cluster whose groups are in memory.</summary>
public sealed class RestoreTests : IDisposable
{
    private const int Groups = 3;

    private readonly SeparateGroups _groups = new(Groups);
    private readonly TenantDirectory _tenants;

    public RestoreTests()
    {
        for (var group = 0u; group <= Groups; group++)
            _groups[group].FeatureLevel = FeatureLevel.Current;
        _tenants = DirectoryOf(_groups);
    }

    public void Dispose() => _groups.Dispose();

    [Fact]
    public async Task All_tenants_return_with_their_databases_settings_and_tokens()
    {
        var backup = CreateBackup();
        var report = await RestoreAsync(backup);
        Assert.Equal(["default", "orders"], report.Tenants.Select(t => t.Name));
        Assert.Equal([21, 40], report.Tenants.Select(t => t.Keys));
        Assert.Equal(backup.Time, report.Time);
        Assert.Matches("^Tenant orders has these access tokens of the backup.*: orders#2bb80d53.$", Assert.Single(report.Notices));
        await AssertRestoredAsync();
    }

    [Fact]
    public async Task A_tenant_is_restored_beside_the_existing_ones()
    {
        await (await _tenants.CreateAsync("orders")).PutAsync("k", "present");
        await _tenants.Open("default").PutAsync("k", "present");
        var report = await RestoreAsync(CreateBackup(), new RestoreOptions { Tenants = ["orders"], As = "copy" });
        Assert.Equal(["copy"], report.Tenants.Select(t => t.Name));
        Assert.Equal("v7", (await _tenants.Open("copy").GetAsync("k7"))?.Text);
        Assert.Equal("present", (await _tenants.Open("orders").GetAsync("k"))?.Text);
        Assert.Equal("present", (await _tenants.Open("default").GetAsync("k"))?.Text);
        var id = (await _tenants.ReadLocalRecordAsync("copy", default))!.Id;
        var database = new Tenant(_groups, _tenants.RoutesOfDatabase("copy", id, 3), new CommandLimits(), TimeSpan.FromMinutes(2));
        Assert.Equal("d7", (await database.GetAsync("k7"))?.Text);
    }

    [Theory]
    [InlineData(true, 0, true)]
    [InlineData(true, long.MaxValue, false)]
    [InlineData(false, 0, false)]
    public async Task A_restore_of_named_tenants_pauses_for_as_long_as_it_loads_unless_it_has_a_rate(bool names, long rate, bool pauses)
    {
        var slow = new SlowImports(_groups);
        await new ClusterRestore(slow, _tenants.Parts, TimeSpan.FromMinutes(2)).RunAsync(
            new MemoryStream(await CreateBackup().WriteAsync()), new() { Tenants = names ? ["orders"] : [], MaxBytesPerSecond = rate }, default);
        Assert.Matches(pauses ? "^(Import pause )+$" : "^(Import )+$", slow.Steps);
    }

    /// <summary>The default tenant has one partition, which always exists.</summary>
    [Fact]
    public async Task The_default_tenant_can_get_another_name_and_another_tenant_can_become_the_default_one()
    {
        await RestoreAsync(CreateBackup(), new RestoreOptions { Tenants = ["default"], As = "copy" });
        Assert.Equal("default7", (await _tenants.Open("copy").GetAsync("k7"))?.Text);
        var report = await RestoreAsync(CreateBackup(), new RestoreOptions { Tenants = ["orders"], As = "default", CopyTokens = true });
        Assert.Equal(20, await CountAsync(_tenants.Open("default")));
        Assert.Equal("v7", (await _tenants.Open("default").GetAsync("k7"))?.Text);
        Assert.Collection(report.Notices, first => Assert.Matches("quota", first), second => Assert.Matches("default#2bb80d53", second));
        Assert.NotNull(await _tenants.Parts.Tokens.FindTokenAsync("secret", "default", isLocal: false, default));
    }

    [Fact]
    public async Task Times_to_live_continue_with_the_time_that_was_left()
    {
        var backup = new MemoryBackup();
        var tenant = backup.Add("orders", RecordOf(4));
        for (var i = 0; i < 20; i++)
            backup.Put(tenant, "k" + i, "v", 1_000_000);
        await RestoreAsync(backup);
        for (var i = 0; i < 20; i++)
            Assert.InRange((await _tenants.Open("orders").GetAsync("k" + i))!.Value.ExpiresAt!.Value - DateTimeOffset.UtcNow,
                TimeSpan.FromSeconds(900), TimeSpan.FromSeconds(1_001));
    }

    [Fact]
    public async Task A_partition_that_needs_several_entries_arrives_whole()
    {
        var backup = new MemoryBackup();
        var tenant = backup.Add("orders", RecordOf(1));
        for (var i = 0; i < 50; i++)
            backup.Put(tenant, "k" + i, new string((char)('a' + (i % 26)), 10_000));
        await RestoreAsync(backup);
        Assert.Equal(50, await CountAsync(_tenants.Open("orders")));
    }

    [Fact]
    public async Task Revisions_are_above_those_of_the_backup_and_of_every_tenant_that_ever_was()
    {
        var other = await _tenants.CreateAsync("other");
        _groups.Lengthen((await _tenants.DescribeAsync("other")).Groups[0], 3_000);
        var known = (await other.PutAsync("k", "v")).Revision;
        // Above the lowest revision that the date gives.
        const ulong High = 1UL << 56;
        var backup = CreateBackup();
        backup.Add("high", RecordOf(1, 70), High);
        await RestoreAsync(backup);
        Assert.True((await _tenants.Open("orders").PutAsync("new", "v")).Revision > Math.Max(known, High));
        Assert.True((await _tenants.Open("default").PutAsync("new", "v")).Revision > Math.Max(known, High));
        var last = (await _tenants.Open("orders").PutAsync("new", "v")).Revision;
        await _tenants.DropAsync("orders");
        await RestoreAsync(CreateBackup(), new RestoreOptions { Tenants = ["orders"] });
        Assert.True((await _tenants.Open("orders").PutAsync("new", "v")).Revision > last);
    }

    /// <summary>A guard belongs to the partition of its lock. Other partitions can have old copies.</summary>
    [Fact]
    public async Task Guards_stay_and_locks_do_not()
    {
        var guards = PartitionGuards.None.With("{a}guarded"u8, "{a}lock"u8.ToArray());
        var backup = new MemoryBackup();
        backup.Put(backup.Add("orders", RecordOf(4), guards: guards), "{a}guarded", "v");
        await RestoreAsync(backup);
        var tenant = _tenants.Open("orders");
        await Assert.ThrowsAsync<StaleFencingTokenException>(async () => await tenant.PutAsync("{a}guarded", "changed"));
        Assert.Equal("v", (await tenant.GetAsync("{a}guarded"))?.Text);
    }

    [Fact]
    public async Task Several_parts_of_a_partition_are_under_way_and_those_that_overtake_one_are_sent_again()
    {
        const int Parts = 20;
        var backup = new MemoryBackup();
        var tenant = backup.Add("default", null);
        for (var i = 0; i < Parts * ImportCommand.PartKeys; i++)
            backup.Put(tenant, $"k{i}", "v", timeToLive: i % 2 * 1_000_000);
        var (sent, overtaken) = (new ConcurrentQueue<ulong>(), new TaskCompletionSource());
        var executor = new HeldUpExecutor(_groups)
        {
            Before = operation =>
            {
                if (CommandEnvelope.Kind(operation.Command.Span) != CommandKind.Import)
                    return null;
                var number = operation.Command.WritableSpan[(CommandEnvelope.Size + sizeof(uint) + sizeof(ulong))..];
                var part = BinaryPrimitives.ReadUInt64LittleEndian(number);
                sent.Enqueue(part);
                // Part 1 waits for part 2. The higher number gets that one refused, whichever of them arrives first.
                if (part == 2 && overtaken.TrySetResult())
                    number[0] = Parts;
                return part == 1 ? () => overtaken.Task : null;
            },
        };
        var report = await new ClusterRestore(executor, _tenants.Parts, TimeSpan.FromMinutes(2)) { Patience = TimeSpan.Zero }
            .RunAsync(new MemoryStream(await backup.WriteAsync(1_000)), new RestoreOptions(), default).WithPatience();
        Assert.Equal(Parts * ImportCommand.PartKeys, (await _tenants.DescribeAsync("default")).Keys);
        Assert.Equal([1, 2, 1], ((ulong[])[1, 2, Parts]).Select(part => sent.Count(part.Equals)));
        Assert.Equal(Parts * ImportCommand.PartKeys, report.Tenants[0].Keys);
    }

    [Fact]
    public async Task Requests_for_the_default_tenant_are_refused_in_words_during_its_restore()
    {
        var refusals = new List<string>();
        var progress = new SynchronousProgress(step =>
        {
            if (step.Step != RestoreStep.Loading)
                return;
            var refusal = Assert.Throws<AggregateException>(() => _tenants.Open("default").PutAsync("k", "v").AsTask().Wait());
            refusals.Add(refusal.InnerException!.Message);
            var second = Assert.Throws<AggregateException>(() => RestoreAsync(CreateBackup(), new RestoreOptions { Tenants = ["default"] }).Wait());
            Assert.StartsWith("Another restore ", second.InnerException!.Message, StringComparison.Ordinal);
        });
        await RestoreAsync(CreateBackup(), new RestoreOptions { Progress = progress });
        Assert.All(refusals, r => Assert.Contains("the default tenant is being restored from a backup", r, StringComparison.Ordinal));
        Assert.NotEmpty(refusals);
        await AssertRestoredAsync();
    }

    [Fact]
    public async Task A_restore_that_does_not_fit_is_refused_and_changes_nothing()
    {
        await _tenants.CreateAsync("orders");
        await Assert.ThrowsAsync<TenantExistsException>(() => RestoreAsync(CreateBackup()));
        RestoreOptions[] wrong = [new() { Tenants = ["orders", "default"], As = "x" }, new() { Tenants = ["orders"], As = "a b" }];
        foreach (var options in wrong)
            await Assert.ThrowsAsync<RestoreException>(() => RestoreAsync(CreateBackup(), options));
        var unknown = await Assert.ThrowsAsync<RestoreException>(() => RestoreAsync(CreateBackup(), new RestoreOptions { Tenants = ["Orders"] }));
        Assert.Equal("The backup has no tenant Orders. It has default, orders.", unknown.Message);
        await _tenants.DropAsync("orders");
        await _tenants.Open("default").PutAsync("k", "v");
        var refusal = await Assert.ThrowsAsync<RestoreException>(() => RestoreAsync(CreateBackup()));
        Assert.StartsWith("The default tenant has 1 key,", refusal.Message, StringComparison.Ordinal);
        await _tenants.Open("default").DeleteAsync("k");
        await AssertNothingLeftAsync();
    }

    [Fact]
    public async Task A_backup_that_turns_out_to_be_damaged_leaves_nothing_behind()
    {
        var whole = await CreateBackup().WriteAsync();
        for (var length = whole.Length - 1; length > 0; length -= whole.Length / 20)
        {
            await Assert.ThrowsAsync<RestoreException>(() => RestoreAsync(whole[..length], null, _groups, _tenants));
            await AssertNothingLeftAsync();
        }

        await RestoreAsync(CreateBackup());
        await AssertRestoredAsync();
    }

    /// <summary>Checksums protect the backup, and the comparison everything behind it.</summary>
    [Fact]
    public async Task A_record_that_differs_in_its_group_is_found_before_the_tenant_appears()
    {
        var changed = 0;
        var executor = new HeldUpExecutor(_groups)
        {
            Before = operation =>
            {
                if (CommandEnvelope.Kind(operation.Command.Span) == CommandKind.Import && changed++ == 2)
                    operation.Command.WritableSpan[^1] ^= 1;
                return null;
            },
        };
        var restore = new ClusterRestore(executor, _tenants.Parts, TimeSpan.FromMinutes(2)) { Patience = TimeSpan.Zero };
        var refusal = await Assert.ThrowsAsync<RestoreException>(async () =>
            await restore.RunAsync(new MemoryStream(await CreateBackup().WriteAsync()), new RestoreOptions(), default));
        Assert.Contains("differ from", refusal.Message, StringComparison.Ordinal);
        await AssertNothingLeftAsync();
    }

    /// <summary>The digest of the part is right, but the partition has one key less than the backup.</summary>
    [Theory]
    [InlineData(FeatureLevel.Released)]
    [InlineData(FeatureLevel.Current)]
    public async Task A_key_that_two_partitions_of_the_backup_have_ends_the_restore(int level)
    {
        using var groups = new SeparateGroups(Groups);
        for (var group = 0u; group <= Groups; group++)
            groups[group].FeatureLevel = level;
        var tenants = DirectoryOf(groups);
        var backup = new MemoryBackup();
        var tenant = backup.Add("orders", RecordOf(2));
        foreach (var partition in tenant.Partitions)
            backup.Put(tenant with { Record = null, Partitions = [partition] }, "k", "v");
        var refusal = await Assert.ThrowsAsync<RestoreException>(() => RestoreAsync(backup, null, groups, tenants));
        Assert.Contains("differ from", refusal.Message, StringComparison.Ordinal);
        await AssertNothingLeftAsync(groups, tenants);
    }

    /// <summary>A field is missing, added, or has another length, in the first or the last partition.</summary>
    [Theory]
    [InlineData("a")]
    [InlineData("=")]
    [InlineData("a=11")]
    public async Task A_hash_that_differs_from_its_fields_ends_the_restore(string change)
    {
        var partitions = new HashSet<uint>();
        for (var i = 0; partitions.Count < 2; i++)
        {
            var backup = new MemoryBackup();
            var tenant = backup.Add("orders", RecordOf(2));
            var partition = backup.PutLargeHash(tenant, $"h{i}", 7, ["a=1", "b=2"]);
            if (!partitions.Add(partition))
                continue;
            backup.PutElements(partition, 7, change);
            backup.PutElements(partition ^ 1, 8, "garbage=1");
            var refusal = await Assert.ThrowsAsync<RestoreException>(() => RestoreAsync(backup));
            Assert.StartsWith("The backup has a collection of tenant orders whose elements differ", refusal.Message, StringComparison.Ordinal);
        }

        await AssertNothingLeftAsync();
    }

    [Fact]
    public async Task Two_keys_of_one_collection_end_the_restore()
    {
        var backup = new MemoryBackup();
        var tenant = backup.Add("orders", RecordOf(2));
        var first = backup.PutLargeHash(tenant, "h", 7, ["a=1"]);
        var other = Enumerable.Range(0, 100).Select(i => $"h{i}").First(key => new MemoryBackup().PutLargeHash(tenant, key, 7, []) != first);
        backup.PutLargeHash(tenant, other, 7, ["b=2"]);
        var options = new RestoreOptions { Tenants = ["orders"], As = "default" };
        var refusal = await Assert.ThrowsAsync<RestoreException>(() => RestoreAsync(backup, options));
        Assert.StartsWith("Two keys of tenant orders in the backup have the same collection.", refusal.Message, StringComparison.Ordinal);
        await AssertNothingLeftAsync();
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_cluster_below_level_3_refuses_hashes_and_restores_other_tenants(bool isLarge)
    {
        using var groups = new SeparateGroups(Groups);
        for (var group = 0u; group <= Groups; group++)
            groups[group].FeatureLevel = 2;
        var (tenants, backup) = (DirectoryOf(groups), CreateBackup());
        var carts = backup.Add("carts", RecordOf(1, 70));
        if (isLarge)
            backup.PutLargeHash(carts, "h", 7, ["a=1"]);
        else
            backup.Put(carts, "h", "\0\u0001a\u00011", kind: ValueKind.Hash);
        var refusal = await Assert.ThrowsAsync<RestoreException>(() => RestoreAsync(backup, null, groups, tenants));
        Assert.Matches("^Tenant carts has .*hashes.* level 3, .* level 2.*'raftkv cluster upgrade'. Nothing was restored.$", refusal.Message);
        await AssertNothingLeftAsync(groups, tenants);
        await RestoreAsync(backup, new RestoreOptions { Tenants = ["default", "orders"] }, groups, tenants);
        await AssertRestoredAsync(tenants);
    }

    [Fact]
    public async Task Elements_without_a_key_need_no_level_and_count_for_the_digest()
    {
        using var groups = new SeparateGroups(Groups);
        for (var group = 0u; group <= Groups; group++)
            groups[group].FeatureLevel = 2;
        var backup = new MemoryBackup();
        var carts = backup.Add("carts", RecordOf(1));
        backup.Put(carts, "k", "1");
        backup.PutElements(carts.Partitions[0].Number, 7, "garbage=1");
        var bytes = await backup.WriteAsync();
        using var reader = await BackupReader.OpenAsync(new MemoryStream(bytes), "the backup", null, default);
        while (await reader.ReadAsync(default))
        {
        }

        var report = Assert.Single((await RestoreAsync(bytes, null, groups, DirectoryOf(groups))).Tenants);
        Assert.Equal((1, reader.Summary!.Tenants[0].Digest), ((int)report.Keys, report.Digest));
    }

    [Fact]
    public async Task A_restore_of_hashes_waits_until_a_new_cluster_has_its_level()
    {
        using var groups = new SeparateGroups(Groups);
        var (tenants, backup) = (DirectoryOf(groups), new MemoryBackup());
        backup.PutLargeHash(backup.Add("carts", RecordOf(2)), "h", 7, ["a=1"]);
        var progress = new Reporter(report =>
        {
            for (var group = 0u; group <= Groups && report.Obstacle is not null; group++)
                groups[group].FeatureLevel = FeatureLevel.Current;
        });
        await new ClusterRestore(groups, tenants.Parts, TimeSpan.FromMinutes(2))
            .RunAsync(new MemoryStream(await backup.WriteAsync()), new RestoreOptions { Progress = progress }, default);
        Assert.Null(await RestoredHashes.CompareAsync(groups, tenants, "carts", new() { ["h"] = ["a=1"] }, elements: 1));
    }

    /// <summary>The empty default tenant still has the fields of a deleted hash, under the id that the backup has.</summary>
    [Fact]
    public async Task Garbage_of_the_default_tenant_does_not_become_part_of_a_restored_hash()
    {
        foreach (string[] fields in (string[][])[["a=1", "b=2"], ["a=3"]])
        {
            await _tenants.Open("default").DeleteAsync("h");
            var backup = new MemoryBackup();
            backup.PutLargeHash(backup.Add("default", null), "h", 7, fields);
            await RestoreAsync(backup);
            Assert.Null(await RestoredHashes.CompareAsync(_groups, _tenants, "default", new() { ["h"] = fields }, fields.Length));
        }
    }

    /// <summary>Its groups refuse requests from some point on, as on a full disk, until the reason is reported.</summary>
    [Theory]
    [InlineData(0)]
    [InlineData(20)]
    public async Task A_restore_that_waits_reports_the_reason_at_once_and_goes_on(int requests)
    {
        var reasons = new List<string>();
        var progress = new Reporter(report =>
        {
            if (report.Obstacle is not { } reason)
                return;
            reasons.Add(reason);
            _groups.StopsAfter = null;
        });
        _groups.StopsAfter = requests;
        await new ClusterRestore(_groups, _tenants.Parts, TimeSpan.FromMinutes(2))
            .RunAsync(new MemoryStream(await CreateBackup().WriteAsync()), new RestoreOptions { Progress = progress }, default);
        Assert.NotEmpty(reasons);
        Assert.All(reasons, reason => Assert.Contains("the node stops", reason, StringComparison.Ordinal));
        await AssertRestoredAsync();
    }

    /// <summary>The leader of the meta group ends the restore, whichever request of the restoring node was the last.</summary>
    [Fact]
    public async Task A_restore_whose_node_stops_is_removed_or_completed()
    {
        var (removed, completed) = (0, 0);
        for (var requests = 0; completed < 3; requests += completed > 0 || removed < 20 ? 1 : 7)
        {
            using var groups = new SeparateGroups(Groups);
            for (var group = 0u; group <= Groups; group++)
                groups[group].FeatureLevel = FeatureLevel.Current;
            var tenants = DirectoryOf(groups);
            groups.StopsAfter = requests;
            var run = RestoreAsync(CreateBackup(), null, groups, tenants);
            var isReported = await Task.WhenAny(run) == run && run.IsCompletedSuccessfully;
            _ = run.Exception;
            groups.StopsAfter = null;
            var isVisible = (await tenants.ListAsync().ToListAsync()).Count > 1;
            Assert.True(isVisible || !isReported);
            foreach (var (note, _) in await tenants.Parts.Catalogue.ListRestoresAsync(ReadConsistency.Linearizable, default))
                await tenants.Restores().Records.EndRestoreAsync(note.Key, default);
            if (isVisible)
            {
                await AssertRestoredAsync(tenants);
                completed++;
                continue;
            }

            await AssertNothingLeftAsync(groups, tenants);
            removed++;
            await RestoreAsync(CreateBackup(), null, groups, tenants);
            await AssertRestoredAsync(tenants);
        }

        Assert.True(removed > 20);
    }

    [Fact]
    public async Task The_keeper_ends_a_restore_that_is_no_longer_renewed()
    {
        var restore = await _tenants.Restores().Records.BeginRestoreAsync([new RestoredTenant("orders", 0, RecordOf(2))], null, default);
        var keeper = new RestoreKeeper(_tenants.Parts.Catalogue, _tenants.Restores().Records);
        var revision = restore.Order;
        for (var now = 0L; now <= 3 * RestoreKeeper.Patience; now += RestoreKeeper.Patience / 2)
        {
            await keeper.ReconcileAsync(new(now, IsLeader: true, HasCatalogueChanged: true), default);
            revision = await _tenants.Restores().Records.RenewRestoreAsync(restore.Note, revision, default);
            Assert.NotEqual(0UL, revision);
        }

        await keeper.ReconcileAsync(new(4 * RestoreKeeper.Patience, IsLeader: true, HasCatalogueChanged: true), default);
        await keeper.ReconcileAsync(new(5 * RestoreKeeper.Patience, IsLeader: true, HasCatalogueChanged: true), default);
        Assert.Equal(0UL, await _tenants.Restores().Records.RenewRestoreAsync(restore.Note, revision, default));
        await AssertNothingLeftAsync();
    }

    [Fact]
    public async Task Two_restores_work_at_the_same_time_unless_they_create_the_same_tenant()
    {
        var backups = Enumerable.Range(0, 8).Select(_ => CreateBackup()).ToList();
        await Task.WhenAll(backups.Select((b, i) => RestoreAsync(b, new RestoreOptions { Tenants = ["orders"], As = "copy" + i })));
        for (var i = 0; i < 8; i++)
            Assert.Equal(20, await CountAsync(_tenants.Open("copy" + i)));
        await _tenants.Restores().Records.BeginRestoreAsync([new RestoredTenant("orders", 0, RecordOf(2))], null, default);
        var refusal = await Assert.ThrowsAsync<RestoreException>(() => RestoreAsync(CreateBackup()));
        Assert.StartsWith("Another restore is creating tenant orders.", refusal.Message, StringComparison.Ordinal);
    }

    /// <summary>The end of the second one would remove the keys that the first one has restored.</summary>
    [Fact]
    public async Task Of_two_restores_that_begin_at_the_same_time_one_is_refused()
    {
        IReadOnlyList<RestoredTenant> tenants = [new RestoredTenant("default", 0, RecordOf(1))];
        var (hasNumbers, goOn, isReserved) = (new TaskCompletionSource(), new TaskCompletionSource(), false);
        var first = new HeldUpExecutor(_groups)
        {
            Before = operation =>
            {
                if (!isReserved || hasNumbers.Task.IsCompleted)
                {
                    isReserved |= Writes(operation, "last-partition"u8);
                    return null;
                }

                hasNumbers.SetResult();
                return () => goOn.Task;
            },
        };
        var begun = DirectoryOf(first).Restores().Records.BeginRestoreAsync(tenants, null, default);
        await hasNumbers.Task;
        var second = new HeldUpExecutor(_groups)
        {
            Before = operation => goOn.Task.IsCompleted || !Writes(operation, "restore/"u8) ? null : () =>
            {
                goOn.SetResult();
                return begun;
            },
        };
        var refusal = await Assert.ThrowsAsync<RestoreException>(
            () => DirectoryOf(second).Restores().Records.BeginRestoreAsync(tenants, null, default));
        Assert.StartsWith("Another restore is creating tenant default.", refusal.Message, StringComparison.Ordinal);
        Assert.Equal(
            (await begun).Note.Id, Assert.Single(await _tenants.Parts.Catalogue.ListRestoresAsync(ReadConsistency.Linearizable, default)).Note.Id);

        static bool Writes(Operation operation, ReadOnlySpan<byte> text) =>
            operation.Kind == OperationKind.Write && operation.Command.Span.IndexOf(text) >= 0;
    }

    [Fact]
    public async Task A_restore_that_the_cluster_has_ended_cannot_be_committed()
    {
        var restore = await _tenants.Restores().Records.BeginRestoreAsync([new RestoredTenant("orders", 0, RecordOf(2))], null, default);
        Assert.False(await _tenants.Restores().Records.EndRestoreAsync(restore.Note.Key, default));
        var refusal = await Assert.ThrowsAsync<RestoreException>(
            () => _tenants.Restores().Commit.CommitRestoreAsync(restore, 1UL << 41, null, default));
        Assert.StartsWith("The cluster has ended the restore", refusal.Message, StringComparison.Ordinal);
        await AssertNothingLeftAsync();
    }

    /// <summary>A node of an earlier version does not know that the name is taken.</summary>
    [Fact]
    public async Task A_tenant_that_was_created_meanwhile_is_not_replaced()
    {
        var catalogue = new Tenant(_groups, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, TimeSpan.FromMinutes(2));
        var record = RecordOf(1, 900) with { Partitions = [new TenantPartition(900, 1)] };
        var progress = new SynchronousProgress(_ => catalogue.PutAsync(TenantRecord.KeyOf("orders"), record.Write()).AsTask().Wait());
        await Assert.ThrowsAsync<TenantExistsException>(() => RestoreAsync(CreateBackup(), new RestoreOptions { Progress = progress }));
        Assert.Equal(900u, (await _tenants.ReadLocalRecordAsync("orders", default))!.Id);
        await _tenants.DropAsync("orders");
        await AssertNothingLeftAsync();
    }

    private static async Task<int> CountAsync(Tenant tenant) => (await tenant.ScanAsync("", new() { KeysOnly = true }).ToListAsync()).Count;

    private static TenantDirectory DirectoryOf(IOperationExecutor groups) => new(
        groups, () => new HashRing([new(1), new(2), new(3)], virtualNodes: 16), new CommandLimits(), TimeSpan.FromMinutes(2));

    private static TenantRecord RecordOf(int partitions, uint first = 40) => new()
    {
        Id = first, InitialPartitionCount = partitions,
        Partitions = [.. Enumerable.Range(0, partitions).Select(i => new TenantPartition(first + (uint)i, 9))],
    };

    /// <summary>The default tenant and tenant orders, each with database 3.</summary>
    private static MemoryBackup CreateBackup()
    {
        var backup = new MemoryBackup();
        var main = backup.Add("default", null, 6_000);
        var orders = RecordOf(3) with { MaxKeys = 500, TokenHashes = [TenantRecord.HashOf("secret"u8)] };
        List<(BackupTenant Tenant, string Prefix)> tenants =
        [
            (main, "default"), (backup.Add("orders", orders, 7_000), "v"), (backup.Add("orders:40:3", RecordOf(2, 50)), "d"),
            (backup.Add("default:0:3", RecordOf(1, 60)), "e"),
        ];
        foreach (var (tenant, prefix) in tenants)
        {
            for (var i = 0; i < (prefix == "e" ? 1 : 20); i++)
                backup.Put(tenant, "k" + i, prefix + i, i % 5 == 0 ? 1_000_000 : 0);
        }

        return backup;
    }

    private Task<RestoreReport> RestoreAsync(MemoryBackup backup, RestoreOptions? options = null) => RestoreAsync(backup, options, _groups, _tenants);

    private static async Task<RestoreReport> RestoreAsync(
        MemoryBackup backup, RestoreOptions? options, SeparateGroups groups, TenantDirectory tenants) =>
        await RestoreAsync(await backup.WriteAsync(), options, groups, tenants);

    private static async Task<RestoreReport> RestoreAsync(byte[] backup, RestoreOptions? options, SeparateGroups groups, TenantDirectory tenants) =>
        await new ClusterRestore(groups, tenants.Parts, TimeSpan.FromMinutes(2)) { Patience = TimeSpan.Zero }
            .RunAsync(new MemoryStream(backup), options ?? new(), default);

    private Task AssertRestoredAsync() => AssertRestoredAsync(_tenants);

    private static async Task AssertRestoredAsync(TenantDirectory tenants)
    {
        Assert.Equal(20, await CountAsync(tenants.Open("default")));
        Assert.Equal("default7", (await tenants.Open("default").GetAsync("k7"))?.Text);
        Assert.Equal(20, await CountAsync(tenants.Open("orders")));
        Assert.Equal("v7", (await tenants.Open("orders").GetAsync("k7"))?.Text);
        Assert.Equal((500, 3), (await tenants.DescribeAsync("orders")).Settings is var s ? (s.MaxKeys, s.Partitions) : default);
        Assert.NotNull(await tenants.Parts.Tokens.FindTokenAsync("secret", "orders", isLocal: false, default));
        Assert.Equal((21, 40), ((await tenants.DescribeAsync("default")).Keys, (await tenants.DescribeAsync("orders")).Keys));
        Assert.Empty(await tenants.Parts.Catalogue.ListRestoresAsync(ReadConsistency.Linearizable, default));
    }

    private Task AssertNothingLeftAsync() => AssertNothingLeftAsync(_groups, _tenants);

    private static async Task AssertNothingLeftAsync(SeparateGroups groups, TenantDirectory tenants)
    {
        Assert.Equal("default", Assert.Single(await tenants.ListAsync().ToListAsync()).Name);
        Assert.Empty(await tenants.Parts.Catalogue.ListRestoresAsync(ReadConsistency.Linearizable, default));
        for (var group = 1u; group <= Groups; group++)
            Assert.Equal(0, Enumerable.Range(0, 2_000).Sum(partition => groups[group].Count(new Space((uint)partition, Keyspace.User))));
        await tenants.Open("default").PutAsync("writable", "v");
        await tenants.Open("default").DeleteAsync("writable");
    }

    private sealed class SynchronousProgress(Action<RestoreProgress> report) : IProgress<RestoreProgress>
    {
        public void Report(RestoreProgress value) => report(value);
    }

    private sealed class Reporter(Action<RestoreProgress> report) : IProgress<RestoreProgress>
    {
        public void Report(RestoreProgress value) => report(value);
    }
}
