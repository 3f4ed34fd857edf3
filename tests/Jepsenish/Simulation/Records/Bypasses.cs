using RaftKv.Hosting;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>Writes the keys of tickets without their set. The guard must refuse each write, because it is older than all backups.</summary>
internal sealed class Bypasses(Service service, Calls calls, Findings findings, Random random, HashSet<Situation> met)
{
    private static readonly string[] Kinds = ["put", "deletion", "transaction"];

    /// <summary>Writes with growing pauses during a round, and several times after it.</summary>
    public async Task RunAsync(Task round)
    {
        for (var pause = 200; !round.IsCompleted; pause += 100)
        {
            await BypassAsync();
            await random.SleepAsync(1, pause);
        }

        for (var i = 0; i < 6; i++)
            await BypassAsync();
    }

    /// <summary>Returns false for the deletion of a missing key.</summary>
    private static async Task<bool> WriteAsync(Tenant tenant, string kind, string key)
    {
        if (kind == "deletion")
            return await tenant.DeleteAsync(key);
        if (kind == "put")
        {
            await tenant.PutAsync(key, "{}");
            return true;
        }

        return await tenant.TransactAsync(tx =>
        {
            tx.Put(key, "{}");
            return Task.FromResult(true);
        });
    }

    private async Task BypassAsync()
    {
        var (at, kind, key) = (random.Pick(service.Instances), random.Pick(Kinds), $"t{random.Next(Draws.Keys)}");
        await calls.TryAsync(at, $"bypassing {kind} of {key}", async _ =>
        {
            try
            {
                if (await WriteAsync(at.Tenant, kind, Release.Prefix + key))
                    findings.Add("unguarded write", $"a {kind} of {key} at {at} has bypassed the set");
            }
            catch (WrongValueException)
            {
                met.Add(Situation.RefusedBypass);
            }
        });
    }
}
