using Microsoft.AspNetCore.Identity;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Identity;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Web.TestUser;

namespace RaftKv.Tests.Unit.Web;

/// <summary>The users in a full tenant, and the lengths of their texts.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class IdentityLimitTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task A_full_tenant_restricts_an_account_and_admits_no_other_growth(int partitions)
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var service = await MemoryService.StartAsync(cluster.Nodes[0], services =>
            AddIdentity(services.AddTenant("accounts", new() { Partitions = partitions }))
                .AddRaftKvStores(Json, "accounts", set => set.Index("locked", user => user.LockoutEnd)));
        var (users, ada) = (service.Get<UserManager<TestUser>>(), Named("ada"));
        await Succeeds(users.CreateAsync(ada));
        await Succeeds(users.SetLockoutEnabledAsync(ada, false));
        // An earlier release of the service had no badges.
        var tenant = service.Get<TenantDirectory>().Open("accounts");
        var json = (await tenant.GetAsync("identity/user/ada"))!.Value.Text;
        await tenant.PutAsync("identity/user/ada", json.Replace("\"badge\":null,", "", StringComparison.Ordinal));
        Assert.Contains("badge", json, StringComparison.Ordinal);
        await service.Get<TenantDirectory>().AlterAsync("accounts", settings => settings with { MaxBytes = 100 });
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(2), default);

        await Succeeds(users.SetLockoutEnabledAsync(ada, true));
        for (var guess = 0; guess < 5; guess++)
            await Succeeds(users.AccessFailedAsync(ada));
        await Succeeds(users.AddPasswordAsync(ada, "Pass-w0rd"));
        await Succeeds(users.ResetAuthenticatorKeyAsync(ada));
        await Succeeds(users.SetTwoFactorEnabledAsync(ada, true));
        Assert.NotNull(await users.GenerateNewTwoFactorRecoveryCodesAsync(ada, 10));
        Assert.NotNull((await users.FindByIdAsync("ada"))!.LockoutEnd);
        var copy = (await users.FindByIdAsync("ada"))!;
        await Assert.ThrowsAsync<QuotaExceededException>(() => users.GenerateNewTwoFactorRecoveryCodesAsync(copy, 100));
        await Assert.ThrowsAsync<QuotaExceededException>(() => users.AddClaimAsync(ada, new("a", "b")));
        // The object still has the claim.
        await Assert.ThrowsAsync<QuotaExceededException>(() => users.UpdateSecurityStampAsync(ada));
        await Assert.ThrowsAsync<QuotaExceededException>(() => users.CreateAsync(Named("bob")));
    }

    [Fact]
    public async Task A_long_text_is_refused_unless_it_is_stored_already()
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var service = await MemoryService.StartAsync(cluster.Nodes[0], services => AddIdentity(services).AddRaftKvStores(Json));
        var (users, longest, tooLong) = (service.Get<UserManager<TestUser>>(), new string('a', 256), new string('a', 257));
        Assert.Equal("InvalidUserName", await ErrorsOf(users.CreateAsync(new() { UserName = tooLong })));
        Assert.Equal("InvalidEmail", await ErrorsOf(users.CreateAsync(Named("ada", tooLong))));
        Assert.Equal("InvalidRoleName", await ErrorsOf(service.Get<RoleManager<RaftKvRole>>().CreateAsync(new() { Name = tooLong })));
        var records = service.Get<Tenant>().Records<TestUser>();
        Assert.Equal(0, await records.CountAsync(KeyRange.All));

        var ada = new TestUser { Id = "ada", UserName = longest };
        await Succeeds(users.CreateAsync(ada));
        Assert.Equal("InvalidPhoneNumber", await ErrorsOf(users.SetPhoneNumberAsync(ada, tooLong)));
        // Version 0.6 has stored such texts.
        await records.PutAsync("ada", ada);
        await Succeeds(users.AccessFailedAsync((await users.FindByIdAsync("ada"))!));
    }
}
