using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>Indexes that are added, interrupted, dropped and restored.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class IndexBuildTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task A_half_built_index_never_answers_and_continues_after_a_kill(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 60, hasIndexes: false);
        await t.BeginEmailAsync();
        await Assert.ThrowsAsync<IndexNotReadyException>(async () => await t.People.FindAsync("email", "0@x"));
        await t.People.PutAsync("!behind the builder", new Person("new"));
        await t.Cluster.Nodes[0].KillAsync();
        await t.Cluster.Nodes[0].RestartAsync();
        var half = Assert.Single(await t.Remote.ListIndexesAsync());
        Assert.Equal((false, 16L), (half.IsReady, half.IndexedRecords));
        await t.Remote.AddIndexAsync("email", ["Email"], new() { Unique = true, IgnoreCase = true });
        Assert.Equal(60, Assert.Single(await t.Remote.ListIndexesAsync()).IndexedRecords);
        Assert.Equal(61, await t.Remote.ScanAsync("email", IndexRange.All).CountAsync());
    }

    [Fact]
    public async Task A_build_names_duplicates_and_succeeds_after_their_correction()
    {
        await using var t = await IndexedTenant.StartAsync(records: 40, hasIndexes: false);
        await t.People.PutAsync("001", new Person("0@X"));
        await t.People.PutAsync("039", new Person("2@x"));
        var error = await Assert.ThrowsAsync<DuplicateValueException>(() => t.AddEmailAsync());
        Assert.Equal([("001", "000"), ("039", "002")], error.Duplicates.Select(d => (d.Key, d.OtherKey)));
        Assert.Equal(2, Assert.Single(await t.Remote.ListIndexesAsync()).Duplicates.Count);
        await Assert.ThrowsAsync<IndexNotReadyException>(async () => await t.People.FindAsync("email", "5@x"));
        await t.People.DeleteAsync("000");
        await t.People.PutAsync("039", new Person("39@x"));
        await t.AddEmailAsync();
        await t.AssertConsistentAsync(39);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task An_instance_with_outdated_definitions_follows_the_stored_ones(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, hasIndexes: false);
        await t.Remote.PutAsync("a", new Person("a", 1));
        await t.AddEmailAsync();
        await t.Remote.PutAsync("b", new Person("b", 2));
        await t.AssertConsistentAsync(2);
        Assert.True(await t.People.DropIndexAsync("email"));
        await t.AssertConsistentAsync(2);
        await t.People.AddIndexAsync("email", ["Age"]);
        Assert.Equal("b", (await t.Remote.FindAsync("email", 2))?.Key);
        await t.People.DropIndexAsync("email");
        await Assert.ThrowsAsync<IndexNotReadyException>(async () => await t.Remote.FindAsync("email", 2));
    }

    [Fact]
    public async Task The_entries_of_an_interrupted_drop_refuse_no_write_and_are_removed_later()
    {
        await using var t = await IndexedTenant.StartAsync(records: 30);
        await t.Remote.ListIndexesAsync();
        await t.Tenant.PutAsync("~indexes/p/", """{"version":1,"nextId":3,"indexes":[]}""");
        await t.Remote.PutAsync("twin", new Person("0@x"));
        Assert.False(await t.People.DropIndexAsync("email"));
        await t.AssertConsistentAsync(31);
    }

    [Fact]
    public async Task A_transaction_that_began_before_the_index_maintains_it()
    {
        await using var t = await IndexedTenant.StartAsync(4, hasIndexes: false);
        var (written, built) = (new TaskCompletionSource(), new TaskCompletionSource());
        var slow = t.RemoteTenant.TransactAsync(async tx =>
        {
            await t.Remote.In(tx).PutAsync("a", new Person("a"));
            written.TrySetResult();
            await built.Task;
        });
        await written.Task;
        await t.AddEmailAsync();
        built.SetResult();
        await slow;
        await t.AssertConsistentAsync(1);
    }

    [Fact]
    public async Task A_build_stops_at_the_quota_of_keys_and_waits_for_that_of_operations()
    {
        await using var t = await IndexedTenant.StartAsync(records: 80, hasIndexes: false);
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, s => s with { MaxKeys = 100 });
        var error = await Assert.ThrowsAsync<QuotaExceededException>(() => t.AddEmailAsync());
        Assert.Contains("needs 82 keys, but the tenant has room for 20", error.Message, StringComparison.Ordinal);
        Assert.Equal(80, await t.Tenant.CountAsync(KeyRange.All));
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, s => s with { MaxKeys = 0, MaxOperationsPerSecond = 80 });
        var last = default(IndexDescription);
        await t.AddEmailAsync(step => last = step);
        Assert.Equal((true, 80L), (last!.IsReady, last.IndexedRecords));
    }

    [Fact]
    public async Task A_build_that_loses_its_room_leaves_no_entries()
    {
        await using var t = await IndexedTenant.StartAsync(records: 80, hasIndexes: false);
        await t.BeginEmailAsync();
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, s => s with { MaxKeys = 120 });
        var error = await Assert.ThrowsAsync<QuotaExceededException>(() => t.AddEmailAsync());
        Assert.DoesNotContain("Nothing was changed", error.Message, StringComparison.Ordinal);
        Assert.Equal(0, await t.Tenant.CountAsync(KeyRange.Prefix("~index/")));
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, s => s with { MaxKeys = 0, MaxBytes = 4000 });
        error = await Assert.ThrowsAsync<QuotaExceededException>(() => t.Remote.AddIndexAsync("age", ["Age"]));
        Assert.Contains("bytes, but the tenant has room for", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_added_unique_index_returns_after_a_flush_but_not_after_a_drop()
    {
        await using var t = await IndexedTenant.StartAsync();
        await t.Tenant.DeleteRangeAsync(KeyRange.All);
        await t.Remote.PutAsync("a", new Person("a"));
        await Assert.ThrowsAsync<DuplicateValueException>(async () => await t.People.PutAsync("b", new Person("a")));
        await t.Remote.DropIndexAsync("email");
        Assert.True(await t.People.PutAsync("b", new Person("a")));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_flush_does_not_undo_the_drop_of_another_instance(bool isAddedAgain)
    {
        await using var t = await IndexedTenant.StartAsync();
        await t.Remote.DropIndexAsync("email");
        await t.People.FindAsync("age", 1);
        if (isAddedAgain)
            await t.Remote.AddIndexAsync("email", ["Email"], new() { Unique = true, IgnoreCase = true });
        await t.People.FindAsync("age", 1);
        await t.Tenant.DeleteRangeAsync(KeyRange.All);
        await t.People.PutAsync("a", new Person("a"));
        Assert.Equal(isAddedAgain ? 1 : 0, (await t.People.ListIndexesAsync()).Count);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_removal_of_a_build_that_fills_the_tenant_is_no_drop(bool isDropped)
    {
        await using var t = await IndexedTenant.StartAsync(records: 80);
        await t.Remote.AddIndexAsync("email", ["Email"], new() { Unique = true, IgnoreCase = true });
        await t.Tenant.DeleteRangeAsync(KeyRange.Prefix("~"));
        await t.BeginEmailAsync();
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, s => s with { MaxKeys = 120 });
        foreach (var people in new[] { t.People, t.People, t.Remote })
            await Assert.ThrowsAsync<IndexNotReadyException>(async () => await people.PutAsync("twin", new Person("79@x")));
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, s => s with { MaxKeys = 0 });
        if (isDropped)
            Assert.False(await t.Remote.DropIndexAsync("email"));
        await t.People.ListIndexesAsync();
        var error = await Record.ExceptionAsync(async () => await t.People.PutAsync("twin", new Person("79@x")));
        Assert.Equal(isDropped ? null : typeof(DuplicateValueException), error?.GetType());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_next_start_deletes_the_entries_that_a_rebuild_has_left(bool isDeclared)
    {
        await using var t = await IndexedTenant.StartAsync(records: 3);
        var old = new RecordKeys("p/").EntriesOf(2);
        var entries = await t.Tenant.ScanAsync(old).ToListAsync();
        await t.People.RebuildIndexAsync("age");
        foreach (var (key, entry) in entries)
            await t.Tenant.PutAsync(key, entry.Value);
        Assert.Equal(3, await t.Tenant.CountAsync(old));
        using var declared = isDeclared ? t.Node.Tenants.DeclareRecords("p/", PersonJson.Default.Person, set => set.Index("age", p => p.Age)) : null;
        await (isDeclared ? Wait.UntilAsync(async () => await t.Tenant.CountAsync(old) == 0) : t.Remote.AddIndexAsync("age", ["Age"]));
        await t.AssertConsistentAsync(3);
    }

    [Fact]
    public async Task A_rollback_returns_an_index_to_its_state_in_the_backup()
    {
        await using var t = await IndexedTenant.StartAsync(records: 40, hasIndexes: false);
        var home = Directory.CreateTempSubdirectory("raftkv-indexes-");
        try
        {
            await t.BeginEmailAsync();
            await t.Node.BackupAsync(home.FullName);
            await t.AddEmailAsync();
            Assert.NotNull(await t.People.FindAsync("email", "0@x"));
            await t.Node.RestoreAsync(home.FullName, new() { Replace = true });
            await Assert.ThrowsAsync<IndexNotReadyException>(async () => await t.People.FindAsync("email", "0@x"));
            await t.AddEmailAsync();
            await t.AssertConsistentAsync(40);
        }
        finally
        {
            home.Delete(recursive: true);
        }
    }
}
