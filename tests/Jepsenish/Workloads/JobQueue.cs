using System.Globalization;
using RaftKv.Tests.Jepsenish.Histories;

namespace RaftKv.Tests.Jepsenish.Workloads;

/// <summary>Sends several requests at once. Returns null unless all were answered.</summary>
internal delegate Task<IReadOnlyList<RespReply>?> Pipeline(IReadOnlyList<string[]> requests);

/// <summary>
/// A queue that simulated or real clients share. One transaction pushes a job, appends it to a stream, adds it to a set, and counts it in a hash
/// and a sorted set. So the stream tells which jobs exist, and in which order they must leave the list. Consumers pop jobs or move them to a
/// second list, and read the stream as a group. Thread-safe.
/// </summary>
/// <param name="name">Beginning of the keys.</param>
/// <param name="count">Counts the outcome of an operation.</param>
/// <param name="report">Receives one sentence per problem.</param>
/// <param name="mayLackMemory">True if a fault explains refusals for memory.</param>
internal sealed class JobQueue(string name, Action<string, EventType> count, Action<string> report, bool mayLackMemory = false)
{
    private const string Group = "workers", Counter = "jobs", NoId = "0-0";

    private readonly QueueKeys _keys = new(name);
    private readonly Lock _gate = new();

    // Ids by job; null after an unknown outcome. Jobs whose push was refused are left out.
    private readonly Dictionary<string, string?> _pushed = [];

    // In the order of the replies. Earlier is the number of replies that had arrived before the request was sent.
    // Gone is the value of _emptyUpTo at that time.
    private readonly List<(string Job, bool IsMoved, int Earlier, string Gone)> _taken = [];

    // By id. Acknowledgement is the outcome of XACK; Fail if none was sent.
    private readonly Dictionary<string, (string Consumer, EventType Acknowledgement)> _delivered = [];

    // The highest acknowledged id. A nil proves that all jobs up to its value before the request have left the list, or have been delivered.
    private string _acknowledgedUpTo = NoId, _emptyUpTo = NoId, _deliveredUpTo = NoId;
    private int _jobs, _unknownPops;
    private bool _hasGroup;

    /// <summary>Number of attempts to push a job.</summary>
    public int Jobs => Volatile.Read(ref _jobs);

    /// <summary>Returns the outcome of a write by its reply, which may be that of EXEC.</summary>
    public static EventType Judge(RespReply? reply) => (reply?.Items?.FirstOrDefault(item => item.IsError) ?? reply) switch
    {
        null => EventType.Info,
        { IsError: false } => EventType.Ok,
        { ErrorCode: "CLUSTERDOWN" or "TRYAGAIN" or "EXECABORT" } => EventType.Fail,
        var error => error.Text!.StartsWith(FaultReplies.LevelMissing, StringComparison.Ordinal) ? EventType.Fail : EventType.Info,
    };

    /// <summary>Runs one operation. <paramref name="below"/> returns a random number below its argument.</summary>
    public Task StepAsync(Pipeline ask, string client, Func<int, int> below) => below(10) switch
    {
        _ when !Volatile.Read(ref _hasGroup) => CreateGroupAsync(ask),
        < 4 => PushAsync(ask, client, padding: below(4) == 0 ? 200 : 0),
        < 8 => TakeAsync(ask, isMove: below(2) == 0, waits: below(3) > 0),
        _ => DeliverAsync(ask, client, acknowledges: below(3) > 0),
    };

    /// <summary>Compares all keys with the replies, after the clients have stopped. Returns false if the keys could not be read.</summary>
    public async Task<bool> VerifyAsync(Pipeline ask, string where)
    {
        if (!_hasGroup)
            return true;
        var reply = await AskAsync(ask, ["MULTI"], ["XRANGE", _keys.Stream, "-", "+"], ["LRANGE", _keys.Waiting, "0", "-1"],
            ["LRANGE", _keys.Done, "0", "-1"], ["SMEMBERS", _keys.Set], ["HGET", _keys.Hash, Counter],
            ["ZRANGE", _keys.SortedSet, "0", "-1", "WITHSCORES"], ["XPENDING", _keys.Stream, Group, "-", "+", "1000000"],
            ["XINFO", "GROUPS", _keys.Stream], ["EXEC"]);
        if (Judge(reply) != EventType.Ok
            || reply!.Items is not [var stream, var waiting, var done, var set, var hash, var scores, var pending, var groups])
            return false;
        var entries = stream.Items!.Select(entry => (Id: entry.Items![0].Text!, Job: entry.Items[1].Items![1].Text!)).ToList();
        var content = new QueueContent(
            [.. entries.Select(entry => entry.Job)], Texts(waiting), Texts(done), Texts(set), Number(hash.Text ?? "0"),
            scores.Items!.Chunk(2).Sum(pair => Number(pair[1].Text!)));
        var owners = pending.Items!.ToDictionary(entry => entry.Items![0].Text!, entry => entry.Items![1].Text!);
        var lastDelivered = groups.Items![0].Items!.Chunk(2).First(pair => pair[0].Text == "last-delivered-id")[1].Text!;
        if ((content.FindProblem() ?? CheckPushes(entries) ?? CheckTakes(content) ?? CheckNils(entries, content.Waiting, lastDelivered)
            ?? CheckDeliveries(entries, owners, lastDelivered)) is { } problem)
            report($"{name} of {where}: {problem}");
        return true;
    }

