using System.Globalization;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Hashes that all clients of a tenant share. Transactions transfer amounts between their fields, so the total is 0 at every moment. Each client
/// also counts in a field of its own, and each increment must count once. The hashes become large one after the other.
/// </summary>
internal sealed class HashLedger(Cluster cluster)
{
    private const string Account = "account ", Ballast = "ballast";

    // By client: the least and the greatest value that its counter can have.
    private readonly Dictionary<Client, (long Least, long Most)> _counters = [];

    public static IReadOnlyList<string> Keys { get; } = ["ledger a", "ledger b", "ledger c"];

    /// <exception cref="SimulationViolationException">The accounts among the fields of all hashes do not add up to 0.</exception>
    public static void CheckTotal(string where, IEnumerable<(string Name, string Value)> fields)
    {
        if (fields.Where(f => f.Name.StartsWith(Account, StringComparison.Ordinal)).Sum(f => Parse(f.Value)) is var total and not 0)
            throw new SimulationViolationException($"ledger total: {where} has {total}, expected 0");
    }

    public Task StepAsync(Client client) => client.Random.Below(20) switch
    {
        < 8 => TransferAsync(client),
        < 14 => CountAsync(client),
        // A hash stays large when its long value is replaced.
        14 when client.Random.Pick(Keys) is var key =>
            client.AskCheckedAsync([["HSET", key, Ballast, new string('x', 1_024)], ["HSET", key, Ballast, ""]]),
        _ => LookAsync(client),
    };

    public async Task FinishAsync(Client reader)
    {
        await reader.InsistAsync("the read of the ledger", () => LookAsync(reader));
        foreach (var owner in _counters.Keys.Where(client => client.Group == reader.Group).ToList())
            await reader.InsistAsync("the read of a counter", () => ReadCounterAsync(reader, owner));
    }

    private async Task<bool> ReadCounterAsync(Client reader, Client owner)
    {
        if (await reader.AskCheckedAsync(["HGET", KeyOf(owner), owner.Name]) is not { IsError: false } reply)
            return false;
        CheckCounter(owner, Parse(reply.Text ?? "0"), _counters[owner]);
        return true;
    }

    private async Task TransferAsync(Client client)
    {
        var amount = client.Random.Between(1, 9);
        var outcome = Client.Judge(await client.AskCheckedAsync([["MULTI"], Add(-amount), Add(amount), ["EXEC"]]));
        cluster.History.Count("hash transfer", outcome);

        string[] Add(int delta) => ["HINCRBY", client.Random.Pick(Keys), $"{Account}{client.Random.Below(3)}", $"{delta}"];
    }

    private async Task CountAsync(Client client)
    {
        var reply = await client.AskCheckedAsync(["HINCRBY", KeyOf(client), client.Name, "1"]);
        var ((least, most), outcome) = (_counters.GetValueOrDefault(client), Client.Judge(reply));
        cluster.History.Count("hash increment", outcome);
        if (outcome == EventType.Ok)
            CheckCounter(client, Parse(reply!.Text!), (least + 1, most + 1));
        _counters[client] = (outcome == EventType.Ok ? Parse(reply!.Text!) : least, outcome == EventType.Fail ? most : most + 1);
    }

    private async Task<bool> LookAsync(Client client)
    {
        var reply = await client.AskCheckedAsync([["MULTI"], .. Keys.Select(key => new[] { "HGETALL", key }), ["EXEC"]]);
        if (reply?.Items is not { } hashes || hashes.Any(hash => hash.IsError))
            return false;
        cluster.History.Count("hash look", EventType.Ok);
        CheckTotal($"group {client.Group}, read by {client.Name},", hashes.SelectMany(HashWorkload.FieldsOf));
        return true;
    }

    private static void CheckCounter(Client owner, long found, (long Least, long Most) possible)
    {
        if (found < possible.Least || found > possible.Most)
            throw new SimulationViolationException($"hash counter: that of {owner.Name} is {found}, expected {possible.Least} to {possible.Most}");
    }

    private static string KeyOf(Client client) => Keys[client.Number % Keys.Count];

    private static long Parse(string number) => long.Parse(number, CultureInfo.InvariantCulture);
}
