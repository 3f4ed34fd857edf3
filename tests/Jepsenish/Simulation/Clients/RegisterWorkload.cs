using System.Globalization;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Checkers;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Faults;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Reads, writes, compare-and-sets and appends of single keys with unique values. Each key must be linearizable, and each append takes
/// effect once. Appends that a client sends without waiting take effect in their order.
/// </summary>
internal sealed class RegisterWorkload(Cluster cluster) : IWorkload
{
    /// <summary>Number of operations after which keys are replaced. Longer values cost more and reveal little.</summary>
    private const int Lifetime = 1000;

    // Successful appends that a client has sent together: the second must follow the first.
    private readonly List<(string Key, string First, string Second)> _pairs = [];
    private long _values;
    private int _operations;

    /// <inheritdoc/>
    public async Task StepAsync(Client client)
    {
        var choice = client.OnlyReads ? 0 : client.Random.Below(12);
        var number = string.Create(CultureInfo.InvariantCulture, $"{_operations++ / Lifetime}.{client.Random.Below(cluster.Options.Keys)}");
        if (choice < 3)
            await ReadAsync(client, $"r{number}");
        else if (choice < 6 && client.WritesLarge())
            await WriteLargeAsync(client, $"r{number}");
        else if (choice < 6)
            await WriteAsync(client, $"r{number}");
        else if (choice < 8)
            await CompareAndSetAsync(client, $"r{number}");
        else if (choice < 9)
            await ReadAsync(client, $"a{number}");
        else if (choice < 10)
            await AppendTwiceAsync(client, $"a{number}");
        else
            await AppendAsync(client, $"a{number}");
    }

    /// <inheritdoc/>
    public async Task FinishAsync(Client client)
    {
        for (var generation = 0; generation <= _operations / Lifetime; generation++)
        {
            for (var i = 0; i < cluster.Options.Keys; i++)
            {
                await ReadAsync(client, $"r{generation}.{i}");
                await ReadAsync(client, $"a{generation}.{i}");
            }
        }
    }

    /// <inheritdoc/>
    public void Check()
    {
        foreach (var key in cluster.History.Operations.GroupBy(o => o.Key))
        {
            var operations = key.OrderBy(o => o.Invoked).ToList();
            if (operations.Exists(o => o.Function == Function.Append))
            {
                if (AppendOrder.Check(operations, ';') is { } wrong)
                    throw new SimulationViolationException($"key {key.Key}: {wrong}");
                CheckPairs(key.Key, operations);
                continue;
            }

            var verdict = LinearizabilityChecker.Check(operations, o => new RegisterModel(o), SearchLimits.Deterministic()).Keys[key.Key];
            if (verdict.Result == Linearizability.Violated)
                throw new SimulationViolationException($"key {key.Key} is not linearizable\n{Explanation.Of(key.Key, verdict.Violation!)}");
            if (verdict.Result == Linearizability.Undecided)
                throw new SimulationViolationException(
                    $"key {key.Key}: its linearizability could not be decided after {verdict.Explored} configurations");
        }
    }

    /// <summary>Returns the key of a large value that stays in the partition of another key when the partition is divided.</summary>
    private static string LargeOf(string key) => $"l{{{key}}}";

    private string KeyOf(Client client, string key) => string.Create(CultureInfo.InvariantCulture, $"g{client.Group}:{key}");

    private async Task ReadAsync(Client client, string key)
    {
        var invoked = cluster.History.Invoke();
        // Sometimes as one of many reads with large results. Reads without room for their result are postponed, but neither reordered nor
        // postponed forever.
        var asked = await client.AskAllAsync(client.WritesLarge()
            ? [.. Enumerable.Repeat<string[]>(["GET", LargeOf(key)], client.LargeChoice(1, 8)), ["GET", key], ["STRLEN", LargeOf(key)]]
            : [["GET", key]]);
        var reply = asked is { Count: > 1 } ? asked[^2] : asked?[0];
        var outcome = Client.Judge(reply);
        cluster.History.Add(client.Identity, KeyOf(client, key), Function.Read, reply?.Text, null, invoked,
            outcome == EventType.Ok ? outcome : EventType.Fail);
    }

    private async Task WriteAsync(Client client, string key)
    {
        var value = NewValue(client);
        var invoked = cluster.History.Invoke();
        var reply = await client.AskAsync("SET", key, value);
        End(client, key, Function.Write, value, null, invoked, Client.Judge(reply));
    }

