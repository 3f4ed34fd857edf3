using Microsoft.AspNetCore.Identity;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;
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
    private const string Password = "Pass-w0rd";

    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    /// <summary>The framework compares the end of a lockout with the machine's date, which is not the simulated one.</summary>
    private static readonly TimeSpan Lockout = TimeSpan.FromDays(365_000);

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
        await Succeeds(users.AddPasswordAsync(ada, Password));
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

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task An_instance_locks_an_account_whose_failed_logins_cannot_be_stored(bool isQuota)
    {
        await using var cluster = await TestCluster.StartAsync();
        var tenants = cluster.Nodes[0].Node.Tenants;
        var tenant = await tenants.CreateAsync("accounts");
        var token = await tenants.CreateTokenAsync("accounts");
        var client = cluster.CreateClient(o => (o.Tenant, o.Token) = ("accounts", token));
        await using var service = await MemoryService.StartAsync(client, services =>
        {
            AddIdentity(services.AddKeyedSingleton("accounts", client.Tenant), requiresUniqueEmail: true).AddRaftKvStores(Json, "accounts");
            services.Configure<IdentityOptions>(o => (o.Lockout.MaxFailedAccessAttempts, o.Lockout.DefaultLockoutTimeSpan) = (3, Lockout));
        }, app => app.MapIdentityApi<TestUser>());
        var users = service.Get<UserManager<TestUser>>();
        foreach (var name in new[] { "ada", "bob" })
            await Succeeds(users.CreateAsync(Named(name, $"{name}@example.com"), Password));
        var stored = (await tenant.GetAsync("identity/user/ada"))!.Value.Text;
        // The tenant is beyond the allowance of a token, or the framework's validator refuses each update of the user.
        if (isQuota)
            await tenants.AlterAsync("accounts", settings => settings with { MaxBytes = 100 });
        else
            await tenant.PutAsync("identity/user/ada", stored.Replace("ada@example", "bob@example", StringComparison.Ordinal));
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(2), default);

        for (var guess = 0; guess < 3; guess++)
        {
            Assert.False(await IsLockedAsync("ada"));
            Assert.NotEqual(200, await LogInAsync("ada", "wrong"));
        }

        Assert.Null((await users.FindByIdAsync("ada"))!.LockoutEnd);
        Assert.True(await IsLockedAsync("ada"));
        Assert.Equal(401, await LogInAsync("ada", Password));
        Assert.Equal(200, await LogInAsync("bob", Password));

        await tenants.AlterAsync("accounts", settings => settings with { MaxBytes = 0 });
        // Another instance unlocks the user.
        await tenant.PutAsync("identity/user/ada", stored.Replace("\"concurrencyStamp\":\"", "\"concurrencyStamp\":\"x", StringComparison.Ordinal));
        Assert.Equal(200, await LogInAsync("ada", Password));

        async Task<int> LogInAsync(string email, string password) => (await service.SendAsync("/login", new { email, password })).Status;

        async Task<bool> IsLockedAsync(string id) => await users.IsLockedOutAsync((await users.FindByIdAsync(id))!);
    }

    [Fact]
    public async Task Unstored_failures_end_with_the_time_of_a_lockout_and_only_then()
    {
        await using var cluster = await TestCluster.StartAsync();
        var (failures, brief) = (new UnstoredFailures(), new LockoutOptions { MaxFailedAccessAttempts = 2, DefaultLockoutTimeSpan = Second });
        var endless = new LockoutOptions { MaxFailedAccessAttempts = 1, DefaultLockoutTimeSpan = TimeSpan.MaxValue };
        var (ada, bob, eve) = (Named("ada"), Named("bob"), Named("eve"));
        failures.Add("acme", ada, endless);
        failures.Add("acme", bob, brief);
        failures.Add("acme", eve, brief);
        await Wait.SimulatedAsync(2 * Second, default);
        failures.Add("acme", bob, brief);
        Assert.Null(failures.FindLockoutEnd("acme", bob, brief));

        Assert.NotNull(failures.FindLockoutEnd("acme", eve, endless));
        for (var i = 0; i < 2_000; i++)
            failures.Add("other", Named($"{i}"), brief);
        Assert.Null(failures.FindLockoutEnd("acme", eve, endless));
        Assert.Equal(DateTimeOffset.MaxValue, failures.FindLockoutEnd("acme", ada, endless));
        Assert.Null(failures.FindLockoutEnd("other", ada, endless));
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
