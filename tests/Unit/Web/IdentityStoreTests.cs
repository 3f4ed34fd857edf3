using System.Security.Claims;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using Microsoft.AspNetCore.Identity;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Hosting;
using RaftKv.Identity;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Web.TestUser;

namespace RaftKv.Tests.Unit.Web;

/// <summary>The stores, through the framework's managers.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed partial class IdentityStoreTests
{
    [ApiFact]
    public async Task A_user_is_stored_in_its_tenant_and_found_by_its_present_name_and_address()
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var service = await MemoryService.StartAsync(cluster.Nodes[0], services => AddIdentity(services.AddTenant("accounts"))
            .AddRaftKvStores(Json, "accounts", set => set.Index("badge", new() { Unique = true }, user => user.Badge)));
        var users = service.Get<UserManager<TestUser>>();
        var ada = Named("ada", "ada@example.com");
        ada.Badge = "7";
        await Succeeds(users.CreateAsync(ada, "Pass-w0rd"));
        await Succeeds(users.CreateAsync(Named("bob")));
        Assert.Equal("DuplicateId", await ErrorsOf(users.CreateAsync(new() { Id = "ada", UserName = "eve" })));
        await Assert.ThrowsAsync<DuplicateValueException>(() => users.CreateAsync(new() { Id = "eve", UserName = "eve", Badge = "7" }));
        await Succeeds(users.SetUserNameAsync(ada, "lady"));
        await Succeeds(users.ChangePhoneNumberAsync(ada, "123", await users.GenerateChangePhoneNumberTokenAsync(ada, "123")));
        await Succeeds(users.ConfirmEmailAsync(ada, await users.GenerateEmailConfirmationTokenAsync(ada)));

        var found = (await users.FindByNameAsync("LADY"))!;
        Assert.Equivalent(ada, found, strict: true);
        Assert.Equal(("123", true, true), (found.PhoneNumber, found.PhoneNumberConfirmed, found.EmailConfirmed));
        Assert.True(await users.CheckPasswordAsync(found, "Pass-w0rd"));
        Assert.Equal("ada", (await users.FindByEmailAsync("Ada@Example.com"))?.Id);
        Assert.Null(await users.FindByNameAsync("ada"));
        Assert.Null(await users.FindByIdAsync(null!));
        Assert.Null(await users.FindByIdAsync(new string('x', 100_000)));
        Assert.Null(await ((IUserEmailStore<TestUser>)service.Get<IUserStore<TestUser>>()).FindByEmailAsync(null!, default));
        var records = service.Get<RaftKv.Hosting.Tenants.TenantDirectory>().Open("accounts").Records<TestUser>();
        Assert.Equal("ada", (await records.FindAsync("badge", "7"))?.Key);
        Assert.Equal(0, await cluster.Tenant.CountAsync(KeyRange.All));

        await Succeeds(users.CreateAsync(Named("twin", "ada@example.com")));
        await Assert.ThrowsAsync<InvalidOperationException>(() => users.FindByEmailAsync("ada@example.com"));
        await Succeeds(users.DeleteAsync(found));
        Assert.Equal("twin", (await users.FindByEmailAsync("ada@example.com"))?.Id);
        Assert.Equal("ConcurrencyFailure", await ErrorsOf(users.UpdateAsync(ada)));
        Assert.Equal(2, await records.CountAsync(KeyRange.All));
    }

    [Fact]
    public async Task Claims_logins_tokens_and_passkeys_belong_to_their_user()
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var service = await MemoryService.StartAsync(cluster.Nodes[0], services => AddIdentity(services).AddRaftKvStores(Json));
        var users = service.Get<UserManager<TestUser>>();
        var (ada, bob) = (Named("ada"), Named("bob"));
        var passkey = new UserPasskeyInfo([1, 255], [2], DateTimeOffset.UnixEpoch, 3, ["usb"], true, false, true, [4], [5]) { Name = "stick" };
        await Succeeds(users.CreateAsync(ada));
        await Succeeds(users.CreateAsync(bob));
        await Succeeds(users.AddClaimsAsync(ada, [new("team", "red"), new("team", "blue"), new("floor", "1")]));
        await Succeeds(users.AddClaimAsync(bob, new("hair", "red")));
        await Succeeds(users.ReplaceClaimAsync(ada, new("team", "blue"), new("team", "green")));
        await Succeeds(users.RemoveClaimAsync(ada, new("floor", "1")));
        await Succeeds(users.AddLoginAsync(ada, new("north", "42", "North")));
        await Succeeds(users.AddLoginAsync(ada, new("west", "42", null)));
        await Succeeds(users.AddLoginAsync(bob, new("south", "42", null)));
        await Succeeds(users.RemoveLoginAsync(ada, "west", "42"));
        foreach (var (name, value) in new[] { ("access", "old"), ("refresh", "gone"), ("access", "new") })
            await Succeeds(users.SetAuthenticationTokenAsync(ada, "north", name, value));
        await Succeeds(users.RemoveAuthenticationTokenAsync(ada, "north", "refresh"));
        await Succeeds(users.AddOrUpdatePasskeyAsync(ada, passkey));
        passkey.SignCount++;
        await Succeeds(users.AddOrUpdatePasskeyAsync(ada, passkey));

        ada = (await users.FindByPasskeyIdAsync([1, 255]))!;
        Assert.Equal(["team: red", "team: green"], (await users.GetClaimsAsync(ada)).Select(claim => claim.ToString()));
        Assert.Equal("ada", Assert.Single(await users.GetUsersForClaimAsync(new("team", "red"))).Id);
        Assert.Equivalent(new UserLoginInfo("north", "42", "North"), Assert.Single(await users.GetLoginsAsync(ada)));
        Assert.Equal("bob", (await users.FindByLoginAsync("south", "42"))?.Id);
        Assert.Null(await users.FindByLoginAsync("west", "42"));
        Assert.Equal("new", await users.GetAuthenticationTokenAsync(ada, "north", "access"));
        Assert.Null(await users.GetAuthenticationTokenAsync(ada, "north", "refresh"));
        Assert.Equivalent(passkey, Assert.Single(await users.GetPasskeysAsync(ada)));
        Assert.Equivalent(passkey, await users.GetPasskeyAsync(ada, [1, 255]));
        Assert.Null(await users.GetPasskeyAsync(ada, [1]));
        await Succeeds(users.RemovePasskeyAsync(ada, [1, 255]));
        Assert.Null(await users.FindByPasskeyIdAsync([1, 255]));
    }

    [Fact]
    public async Task A_renamed_role_keeps_its_members_and_a_role_that_is_created_again_has_none()
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var service = await MemoryService.StartAsync(cluster.Nodes[0], services => AddIdentity(services).AddRaftKvStores(Json));
        var (users, roles) = (service.Get<UserManager<TestUser>>(), service.Get<RoleManager<RaftKvRole>>());
        var (ada, admin) = (Named("ada"), new RaftKvRole { Id = "1", Name = "admin" });
        await Succeeds(users.CreateAsync(ada));
        await Succeeds(users.CreateAsync(Named("bob")));
        await Assert.ThrowsAsync<InvalidOperationException>(() => users.AddToRoleAsync(ada, "admin"));
        foreach (var role in new[] { admin, new() { Id = "2", Name = "guest" }, new() { Id = "3", Name = "staff" } })
            await Succeeds(roles.CreateAsync(role));
        await Succeeds(roles.AddClaimAsync(admin, new("may", "drop")));
        await Succeeds(roles.AddClaimAsync(admin, new("may", "peek")));
        await Succeeds(roles.RemoveClaimAsync(admin, new("may", "peek")));
        await Succeeds(users.AddToRolesAsync(ada, ["Admin", "guest", "staff"]));
        await Succeeds(users.RemoveFromRoleAsync(ada, "guest"));
        admin.Name = "owner";
        await Succeeds(roles.UpdateAsync(admin));

        ada = Assert.Single(await users.GetUsersInRoleAsync("owner"));
        var principal = await service.Get<IUserClaimsPrincipalFactory<TestUser>>().CreateAsync(ada);
        Assert.Equal(["owner", "staff", "drop"], principal.FindAll(ClaimTypes.Role).Concat(principal.FindAll("may")).Select(claim => claim.Value));
        Assert.Equal("UserAlreadyInRole", await ErrorsOf(users.AddToRoleAsync(ada, "owner")));

        await Succeeds(roles.DeleteAsync(admin));
        await Succeeds(roles.CreateAsync(admin));
        Assert.Equal(["staff"], await users.GetRolesAsync(ada));
        Assert.False(await users.IsInRoleAsync(ada, "owner"));
        Assert.Empty(await users.GetUsersInRoleAsync("owner"));
    }

    [Fact]
    public async Task Roles_can_have_a_type_of_the_application_and_a_wrong_registration_says_what_is_wrong()
    {
        await using var cluster = await TestCluster.StartAsync();
        var type = JsonSerializerOptions.Web.GetTypeInfo<RankedRole>();
        await using var service = await MemoryService.StartAsync(
            cluster.Nodes[0], services => services.AddIdentityCore<TestUser>().AddRaftKvStores(Json, type).AddRoles<RankedRole>());
        await Succeeds(service.Get<RoleManager<RankedRole>>().CreateAsync(new() { Id = "1", Name = "admin", Rank = 3 }));
        Assert.Equal(3, (await service.Get<RoleManager<RankedRole>>().FindByIdAsync("1"))?.Rank);

        Assert.Throws<ArgumentException>("users", () => new ServiceCollection().AddIdentityCore<RaftKvUser>().AddRaftKvStores(Json));
        Assert.Throws<ArgumentException>("roles", () => AddIdentity(new ServiceCollection()).AddRaftKvStores(Json, type));
        await using var other = await MemoryService.StartAsync(cluster.Nodes[0], services => AddIdentity(services).AddRaftKvStores(Json, "lost"));
        var missing = Assert.Throws<InvalidOperationException>(other.Get<UserManager<TestUser>>);
        Assert.Contains("AddTenant(\"lost\")", missing.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_records_of_this_version_stay_readable()
    {
        await using var cluster = await TestCluster.StartAsync();
        await cluster.Tenant.PutAsync("identity/role/1", """{"id":"1","name":"admin","normalizedName":"ADMIN","membershipKey":"k"}""");
        await cluster.Tenant.PutAsync("identity/user/ada", """
            {"id":"ada","claims":[{"type":"team","value":"red"}],"memberships":["k"],"logins":[{"provider":"north","key":"42"}],
             "tokens":[{"provider":"north","name":"access","value":"t"}],"passkeys":[{"id":"AQ","data":{"signCount":3}}],
             "authenticatorKey":"A","recoveryCodes":["c"]}
            """);
        await using var service = await MemoryService.StartAsync(cluster.Nodes[0], services => AddIdentity(services).AddRaftKvStores(Json));
        var users = service.Get<UserManager<TestUser>>();
        var ada = Assert.Single(await users.GetUsersInRoleAsync("admin"));
        Assert.Equal(("red", "42", "t"), (ada.Claims[0].Value, ada.Logins[0].Key, ada.Tokens[0].Value));
        Assert.Equal((3u, "A", "c"), (ada.Passkeys[0].Data.SignCount, ada.AuthenticatorKey, ada.RecoveryCodes[0]));
    }

    [Fact]
    public async Task A_later_type_of_roles_from_the_context_of_the_users_keeps_the_roles_and_their_members()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await using var old = await MemoryService.StartAsync(
            cluster.Nodes[0], services => AddIdentity(services).AddRaftKvStores(PlainJson.Default.TestUser));
        var ada = Named("ada");
        await Succeeds(old.Get<RoleManager<RaftKvRole>>().CreateAsync(new() { Id = "1", Name = "admin" }));
        await Succeeds(old.Get<UserManager<TestUser>>().CreateAsync(ada));
        await Succeeds(old.Get<UserManager<TestUser>>().AddToRoleAsync(ada, "admin"));

        await using var later = await MemoryService.StartAsync(cluster.Nodes[1], services => services
            .AddIdentityCore<TestUser>().AddRoles<RankedRole>().AddRaftKvStores(PlainJson.Default.TestUser, PlainJson.Default.RankedRole));
        Assert.Equal(["admin"], await later.Get<UserManager<TestUser>>().GetRolesAsync(ada));
    }

    [Fact]
    public async Task An_update_keeps_the_properties_of_a_later_version()
    {
        await using var cluster = await TestCluster.StartAsync();
        await cluster.Tenant.PutAsync("identity/role/1", """{"Id":"1","Name":"admin","MembershipKey":"k","ConcurrencyStamp":"c","Rank":3}""");
        await cluster.Tenant.PutAsync(
            "identity/user/ada", """{"Id":"ada","UserName":"ada","SecurityStamp":"s","ConcurrencyStamp":"c","IsBanned":true}""");
        await using var service = await MemoryService.StartAsync(
            cluster.Nodes[0], services => AddIdentity(services).AddRaftKvStores(PlainJson.Default.TestUser));
        var (users, roles) = (service.Get<UserManager<TestUser>>(), service.Get<RoleManager<RaftKvRole>>());
        var (ada, admin) = ((await users.FindByIdAsync("ada"))!, (await roles.FindByIdAsync("1"))!);
        await Succeeds(users.AccessFailedAsync(ada));
        await Succeeds(roles.UpdateAsync(admin));
        Assert.Contains("\"IsBanned\":true", (await cluster.Tenant.GetAsync("identity/user/ada"))?.Text, StringComparison.Ordinal);
        Assert.Contains("\"Rank\":3", (await cluster.Tenant.GetAsync("identity/role/1"))?.Text, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(null, "")]
    [InlineData("7", "ConcurrencyFailure")]
    public async Task An_earlier_copy_cannot_be_stored_if_a_rewrite_has_changed_the_user(string? badge, string errors)
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var service = await MemoryService.StartAsync(cluster.Nodes[0], services => AddIdentity(services).AddRaftKvStores(Json));
        var (users, ada) = (service.Get<UserManager<TestUser>>(), Named("ada"));
        await Succeeds(users.CreateAsync(ada));
        await service.Get<Tenant>().Records<TestUser>().RewriteAsync(1, user =>
        {
            user.Badge = badge;
            return user;
        });
        Assert.Equal(errors, await ErrorsOf(users.AccessFailedAsync(ada)));
        Assert.Equal(badge, (await users.FindByIdAsync("ada"))?.Badge);
    }

    [JsonSerializable(typeof(TestUser))]
    [JsonSerializable(typeof(RankedRole))]
    private sealed partial class PlainJson : JsonSerializerContext;

    private sealed class RankedRole : RaftKvRole
    {
        public int Rank { get; set; }
    }
}