    /// <summary>
    /// Writes several large values in one entry, or reads several in one result: commands, entries and replies near the maximum frame size
    /// and above it.
    /// </summary>
    private async Task WriteLargeAsync(Client client, string key)
    {
        var value = NewValue(client);
        List<string[]> requests = [["MULTI"], ["SET", key, value]];
        for (var i = client.LargeChoice(1, 4); i > 0; i--)
            requests.Add(["SET", LargeOf(key), value.PadRight(cluster.Options.LargeBytes, 'l')]);
        for (var i = client.LargeChoice(0, 6); i > 0; i--)
            requests.Add(["GET", LargeOf(key)]);
        requests.Add(["EXEC"]);
        var invoked = cluster.History.Invoke();
        var replies = await client.AskAllAsync(requests);
        var results = replies?[^1].Items;
        if (results is not null && results.Any(r => !r.IsError && r.Text != "OK" && r.Text != value.PadRight(cluster.Options.LargeBytes, 'l')))
            throw new SimulationViolationException($"a transaction reads from l{key} what it has not written there");
        End(client, key, Function.Write, value, null, invoked, Client.Judge(replies?[^1]));
    }

    private async Task AppendAsync(Client client, string key)
    {
        var value = NewAppend();
        var invoked = cluster.History.Invoke();
        var outcome = cluster.Options.UsesCustomCommands && client.Connection is { IsBroken: false } link && AppendCall.IsPossible(link.Process)
            ? await AppendCall.RunAsync(client, link.Process, key, value)
            : Client.Judge(await client.AskAsync("APPEND", key, value));
        End(client, key, Function.Append, value, null, invoked, outcome);
    }

    private async Task AppendTwiceAsync(Client client, string key)
    {
        string[] values = [NewAppend(), NewAppend()];
        (long, long)[] invoked = [cluster.History.Invoke(), cluster.History.Invoke()];
        var replies = await client.AskAllAsync([["APPEND", key, values[0]], ["APPEND", key, values[1]]]);
        EventType[] outcomes = [Client.Judge(replies?[0]), Client.Judge(replies?[1])];
        for (var i = 0; i < 2; i++)
            cluster.History.Add(client.Identity, KeyOf(client, key), Function.Append, values[i], null, invoked[i], outcomes[i]);
        if (outcomes is [EventType.Ok, EventType.Ok])
            _pairs.Add((KeyOf(client, key), values[0], values[1]));
        if (outcomes.Contains(EventType.Info))
            client.BecomeAnother();
    }

    private void CheckPairs(string key, List<ClientOperation> operations)
    {
        // Other than TCP, these faults lose single frames of a connection.
        if (cluster.Options.Faults.Any(f => f.Kind is FaultKind.LossyNetwork or FaultKind.IsolatedLeader))
            return;
        var final = $";{operations.Where(o => o.Function == Function.Read).Select(o => o.Value ?? "").MaxBy(v => v.Length)}";
        foreach (var (_, first, second) in _pairs.Where(p => p.Key == key))
        {
            if (final.IndexOf($";{second}", StringComparison.Ordinal) < final.IndexOf($";{first}", StringComparison.Ordinal))
                throw new SimulationViolationException($"key {key}: {second} was appended after {first}, and has overtaken it: {final}");
        }
    }

    /// <summary>
    /// Compares and sets with WATCH and EXEC. EXEC succeeds only if the key has not changed since WATCH, so the key had the expected value
    /// at that moment.
    /// </summary>
    private async Task CompareAndSetAsync(Client client, string key)
    {
        var seen = await client.AskAllAsync([["WATCH", key], ["GET", key]]);
        if (seen is null || seen.Any(r => r.IsError))
        {
            client.Disconnect();
            return;
        }

        var value = NewValue(client);
        var invoked = cluster.History.Invoke();
        var replies = await client.AskAllAsync([["MULTI"], ["SET", key, value], ["EXEC"]]);
        var outcome = replies switch
        {
            null => EventType.Info,
            [_, _, { IsError: false, IsNil: true }] => EventType.Fail,
            [_, _, { Items: [{ IsError: true } inner] }] => Client.Judge(inner),
            [_, _, var last] => Client.Judge(last),
            _ => EventType.Info,
        };
        End(client, key, Function.CompareAndSet, value, seen[1].Text, invoked, outcome);
    }

    private void End(Client client, string key, Function function, string value, string? expected, (long, long) invoked, EventType outcome)
    {
        cluster.History.Add(client.Identity, KeyOf(client, key), function, value, expected, invoked, outcome);
        if (outcome == EventType.Info)
            client.BecomeAnother();
    }

    private string NewAppend() => string.Create(CultureInfo.InvariantCulture, $"{++_values};");

    private string NewValue(Client client) =>
        string.Create(CultureInfo.InvariantCulture, $"{++_values}").PadRight(client.Random.Between(1, cluster.Options.ValueBytes), 'x');
}
