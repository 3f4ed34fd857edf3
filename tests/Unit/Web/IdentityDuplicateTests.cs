using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Identity;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using RaftKv.Hosting;
using RaftKv.Hosting.Export;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Tenants;
using RaftKv.Identity;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Web.TestUser;

namespace RaftKv.Tests.Unit.Web;

/// <summary>Addresses, logins and passkeys in imports and rewrites, and the duplicates that are stored already.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class IdentityDuplicateTests
{
    private const string Accounts = "accounts", Prefix = "identity/user/", Definitions = "~indexes/" + Prefix, Password = "Pass-w0rd";

    [Theory]
    [InlineData("email", 0, 1)]
    [InlineData("login", 0, 4)]
    [InlineData("passkey", 0, 1)]
    [InlineData("email", 1, 4)]
    [InlineData("login", 1, 1)]
    [InlineData("passkey", 1, 1)]
    public async Task An_import_cannot_bring_back_a_value_that_another_user_has_taken_also_on_a_node_without_the_application(
        string index, int importer, int partitions)
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await using var service = await StartAsync(cluster.Nodes[0], partitions: partitions);
        var (users, first) = (service.Get<UserManager<TestUser>>(), Sharing(index, "ada"));
        await Succeeds(users.CreateAsync(first));
        using var export = new MemoryStream();
        await cluster.Nodes[0].Node.ExportAsync(export, new() { Tenant = Accounts });
        await Succeeds(users.DeleteAsync(first));
        await Succeeds(users.CreateAsync(Sharing(index, "bob")));
        await HasRulesAsync(TenantOf(cluster), 3);

        var refusal = await Assert.ThrowsAsync<ImportException>(() => ImportAsync(cluster.Nodes[importer], export.ToArray()));
        Assert.Equal(index, Assert.IsType<DuplicateValueException>(refusal.Cause).Index);
        Assert.Null(await users.FindByIdAsync("ada"));
        await Succeeds(users.DeleteAsync((await users.FindByIdAsync("bob"))!));
        Assert.Equal(1, (await ImportAsync(cluster.Nodes[importer], export.ToArray())).Stored);
    }

    [Theory]
    [InlineData("email")]
    [InlineData("login")]
    [InlineData("passkey")]
    public async Task An_import_into_a_tenant_without_indexes_waits_for_them_and_stops_at_the_second_user_with_a_value(string index)
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var service = await MemoryService.StartAsync(cluster.Nodes[0], services => AddIdentity(services, true).AddRaftKvStores(Json));
        var lines = new[] { "ada", "bob" }.Select(id =>
            new JsonObject { ["key"] = Prefix + id, ["value"] = JsonSerializer.Serialize(Sharing(index, id), Json) }.ToJsonString() + "\n");
        var refusal = await Assert.ThrowsAsync<ImportException>(() =>
            ImportAsync(cluster.Nodes[0], Encoding.UTF8.GetBytes(string.Concat(lines)), "default"));
        Assert.Equal((2, index), (refusal.Line, Assert.IsType<DuplicateValueException>(refusal.Cause).Index));
    }

    [ApiFact]
    public async Task A_rewrite_cannot_give_two_users_one_login_but_one_key_at_two_providers()
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var service = await StartAsync(cluster.Nodes[0]);
        var (users, records) = (service.Get<UserManager<TestUser>>(), RecordsOf(service));
        await Succeeds(users.CreateAsync(Sharing("", "ada")));
        await Succeeds(users.CreateAsync(Sharing("", "bob")));
        await records.RewriteAsync(1, user => WithLogins(user, user.Id));
        await Assert.ThrowsAsync<DuplicateValueException>(() => records.RewriteAsync(2, user => WithLogins(user, user.Id, "north")));
        Assert.Equal("bob", (await users.FindByLoginAsync("bob", "42"))?.Id);
        Assert.True((await records.VerifyIndexesAsync()).IsConsistent);
    }

    [Theory]
    [InlineData("email", "DuplicateEmail")]
    [InlineData("login", "LoginAlreadyAssociated")]
    [InlineData("passkey", "DuplicatePasskey")]
    public async Task Stored_duplicates_are_reported_lead_to_no_account_and_stop_nothing_also_in_a_full_tenant(string index, string error)
    {
        await using var cluster = await TestCluster.StartAsync();
        var (tenants, old) = (cluster.Nodes[0].Node.Tenants, await StoreAsVersion6Async(cluster, index, 3));
        await tenants.AlterAsync(Accounts, settings => settings with { MaxBytes = 100 });
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(2), default);
        await using var service = await StartAsync(cluster.Nodes[0]);
        await Wait.UntilAsync(() => cluster.Nodes[0].Tenant.Client.Context.Problems.List().Exists(problem =>
            problem.Service == $"index {index} of the records {Prefix} of tenant {Accounts}"));
        var users = service.Get<UserManager<TestUser>>();
        Assert.Equal(
            [(index, "u1", "u0"), (index, "u2", "u0")], (await old.VerifyIndexesAsync()).Duplicates.Select(d => (d.Index, d.Key, d.OtherKey)));
        Assert.Null(await FindAsync());
        Assert.Null(await users.GetPasskeyAsync((await users.FindByIdAsync("u2"))!, [1]));
        for (var guess = 0; guess < 5; guess++)
            Assert.Equal(401, (await service.SendAsync("/login", new { email = "u1", password = "wrong" })).Status);
        Assert.Equal("LockedOut", (await service.SendAsync("/login", new { email = "u1", password = Password }))["detail"]);
        Assert.Equal(200, (await service.SendAsync("/login", new { email = "u2", password = Password })).Status);

        await tenants.AlterAsync(Accounts, settings => settings with { MaxBytes = 1 << 20 });
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(2), default);
        Assert.Equal(200, (await service.SendAsync("/register", new { email = "new@example.com", password = Password })).Status);
        Assert.Equal(error, await ErrorsOf(users.CreateAsync(Sharing(index, "eve"))));
        await Succeeds(users.SetUserNameAsync((await users.FindByIdAsync("u0"))!, "ada"));
        await old.RewriteAsync(1, user =>
        {
            user.Badge = "7";
            return user;
        });
        await Succeeds(users.DeleteAsync((await users.FindByIdAsync("u0"))!));
        await Succeeds(users.DeleteAsync((await users.FindByIdAsync("u1"))!));
        Assert.Equal("u2", (await FindAsync())?.Id);
        Assert.Equal(index == "passkey", await users.GetPasskeyAsync((await users.FindByIdAsync("u2"))!, [1]) is not null);
        Assert.True((await old.VerifyIndexesAsync()).IsConsistent);

        Task<TestUser?> FindAsync() => index == "email" ? users.FindByEmailAsync("same@example.com")
            : index == "login" ? users.FindByLoginAsync("north", "42") : users.FindByPasskeyIdAsync([1]);
    }

    [Fact]
    public async Task An_instance_repeats_the_search_for_duplicates_that_another_has_not_finished()
    {
        await using var cluster = await TestCluster.StartAsync();
        await StoreAsVersion6Async(cluster, "email", 2);
        var tenant = TenantOf(cluster);
        var stored = JsonNode.Parse((await tenant.GetAsync(Definitions))!.Value.Text)!;
        stored["indexes"]!.AsArray().Single(index => (string?)index!["name"] == "email")!["rule"] =
            new JsonObject { ["scope"] = null, ["isUnchecked"] = true };
        await tenant.PutAsync(Definitions, stored.ToJsonString());
        await using var service = await StartAsync(cluster.Nodes[0]);
        await HasRulesAsync(tenant, 3);
        Assert.Contains(
            cluster.Nodes[0].Tenant.Client.Context.Problems.List(), p => p.Service == $"index email of the records {Prefix} of tenant {Accounts}");
    }

    [Fact]
    public async Task A_client_with_the_token_of_a_full_tenant_enforces_a_rule_that_it_cannot_store_yet()
    {
        await using var cluster = await TestCluster.StartAsync();
        await StoreAsVersion6Async(cluster, "email", 2);
        var tenants = cluster.Nodes[0].Node.Tenants;
        var token = await tenants.CreateTokenAsync(Accounts);
        await tenants.AlterAsync(Accounts, settings => settings with { MaxBytes = 100 });
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(2), default);
        var services = new ServiceCollection().AddLogging().AddRaftKvClient(cluster.CreateClient(o => (o.Tenant, o.Token) = (Accounts, token)));
        AddIdentity(services.AddTenant(Accounts), requiresUniqueEmail: true).AddRaftKvStores(Json, Accounts);
        await using var provider = services.BuildServiceProvider();
        foreach (var hosted in provider.GetServices<IHostedService>())
            await hosted.StartAsync(default);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(5), default);

        var users = provider.GetRequiredService<UserManager<TestUser>>();
        await HasRulesAsync(TenantOf(cluster), 0);
        await Succeeds(users.AccessFailedAsync((await users.FindByIdAsync("u1"))!));
        Assert.Equal("DuplicateEmail", await ErrorsOf(users.CreateAsync(Sharing("email", "eve"))));
        await tenants.AlterAsync(Accounts, settings => settings with { MaxBytes = 1 << 20 });
        await HasRulesAsync(TenantOf(cluster), 3);
    }

    [Fact]
    public async Task A_client_with_the_token_of_a_full_tenant_stores_the_rules_and_locks_an_account()
    {
        await using var cluster = await TestCluster.StartAsync();
        await StoreAsVersion6Async(cluster, "email", 2);
        var tenants = cluster.Nodes[0].Node.Tenants;
        var (token, bytes) = (await tenants.CreateTokenAsync(Accounts), (await tenants.DescribeAsync(Accounts)).Bytes);
        await tenants.AlterAsync(Accounts, settings => settings with { MaxBytes = bytes });
        var services = new ServiceCollection().AddLogging().AddRaftKvClient(cluster.CreateClient(o => (o.Tenant, o.Token) = (Accounts, token)));
        AddIdentity(services.AddTenant(Accounts), requiresUniqueEmail: true).AddRaftKvStores(Json, Accounts);
        await using var provider = services.BuildServiceProvider();
        foreach (var hosted in provider.GetServices<IHostedService>())
            await hosted.StartAsync(default);
        await HasRulesAsync(TenantOf(cluster), 3);

        var users = provider.GetRequiredService<UserManager<TestUser>>();
        var user = (await users.FindByIdAsync("u1"))!;
        await Succeeds(users.SetLockoutEnabledAsync(user, true));
        for (var guess = 0; guess < 5; guess++)
            await Succeeds(users.AccessFailedAsync(user));
        Assert.NotNull((await users.FindByIdAsync("u1"))!.LockoutEnd);
        await Assert.ThrowsAsync<QuotaExceededException>(() => users.CreateAsync(Named("eve", "eve@example.com")));
    }

    [Fact]
    public async Task An_upgrade_adds_only_rules_to_the_definitions_and_stores_them_again_after_an_old_instance_has_dropped_them()
    {
        await using var cluster = await TestCluster.StartAsync();
        await StoreAsVersion6Async(cluster, "email", 2);
        var (tenant, entries) = (TenantOf(cluster), KeyRange.Prefix("~index/" + Prefix));
        var (before, keys) = ((await tenant.GetAsync(Definitions))!.Value.Text, await tenant.CountAsync(entries));
        await using var service = await StartAsync(cluster.Nodes[0]);
        await HasRulesAsync(tenant, 3);
        var after = JsonNode.Parse((await tenant.GetAsync(Definitions))!.Value.Text)!;
        foreach (var index in after["indexes"]!.AsArray())
            index!.AsObject().Remove("rule");
        Assert.True(JsonNode.DeepEquals(JsonNode.Parse(before), after));
        Assert.Equal(keys, await tenant.CountAsync(entries));

        await tenant.PutAsync(Definitions, before);
        await HasRulesAsync(tenant, 3);
    }

    [Fact]
    public async Task Each_instance_follows_its_own_option_and_the_stored_rule_comes_to_rest()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var tenant = TenantOf(cluster);
        await using (var strict = await StartAsync(cluster.Nodes[0]))
        {
            await Succeeds(strict.Get<UserManager<TestUser>>().CreateAsync(Sharing("email", "ada")));
            await HasRulesAsync(tenant, 3);
            await using var lenient = await StartAsync(cluster.Nodes[1], requiresUniqueEmail: false);
            await Wait.SimulatedAsync(TimeSpan.FromSeconds(5), default);
            var revision = (await tenant.GetAsync(Definitions))!.Value.Revision;
            await Succeeds(lenient.Get<UserManager<TestUser>>().CreateAsync(Sharing("email", "bob")));
            Assert.Equal("DuplicateEmail", await ErrorsOf(strict.Get<UserManager<TestUser>>().CreateAsync(Sharing("email", "eve"))));
            await Wait.SimulatedAsync(TimeSpan.FromSeconds(5), default);
            Assert.Equal(revision, (await tenant.GetAsync(Definitions))!.Value.Revision);
        }

        await using var later = await StartAsync(cluster.Nodes[0], requiresUniqueEmail: false);
        await HasRulesAsync(tenant, 2);
        await cluster.Nodes[2].Node.Tenants.Open(Accounts).Records(Prefix, Json).PutAsync("eve", Sharing("email", "eve"));
        Assert.True((await RecordsOf(later).VerifyIndexesAsync()).IsConsistent);
    }

    private static Task<MemoryService> StartAsync(TestNode node, bool requiresUniqueEmail = true, int partitions = 1) => MemoryService.StartAsync(
        node,
        services => AddIdentity(services.AddTenant(Accounts, new() { Partitions = partitions }), requiresUniqueEmail).AddRaftKvStores(Json, Accounts),
        app => app.MapIdentityApi<TestUser>());

    private static Tenant TenantOf(TestCluster cluster) => cluster.Nodes[0].Node.Tenants.Open(Accounts);

    private static RecordSet<TestUser> RecordsOf(MemoryService service) => service.Get<TenantDirectory>().Open(Accounts).Records<TestUser>();

    private static Task<ImportReport> ImportAsync(TestNode node, byte[] lines, string tenant = Accounts) =>
        node.Node.ImportAsync(new MemoryStream(lines), new() { Tenant = tenant });

    private static Task HasRulesAsync(Tenant tenant, int count) =>
        Wait.UntilAsync(async () => (await tenant.GetAsync(Definitions))?.Text is { } text
            && text.Split("\"rule\"").Length == count + 1 && !text.Contains("nchecked", StringComparison.Ordinal));

    /// <summary>Stores users that share a value, under the indexes of version 0.6.</summary>
    private static async Task<RecordSet<TestUser>> StoreAsVersion6Async(TestCluster cluster, string index, int count)
    {
        var records = (await cluster.Nodes[0].Node.Tenants.CreateAsync(Accounts, new() { Partitions = 1 })).Records(Prefix, Json);
        await records.AddIndexAsync("name", ["NormalizedUserName"], new() { Unique = true });
        foreach (var (name, property) in new[]
        {
            ("email", "NormalizedEmail"), ("login", "Logins[].Key"), ("claim", "Claims[].Value"), ("membership", "Memberships[]"),
            ("passkey", "Passkeys[].Id"),
        })
            await records.AddIndexAsync(name, [property]);
        for (var i = 0; i < count; i++)
            await records.PutAsync($"u{i}", Sharing(index, $"u{i}"));
        return records;
    }

    /// <summary>Returns a user that has the same value in one index as all others of this method.</summary>
    private static TestUser Sharing(string index, string id)
    {
        var user = Named(id, $"{(index == "email" ? "same" : id)}@example.com");
        (user.NormalizedUserName, user.NormalizedEmail) = (id.ToUpperInvariant(), user.Email!.ToUpperInvariant());
        (user.SecurityStamp, user.LockoutEnabled) = ("stamp", true);
        var hasher = new PasswordHasher<TestUser>(Options.Create(new PasswordHasherOptions { IterationCount = 1 }));
        user.PasswordHash = hasher.HashPassword(user, Password);
        user.Passkeys = index == "passkey" ? [new() { Id = "AQ", Data = new() }] : [];
        return WithLogins(user, index == "login" ? [id, "north"] : []);
    }

    private static TestUser WithLogins(TestUser user, params string[] providers)
    {
        user.Logins = [.. providers.Select(provider => new RaftKvLogin { Provider = provider, Key = "42" })];
        return user;
    }
}
