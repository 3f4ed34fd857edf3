using System.Globalization;
using System.Text;
using RaftKv.Engine;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using RaftKv.Tests.Jepsenish.Simulation.Network;
using RaftKv.Tests.Jepsenish.Simulation.Remote;
using RaftKv.Tests.Jepsenish.Workloads;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// A Redis client with one connection, one request at a time and a time limit. It changes to another node after a lost connection. Its
/// workload is an asynchronous method that awaits simulated events only. On a <see cref="ClientMachine"/> it makes .NET calls instead.
/// </summary>
internal sealed class Client
{
    /// <summary>Longer than the time limit of the servers.</summary>
    private const long Patience = 3 * Second;

    /// <summary>Time for <see cref="InsistAsync"/>. Shorter than the time that the simulation waits for its final readers.</summary>
    private const long FinalPatience = 15 * Second;

    private readonly Cluster _cluster;
    private readonly ReplyReader _replies = new();
    private readonly SeededRandom _large;
    private readonly ApiCalls? _calls;
    private RespLink? _link;
    private int _expected;
    private bool _unsubscribes;
    private Process? _server;
    private List<RespReply> _received = [];
    private TaskCompletionSource<IReadOnlyList<RespReply>?>? _waiting;

    public Client(Cluster cluster, int number, uint group, ClientMachine? remote = null)
    {
        (_cluster, Number, Group) = (cluster, number, group);
        Random = Randomness.Fork(cluster.Options.Seed, "client", (ulong)number);
        Identity = number;
        _large = Randomness.Fork(cluster.Options.Seed, "large client", (ulong)number);
        _calls = remote is null ? null : new ApiCalls(remote, Rebalancer.TenantOf(group), Random);
    }

    /// <summary>Decides whether the next write is a large one.</summary>
    public bool WritesLarge() => _large.Chance(_cluster.Options.LargePerMille);

    /// <summary>Random choice for a large write.</summary>
    public int LargeChoice(int from, int to) => _large.Between(from, to);

    /// <summary>Number of the client.</summary>
    public int Number { get; }

    /// <summary>Group whose keys the client uses.</summary>
    public uint Group { get; }

    /// <summary>Name of the client.</summary>
    public string Name => $"c{Number}";

    /// <summary>Source of the client's choices.</summary>
    public SeededRandom Random { get; }

    /// <summary>Logical process in the history. It changes after each unknown outcome.</summary>
    public long Identity { get; private set; }

    /// <summary>True while a request is in progress.</summary>
    public bool IsWaiting => _waiting is not null;

    /// <summary>The cluster.</summary>
    public Cluster Cluster => _cluster;

    /// <summary>Start time of the current request.</summary>
    public long WaitingSince { get; private set; }

    /// <summary>True to prefer reads where the workload allows it.</summary>
    public bool OnlyReads { get; set; }

    /// <summary>Preferred node; null for any.</summary>
    public ulong? Home { get; set; }

    /// <summary>Current connection; null for none.</summary>
    public RespLink? Connection => _link;

    /// <summary>Receives channel messages; null for a client without subscriptions.</summary>
    public Action<RespReply>? OnMessage { get; set; }

    /// <summary>
    /// Returns the outcome of a write by its error reply. Some errors guarantee that the write had no effect; after all others the outcome
    /// is unknown.
    /// </summary>
    public static EventType Judge(RespReply? reply) => reply switch
    {
        null => EventType.Info,
        { IsError: false } => EventType.Ok,
        { ErrorCode: "CLUSTERDOWN" or "OOM" or "TRYAGAIN" or "EXECABORT" } => EventType.Fail,
        _ => EventType.Info,
    };

    /// <summary>Continues as a new process after an unknown outcome, because the operation may still take effect.</summary>
    public void BecomeAnother() => Identity += 1000;

    /// <summary>Waits in simulated time.</summary>
    public Task Sleep(long time)
    {
        var done = new TaskCompletionSource();
        _cluster.Scheduler.After(time, done.SetResult);
        return done.Task;
    }

    /// <summary>Connects if necessary. Returns false if no node answers.</summary>
    public async Task<bool> ConnectAsync()
    {
        if (_calls is not null || _link is { IsBroken: false })
            return true;
        _link = null;
        await Sleep(Random.Time(50 * Microsecond, 500 * Microsecond));
        var machine = _cluster.Machine(Home ?? (ulong)Random.Between(1, _cluster.Machines.Count));
        if (machine.Process is not { IsAlive: true } process)
            return false;
        var opened = new TaskCompletionSource<RespLink>();
        process.Run(() => opened.TrySetResult(RespLink.Open(process, Group, this, Random)));
        if (!opened.Task.IsCompleted)
            return false;
        _link = await opened.Task;
        _server = process;
        return true;
    }

    /// <summary>Sends a request. Returns null without a reply.</summary>
    public async Task<RespReply?> AskAsync(params string[] words) => (await AskAllAsync([words]))?[0];

