using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Jepsenish.Tenants;

/// <summary>One tenant's client. It uses every type of the Redis protocol, and its data stops growing after <see cref="Slots"/> rounds.</summary>
/// <param name="isLarge">True to also build, combine and delete large collections.</param>
internal sealed class TenantLoad(Login login, RealNode node, bool isLarge)
{
    private const int Slots = 24, MembersPerRound = 1000, RoundsPerCollection = 6;

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    private int _rounds;

    public string Tenant => login.Tenant;

    public bool IsLarge => isLarge;

    /// <summary>Number of sent commands, by name.</summary>
    public Dictionary<string, long> Sent { get; } = [];

    public List<(string Command, string Text)> Errors { get; } = [];

    /// <summary>Number of acknowledged increments of the tenant's counter.</summary>
    public int Increments { get; private set; }

    /// <summary>Sends pipelines until it is stopped.</summary>
    /// <param name="perCommand">Pause for each command of a pipeline.</param>
    /// <param name="phase">Part of a pause, from 0 to 1, that passes before the first pipeline.</param>
    public async Task RunAsync(TimeSpan perCommand, double phase, CancellationToken stop)
    {
        await RealTime.Pass(perCommand * CommandsOf(0).Length * phase, stop);
        using var client = await ConnectAsync(login);
        while (!stop.IsCancellationRequested)
        {
            var commands = CommandsOf(_rounds++).Select(command => command.Split(' ')).ToList();
            var pause = RealTime.Pass(perCommand * commands.Count, stop);
            var replies = await client.AskAsync(commands);
            commands.ForEach(command => Sent[command[0]] = Sent.GetValueOrDefault(command[0]) + 1);
            Increments += replies[0].IsError ? 0 : 1;
            Errors.AddRange(commands.Zip(replies).Where(pair => pair.Second.IsError).Select(pair => (pair.First[0], pair.Second.Text!)));
            await pause;
        }
    }

    /// <summary>Checks the counter of this tenant, or of a restored copy.</summary>
    public async Task CheckCounterAsync(int atLeast, Login? copy = null)
    {
        using var client = await ConnectAsync(copy ?? login);
        var text = (await client.AskAsync("GET", "counter")).Text ?? "0";
        if (!int.TryParse(text, out var counter) || counter < atLeast || counter > _rounds)
            throw new InvalidOperationException($"the counter of {(copy ?? login).Tenant} is {text}, and should be {atLeast} to {_rounds}");
    }

    private async Task<RespClient> ConnectAsync(Login tenant) =>
        await RespClient.TryConnectAsync(node.RespPort, Patience, tenant) ?? throw new IOException($"{tenant.Tenant} cannot log in at {node.Name}");

    private string[] CommandsOf(int round)
    {
        var slot = round % Slots;
        var value = new string('v', 200 + (round * 37 % 200));
        string[] usual =
        [
            "INCR counter", $"SET text:{slot} {value}", $"SET session:{round} {new string('s', 8000)} EX 10",
            $"HSET hash {slot} {value}", $"LPUSH list {value}", $"LTRIM list 0 {Slots}", $"SADD set {round}", $"SREM set {round - Slots}",
            $"ZADD sorted {round} {slot}", $"XADD stream MAXLEN {Slots} * field {value}", $"SETBIT bits {round % 4096} 1", $"PFADD visitors {slot}",
            $"GEOADD places {round % 90} {slot} {slot}", "LOCK.ACQUIRE lock owner 5000", "LOCK.RELEASE lock owner",
            "MULTI", $"DECR from:{slot}", $"INCR to:{slot}", "EXEC",
            $"GET text:{slot}", "HGETALL hash", "LRANGE list 0 3", "SMEMBERS set", "ZRANGE sorted 0 9", "XRANGE stream - + COUNT 3",
        ];
        if (!isLarge)
            return usual;
        var add = $"SADD {{large}}set {string.Join(' ', Enumerable.Range(round * MembersPerRound, MembersPerRound))}";
        return (round + 1) % RoundsPerCollection != 0 ? [.. usual, add] : [.. usual, add, "ZUNIONSTORE {large}sorted 1 {large}set", "DEL {large}set"];
    }
}
