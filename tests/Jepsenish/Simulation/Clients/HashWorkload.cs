using System.Globalization;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Workloads;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Small and large hashes in all partitions of a tenant. Each client rewrites, renames, copies, deletes and expires two keys of its own, so it
/// knows their content. Other clients read them, and must see one whole <see cref="HashVersion"/>. <see cref="HashLedger"/> adds increments.
/// </summary>
internal sealed class HashWorkload(Cluster cluster) : IWorkload
{
    private const long LongestLife = 300 * Millisecond, MostUsualDelay = 5 * Second;

    private readonly HashLedger _ledger = new(cluster);
    private readonly List<OwnedKey> _keys = [];
    private readonly Dictionary<int, OwnedKey[]> _owned = [];
    private int _versions;

    /// <summary>Checks the hashes of a tenant at a cut.</summary>
    /// <exception cref="SimulationViolationException">They are not those of one moment.</exception>
    public static void Check(string where, IReadOnlyDictionary<string, List<(string Name, string Value)>> hashes)
    {
        HashLedger.CheckTotal(where, hashes.Where(hash => HashLedger.Keys.Contains(hash.Key)).SelectMany(hash => hash.Value));
        if (hashes.FirstOrDefault(hash => hash.Value.Count == 0).Key is { } empty)
            throw new SimulationViolationException($"{empty} of {where} has no fields");
        foreach (var (key, fields) in hashes.Where(hash => !HashLedger.Keys.Contains(hash.Key)))
            HashVersion.Read($"{key} of {where}", fields);
    }

    /// <summary>Returns the fields of a reply to HGETALL.</summary>
    public static List<(string Name, string Value)> FieldsOf(RespReply reply) =>
        [.. reply.Items!.Chunk(2).Select(pair => (pair[0].Text!, pair[1].Text!))];

    /// <inheritdoc/>
    public Task StepAsync(Client client)
    {
        if (!_owned.TryGetValue(client.Number, out var own))
            _owned[client.Number] = own = [NewKey(client), NewKey(client)];
        // A write without an answer can take effect at any later time, so its keys are not written again.
        for (var i = 0; i < own.Length; i++)
            own[i] = own[i].IsKnown ? own[i] : NewKey(client);
        var first = client.Random.Below(2);
        var (key, other) = (own[first], own[1 - first]);
        return client.Random.Below(20) switch
        {
            < 6 => _ledger.StepAsync(client),
            < 9 => ReadAsync(client, key, isExact: true),
            < 11 => ReadAsync(client, client.Random.Pick([.. _keys.Where(k => k.Group == client.Group).TakeLast(6)]), isExact: false),
            < 14 when key.Content is not null => RenameAsync(client, key, other, isCopy: client.Random.Chance(300)),
            14 when key.Content is not null => WriteAsync(client, "hash deletion", [["DEL", key.Name]], (key, null)),
            15 when key.Content is not null => ExpireAsync(client, key),
            _ => RewriteAsync(client, client.Random.Chance(300) ? own : [key]),
        };
    }

    /// <inheritdoc/>
    public async Task FinishAsync(Client client)
    {
        await _ledger.FinishAsync(client);
        foreach (var key in _keys.Where(key => key.Group == client.Group && (key.IsKnown || client.Random.Chance(200))).TakeLast(30).ToList())
            await client.InsistAsync("the read of a hash", () => ReadAsync(client, key, isExact: true));
    }

    /// <inheritdoc/>
    public void Check()
    {
        // Each read was checked when it completed.
    }

    private OwnedKey NewKey(Client client)
    {
        _keys.Add(new OwnedKey(client.Group, string.Create(CultureInfo.InvariantCulture, $"h{_keys.Count}")));
        return _keys[^1];
    }

    private Task<EventType> RewriteAsync(Client client, OwnedKey[] keys)
    {
        var version = new HashVersion(++_versions, client.Random.Pick([2, 2, 3, 5, 5, 66]), IsPadded: client.Random.Chance(400));
        var commands = new List<string[]>();
        foreach (var key in keys)
        {
            if (key.Content is not null && client.Random.Chance(200))
                commands.Add(["DEL", key.Name]);
            commands.Add(["HSET", key.Name, .. version.Fields.SelectMany(field => new[] { field.Name, field.Value })]);
            if (key.Content?.Count > version.Count)
                commands.Add(["HDEL", key.Name, .. key.Content.Fields.Skip(version.Count).Select(field => field.Name)]);
        }

        return WriteAsync(client, "hash write", commands, [.. keys.Select(key => (key, (HashVersion?)version))]);
    }

    private Task<EventType> RenameAsync(Client client, OwnedKey from, OwnedKey to, bool isCopy) => WriteAsync(
        client, isCopy ? "hash copy" : "hash rename",
        [isCopy ? ["COPY", from.Name, to.Name, "REPLACE"] : ["RENAME", from.Name, to.Name]],
        (to, from.Content), (from, isCopy ? from.Content : null));

    private async Task ExpireAsync(Client client, OwnedKey key)
    {
        var life = client.Random.Time(1, LongestLife / Millisecond).ToString(CultureInfo.InvariantCulture);
        if (await WriteAsync(client, "hash expiry", [["PEXPIRE", key.Name, life]], (key, key.Content)) == EventType.Ok)
            (key.IsKnown, key.GoneAt) = (false, cluster.Scheduler.Now + LongestLife + MostUsualDelay);
    }

    private async Task<EventType> WriteAsync(Client client, string kind, List<string[]> commands, params (OwnedKey Key, HashVersion? Content)[] after)
    {
        var reply = await client.AskCheckedAsync(commands.Count == 1 ? commands : [["MULTI"], .. commands, ["EXEC"]]);
        var outcome = Client.Judge(reply?.Items?.FirstOrDefault(item => item.IsError) ?? reply);
        cluster.History.Count(kind, outcome);
        foreach (var (key, content) in outcome == EventType.Fail ? [] : after)
            (key.Content, key.IsKnown) = (content, outcome == EventType.Ok);
        return outcome;
    }

    /// <summary>Reads a key. <paramref name="isExact"/> is true if no write of it can be under way while its content is known.</summary>
    /// <returns>False if the key could not be read.</returns>
    private async Task<bool> ReadAsync(Client client, OwnedKey key, bool isExact)
    {
        var asked = cluster.Scheduler.Now;
        if (await client.AskCheckedAsync(["HGETALL", key.Name]) is not { Items: not null } reply)
            return false;
        cluster.History.Count("hash read", EventType.Ok);
        var found = HashVersion.Read($"{key.Name} of group {key.Group}, read by {client.Name},", FieldsOf(reply));
        if (isExact && key.IsKnown && found != key.Content)
            throw new SimulationViolationException($"{client.Name} reads {key.Name} of group {key.Group} as [{found}], and it is [{key.Content}]");
        if (found is not null && asked > key.GoneAt)
            throw new SimulationViolationException($"{key.Name} of group {key.Group} is still there long after its time");
        return true;
    }

    private sealed class OwnedKey(uint group, string name)
    {
        public uint Group => group;

        public string Name => name;

        /// <summary>False after a write with an unknown outcome, and if the key expires.</summary>
        public bool IsKnown { get; set; } = true;

        /// <summary>Null if the key is absent.</summary>
        public HashVersion? Content { get; set; }

        /// <summary>Time by which the key has expired.</summary>
        public long GoneAt { get; set; } = long.MaxValue;
    }
}