    /// <summary>Sends several requests at once. Returns null unless all were answered.</summary>
    public async Task<IReadOnlyList<RespReply>?> AskAllAsync(IReadOnlyList<string[]> requests)
    {
        if (_calls is null && _link is not { IsBroken: false })
            return null;
        // A transaction with a script cannot have LOCK.WITH or LEASE.SET.
        if (_cluster.Options.Workloads.HasFlag(WorkloadKinds.Scripts) && _server is { IsAlive: true, Executor.FeatureLevel: >= 5 }
            && !requests.Any(words => words[0].Contains('.', StringComparison.Ordinal)))
            requests = [.. requests.Select(words => Random.Chance(750) ? ScriptedRequests.Replace(words) : words)];
        _cluster.Story.Tell(this, () => string.Join(" | ", requests.Select(r => string.Join(' ', r))));
        var answer = _calls is null ? await SendAsync(_link!, requests) : await _calls.AskAllAsync(requests);
        _cluster.Story.Tell(this, () => answer is null ? "no answer" : $"-> {string.Join(" | ", answer.Select(Show))}");
        if (requests.Any(words => words[0] == "EVAL"))
            _cluster.History.Count("script", Judge(answer?[^1]));
        return answer;
    }

    private Task<IReadOnlyList<RespReply>?> SendAsync(RespLink link, IReadOnlyList<string[]> requests)
    {
        var waiting = _waiting = new TaskCompletionSource<IReadOnlyList<RespReply>?>();
        WaitingSince = _cluster.Scheduler.Now;
        _expected = requests.Count;
        _unsubscribes = requests.Any(r => r[0].EndsWith("UNSUBSCRIBE", StringComparison.Ordinal));
        _received = [];
        link.Send(Encode(requests));
        _cluster.Scheduler.After(Patience, () =>
        {
            if (_waiting == waiting)
                GiveUp("no answer in time");
        });
        return waiting.Task;
    }

    /// <summary>Like <see cref="AskAllAsync"/>, and returns the last reply.</summary>
    /// <exception cref="SimulationViolationException">A reply has an error that is not among the <see cref="FaultReplies"/>.</exception>
    public async Task<RespReply?> AskCheckedAsync(params IReadOnlyList<string[]> requests)
    {
        var replies = await AskAllAsync(requests);
        return FindMistake(requests, replies) is { } mistake
            ? throw new SimulationViolationException($"{Name} of group {Group}: {mistake}") : replies?[^1];
    }

    /// <inheritdoc cref="FaultReplies.FindMistake"/>
    public string? FindMistake(IReadOnlyList<string[]> requests, IReadOnlyList<RespReply>? replies) =>
        FaultReplies.FindMistake(requests, replies, _cluster.Options.MayLackMemory);

    /// <summary>Repeats a final check until it returns true. Gives up only if this client's node or a group that it needs is lost.</summary>
    /// <exception cref="SimulationViolationException">The check does not succeed in time.</exception>
    public async Task InsistAsync(string what, Func<Task<bool>> attempt)
    {
        for (var until = _cluster.Scheduler.Now + FinalPatience; !await ConnectAsync() || !await attempt(); await Sleep(200 * Millisecond))
        {
            var groups = _cluster.Options.MovesPartitions ? _cluster.Places.Groups.Prepend(0u) : [Group];
            if (_cluster.Machine(Home!.Value).IsGivenUp || !groups.All(group => Recovery.IsAvailable(_cluster, group)))
                return;
            if (_cluster.Scheduler.Now >= until)
                throw new SimulationViolationException($"{what} of group {Group} through node {Home} fails when all is mended");
        }
    }

    /// <summary>Closes the connection. The next request opens another one.</summary>
    public void Disconnect()
    {
        _link?.Close();
        _link = null;
        _replies.Clear();
    }

    /// <summary>Handles received bytes.</summary>
    public void OnBytes(RespLink link, byte[] bytes)
    {
        if (link != _link || (_waiting is null && OnMessage is null))
            return;
        _replies.Add(bytes);
        while ((_waiting is not null || OnMessage is not null) && _replies.Next() is { } reply)
        {
            // AUTH for another tenant ends subscriptions. A message for each precedes the reply.
            if (!_unsubscribes && reply.Items is [{ Text: "unsubscribe" or "punsubscribe" }, ..])
                continue;
            if (OnMessage is not null && reply.Items is [{ Text: "message" or "pmessage" }, ..])
                OnMessage(reply);
            else
                Take(reply);
        }
    }

    /// <summary>Handles a reply. The last one resumes the workload before later messages are handled.</summary>
    private void Take(RespReply reply)
    {
        if (_waiting is not { } waiting)
            throw new SimulationViolationException($"{Name} was answered what it had not asked: {Show(reply)}");
        _received.Add(reply);
        if (_received.Count < _expected)
            return;
        _waiting = null;
        waiting.SetResult(_received);
    }

    /// <summary>Handles a connection that the server has closed.</summary>
    public void OnBroken(RespLink link)
    {
        if (link == _link)
            GiveUp("the connection broke");
    }

    private void GiveUp(string why)
    {
        _cluster.Story.Tell(this, () => why);
        Disconnect();
        var waiting = _waiting;
        _waiting = null;
        waiting?.SetResult(null);
    }

    private static string Show(RespReply reply) =>
        reply.Items is { } items ? $"[{string.Join(", ", items.Select(Show))}]" : reply.IsNil
        ? "nil" : $"{(reply.IsError ? "error " : "")}{reply.Text}";

    private static byte[] Encode(IReadOnlyList<string[]> requests)
    {
        var text = new StringBuilder();
        foreach (var words in requests)
        {
            text.Append(CultureInfo.InvariantCulture, $"*{words.Length}\r\n");
            foreach (var word in words)
                text.Append(CultureInfo.InvariantCulture, $"${Encoding.UTF8.GetByteCount(word)}\r\n{word}\r\n");
        }

        return Encoding.UTF8.GetBytes(text.ToString());
    }
}
