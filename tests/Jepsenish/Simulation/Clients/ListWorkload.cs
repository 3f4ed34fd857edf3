using System.Globalization;
using RaftKv.Engine;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Checkers.Transactions;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Transactions that append to lists and read them (strings of numbers), for the list-append checker. In some seeds they use several
/// databases, and some appends need a lock. Lists have equal names in all databases, so the checker notices a number in the wrong one.
/// </summary>
internal sealed class ListWorkload(Cluster cluster) : IWorkload
{
    /// <summary>Number of transactions after which lists are replaced. Longer lists cost more and reveal little.</summary>
    private const int Lifetime = 200;

    /// <summary>With several partitions, the lists spread over all of them in every second seed, and for .NET clients.</summary>
    private readonly string _prefix = cluster.Options.MovesPartitions && (cluster.Options.Seed % 2 == 0 || HasRemote(cluster)) ? "l" : "{l}";

    // Separate choices, so that other seeds keep their runs. Null for one database.
    private readonly SeededRandom? _databases = cluster.Options.Groups > 1 && Randomness.Fork(cluster.Options.Seed, "databases") is var random
        && random.Chance(400) && !HasRemote(cluster) ? random : null;

    private int _values;
    private int _transactions;

    /// <summary>In this simulation only, two databases in one group have the same keys. No script could predict its results there.</summary>
    private int DatabaseCount => cluster.Options.Workloads.HasFlag(WorkloadKinds.Scripts) ? Math.Min(3, cluster.Options.Groups) : 3;

    /// <summary>Returns the group that holds the keys of a client's database. Database 0 is in the client's own group.</summary>
    public static uint GroupOfDatabase(SimulationOptions options, uint group, int database) =>
        1 + ((group - 1 + (uint)database) % (uint)options.Groups);

    /// <inheritdoc/>
    public async Task StepAsync(Client client)
    {
        var generation = _transactions++ / Lifetime;
        var steps = new List<ListStep>();
        for (var i = client.Random.Between(1, 4); i > 0; i--)
        {
            var key = Key(generation, client.Random.Below(cluster.Options.Keys));
            steps.Add(new ListStep(key, client.Random.Chance(500) ? ++_values : null) { Database = _databases?.Below(DatabaseCount) ?? 0 });
        }

        if (_databases?.Chance(500) is true && !await LockAsync(client, steps))
            return;
        await RunAsync(client, steps);
    }

    /// <inheritdoc/>
    public async Task FinishAsync(Client client)
    {
        for (var generation = 0; generation <= _transactions / Lifetime; generation++)
            await RunAsync(client, [.. Enumerable.Range(0, cluster.Options.Keys).Select(i => new ListStep(Key(generation, i), null))]);
    }

    /// <inheritdoc/>
    public void Check()
    {
        var verdict = ListAppendChecker.Check(cluster.History.Transactions);
        if (!verdict.IsValid)
            throw new SimulationViolationException($"transactions are not strictly serializable: {string.Join("\n", verdict.Anomalies)}");
    }

    private static bool HasRemote(Cluster cluster) => cluster.Options.Workloads.HasFlag(WorkloadKinds.Remote);

    private string Key(int generation, int number) => string.Create(CultureInfo.InvariantCulture, $"{_prefix}{generation}.{number}");

    /// <summary>Acquires a lock in the database of one step, which then writes with its token. Returns false without a token.</summary>
    private async Task<bool> LockAsync(Client client, List<ListStep> steps)
    {
        var index = _databases!.Below(steps.Count);
        if (steps[index].Value is null)
            return true;
        var name = $"{{l}}lock of {client.Name}";
        var replies = await client.AskAllAsync(
            [["SELECT", $"{steps[index].Database}"], ["LOCK.ACQUIRE", name, client.Name, "2000"], ["SELECT", "0"]]);
        if (replies?[1] is not { IsError: false, IsNil: false, Text: { } token })
            return false;
        steps[index] = steps[index] with { Fence = ["LOCK.WITH", name, token] };
        return true;
    }

    private async Task RunAsync(Client client, List<ListStep> steps)
    {
        var invoked = cluster.History.Position();
        // The connection returns to database 0 in any case: a transaction that fails selects nothing.
        string[][] commands = _databases is null ? [.. steps.Select(s => s.Command)]
            : [.. steps.SelectMany(s => new string[][] { ["SELECT", $"{s.Database}"], s.Command }), ["SELECT", "0"]];
        var replies = await client.AskAllAsync([["MULTI"], .. commands, ["EXEC"]]);
        // The lock has ended, so nothing was changed.
        var outcome = replies?[^1].ErrorCode == "STALETOKEN" ? EventType.Fail : Client.Judge(replies?[^1]);
        cluster.History.Count(_databases is null ? "transaction" : "transaction over databases", outcome);
        var seen = outcome == EventType.Ok ? replies![^1].Items!.Where((_, i) => commands[i][0] != "SELECT").ToList() : [];
        cluster.History.Transactions.Add(new Transaction
        {
            Process = client.Identity,
            Outcome = outcome switch { EventType.Ok => Outcome.Committed, EventType.Fail => Outcome.Aborted, _ => Outcome.Unknown },
            Steps = [.. steps.Select((s, i) => Step(
                $"g{GroupOfDatabase(cluster.Options, client.Group, s.Database)}:{s.Key}", s.Value, i < seen.Count ? seen[i] : null))],
            Invoked = invoked,
            Completed = outcome == EventType.Info ? Transaction.Never : cluster.History.Position(),
        });
        if (outcome == EventType.Info)
            client.BecomeAnother();
    }

    private static MicroOperation Step(string key, int? appended, RespReply? seen) => appended is { } value
        ? MicroOperation.Append(key, value.ToString(CultureInfo.InvariantCulture))
        : MicroOperation.Read(key, seen is null ? null : (seen.Text ?? "").Split(' ', StringSplitOptions.RemoveEmptyEntries));

    /// <summary>An append to a list, or a read of it.</summary>
    /// <param name="Value">The appended number; null for a read.</param>
    private sealed record ListStep(string Key, int? Value)
    {
        /// <summary>Database of the list.</summary>
        public int Database { get; init; }

        /// <summary>Words in front of the command that make it depend on a lock.</summary>
        public string[] Fence { get; init; } = [];

        /// <summary>The command.</summary>
        public string[] Command => Value is { } value
            ? [.. Fence, "APPEND", Key, string.Create(CultureInfo.InvariantCulture, $"{value} ")] : ["GET", Key];
    }
}
