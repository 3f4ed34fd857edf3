using Microsoft.AspNetCore.Identity;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting;
using RaftKv.Identity;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>The users of Identity, in a tenant that is sometimes full. The nodes use them, and a client with the tenant's access token.</summary>
/// <remarks>Members fail to log in, and keep their names. Visitors compete for names, addresses and logins.</remarks>
internal sealed class Accounts(Service service, Calls calls, Troubles troubles, Findings findings, Random random, HashSet<Situation> met)
    : IDisposable
{
    public const string TenantName = "accounts";

    private const int Members = 4, Visitors = 4, StepsPerRound = 4;

    private readonly Dictionary<string, (Instance At, UserManager<Account> Users)> _managers = [];
    private readonly List<ServiceProvider> _providers = [];
    private int _contests;

    /// <summary>Gives a new instance its stores, unless it is the administrator's client.</summary>
    public void Start(Instance at)
    {
        if (at.Node is { } node)
            Open(at, new ServiceCollection().AddSingleton(node));
    }

    public async Task FoundAsync()
    {
        var first = service.Instances[0];
        await first.Tenants.CreateAsync(TenantName, new() { Partitions = random.Next(1, 3) });
        var client = service.ConnectWithToken(TenantName, await first.Tenants.CreateTokenAsync(TenantName));
        Open(new Instance(TenantName, first.Release, client.Tenants, client.Tenant, null), new ServiceCollection().AddSingleton(client));
        for (var i = 0; i < Members; i++)
            Assert.Empty((await _managers[first.Name].Users.CreateAsync(Account.Named($"member{i}"))).Errors);
    }

    /// <summary>Carries out the steps of one round.</summary>
    public Task RunAsync() => random.OneIn(2) ? TakeStepsAsync(isFull: false) : troubles.DuringAsync(Trouble.FullAccounts, async () =>
    {
        // The steps add far less than the present usage, so the tenant stays within twice its quota.
        await SetQuotaAsync(percent: random.Next(80, 96));
        await TakeStepsAsync(isFull: true);
        await SetQuotaAsync(percent: 0);
    });

    public void Dispose() => _providers.ForEach(provider => provider.Dispose());

    private static IEnumerable<string> UniqueValuesOf(Account user) => user.Logins.Select(login => $"login {login.Key}")
        .Append($"name {user.NormalizedUserName}").Append($"address {user.NormalizedEmail}");

    private void Open(Instance at, IServiceCollection services)
    {
        services.AddKeyedSingleton(TenantName, at.Tenants.Open(TenantName));
        services.AddIdentityCore<Account>(options =>
        {
            options.User.RequireUniqueEmail = true;
            options.Lockout.MaxFailedAccessAttempts = 2;
        }).AddRaftKvStores(Account.Json, TenantName);
        var provider = services.BuildServiceProvider();
        _providers.Add(provider);
        // These services only start the declarations.
        foreach (var hosted in provider.GetServices<IHostedService>())
            Assert.True(hosted.StartAsync(CancellationToken.None).IsCompletedSuccessfully);
        _managers[at.Name] = (at, provider.GetRequiredService<UserManager<Account>>());
    }

    /// <summary>The client gets every second call.</summary>
    private (Instance At, UserManager<Account> Users) PickManager() => _managers[random.OneIn(2) ? TenantName : PickNode().Name];

    private Instance PickNode() => random.Pick(service.Instances.Where(at => at.Node is not null).ToList());

    private Task SetQuotaAsync(int percent) => calls.RepeatAsync(PickNode, $"quota of {percent} % of the accounts' bytes", async (at, _) =>
    {
        var used = await at.Tenants.DescribeAsync(TenantName);
        await at.Tenants.AlterAsync(TenantName, settings => settings with { MaxBytes = used.Bytes * percent / 100 });
    });

    private async Task TakeStepsAsync(bool isFull)
    {
        for (var i = 0; i < StepsPerRound; i++)
        {
            await random.SleepAsync(0, 400);
            await (random.OneIn(2) ? LockOutAsync(isFull) : CompeteAsync());
        }
    }

    /// <summary>Ends the lockout of a member, and fails to log in until it has the next one.</summary>
    private async Task LockOutAsync(bool isFull)
    {
        var (at, users) = PickManager();
        var id = $"member{random.Next(Members)}";
        await calls.TryAsync(at, $"lockout of {id}", async _ =>
        {
            try
            {
                if (await TryLockOutAsync(users, id) && isFull)
                    met.Add(at.Node is null ? Situation.FullLockoutWithToken : Situation.FullLockoutInNode);
            }
            catch (QuotaExceededException e)
            {
                findings.Add("no lockout", $"a write of {id} at {at} was refused: {e.Message}");
            }
        }, hasPages: true);
    }

    private async Task<bool> TryLockOutAsync(UserManager<Account> users, string id)
    {
        var user = await users.FindByIdAsync(id);
        Assert.NotNull(user);
        var result = user.LockoutEnd is null ? IdentityResult.Success : await users.SetLockoutEndDateAsync(user, null);
        while (result.Succeeded && user.LockoutEnd is null)
            result = await users.AccessFailedAsync(user);
        // An earlier write with an unknown outcome can change the stamp.
        if (result.Errors.Any(error => error.Code != nameof(IdentityErrorDescriber.ConcurrencyFailure)))
            findings.Add("no lockout", $"a write of {id} has the result {result}");
        else if (result.Succeeded && await users.FindByIdAsync(id) is not { LockoutEnd: not null })
            findings.Add("no lockout", $"the lockout of {id} has succeeded, but is not stored");
        return result.Succeeded;
    }

    /// <summary>Lets two visitors ask for one value at once. Each value has two contests, so it is often taken in the second.</summary>
    private async Task CompeteAsync()
    {
        var (first, number) = (random.Next(Visitors), _contests++ / 2);
        var (value, kind) = ($"wanted{number}", number % 3);
        await Task.WhenAll(ClaimAsync($"visitor{first}", kind, value), ClaimAsync($"visitor{(first + 1) % Visitors}", kind, value));
        await calls.RepeatAsync(PickNode, "check of the users", async (at, _) =>
        {
            var page = await at.Tenants.Open(TenantName).Records("identity/user/", Account.Json).GetPageAsync(KeyRange.All);
            foreach (var (shared, count) in page.Items.SelectMany(user => UniqueValuesOf(user.Value)).CountBy(text => text))
            {
                if (count > 1)
                    findings.Add("duplicate user", $"{count} users have the {shared}");
            }
        });
    }

    /// <summary>A visitor signs up unless it has an account. It sometimes deletes the account afterwards, which frees its values.</summary>
    private async Task ClaimAsync(string id, int kind, string value)
    {
        var (at, users) = PickManager();
        var leaves = random.OneIn(6);
        await calls.TryAsync(at, $"claim of {value} by {id}", async answers =>
        {
            try
            {
                var stored = await users.FindByIdAsync(id);
                var user = stored ?? Account.Named(id);
                if (stored is null && !(await users.CreateAsync(user)).Succeeded)
                    return;
                var result = await (kind switch
                {
                    0 => users.SetUserNameAsync(user, value),
                    1 => users.SetEmailAsync(user, $"{value}@example.com"),
                    _ => users.AddLoginAsync(user, new UserLoginInfo("provider", value, null)),
                });
                if (!result.Succeeded)
                    met.Add(Situation.RefusedDuplicate);
                if (leaves)
                    await users.DeleteAsync(user);
            }
            catch (QuotaExceededException) when (troubles.HasLasted(answers.Began, Trouble.FullAccounts))
            {
                // A new user or value needs room.
            }
        }, hasPages: true);
    }
}
