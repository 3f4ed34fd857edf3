using RaftKv.Hosting;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>An application whose client keeps running while its cluster is lost and rebuilt. It uses only the API of 0.4.</summary>
internal static class StrandedClient
{
    private const string Name = "shop", Early = "early", Late = "late";

    private static readonly TimeSpan AttemptTime = TimeSpan.FromMilliseconds(300), Patience = TimeSpan.FromSeconds(30);

    /// <summary>Checks that no request succeeds or takes effect after <paramref name="lose"/>, and that a new client works.</summary>
    public static async Task RunAsync(string addresses, Func<Task> lose, Func<Task> rebuild, bool isRestored)
    {
        using var client = ClientPorts.Connect(addresses);
        Tenant[] tenants = [client.Tenant, await client.Tenants.CreateAsync(Name)];
        foreach (var tenant in tenants)
            await tenant.PutAsync(Early, "1");
        await lose();
        var rebuilding = rebuild();
        try
        {
            // The client also meets nodes that have not finished the founding or the restore.
            while (!rebuilding.IsCompleted)
                await RequireFailuresAsync(tenants);
        }
        finally
        {
            await rebuilding;
        }

        using var restarted = ClientPorts.Connect(addresses);
        Tenant[] namesakes = [restarted.Tenant, isRestored ? restarted.Tenants.Open(Name) : await restarted.Tenants.CreateAsync(Name)];
        // These writes open sessions, which can get the numbers of the first client's sessions.
        foreach (var tenant in namesakes)
            Assert.Equal(isRestored ? 2 : 1, await tenant.IncrementAsync(Early));
        var reason = "";
        Assert.True(await RealTime.Until(async () => RefusesAll(reason = await RequireFailuresAsync(tenants), addresses), Patience), reason);
        Assert.False(client.IsConnected);
        foreach (var tenant in namesakes)
            Assert.Null(await tenant.GetAsync(Late));
    }

    private static bool RefusesAll(string reason, string addresses) =>
        addresses.Split(',').All(address => reason.Contains($"{address}: it belongs to another cluster", StringComparison.Ordinal));

    /// <summary>Writes and reads in each tenant, and returns the messages of the failures.</summary>
    private static async Task<string> RequireFailuresAsync(Tenant[] tenants)
    {
        var requests = tenants.SelectMany(tenant => new Task[]
        {
            tenant.PutAsync(Late, "1", new() { Timeout = AttemptTime }).AsTask(), tenant.GetAsync(Early, new() { Timeout = AttemptTime }).AsTask(),
        });
        var failures = await Task.WhenAll(requests.Select(request => Assert.ThrowsAnyAsync<RaftKvException>(() => request)));
        return string.Join('\n', failures.Select(failure => failure.Message));
    }
}
