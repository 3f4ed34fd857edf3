using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Workloads;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Small and large lists, sets, sorted sets and streams in all partitions of a tenant. Each client has keys of its own, and a
/// <see cref="CollectionModel"/> that predicts every reply. All clients of a tenant also share a <see cref="JobQueue"/>.
/// </summary>
internal sealed class CollectionWorkload(Cluster cluster) : IWorkload
{
    /// <summary>Name of each tenant's queue.</summary>
    public const string QueueName = "queue";

    /// <summary>Above the numbers of all other clients.</summary>
    private const int FirstPusher = 100_000;

    private readonly Dictionary<uint, JobQueue> _queues = [];
    private readonly List<OwnedKeys> _owned = [];

    // With small frames or chunks, a thousand elements do not fit or take minutes.
    private readonly bool _mayFlood = cluster.Options is { LargePerMille: 0, ChunkBytes: >= 64 << 10 };
    private int _handovers;

    /// <inheritdoc/>
    public Task StepAsync(Client client)
    {
        var random = client.Random;
        if (!_queues.TryGetValue(client.Group, out var queue))
        {
            queue = new(QueueName, cluster.History.Count, problem => throw new SimulationViolationException(problem), cluster.Options.MayLackMemory);
            _queues[client.Group] = queue;
        }

        if (random.Chance(500))
            return queue.StepAsync(client.AskAllAsync, client.Name, random.Below);
        // A write without an answer can take effect at any later time, so its keys are not written again.
        if (_owned.FindLast(keys => keys.Owner == client) is not { Possible: null } own)
            _owned.Add(own = new OwnedKeys(client, new CollectionModel($"own {_owned.Count}")));
        var next = own.Content.Copy();
        return random.Below(100) switch
        {
            < 15 => ReadAsync(client, own),
            < 25 => WriteAsync(own, next, "collection transfer", next.Transfer(random)),
            25 when _mayFlood => WriteAsync(own, next, "collection flood", next.Flood()),
            < 65 => WriteAsync(own, next, "collection write", next.Change(random)),
            _ => WriteAsync(own, next, "collection transaction", [.. Enumerable.Range(0, random.Between(2, 5)).SelectMany(_ => next.Change(random))]),
        };
    }

    /// <inheritdoc/>
    public async Task FinishAsync(Client client)
    {
        if (_queues.TryGetValue(client.Group, out var queue))
        {
            await client.InsistAsync("the read of the queue", async () =>
                Count("job check", await queue.VerifyAsync(client.AskAllAsync, $"group {client.Group}")));
            await client.InsistAsync("the wake-up of a waiting BLPOP", async () => Count("job wake-up", await HandOverAsync(client)));
        }

        var chosen = _owned.FindAll(keys => keys.Owner.Group == client.Group && (keys.Possible is null || client.Random.Chance(400)));
        foreach (var own in chosen.TakeLast(8))
            await client.InsistAsync("the read of collections", () => ReadAsync(client, own));
    }

    /// <inheritdoc/>
    public void Check()
    {
        // Each reply was checked when it arrived.
    }

    private bool Count(string kind, bool isOk)
    {
        cluster.History.Count(kind, isOk ? EventType.Ok : EventType.Fail);
        return isOk;
    }

    /// <summary>
    /// True if a push ends the wait of a BLPOP. The queue cannot show a lost wake-up, because the short timeout of its pops may always win
    /// against a push. Each attempt has its own key.
    /// </summary>
    private async Task<bool> HandOverAsync(Client waiter)
    {
        var key = $"handover {++_handovers}";
        var pusher = new Client(cluster, FirstPusher + _handovers, waiter.Group) { Home = waiter.Home };
        var pop = waiter.AskCheckedAsync(["BLPOP", key, "2"]);
        await pusher.Sleep(200 * Millisecond);
        if (await pusher.ConnectAsync())
            await pusher.AskCheckedAsync(["RPUSH", key, "job"]);
        pusher.Disconnect();
        return await pop is { Items: [_, { Text: "job" }] };
    }

    private async Task WriteAsync(OwnedKeys own, CollectionModel next, string kind, List<Request> requests)
    {
        var (outcome, replies) = await AskAsync(own.Owner, kind, requests);
        if (outcome == EventType.Ok && FindDifference(requests, replies) is { } difference)
            throw new SimulationViolationException($"{own.Owner.Name} of group {own.Owner.Group}: {difference}");
        (own.Content, own.Possible) = (outcome == EventType.Ok ? next : own.Content, outcome == EventType.Info ? next : null);
    }

    /// <summary>Reads all keys at one moment. A write with an unknown outcome has changed all of its keys or none.</summary>
    /// <returns>False if the keys could not be read.</returns>
    private async Task<bool> ReadAsync(Client client, OwnedKeys own)
    {
        var requests = own.Content.ReadAll();
        var (outcome, replies) = await AskAsync(client, "collection read", requests);
        if (outcome == EventType.Ok && FindDifference(requests, replies) is { } difference
            && (own.Possible is null || FindDifference(own.Possible.ReadAll(), replies) is not null))
            throw new SimulationViolationException($"{client.Name} of group {client.Group}: {difference}");
        return outcome == EventType.Ok;
    }

    private async Task<(EventType Outcome, IReadOnlyList<RespReply> Replies)> AskAsync(Client client, string kind, List<Request> requests)
    {
        var commands = requests.ConvertAll(request => request.Words);
        var reply = await client.AskCheckedAsync(commands.Count == 1 ? commands : [["MULTI"], .. commands, ["EXEC"]]);
        var outcome = JobQueue.Judge(reply);
        cluster.History.Count(kind, outcome);
        return (outcome, outcome != EventType.Ok ? [] : commands.Count == 1 ? [reply!] : reply!.Items!);
    }

    private static string? FindDifference(List<Request> requests, IReadOnlyList<RespReply> replies) => requests
        .Select((request, i) => (request.Words, Expected: request.Reply, Found: CollectionModel.Show(replies[i])))
        .Where(r => r.Expected is not null && r.Expected != r.Found)
        .Select(r => $"{r.Words[0]} {r.Words[1]} is answered [{r.Found}], expected [{r.Expected}]".Replace("..", "", StringComparison.Ordinal))
        .FirstOrDefault();

    private sealed class OwnedKeys(Client owner, CollectionModel content)
    {
        public Client Owner => owner;

        public CollectionModel Content { get; set; } = content;

        /// <summary>The content after a write with an unknown outcome; null if there was none.</summary>
        public CollectionModel? Possible { get; set; }
    }
}
