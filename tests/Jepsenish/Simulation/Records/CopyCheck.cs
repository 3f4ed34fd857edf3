using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>Compares the receiver's copy of each running subscription with the stored tickets, while nothing is written.</summary>
internal sealed class CopyCheck(Service service, Branch branch, Subscribers subscribers, Receiver receiver, Calls calls, Findings findings)
{
    /// <summary>Mends the receiver, and waits until its copies are right. They must also be right after all late requests.</summary>
    /// <param name="awaitsExpiry">True to wait also until no ticket has a time to live.</param>
    public async Task RunAsync(bool awaitsExpiry)
    {
        receiver.Mend();
        var began = Ambient.Time.GetTimestamp();
        do
        {
            while (await FindDifferenceAsync(awaitsExpiry) is { } difference)
            {
                var waited = Ambient.Time.GetElapsedTime(began);
                if (waited > Wait.Patience)
                {
                    findings.Add("wrong copy", difference);
                    return;
                }

                await Wait.SimulatedAsync(TimeSpan.FromMilliseconds(200) + (waited / 2), default);
            }
        }
        while (receiver.StoreLateRequests());
    }

    private async Task<string?> FindDifferenceAsync(bool awaitsExpiry)
    {
        string? difference = null;
        await calls.RepeatAsync(() => service.Instances.MaxBy(at => at.Release.Number)!, "check of the copies", async (at, _) =>
        {
            difference = await CompareStoredAsync(at, Service.TenantName, awaitsExpiry)
                ?? (branch.Exists ? await CompareStoredAsync(at, Branch.TenantName, awaitsExpiry) : Compare(Branch.TenantName, []));
        });
        return difference;
    }

    /// <summary>Also drops the subscriptions that a deployment has ended, as the guide asks. A rollback can bring them back.</summary>
    private async Task<string?> CompareStoredAsync(Instance at, string tenant, bool awaitsExpiry)
    {
        var (tickets, running) = (at.TicketsOf(tenant), subscribers.ListRunning());
        var stored = await tickets.ListSubscriptionsAsync();
        foreach (var ended in stored.Where(each => !running.ContainsKey(each.Name)))
            await tickets.DropSubscriptionAsync(ended.Name);
        foreach (var name in running.Keys)
        {
            if (stored.FirstOrDefault(each => each.Name == name) is not { } found)
                return $"{tenant} lacks the subscription {name}";
            if (found.Backlog > 0 || found.IsResending)
                return $"{name} of {tenant} has a backlog of {found.Backlog}{(found.IsResending ? ", and resends" : "")}";
        }

        var records = await tickets.ScanAsync(KeyRange.All).ToListAsync();
        return awaitsExpiry && records.Find(record => record.ExpiresAt is not null) is { } expiring
            ? $"{expiring.Key} of {tenant} does not expire"
            : Compare(tenant, records.ToDictionary(record => record.Key, record => record.Value));
    }

    /// <summary>During a deployment, a copy needs only the properties that its oldest subscriber knows.</summary>
    private string? Compare(string tenant, Dictionary<string, Ticket> stored)
    {
        foreach (var (name, release) in subscribers.ListRunning())
        {
            var copy = receiver.TicketsOf(tenant, name);
            foreach (var key in stored.Keys.Union(copy.Keys))
            {
                var (expected, actual) = (release.View(stored.GetValueOrDefault(key)), release.View(copy.GetValueOrDefault(key)));
                if (expected != actual)
                    return $"{tenant} has {key} = {expected?.ToString() ?? "nothing"}, but the copy of {name} has {actual?.ToString() ?? "nothing"}";
            }
        }

        return null;
    }
}
