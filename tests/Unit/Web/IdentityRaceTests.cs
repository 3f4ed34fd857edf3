using Microsoft.AspNetCore.Identity;
using RaftKv.Hosting;
using RaftKv.Identity;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Web.TestUser;

namespace RaftKv.Tests.Unit.Web;

/// <summary>Requests that pass the managers' own checks at the same time.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class IdentityRaceTests
{
    private const int Callers = 4;

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task One_caller_gets_a_name_an_address_a_login_a_passkey_or_a_recovery_code(int partitions)
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await using var service = await MemoryService.StartAsync(cluster.Nodes[0], services => AddIdentity(services, requiresUniqueEmail: true)
            .AddRaftKvStores(Json, "accounts").Services.AddTenant("accounts", new() { Partitions = partitions }));
        var users = service.Get<UserManager<TestUser>>();
        var roles = service.Get<RoleManager<RaftKvRole>>();
        await OneWinsAsync("DuplicateUserName", i => users.CreateAsync(new() { Id = $"n{i}", UserName = "ada", Email = $"n{i}@example.com" }));
        await OneWinsAsync("DuplicateEmail", i => users.CreateAsync(Named($"e{i}", "same@example.com")));
        await OneWinsAsync("DuplicateRoleName", i => roles.CreateAsync(new() { Id = $"{i}", Name = "admin" }));

        for (var i = 0; i < Callers; i++)
            await Succeeds(users.CreateAsync(Named($"u{i}", $"u{i}@example.com")));
        await OneChangesAsync("DuplicateUserName", i => $"u{i}", user => users.SetUserNameAsync(user, "bob"));
        await OneChangesAsync("DuplicateEmail", i => $"u{i}", user => users.SetEmailAsync(user, "new@example.com"));
        await OneChangesAsync("LoginAlreadyAssociated", i => $"u{i}", user => users.AddLoginAsync(user, new("north", "42", null)));
        await OneChangesAsync("DuplicatePasskey", i => $"u{i}", user =>
            users.AddOrUpdatePasskeyAsync(user, new([1], [2], default, 0, null, true, false, false, [], [])));

        var stale = (await users.FindByIdAsync("u0"))!;
        var code = (await users.GenerateNewTwoFactorRecoveryCodesAsync(stale, 2))!.First();
        await OneChangesAsync("ConcurrencyFailure", _ => "u0", user => users.RedeemTwoFactorRecoveryCodeAsync(user, code));
        Assert.Equal(1, await users.CountRecoveryCodesAsync((await users.FindByIdAsync("u0"))!));
        Assert.Equal("ConcurrencyFailure", await ErrorsOf(users.DeleteAsync(stale)));

        async Task OneChangesAsync(string error, Func<int, string> idOf, Func<TestUser, Task<IdentityResult>> change)
        {
            var copies = await Task.WhenAll(Enumerable.Range(0, Callers).Select(i => users.FindByIdAsync(idOf(i))));
            await OneWinsAsync(error, i => change(copies[i]!));
        }
    }

    private static async Task OneWinsAsync(string error, Func<int, Task<IdentityResult>> change) => Assert.Equal(
        ["", .. Enumerable.Repeat(error, Callers - 1)],
        (await Task.WhenAll(Enumerable.Range(0, Callers).Select(i => ErrorsOf(change(i))))).Order(StringComparer.Ordinal));
}