    private async Task CreateGroupAsync(Pipeline ask)
    {
        if (await AskAsync(ask, ["XGROUP", "CREATE", _keys.Stream, Group, "0", "MKSTREAM"]) is { IsError: false } or { ErrorCode: "BUSYGROUP" })
            Volatile.Write(ref _hasGroup, true);
    }

    private async Task PushAsync(Pipeline ask, string client, int padding)
    {
        var job = $"job {Interlocked.Increment(ref _jobs)}{new string('.', padding)}";
        var reply = await AskAsync(ask, ["MULTI"], ["XADD", _keys.Stream, "*", "job", job], ["RPUSH", _keys.Waiting, job],
            ["SADD", _keys.Set, job], ["HINCRBY", _keys.Hash, Counter, "1"], ["ZINCRBY", _keys.SortedSet, "1", client], ["EXEC"]);
        var outcome = Judge(reply);
        count("job push", outcome);
        lock (_gate)
        {
            if (outcome != EventType.Fail)
                _pushed[job] = outcome == EventType.Ok ? reply!.Items![0].Text : null;
            if (outcome == EventType.Ok)
                _acknowledgedUpTo = Max(_acknowledgedUpTo, _pushed[job]!);
        }
    }

    private async Task TakeAsync(Pipeline ask, bool isMove, bool waits)
    {
        int earlier;
        string acknowledged, gone;
        lock (_gate)
            (earlier, acknowledged, gone) = (_taken.Count, _acknowledgedUpTo, _emptyUpTo);
        string[] words = isMove ? ["LMOVE", _keys.Waiting, _keys.Done, "LEFT", "RIGHT"] : ["LPOP", _keys.Waiting];
        var reply = await AskAsync(ask, waits ? [$"B{words[0]}", .. words[1..], "0.05"] : words);
        var outcome = Judge(reply);
        count(reply is { IsNil: true } ? "job nil" : isMove ? "job move" : "job pop", outcome);
        lock (_gate)
        {
            if (reply is { IsNil: true })
                _emptyUpTo = Max(_emptyUpTo, acknowledged);
            else if (outcome == EventType.Ok)
                _taken.Add(((reply!.Items?[1] ?? reply).Text!, isMove, earlier, gone));
            else if (outcome == EventType.Info && !isMove)
                _unknownPops++;
        }
    }

    private async Task DeliverAsync(Pipeline ask, string client, bool acknowledges)
    {
        string acknowledged, gone;
        lock (_gate)
            (acknowledged, gone) = (_acknowledgedUpTo, _deliveredUpTo);
        var reply = await AskAsync(ask, ["XREADGROUP", "GROUP", Group, client, "COUNT", "3", "STREAMS", _keys.Stream, ">"]);
        count(reply is { IsNil: true } ? "job nil" : "job delivery", Judge(reply));
        if (reply is { IsNil: true })
        {
            lock (_gate)
                _deliveredUpTo = Max(_deliveredUpTo, acknowledged);
        }

        if (reply is null or { IsError: true } or { IsNil: true })
            return;
        var ids = reply.Items![0].Items![1].Items!.Select(entry => entry.Items![0].Text!).ToList();
        if (Compare(ids[0], gone) <= 0)
            report($"{name}: XREADGROUP got nil although entry {ids[0]} was acknowledged, and {client} got that entry later");
        reply = acknowledges ? await AskAsync(ask, ["XACK", _keys.Stream, Group, .. ids]) : null;
        var outcome = acknowledges ? Judge(reply) : EventType.Fail;
        if (outcome == EventType.Ok && Number(reply!.Text!) != ids.Count)
            report($"{name}: {client} got {ids.Count} entries from {ids[0]} on, and {reply.Text} of them were pending");
        lock (_gate)
        {
            foreach (var id in ids)
            {
                if (!_delivered.TryAdd(id, (client, outcome)))
                    report($"{name}: entry {id} was delivered to {_delivered[id].Consumer} and to {client}");
            }
        }
    }

    /// <summary>Returns the last reply.</summary>
    private async Task<RespReply?> AskAsync(Pipeline ask, params string[][] requests)
    {
        var replies = await ask(requests);
        if (FaultReplies.FindMistake(requests, replies, mayLackMemory) is { } mistake)
            report($"{name}: {mistake}");
        return replies?[^1];
    }

