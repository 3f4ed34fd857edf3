using System.Globalization;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Keys with a time to live, each written once, and one lock per group. No key expires early by true time, whatever the wall clocks show,
/// except as <see cref="Oracles.WallTime"/> allows. All keys expire in the end, and no lock is granted twice within its time to live.
/// </summary>
internal sealed class ExpiryWorkload(Cluster cluster) : IWorkload
{
    /// <summary>Keys with a time to live up to this value have expired shortly after the same time without faults.</summary>
    public const long LongestShortLife = 2 * Second;

    private const long LongestLife = 100 * Second;
    private const long LongestLifeThroughStops = 1800 * Second;
    private const long MostUsualDelay = 5 * Second;

    // A moving partition may live longer by the duration of the move's first steps, and shorter by the drift between the groups' log times.
    private readonly long _mostGained = cluster.Options.MovesPartitions ? 400 * Millisecond : 0;
    private readonly long _mostLost = cluster.Options.MovesPartitions ? 60 * Millisecond : 0;

    private readonly List<(uint Group, string Key, long Asked, long Done, long Life, bool IsSure)> _written = [];
    private readonly List<(uint Group, string Who, long Asked, long Done, long Life)> _grants = [];
    private long _keys;

    /// <inheritdoc/>
    public Task StepAsync(Client client)
    {
        if (cluster.Options.HasLongStops && client.Random.Chance(300))
            return LookAsync(client);
        return client.Random.Chance(300) ? LockAsync(client) : WriteAsync(client);
    }

    /// <inheritdoc/>
    public async Task FinishAsync(Client client)
    {
        foreach (var (group, key, asked, done, life, isSure) in _written)
        {
            var isShort = life <= LongestShortLife;
            if (group != client.Group || !client.Random.Chance(isShort ? 200 : 700))
                continue;
            var before = cluster.Scheduler.Now;
            var seen = await client.AskAsync("GET", key);
            var now = cluster.Scheduler.Now;
            if (isShort && seen is { IsError: false, IsNil: false } && asked + life + MostUsualDelay < now)
                throw new SimulationViolationException($"{key} in group {group} is still there {Show(now - asked - life)} after its time");
            if (isSure && seen is { IsNil: true })
                SeenGone(client, key, asked, life);
            if (isSure && cluster.Options.HasLongStops && seen is { IsError: false, IsNil: false })
                SeenToLiveUntil(before, client, key, done, life);
        }
    }

    /// <inheritdoc/>
    public void Check()
    {
        // Each read was checked when it completed.
    }

    private async Task WriteAsync(Client client)
    {
        var key = string.Create(CultureInfo.InvariantCulture, $"t{++_keys}");
        var (most, shortPerMille) = cluster.Options.HasLongStops ? (LongestLifeThroughStops, 500) : (LongestLife, 800);
        var life = (client.Random.Chance(shortPerMille)
            ? client.Random.Time(5, LongestShortLife / Millisecond) : client.Random.Time(10_000, most / Millisecond)) * Millisecond;
        var asked = cluster.Scheduler.Now;
        var reply = await client.AskAsync(Command(client, key, life));
        var outcome = Client.Judge(reply);
        cluster.History.Count("expiring", outcome);
        if (outcome != EventType.Fail)
            _written.Add((client.Group, key, asked, cluster.Scheduler.Now, life, outcome == EventType.Ok));
        if (outcome != EventType.Ok)
            return;
        await client.Sleep(client.Random.Time(0, Math.Min(life, LongestShortLife)));
        var left = await client.AskAsync("PTTL", key);
        if (left is { IsError: false, IsNil: false } && long.TryParse(left.Text, CultureInfo.InvariantCulture, out var milliseconds))
        {
            if (milliseconds > (life + _mostGained) / Millisecond)
                throw new SimulationViolationException(
                    $"{client.Name} was told that {key} has {milliseconds} ms to live, more than the {Show(life)} that it was given");
            if (milliseconds == -2)
                SeenGone(client, key, asked, life);
        }

        if (await client.AskAsync("GET", key) is { IsNil: true })
            SeenGone(client, key, asked, life);
    }

    /// <summary>Checks the remaining time of a key against true time, also after stops of all nodes.</summary>
    private async Task LookAsync(Client client)
    {
        var written = _written.FindAll(w => w.Group == client.Group && w.IsSure && w.Life > LongestShortLife);
        if (written.Count == 0)
            return;
        var (_, key, asked, done, life, _) = client.Random.Pick(written);
        var now = cluster.Scheduler.Now;
        if (await client.AskAsync("PTTL", key) is not { IsError: false } reply)
            return;
        var left = long.Parse(reply.Text!, CultureInfo.InvariantCulture);
        if (left == -2)
        {
            SeenGone(client, key, asked, life);
            return;
        }

        SeenToLiveUntil(now + (left * Millisecond), client, key, done, life);
        if (cluster.Scheduler.Now + (left * Millisecond) < cluster.WallTime.EarliestEnd(asked, life))
            throw new SimulationViolationException(
                $"{client.Name} was told that {key} has {left} ms to live, {Show(asked + life - cluster.Scheduler.Now)} before the end "
                + $"of its time of {Show(life)}");
    }

    private async Task LockAsync(Client client)
    {
        var life = client.Random.Time(100, LongestShortLife / Millisecond) * Millisecond;
        var asked = cluster.Scheduler.Now;
        var reply = await client.AskAsync("SET", "a lock", client.Name, "NX", "PX", Milliseconds(life));
        cluster.History.Count("locking", Client.Judge(reply));
        if (reply is not { IsError: false, IsNil: false })
            return;
        var done = cluster.Scheduler.Now;
        foreach (var other in _grants.Where(g => g.Group == client.Group))
        {
            // One of the two grants was first, and its lock had expired before the other one.
            if (done < cluster.WallTime.EarliestEnd(other.Asked, other.Life) && other.Done < cluster.WallTime.EarliestEnd(asked, life))
                throw new SimulationViolationException(
                    $"{client.Name} got the lock for {Show(life)}, asked for at {Show(asked)}, and {other.Who} for {Show(other.Life)}, asked "
                    + $"for at {Show(other.Asked)}");
        }

        _grants.RemoveAll(g => g.Group == client.Group && g.Asked + (2 * g.Life) < asked);
        _grants.Add((client.Group, client.Name, asked, done, life));
    }

    private void SeenGone(Client client, string key, long asked, long life)
    {
        if (cluster.Scheduler.Now + _mostLost < cluster.WallTime.EarliestEnd(asked, life))
            throw new SimulationViolationException(
                $"{client.Name} was told that {key} was gone {Show(asked + life - cluster.Scheduler.Now)} before its time of {Show(life)}");
    }

    private void SeenToLiveUntil(long end, Client client, string key, long done, long life)
    {
        if (end > cluster.WallTime.LatestEnd(done, life))
            throw new SimulationViolationException(
                $"{client.Name} was told that {key} lives {Show(end - done - life)} longer than its time of {Show(life)}");
    }

    /// <summary>Returns one of the commands that set a value with a time to live.</summary>
    private static string[] Command(Client client, string key, long life) => client.Random.Below(3) switch
    {
        0 => ["PSETEX", key, Milliseconds(life), "here"],
        1 when life % Second == 0 => ["SET", key, "here", "EX", (life / Second).ToString(CultureInfo.InvariantCulture)],
        _ => ["SET", key, "here", "PX", Milliseconds(life)],
    };

    private static string Milliseconds(long life) => (life / Millisecond).ToString(CultureInfo.InvariantCulture);
}
