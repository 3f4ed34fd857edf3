using System.Globalization;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Clients write each key once, and remove some keys or let them expire. Two clients per group subscribe to keyspace notifications at any
/// node, end the subscription in one of several ways, and subscribe again on the same or another connection. <see cref="NotifiedKeys"/>
/// checks the notifications.
/// </summary>
internal sealed class NotificationWorkload(Cluster cluster) : IWorkload
{
    private const int Subscribers = 2;
    private const int FirstNumber = 20_000;

    private readonly Dictionary<uint, NotifiedKeys> _notified = [];

    /// <inheritdoc/>
    public async Task StepAsync(Client client)
    {
        var keys = Notify(client.Group);
        var key = keys.NewKey();
        switch (client.Random.Below(10))
        {
            case < 2:
                await ChangeAsync(client, keys, [(key, "set"), ($"{key}'", "set")], "MSET", key, "1", $"{key}'", "2");
                break;
            case < 5:
                var life = client.Random.Time(1, 300).ToString(CultureInfo.InvariantCulture);
                await ChangeAsync(client, keys, [(key, "set"), (key, "expired")], "SET", key, "1", "PX", life);
                break;
            default:
                if (await ChangeAsync(client, keys, [(key, "set")], "SET", key, "1") && client.Random.Chance(500))
                    await ChangeAsync(client, keys, [(key, "del")], "DEL", key);
                break;
        }
    }

    /// <inheritdoc/>
    public async Task FinishAsync(Client client)
    {
        if (!_notified.TryGetValue(client.Group, out var keys))
            return;
        var last = keys.NewKey();
        await ChangeAsync(client, keys, [(last, "set")], "SET", last, "1");
        for (var waited = 0L; keys.FindMissing() is { } missing; waited += 10 * Millisecond)
        {
            if (waited > 10 * Second)
                throw new SimulationViolationException($"group {client.Group}: {missing} when all is mended");
            await client.Sleep(10 * Millisecond);
        }
    }

    /// <inheritdoc/>
    public void Check()
    {
        foreach (var keys in _notified.Values)
            keys.Check();
    }

    private async Task<bool> ChangeAsync(Client client, NotifiedKeys keys, (string Key, string Event)[] changes, params string[] command)
    {
        var began = changes.Select(c => keys.Begin(c.Key, c.Event)).ToList();
        var outcome = Client.Judge(await client.AskAsync(command));
        cluster.History.Count("notified", outcome);
        began.ForEach(change => change.Outcome = outcome);
        return outcome == EventType.Ok;
    }

    private NotifiedKeys Notify(uint group)
    {
        if (_notified.TryGetValue(group, out var keys))
            return keys;
        _notified.Add(group, keys = new NotifiedKeys(group, cluster.History));
        for (var i = 0; i < Subscribers; i++)
        {
            var subscriber = new Client(cluster, FirstNumber + (Subscribers * (int)group) + i, group);
            cluster.Scheduler.After(Microsecond, () => _ = GuardAsync(subscriber, keys));
        }

        return keys;
    }

    private async Task GuardAsync(Client client, NotifiedKeys keys)
    {
        try
        {
            while (true)
            {
                await client.Sleep(client.Random.Time(Microsecond, 100 * Millisecond));
                if (await client.ConnectAsync())
                    await ListenAsync(client, keys);
            }
        }
#pragma warning disable CA1031 // whatever it is, it is a finding
        catch (Exception e)
#pragma warning restore CA1031
        {
            cluster.Problem ??= e;
        }
    }

    /// <summary>Runs one subscription from PSUBSCRIBE to its end.</summary>
    private async Task ListenAsync(Client client, NotifiedKeys keys)
    {
        var isThird = client.Random.Chance(500);
        if (isThird && await client.AskAsync("HELLO", "3") is not { IsError: false })
            return;
        var subscription = keys.Subscribe(client);
        client.OnMessage = subscription.Hear;
        var pattern = client.Random.Pick(["__keyspace@0__:*", $"__keyspace@0__:{NotifiedKeys.Prefix}*"]);
        if (await client.AskAsync("PSUBSCRIBE", pattern) is not { IsError: false })
        {
            // After a lost reply it is unknown whether the client is subscribed, and the connection is closed.
            subscription.End();
            return;
        }

        subscription.Begin();
        // The last subscription continues and must receive everything.
        var until = cluster.Scheduler.Now + client.Random.Time(10 * Millisecond, 4 * Second);
        while (cluster.Scheduler.Now < until || cluster.StandsSince < long.MaxValue)
        {
            await client.Sleep(client.Random.Time(Millisecond, 500 * Millisecond));
            if (await client.AskAsync("PING") is { IsError: false })
                continue;
            subscription.End();
            client.Disconnect();
            return;
        }

        await EndAsync(client, isThird);
        subscription.End();
        await client.Sleep(client.Random.Time(0, 100 * Millisecond));
        // RESET admits a refused client again and returns to RESP2.
        await client.AskAsync("RESET");
    }

    private static async Task EndAsync(Client client, bool isThird)
    {
        switch (client.Random.Below(4))
        {
            case 0:
                client.Disconnect();
                break;
            case 1:
                await client.AskAsync("RESET");
                break;
            case 2 when isThird:
                await client.AskAsync("AUTH", "nobody", "a token");
                break;
            default:
                await client.AskAsync("PUNSUBSCRIBE");
                break;
        }
    }
}
