using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Indexes;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>Record sets that refuse the writes which bypass them.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class GuardedSetTests
{
    private const string Acme = IndexedTenant.Name;

    [Theory]
    [InlineData(1, false)]
    [InlineData(4, true)]
    public async Task Each_write_that_bypasses_the_set_is_refused_and_the_sets_own_pass(int partitions, bool isRemote)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 5);
        var (tenant, people) = isRemote ? (t.RemoteTenant, t.Remote) : (t.Tenant, t.People);
        await people.GuardAsync();
        Func<Task>[] bypasses =
        [
            async () => await tenant.PutAsync("p/new", "{}"),
            async () => await tenant.DeleteAsync("p/000"),
            async () => await tenant.IncrementAsync("p/count"),
            async () => await tenant.Records("p", PersonJson.Default.Person).DeleteAsync("/000"),
            async () => await tenant.DeleteRangeAsync(KeyRange.Prefix("p/")),
            () => tenant.TransactAsync(async tx =>
            {
                await people.In(tx).PutAsync("001", new("other"));
                tx.Put("p/001", "{}");
            }),
            () => tenant.TransactAsync(async tx =>
            {
                tx.Delete("p/001");
                await people.In(tx).PutAsync("001", new("other"));
            }),
            async () =>
            {
                using var batch = tenant.CreateBatch();
                for (var i = 0; i < 40; i++)
                    batch.Put($"p/z{i:D2}", "{}");
                await tenant.BatchAsync(batch);
            },
        ];
        foreach (var bypass in bypasses)
            Assert.Contains("guarded record set 'p/'", (await Assert.ThrowsAsync<WrongValueException>(bypass)).Message, StringComparison.Ordinal);
        await t.AssertConsistentAsync(5);
        Assert.Empty(await tenant.ListGuardsAsync());

        await tenant.PutAsync("p", "beside the set");
        await people.PutAsync("short", new Person("short"), new() { ExpiresAfter = TimeSpan.FromSeconds(1) });
        await people.RewriteAsync(1, person => person with { IsActive = true });
        Assert.True(await people.DeleteAsync("000"));
        Assert.Equal(2, await people.DeleteRangeAsync(KeyRange.Between("001", "003")));
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(2), default);
        Assert.Equal(2, await people.CountAsync(KeyRange.All));

        Assert.True(await people.UnguardAsync());
        await tenant.PutAsync("p/new", "{}");
        Assert.False(await people.UnguardAsync());
    }

    [Theory]
    [InlineData("move")]
    [InlineData("split")]
    [InlineData("restart")]
    [InlineData("rollback")]
    [InlineData("copy")]
    public async Task The_guard_stays_and_an_import_passes_it(string story)
    {
        await using var t = await IndexedTenant.StartAsync(records: 3, hasIndexes: false);
        await t.People.GuardAsync();
        using MemoryStream backup = new(), export = new();
        await t.Node.BackupAsync(backup);
        await t.Node.ExportAsync(export, new() { Tenant = Acme });
        backup.Position = export.Position = 0;
        if (story == "move")
            await t.Node.Tenants.MoveAsync(Acme, 0, t.Tenant.Client.RouteOf("k"u8).Group == 1 ? 2u : 1u);
        if (story is "split" or "rollback")
        {
            await t.Node.Tenants.AlterAsync(Acme, settings => settings with { Partitions = 4 });
            await Wait.UntilAsync(() => t.Tenant.Client.Keys.Partitions == 4);
        }

        if (story == "restart")
        {
            await t.Cluster.Nodes[0].KillAsync();
            await t.Cluster.Nodes[0].RestartAsync();
        }

        if (story is "rollback" or "copy")
            await t.Node.RestoreAsync(backup, new() { Tenants = [Acme], Replace = story == "rollback", As = story == "copy" ? story : null });
        var name = story == "copy" ? story : Acme;
        await AssertGuardedAsync(t.Node.Tenants.Open(name));
        Assert.Equal(3, (await t.Node.ImportAsync(export, new() { Tenant = name, Overwrite = true })).Stored);
    }

    [Fact]
    public async Task Only_a_backup_with_a_guarded_set_needs_the_level_of_such_guards()
    {
        await using var t = await IndexedTenant.StartAsync(records: 1, hasIndexes: false);
        await t.Tenant.GuardAsync("locked/", "owner");
        Assert.Equal(6, await ReadLevelAsync(Acme));
        await t.People.GuardAsync();
        Assert.Equal((7, 6), (await ReadLevelAsync(Acme), await ReadLevelAsync("default")));
        // A new kind of value raises the level of all backups.
        Assert.All(Enum.GetValues<ValueKind>(), kind => Assert.InRange(ValueKindTable.LevelOf(kind), 0, BackupFormat.RecordsLevel));

        async Task<int> ReadLevelAsync(string tenant)
        {
            using var backup = new MemoryStream();
            await t.Node.BackupAsync(backup, new() { Tenants = [tenant] });
            backup.Position = 0;
            using var reader = await BackupReader.OpenAsync(backup, "the backup", null, default);
            return reader.Header.Needs;
        }
    }

    [Fact]
    public async Task A_declaration_guards_present_and_new_tenants_and_those_of_an_older_backup()
    {
        await using var t = await IndexedTenant.StartAsync(partitions: 2, hasIndexes: false);
        using var backup = new MemoryStream();
        await t.Node.BackupAsync(backup);
        using var declared = t.Cluster.CreateClient().Tenants.DeclareRecords("p/", PersonJson.Default.Person, set => set.Guard());
        var later = await t.Node.Tenants.CreateAsync("later");
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(5), default);
        await Task.WhenAll(AssertGuardedAsync(t.Tenant), AssertGuardedAsync(later), AssertGuardedAsync(t.Cluster.Tenant));
        backup.Position = 0;
        await t.Node.RestoreAsync(backup, new() { Tenants = [Acme], Replace = true });
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(5), default);
        await AssertGuardedAsync(t.Tenant);
    }

    [Fact]
    public async Task A_custom_command_that_goes_on_after_its_refusal_gets_that_refusal_and_no_earlier_one()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.Commands.Add("both", static context =>
        {
            context.Key(0).Put("{}");
            context.Key(1).Put("free");
        }));
        var tenant = cluster.Tenant;
        await tenant.Records("p/", PersonJson.Default.Person).GuardAsync();
        await tenant.GuardAsync("locked/", "owner");
        await Assert.ThrowsAsync<RaftKv.Hosting.Locks.StaleFencingTokenException>(async () => await tenant.PutAsync("locked/a", "1"));
        var refusal = await Assert.ThrowsAsync<WrongValueException>(async () => await tenant.ExecuteAsync("both", ["p/a", "free"]));
        Assert.Contains("guarded record set 'p/'", refusal.Message, StringComparison.Ordinal);
        Assert.Null(await tenant.GetAsync("free"));
    }

    [Fact]
    public async Task A_prefix_with_a_collection_is_guarded_only_after_its_deletion()
    {
        await using var t = await IndexedTenant.StartAsync(partitions: 2, records: 3, hasIndexes: false);
        await t.Tenant.Hash("p/hash").PutAsync("field", "1");
        var refusal = await Assert.ThrowsAsync<WrongValueException>(() => t.People.GuardAsync());
        Assert.Contains("has the kind Hash", refusal.Message, StringComparison.Ordinal);
        using var declared = t.Node.Tenants.DeclareRecords("p/", PersonJson.Default.Person, set => set.Guard());
        await Wait.UntilAsync(
            () => t.Node.Tenants.Context.Problems.List().Exists(each => each.Reason.Contains(refusal.Message, StringComparison.Ordinal)));
        await t.Tenant.DeleteAsync(refusal.Key);
        await t.People.GuardAsync();
        await AssertGuardedAsync(t.Tenant);
    }

    [Fact]
    public async Task A_tenant_has_up_to_256_guarded_sets()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        for (var i = 0; i < 256; i++)
            await t.Tenant.Records($"s{i}/", PersonJson.Default.Person).GuardAsync();
        await Assert.ThrowsAsync<LimitExceededException>(() => t.People.GuardAsync());
        Assert.True(await t.Tenant.Records("s7/", PersonJson.Default.Person).UnguardAsync());
        await t.People.GuardAsync();
        await AssertGuardedAsync(t.Tenant);
    }

    [Fact]
    public async Task Below_level_7_a_declared_guard_delays_no_index_and_follows_the_upgrade()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => (o.FoundingLevel, o.ManualUpgrade) = (6, true));
        var node = cluster.Leader.Node;
        using var declared = node.Tenants.DeclareRecords("p/", PersonJson.Default.Person, set => set.Guard().Index("age", person => person.Age));
        var tenant = await node.Tenants.CreateAsync(Acme);
        Assert.Single(await tenant.Records("p/", PersonJson.Default.Person).ListIndexesAsync());
        await node.Members.UpgradeAsync();
        await Wait.SimulatedAsync(TimeSpan.FromMinutes(2), default);
        await AssertGuardedAsync(tenant);
    }

    [Fact]
    public async Task A_lock_guards_the_same_prefix_beside_the_set()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await t.Tenant.GuardAsync("p/", "owner");
        await t.People.GuardAsync();
        await Assert.ThrowsAsync<RaftKv.Hosting.Locks.StaleFencingTokenException>(async () => await t.People.PutAsync("a", new Person("a")));
        Assert.True(await t.Tenant.UnguardAsync("p/"));
        await t.People.PutAsync("a", new Person("a"));
        await AssertGuardedAsync(t.Tenant);
    }

    [Fact]
    public async Task Below_level_7_a_guard_and_its_restore_are_refused_and_records_are_written()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => (o.FoundingLevel, o.ManualUpgrade) = (6, true));
        foreach (var tenant in new[] { cluster.Tenant, cluster.CreateClient().Tenant })
        {
            var people = tenant.Records("p/", PersonJson.Default.Person);
            var refusal = await Assert.ThrowsAsync<UnavailableException>(() => people.GuardAsync());
            Assert.Contains("feature level 7", refusal.Message, StringComparison.Ordinal);
            await people.PutAsync("a", new Person("a"));
            Assert.True(await people.DeleteAsync("a"));
        }

        await using var t = await IndexedTenant.StartAsync(records: 1, hasIndexes: false);
        await t.People.GuardAsync();
        using var backup = new MemoryStream();
        await t.Node.BackupAsync(backup);
        backup.Position = 0;
        var failure = await Assert.ThrowsAsync<RestoreException>(() => cluster.Leader.Node.RestoreAsync(backup, new() { Tenants = [Acme] }));
        Assert.Contains("guarded record sets need feature level 7", failure.Message, StringComparison.Ordinal);
    }

    /// <summary>Among these keys is one of each partition.</summary>
    private static async Task AssertGuardedAsync(Tenant tenant)
    {
        for (var i = 0; i < 20; i++)
            await Assert.ThrowsAsync<WrongValueException>(async () => await tenant.PutAsync($"p/{i}", "{}"));
    }
}