    private string? CheckPushes(List<(string Id, string Job)> entries)
    {
        if (entries.Zip(entries.Skip(1)).FirstOrDefault(pair => Compare(pair.First.Id, pair.Second.Id) >= 0).Second.Id is { } early)
            return $"id {early} of the stream is not above the one before";
        if (entries.Find(entry => !_pushed.ContainsKey(entry.Job)).Job is { } refused)
            return $"the stream has {refused}, whose push was refused";
        var ids = entries.ToDictionary(entry => entry.Job, entry => entry.Id);
        return _pushed.FirstOrDefault(push => push.Value is not null && push.Value != ids.GetValueOrDefault(push.Key)) is { Key: not null } lost
            ? $"{lost.Key} was acknowledged as {lost.Value}, and the stream has it as {ids.GetValueOrDefault(lost.Key) ?? "nothing"}" : null;
    }

    private string? CheckTakes(QueueContent content)
    {
        var places = content.Jobs.SkipLast(content.Waiting.Count).Index().ToDictionary(job => job.Item, job => job.Index);
        var (done, seen) = (content.Done.ToHashSet(), new HashSet<string>());
        // By number of replies: the last place among their jobs.
        List<int> furthest = [-1];
        foreach (var (job, isMoved, earlier, _) in _taken)
        {
            if (!places.TryGetValue(job, out var place))
                return $"{job} was taken, and it still waits or was never pushed";
            if (!seen.Add(job))
                return $"{job} was taken twice";
            if (isMoved != done.Contains(job))
                return isMoved ? $"{job} was moved, and has not arrived" : $"{job} was popped and also moved";
            if (place < furthest[earlier])
                return $"{job} was taken after {content.Jobs[furthest[earlier]]}, which was pushed later";
            furthest.Add(Math.Max(furthest[^1], place));
        }

        var gone = places.Keys.Where(job => !seen.Contains(job) && !done.Contains(job)).ToList();
        return gone.Count > _unknownPops ? $"{gone.Count} jobs are gone, such as {gone[0]}, after {_unknownPops} pops with an unknown outcome" : null;
    }

    /// <summary>A job that was acknowledged before a request that got nil is not in the list afterwards. The same holds for the group.</summary>
    private string? CheckNils(List<(string Id, string Job)> entries, IReadOnlyList<string> waiting, string lastDelivered)
    {
        var ids = entries.ToDictionary(entry => entry.Job, entry => entry.Id);
        if (waiting is [var first, ..] && Compare(ids[first], _emptyUpTo) <= 0)
            return $"a pop got nil although {first} was pushed, and that job still waits";
        if (_taken.Find(take => Compare(ids[take.Job], take.Gone) <= 0).Job is { } late)
            return $"a pop got nil although {late} was pushed, and a later pop took that job";
        return Compare(lastDelivered, _deliveredUpTo) < 0
            ? $"XREADGROUP got nil although entry {_deliveredUpTo} was acknowledged, and the group's last id is {lastDelivered}" : null;
    }

    /// <summary>An entry whose delivery got no reply stays pending, so each entry up to the group's last id is accounted for.</summary>
    private string? CheckDeliveries(List<(string Id, string Job)> entries, Dictionary<string, string> owners, string lastDelivered)
    {
        var passed = entries.Select(entry => entry.Id).Where(id => Compare(id, lastDelivered) <= 0).ToHashSet();
        if (_delivered.Keys.Concat(owners.Keys).FirstOrDefault(id => !passed.Contains(id)) is { } ahead)
            return $"entry {ahead} was delivered, and is not in the stream up to the group's last id {lastDelivered}";
        if (passed.FirstOrDefault(id => !_delivered.ContainsKey(id) && !owners.ContainsKey(id)) is { } skipped)
            return $"the group has skipped entry {skipped}";
        foreach (var (id, (consumer, acknowledgement)) in _delivered)
        {
            var owner = owners.GetValueOrDefault(id);
            if (owner is null ? acknowledgement == EventType.Fail : owner != consumer || acknowledgement == EventType.Ok)
                return $"entry {id} was delivered to {consumer} (XACK: {acknowledgement}), and is pending for {owner ?? "no consumer"}";
        }

        return null;
    }

    private static int Compare(string id, string other) => Parts(id).CompareTo(Parts(other));

    private static string Max(string id, string other) => Compare(id, other) >= 0 ? id : other;

    private static (long Time, long Sequence) Parts(string id) => (Number(id.Split('-')[0]), Number(id.Split('-')[1]));

    private static long Number(string text) => long.Parse(text, CultureInfo.InvariantCulture);

    private static List<string> Texts(RespReply reply) => [.. reply.Items!.Select(item => item.Text!)];
}
