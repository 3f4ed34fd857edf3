using System.Text;
using RaftKv.Engine;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Ranges;

/// <summary>
/// Two transactions each find a range empty, and put a key into the range of the other. They commit together from the leaders of the two keys,
/// whose link is slow. So the groups get the votes in opposite orders, and only the holds prevent write skew. Random calls seldom meet like that.
/// </summary>
internal sealed class RangeDuel(Cluster cluster, SeededRandom random, Func<Process, RangeCall> callAt)
{
    public async Task RunAsync()
    {
        var keys = Enumerable.Range(0, RangeKeys.Keys).Select(slot => (Slot: slot, Leader: LeaderOf(slot))).ToList();
        var (first, one) = random.Pick(keys);
        if (one is null || keys.FindAll(key => key.Leader is not null && key.Leader != one) is not [_, ..] others)
            return;
        var (second, other) = random.Pick(others);
        await Task.WhenAll(callAt(one).DeleteAsync(first), callAt(other!).DeleteAsync(second));
        // A group first gets either the range or the new key.
        if (random.Chance(500))
            (first, second) = (second, first);
        var (near, far, options) = (one.Machine.Number, other!.Machine.Number, cluster.Options);
        var isSlowed = cluster.Wire.IsQuick(near, far) && options.MaxDelay + options.SyncTime < 10 * Millisecond;
        if (isSlowed)
            cluster.Wire.Slow(near, far, (int)(8 * (options.MaxDelay + options.SyncTime) / options.MaxDelay));
        var scans = 0;
        var results = await Task.WhenAll(
            callAt(one).CrossAsync(first, second, () => scans++, () => scans >= 2),
            callAt(other).CrossAsync(second, first, () => scans++, () => scans >= 2));
        if (isSlowed)
            cluster.Wire.Slow(near, far, 1);
        if (results is [true, true])
            cluster.History.Count("met duel", EventType.Ok);
    }

    private Process? LeaderOf(int slot) => cluster.Running.FirstOrDefault(process =>
    {
        var router = process.RouterOf(RangeTenant.Name);
        var group = router.RouteOf(router.HashOf(Encoding.UTF8.GetBytes(RangeKeys.NameOf(slot)))).Group;
        return cluster.Places.Groups.Contains(group) && process.Leads(group);
    });
}
