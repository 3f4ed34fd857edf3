using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>A second tenant with a few tickets and no index. It is dropped, and created again under its name.</summary>
internal sealed class Branch(Service service, Calls calls, Random random)
{
    public const string TenantName = "branch";

    private const int Keys = 8;

    public bool Exists { get; private set; }

    /// <summary>Carries out the steps of one round.</summary>
    public async Task RunAsync()
    {
        await random.SleepAsync(0, 500);
        if (Exists && random.OneIn(2))
            await DropAsync();
        if (random.OneIn(2))
            await WriteAsync();
    }

    /// <summary>Creates the tenant unless it exists, and writes some tickets.</summary>
    public async Task WriteAsync()
    {
        if (!Exists)
            await calls.RepeatAsync(PickAny, "creation of the branch", (at, _) => CreateAsync(at));
        Exists = true;
        for (var i = 0; i < 3; i++)
        {
            var (key, ticket) = ($"b{random.Next(Keys)}", new Ticket { Serial = random.Next() });
            await calls.RepeatAsync(PickAny, $"put of {key} = {ticket}", (at, _) => at.TicketsOf(TenantName).PutAsync(key, ticket).AsTask());
        }
    }

    public async Task DropAsync()
    {
        await calls.RepeatAsync(PickAny, "drop of the branch", (at, _) => at.Tenants.DropAsync(TenantName));
        Exists = false;
    }

    private static async Task CreateAsync(Instance at)
    {
        try
        {
            await at.Tenants.CreateAsync(TenantName);
        }
        catch (TenantExistsException)
        {
            // An earlier attempt had an unknown outcome.
        }
    }

    private Instance PickAny() => random.Pick(service.Instances);
}
