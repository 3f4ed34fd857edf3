using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using static RaftKv.Tests.Jepsenish.Simulation.Disasters.Pacing;

namespace RaftKv.Tests.Jepsenish.Simulation.Members;

/// <summary>Reads two large tenants of one group until the cluster moves one of them. Another program then takes space on the disks.</summary>
internal sealed class FillingDisks(Fleet fleet, RunTrace trace, Findings findings)
{
    private const int MiB = 1 << 20, ValueBytes = 32 << 10;

    /// <summary>Size of each of the two tenants. Its copy needs that in the log, and again in the store.</summary>
    private const int TenantBytes = 6 * MiB;

    /// <summary>Free space that is enough for the callers, and too little for a copy.</summary>
    private const int TightBytes = 9 * MiB;

    private const int AmpleBytes = 64 * MiB;

    private static readonly TimeSpan PlanningTime = TimeSpan.FromSeconds(25), ReliefTime = TimeSpan.FromSeconds(60);

    private readonly HashSet<string> _large = [];

    /// <summary>Returns false if no move has begun. The disks have space again afterwards.</summary>
    /// <param name="isTight">True to leave the room that the cluster needs without the move, and false to leave nothing.</param>
    /// <param name="draws">Chooses the disks.</param>
    public async Task<bool> TryFillDuringMoveAsync(bool isTight, Random draws)
    {
        if (fleet.Computers.Count == 1)
            return false;
        var busy = await PrepareTenantsAsync();
        var move = AwaitMoveAsync();
        await ReadUntilAsync(move, busy);
        if (!await move)
            return false;
        var chosen = draws.OneIn(2) ? fleet.Computers : [.. fleet.Computers.OrderBy(_ => draws.Next()).Take(draws.Next(1, 3))];
        trace.Add($"fault: the disks of {string.Join(' ', chosen.Select(computer => computer.Label))} become {(isTight ? "tight" : "full")}");
        LeaveFree(chosen, isTight ? TightBytes : 0);
        await SleepAsync(2_000, isTight ? 3_000 : 20_000);
        if (isTight)
            await AwaitReliefAsync();
        trace.Add("operator: frees the disks");
        LeaveFree(fleet.Computers, AmpleBytes);
        return true;
    }

    private static void LeaveFree(IEnumerable<Computer> computers, long bytes)
    {
        foreach (var disk in computers.Select(computer => computer.Disk))
            disk.Size = disk.UsedBytes + bytes;
    }

    private async Task<string[]> PrepareTenantsAsync()
    {
        LeaveFree(fleet.Computers, AmpleBytes);
        List<TenantDescription> all = [];
        await RepeatAsync("the list of tenants", async () => all = await fleet.AnyNode.Tenants.ListAsync().Skip(1).ToListAsync());
        string[] pair = [.. all.GroupBy(tenant => tenant.Groups[0], tenant => tenant.Name).MaxBy(group => group.Count())!.Take(2)];
        var value = new string('x', ValueBytes);
        foreach (var name in pair.Where(_large.Add))
        {
            foreach (var key in Enumerable.Range(0, TenantBytes / ValueBytes).Select(i => $"large{i}"))
                await RepeatAsync($"tenant {name}", () => fleet.AnyNode.Tenants.Open(name).PutAsync(key, value).AsTask());
        }

        // Data that is only in memory would take a part of the room that is left later.
        await Task.WhenAll(fleet.Nodes.Select(node => node.Runtime.CheckpointAsync(TimeSpan.FromSeconds(5))));
        LeaveFree(fleet.Computers, AmpleBytes);
        return pair;
    }

    private async Task<bool> AwaitMoveAsync()
    {
        for (var (seen, began) = (trace.Lines.Count, Ambient.Time.GetTimestamp()); Ambient.Time.GetElapsedTime(began) < PlanningTime;)
        {
            await SleepAsync(1, 3);
            for (; seen < trace.Lines.Count; seen++)
            {
                if (trace.Lines[seen].Contains(" moves from group ", StringComparison.Ordinal))
                    return true;
            }
        }

        return false;
    }

    private async Task ReadUntilAsync(Task until, string[] tenants)
    {
        for (; !until.IsCompleted; await Task.WhenAny(until, SleepAsync(80, 120)))
        {
            var node = fleet.AnyNode;
            await Task.WhenAny(until, Task.WhenAll(Enumerable.Range(0, 24).Select(i =>
                TryAsync(() => node.Tenants.Open(tenants[i % 2]).GetAsync($"missing{Ambient.Random.Next(100)}").AsTask()))));
        }
    }

    /// <summary>No caller has added much data, so the cluster has to get out of the shortage by itself.</summary>
    private async Task AwaitReliefAsync()
    {
        for (var began = Ambient.Time.GetTimestamp(); await FindShortageAsync() is { } shortage; await SleepAsync(500, 1_000))
        {
            if (Ambient.Time.GetElapsedTime(began) < ReliefTime)
                continue;
            findings.Add("stuck move", $"a minute after the cluster's own move has met a tight disk, {shortage}");
            return;
        }
    }

    private async Task<string?> FindShortageAsync()
    {
        var isMoving = false;
        var outage = await TryAsync(async () =>
        {
            await fleet.AnyNode.DefaultTenant.PutAsync("probe", "");
            isMoving = await fleet.AnyNode.Tenants.ListMovesAsync().AnyAsync();
        });
        return outage is not null ? $"a write of another tenant fails: {outage.Message}"
            : isMoving ? "the move goes on"
            : fleet.Nodes.Find(node => !node.IsReady) is { } unready ? Fleet.ExplainUnready(unready)
            : null;
    }
}
