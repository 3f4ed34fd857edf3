using System.Globalization;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Clients write and remove keys or let them expire, one or two at once, with unique values. A watch per group changes from node to node
/// and continues from its last position.
/// The watch reports every acknowledged write once, two keys of one write together, no refused write, and all in a possible order; or it
/// reports that changes are no longer known. Its last report of each key equals the final value.
/// </summary>
internal sealed class WatchWorkload(Cluster cluster) : IWorkload
{
    private readonly Dictionary<uint, WatchedKeys> _watched = [];
    private readonly ForgottenChanges _forgotten = new(cluster);
    private long _values;

    /// <inheritdoc/>
    public async Task StepAsync(Client client)
    {
        var watched = Watch(client.Group);
        var value = string.Create(CultureInfo.InvariantCulture, $"v{++_values}");
        string[] keys = [$"w{{w}}{client.Random.Below(cluster.Options.Keys)}"];
        var choice = client.Random.Below(10);
        string[] command = choice switch
        {
            < 4 => ["SET", keys[0], value],
            4 or 5 => ["SET", keys[0], value, "PX", client.Random.Time(1, 300).ToString(CultureInfo.InvariantCulture)],
            6 => ["DEL", keys[0]],
            _ => [choice == 9 ? "MSETNX" : "MSET", keys[0], value, $"{keys[0]}'", value],
        };
        if (choice > 6)
            keys = [keys[0], $"{keys[0]}'"];
        // Two keys, possibly in different partitions.
        if (choice == 7)
            (command, keys) = (["MSET", "wa", value, "wb", value], ["wa", "wb"]);
        var write = watched.Begin(value, keys, isOneEntry: choice != 7, cluster.History.Position());
        var reply = await client.AskAsync(command);
        var outcome = Client.Judge(reply);
        cluster.History.Count("watched", outcome);
        if (choice != 6)
            write.End(outcome == EventType.Ok && choice == 9 && reply!.Text == "0" ? EventType.Fail : outcome, cluster.History.Position());
    }

    /// <inheritdoc/>
    public async Task FinishAsync(Client client)
    {
        if (!_watched.TryGetValue(client.Group, out var watched))
            return;
        var value = string.Create(CultureInfo.InvariantCulture, $"v{++_values}");
        var write = watched.Begin(value, ["wlast"], isOneEntry: true, cluster.History.Position());
        var outcome = Client.Judge(await client.AskAsync("SET", "wlast", value));
        write.End(outcome, cluster.History.Position());
        if (outcome != EventType.Ok)
            return;
        // Wait for all writes, not only this one: the watch may have reported this one while its node cannot reach the group of another
        // partition.
        for (var waited = 0L; watched.FindUntold() is { } untold; waited += 10 * Millisecond)
        {
            if (waited > 10 * Second)
                throw new SimulationViolationException(
                    $"the watcher of group {client.Group} does not hear of {untold} when all is mended, and stands at {watched.Position}");
            await client.Sleep(10 * Millisecond);
        }

        watched.IsComplete = true;
        foreach (var key in watched.Keys)
        {
            // A write with an unknown outcome may take effect as late as now.
            for (var attempts = 0; await client.AskAsync("GET", key) is { IsError: false } found && !watched.IsNow(key, found.Text); attempts++)
            {
                if (attempts == 20)
                    throw new SimulationViolationException(
                        $"{key} of group {client.Group} is {found.Text ?? "absent"}, and the watcher was told {watched.Describe(key)}");
                await client.Sleep(100 * Millisecond);
            }
        }
    }

    /// <inheritdoc/>
    public void Check()
    {
        foreach (var watched in _watched.Values)
            watched.Check();
    }

    private WatchedKeys Watch(uint group)
    {
        if (_watched.TryGetValue(group, out var watched))
            return watched;
        _watched.Add(group, watched = new WatchedKeys(group));
        cluster.Scheduler.After(Microsecond, () => _ = GuardAsync(group, watched));
        return watched;
    }

    private async Task GuardAsync(uint group, WatchedKeys watched)
    {
        try
        {
            await WatchAsync(group, watched, Randomness.Fork(cluster.Options.Seed, "watcher", group));
        }
#pragma warning disable CA1031 // whatever it is, it is a finding
        catch (Exception e)
#pragma warning restore CA1031
        {
            cluster.Problem ??= e;
        }
    }

    /// <summary>Watches on one node after the other, without end.</summary>
    private async Task WatchAsync(uint group, WatchedKeys watched, SeededRandom random)
    {
        while (true)
        {
            await cluster.Scheduler.SleepAsync(random.Time(Microsecond, 30 * Millisecond));
            var running = cluster.Running.ToList();
            if (running.Count == 0)
                continue;
            var process = random.Pick(running);
            var from = watched.Position is { } position && WatchPosition.TryParse(position, out var layout, out var revisions)
                ? (layout, revisions) : default;
            try
            {
                var batches = new ChangeWatch(
                    new ChangeReader(cluster, process, process.Server(group).Context.Keys, "w"u8.ToArray(), _forgotten)).RunAsync(from.layout,
                        from.revisions ?? []).GetAsyncEnumerator();
                for (var left = random.Pick([1, 10, 1_000]); left > 0 && await batches.MoveNextAsync(); left--)
                {
                    var batch = batches.Current;
                    if (cluster.Story.IsTold)
                        cluster.Story.Tell($"the watcher of group {group} hears from {process.Machine.Name}: "
                            + $"{string.Join(", ", batch.Changes.Select(c => $"{c.Type} {c.Name} {c.Entry?.Text}"))}; then "
                            + $"it is at {batch.Position}");
                    watched.Hear(batch, cluster.History.Position());
                }
            }
            catch (HistoryCompactedException e)
            {
                cluster.Story.Tell($"the watcher of group {group} is told that changes are forgotten");
                watched.Miss(e.FirstAvailable, cluster.History.Position());
            }
            catch (RaftKvException)
            {
                // The process has ended or the group has no leader. Another node may know more.
            }
        }
    }
}
