using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Identity;
using Microsoft.AspNetCore.Routing;
using RaftKv.Hosting;
using RaftKv.Identity;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Web.TestUser;

namespace RaftKv.Tests.Unit.Web;

/// <summary>The framework's endpoints in a cluster that loses its leader.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class IdentityFailoverTests
{
    private const int Addresses = 12;

    [ApiFact]
    public async Task Simultaneous_sign_ups_give_each_address_one_account_although_the_leader_is_killed()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.Groups = 1);
        var followers = cluster.Nodes.Where(node => node != cluster.Leader).ToList();
        await using var first = await StartAsync(followers[0]);
        await using var second = await StartAsync(followers[1]);
        var signUps = (from address in Enumerable.Range(0, Addresses)
                       from caller in Enumerable.Range(0, 4)
                       let login = new Login($"{address}@example.com", $"Pass-w0rd-{caller}")
                       select (Login: login, Answer: (caller % 2 == 0 ? first : second).SendAsync("/register", login))).ToList();
        await await Task.WhenAny(signUps.Select(signUp => signUp.Answer));
        Assert.Contains(signUps, signUp => !signUp.Answer.IsCompleted);
        await cluster.Leader.KillAsync();

        foreach (var rivals in signUps.GroupBy(signUp => signUp.Login.Email))
        {
            Assert.Equal([200, 400, 400, 400], (await Task.WhenAll(rivals.Select(rival => rival.Answer))).Select(answer => answer.Status).Order());
            foreach (var (login, signUp) in rivals)
                Assert.Equal((await signUp).Status == 200 ? 200 : 401, (await first.SendAsync("/login", login)).Status);
        }

        var records = second.Get<Tenant>().Records<TestUser>();
        Assert.Equal(Addresses, await records.CountAsync(KeyRange.All));
        Assert.True((await records.VerifyIndexesAsync()).IsConsistent);
    }

    [Fact]
    public async Task A_new_password_and_a_lockout_hold_in_each_instance_after_the_kill_of_the_leader()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.Groups = 1);
        await using var killed = await StartAsync(cluster.Leader);
        await using var other = await StartAsync(cluster.Nodes.First(node => node != cluster.Leader));
        var (ada, bob) = (new Login("ada@example.com", "Pass-w0rd"), new Login("bob@example.com", "Pass-w0rd"));
        await killed.SendAsync("/register", ada);
        await killed.SendAsync("/register", bob);
        var tokens = await killed.SendAsync("/login", ada);
        var (bearer, refresh) = (("Authorization", $"Bearer {tokens["accessToken"]}"), new { refreshToken = tokens["refreshToken"] });
        Assert.Equal(200, (await other.SendAsync("/refresh", refresh)).Status);
        Assert.Equal(200, (await killed.SendAsync("/manage/info", new { oldPassword = ada.Password, newPassword = "New-w0rd" }, bearer)).Status);
        for (var attempt = 0; attempt < 5; attempt++)
            await (attempt % 2 == 0 ? killed : other).SendAsync("/login", bob with { Password = "wrong" });
        var key = (await killed.SendAsync("/manage/2fa", new { }, bearer))["sharedKey"];
        await cluster.Leader.KillAsync();

        Assert.Equal("LockedOut", (await other.SendAsync("/login", bob))["detail"]);
        Assert.Equal(401, (await other.SendAsync("/refresh", refresh)).Status);
        Assert.Equal(401, (await other.SendAsync("/login", ada)).Status);
        Assert.Equal(200, (await other.SendAsync("/login", ada with { Password = "New-w0rd" })).Status);
        Assert.Equal(key!, (await other.SendAsync("/manage/2fa", new { }, bearer))["sharedKey"]);

        var users = other.Get<UserManager<TestUser>>();
        var user = (await users.FindByEmailAsync(ada.Email))!;
        await Succeeds(users.SetTwoFactorEnabledAsync(user, true));
        var codes = await users.GenerateNewTwoFactorRecoveryCodesAsync(user, 1);
        var withCode = new { ada.Email, password = "New-w0rd", twoFactorRecoveryCode = codes!.Single() };
        Assert.Equal("RequiresTwoFactor", (await other.SendAsync("/login", ada with { Password = "New-w0rd" }))["detail"]);
        Assert.Equal(200, (await other.SendAsync("/login", withCode)).Status);
        Assert.Equal(401, (await other.SendAsync("/login", withCode)).Status);
    }

    [Fact]
    public async Task An_outage_looks_neither_like_a_refused_sign_up_nor_like_a_wrong_password()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.Groups = 1);
        var leader = cluster.Leader;
        await using var service = await StartAsync(leader);
        var (ada, bob) = (new Login("ada@example.com", "Pass-w0rd"), new Login("bob@example.com", "Pass-w0rd"));
        Assert.Equal(200, (await service.SendAsync("/register", ada)).Status);
        // The leader's lease still serves the reads of the next request.
        leader.CutOff();
        Assert.Equal(504, (await service.SendAsync("/register", bob)).Status);
        Assert.Equal(503, (await service.SendAsync("/login", ada)).Status);
        leader.Reconnect();
        Assert.Equal(200, (await service.SendAsync("/login", ada)).Status);
    }

    private static Task<MemoryService> StartAsync(TestNode node) => MemoryService.StartAsync(
        node, services => AddIdentity(services).AddRaftKvStores(Json), app => app.MapIdentityApi<TestUser>());

    private sealed record Login(string Email, string Password);
}
