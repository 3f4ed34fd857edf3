using System.Globalization;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Writes of current and former lock holders, and of other clients. A guarded key accepts no write without a token, or with an earlier
/// token after a write with a later one. A key that depends on a lease exists while the holder has the lock, and is gone when the next
/// holder has it.
/// </summary>
internal sealed class FencedWrites(Cluster cluster)
{
    private const string Guarded = "{lock}guarded", Lock = "{lock}";

    // For each group: whether the guard exists, the greatest token of an acknowledged write, and the greatest token granted.
    private readonly Dictionary<uint, (bool IsGuarded, long Written, long Granted)> _groups = [];

    /// <summary>Records a grant of the lock.</summary>
    public void OnGranted(uint group, long token)
    {
        var known = _groups.GetValueOrDefault(group);
        _groups[group] = known with { Granted = Math.Max(known.Granted, token) };
    }

    /// <summary>Creates the guard and writes the key without a token.</summary>
    public async Task TryWithoutTokenAsync(Client client)
    {
        if (!_groups.GetValueOrDefault(client.Group).IsGuarded)
        {
            if (await client.AskAsync("LOCK.GUARD", Guarded, Lock) is { IsError: false })
                _groups[client.Group] = _groups.GetValueOrDefault(client.Group) with { IsGuarded = true };
            return;
        }

        var reply = await client.AskAsync(client.Random.Chance(500) ? ["SET", Guarded, "0"] : ["DEL", Guarded]);
        if (reply is { IsError: false })
            throw new SimulationViolationException($"{client.Name} changed a guarded key in group {client.Group} without a token");
    }

    /// <summary>Writes with a token, possibly after the end of its claim.</summary>
    public async Task WriteAsync(Client client, long token)
    {
        var before = _groups.GetValueOrDefault(client.Group).Written;
        var text = token.ToString(CultureInfo.InvariantCulture);
        var reply = await client.AskAsync("LOCK.WITH", Lock, text, "SET", Guarded, text);
        cluster.History.Count("fenced", reply is { ErrorCode: "STALETOKEN" } ? EventType.Fail : Client.Judge(reply));
        if (reply is not { IsError: false })
            return;
        if (token < before)
            throw new SimulationViolationException(
                $"{client.Name} wrote with token {token} in group {client.Group} after token {before} had written");
        var known = _groups.GetValueOrDefault(client.Group);
        _groups[client.Group] = known with { Written = Math.Max(known.Written, token) };
    }

    /// <summary>
    /// Writes a key that depends on the lease of a token, and reads it later. The claim certainly lasts until <paramref name="end"/>.
    /// </summary>
    public async Task LeaseAsync(Client client, long token, long end)
    {
        var text = token.ToString(CultureInfo.InvariantCulture);
        var key = "{lock}leased" + text;
        var reply = await client.AskAsync("LEASE.SET", Lock, text, key, "here");
        cluster.History.Count("leased", reply is { ErrorCode: "STALETOKEN" } ? EventType.Fail : Client.Judge(reply));
        if (reply is not { IsError: false })
            return;
        await client.Sleep(client.Random.Time(0, 2 * Math.Max(Millisecond, end - cluster.Scheduler.Now)));
        var later = _groups.GetValueOrDefault(client.Group).Granted;
        var seen = await client.AskAsync("GET", key);
        if (seen is { IsError: false, IsNil: true } && cluster.Scheduler.Now + (cluster.Options.MovesPartitions ? 60 * Millisecond : 0) < end)
            throw new SimulationViolationException($"{key} in group {client.Group} was gone before {Show(end)}, while its lease was held");
        if (seen is { IsError: false, IsNil: false } && later > token)
            throw new SimulationViolationException($"{key} in group {client.Group} has outlived its lease: token {later} was granted since");
    }
}
