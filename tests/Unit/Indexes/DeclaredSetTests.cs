using System.Linq.Expressions;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>Record sets that an application declares for all tenants.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class DeclaredSetTests
{
    [Theory]
    [InlineData(1, false)]
    [InlineData(4, true)]
    public async Task Indexes_are_built_at_the_start_at_creation_and_after_a_restore_or_flush(int partitions, bool isClient)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 20, hasIndexes: false);
        using var backup = new MemoryStream();
        await t.Node.BackupAsync(backup);
        using var app = CreateApplication(t, isClient);
        await app.StartAsync();
        await AwaitIndexesAsync(t.RemoteTenant);
        var others = t.Cluster.CreateClient().Tenants;
        await AwaitIndexesAsync(await others.CreateAsync("elsewhere"));
        await app.Services.GetRequiredService<TenantDirectory>().CreateAsync("here");
        Assert.True(await HasIndexesAsync(others.Open("here")));

        backup.Position = 0;
        await t.Node.RestoreAsync(backup, new() { Tenants = [IndexedTenant.Name], Replace = true });
        await AwaitIndexesAsync(t.RemoteTenant);
        await t.AssertConsistentAsync(20);
        await t.Tenant.DeleteRangeAsync(KeyRange.All);
        await AwaitIndexesAsync(t.RemoteTenant);

        await AwaitIndexesAsync(others.Open("default"));
        await app.StopAsync();
    }

    [Theory]
    [InlineData(1, true)]
    [InlineData(4, false)]
    public async Task Calls_do_not_depend_on_the_turn_of_their_tenant(int partitions, bool isClient)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 40, hasIndexes: false);
        using var app = CreateApplication(t, isClient);
        var tenant = app.Services.GetRequiredService<TenantDirectory>().Open(IndexedTenant.Name);
        var people = tenant.Records<Person>();
        for (var round = 0; round < 2; round++)
        {
            await Assert.ThrowsAsync<DuplicateValueException>(async () => await people.PutAsync("twin", new Person("39@X")));
            Assert.Equal("039", await tenant.TransactAsync(async tx => (await people.In(tx).FindAsync("age", 39))?.Key));
            await t.Tenant.DeleteRangeAsync(KeyRange.Prefix("~"));
        }

        var error = await Assert.ThrowsAsync<IndexNotReadyException>(async () => await people.FindAsync("mail", "a"));
        Assert.EndsWith("email, age.", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task No_index_is_built_and_no_unique_value_is_taken_during_a_flush()
    {
        await using var t = await IndexedTenant.StartAsync(partitions: 4, hasIndexes: false);
        var flush = await t.Tenant.LockAsync(LibraryKeys.FlushLock);
        using var declared = t.Node.Tenants.DeclareRecords("p/", PersonJson.Default.Person, Declare);
        await Assert.ThrowsAsync<IndexNotReadyException>(() => t.People.AddIndexAsync("other", ["Age"]));
        await Assert.ThrowsAsync<IndexNotReadyException>(async () => await t.People.PutAsync("a", new Person("a")));
        Assert.Equal(0, await t.Tenant.CountAsync(KeyRange.Prefix("~index")));
        await flush.DisposeAsync();
        await AwaitIndexesAsync(t.Tenant);
    }

    [Fact]
    public async Task A_tenant_with_duplicates_is_reported_and_takes_all_writes_but_new_duplicates()
    {
        await using var t = await IndexedTenant.StartAsync(records: 3, hasIndexes: false);
        await t.People.PutAsync("twin0", new Person("0@x"));
        await t.People.PutAsync("twin1", new Person("1@x"));
        using var declared = t.Node.Tenants.DeclareRecords("p/", PersonJson.Default.Person, Declare);
        await t.People.PutAsync("new", new Person("new", 9));
        Assert.Equal("new", (await t.People.FindAsync("age", 9))?.Key);
        await Wait.UntilAsync(() => t.Tenant.Client.Context.Problems.List() is [("records p/ of tenant acme", _)]);
        await t.People.DeleteAsync("000");
        await Assert.ThrowsAsync<DuplicateValueException>(async () => await t.People.PutAsync("third", new Person("0@x")));
        await Assert.ThrowsAsync<IndexNotReadyException>(async () => await t.People.FindAsync("email", "new"));
        await t.People.PutAsync("twin1", new Person("corrected"));
        await AwaitIndexesAsync(t.RemoteTenant);
    }

    [Fact]
    public async Task A_tenant_without_room_for_a_unique_index_takes_no_new_value()
    {
        await using var t = await IndexedTenant.StartAsync(records: 20, hasIndexes: false);
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, s => s with { MaxKeys = 30 });
        using var declared = t.Node.Tenants.DeclareRecords("p/", PersonJson.Default.Person, Declare);
        var error = await Assert.ThrowsAsync<IndexNotReadyException>(async () => await t.People.PutAsync("a", new Person("a")));
        Assert.Contains("needs 22 keys", error.Message, StringComparison.Ordinal);
        Assert.True(await t.People.PutAsync("000", new Person("0@x", 99)));
        Assert.True(await t.People.DeleteAsync("001"));
    }

    [Fact]
    public async Task An_import_does_not_pass_a_missing_unique_index()
    {
        await using var t = await IndexedTenant.StartAsync(records: 1, hasIndexes: false);
        await t.People.PutAsync("twin", new Person("0@x"));
        using var file = new MemoryStream();
        await t.Node.ExportAsync(file, new() { Tenant = IndexedTenant.Name });
        file.Position = 0;
        using var declared = t.Node.Tenants.DeclareRecords("p/", PersonJson.Default.Person, Declare);
        var error = await Record.ExceptionAsync(() => t.Node.ImportAsync(file, new() { Tenant = "default" }));
        Assert.Contains("unique", error?.Message, StringComparison.Ordinal);
        Assert.Equal(1, await t.Cluster.Tenant.CountAsync(KeyRange.Prefix("p/")));
    }

    [Fact]
    public async Task A_client_with_the_token_of_a_tenant_keeps_that_tenant()
    {
        await using var t = await IndexedTenant.StartAsync(records: 2, hasIndexes: false);
        var token = await t.Node.Tenants.CreateTokenAsync(IndexedTenant.Name);
        var client = t.Cluster.CreateClient(o => (o.Tenant, o.Token) = (IndexedTenant.Name, token));
        using var declared = client.Tenants.DeclareRecords("p/", PersonJson.Default.Person, Declare);
        await AwaitIndexesAsync(t.Tenant);
        await t.Tenant.DeleteRangeAsync(KeyRange.All);
        await AwaitIndexesAsync(t.Tenant);
    }

    [Fact]
    public async Task A_declaration_leaves_other_tenants_and_other_definitions_alone()
    {
        await using var t = await IndexedTenant.StartAsync(records: 2);
        using var declared = t.Node.Tenants.DeclareRecords(
            "p/", PersonJson.Default.Person, set => set.Index("age", p => p.Balance).ForTenants(name => name == IndexedTenant.Name));
        Assert.Equal(0, await (await t.Node.Tenants.CreateAsync("cache")).CountAsync(KeyRange.All));
        await Assert.ThrowsAsync<IndexNotReadyException>(async () => await t.People.FindAsync("age", 1));
        await t.People.RebuildIndexAsync("age");
        Assert.Equal("000 001", await t.KeysAsync("age", IndexRange.Of(0)));
    }

    [Fact]
    public void Wrong_declarations_are_refused_at_registration()
    {
        var services = new ServiceCollection().AddRaftKvRecords("p/", PersonJson.Default.Person);
        Expression<Func<Person, object?>>[][] wrong =
            [[], [p => p], [p => p.Home], [p => p.Age + 1], [p => (int)p.Balance], [p => p.Seen!.Value.Year], [p => p.Tags, p => p.Tags]];
        foreach (var properties in wrong)
            Assert.Throws<ArgumentException>(() => services.AddRaftKvRecords("q/", PersonJson.Default.Person, set => set.Index("n", properties)));
        Assert.Throws<ArgumentException>(() => services.AddRaftKvRecords("p/old/", PersonJson.Default.Person));
    }

    private static void Declare(RecordSetBuilder<Person> set) =>
        set.Index("email", new() { Unique = true, IgnoreCase = true }, p => p.Email).Index("age", p => p.Age);

    private static IHost CreateApplication(IndexedTenant t, bool isClient)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddRaftKvRecords("p/", PersonJson.Default.Person, Declare);
        _ = isClient ? builder.Services.AddRaftKvClient(t.Cluster.CreateClient()) : builder.Services.AddRaftKv(t.Cluster.Nodes[0]);
        return builder.Build();
    }

    private static async Task<bool> HasIndexesAsync(Tenant undeclared) =>
        await undeclared.Records("p/", PersonJson.Default.Person).ListIndexesAsync() is [{ IsReady: true }, { IsReady: true }];

    private static Task AwaitIndexesAsync(Tenant undeclared) => Wait.UntilAsync(() => HasIndexesAsync(undeclared));
}
