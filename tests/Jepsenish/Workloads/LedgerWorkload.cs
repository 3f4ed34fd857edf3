using System.Collections.Concurrent;
using System.Globalization;
using RaftKv.Tests.Jepsenish.Histories;

namespace RaftKv.Tests.Jepsenish.Workloads;

/// <summary>
/// Checks durability: acknowledged writes must exist at the end. Every acknowledged unique key is present with its value. Every
/// acknowledged increment counts exactly once, and one with an unknown outcome at most once.
/// </summary>
internal sealed class LedgerWorkload(Recorder recorder, int seed, int counters = 3)
{
    private readonly ConcurrentDictionary<string, string> _acknowledged = new();
    private readonly ConcurrentDictionary<(int Counter, string Value), bool> _returned = new();
    private readonly ConcurrentQueue<string> _problems = new();
    private readonly long[] _done = new long[counters];
    private readonly long[] _unknown = new long[counters];
    private long _keys;
    private long _unknownInserts;

    /// <summary>Number of acknowledged writes.</summary>
    public long Acknowledged => _acknowledged.Count + _done.Sum();

    /// <summary>Returns the operation that a worker repeats.</summary>
    public Func<Worker, RespClient, Task> Operations(int worker)
    {
        var random = new Random((seed * 1009) + 500 + worker);
        return (_, client) => random.Next(2) == 0 ? IncrementAsync(client, random.Next(counters)) : InsertAsync(client);
    }

    /// <summary>Increments a counter through the .NET API.</summary>
    public async Task CallAsync(Caller caller)
    {
        var counter = caller.Random.Next(counters);
        string? returned = null;
        var outcome = await caller.WriteAsync(async tenant => returned = $"{await tenant.IncrementAsync(Counter(counter))}");
        recorder.Count("increment", outcome);
        if (outcome == EventType.Ok)
            AddIncrement(counter, returned);
    }

    /// <summary>Compares the final state of one node with the acknowledged writes. Returns one sentence per problem.</summary>
    /// <exception cref="IOException">The connection failed.</exception>
    /// <exception cref="OperationCanceledException">The reply did not arrive in time.</exception>
    public async Task<IReadOnlyList<string>> VerifyAsync(string node, RespClient client)
    {
        var problems = _problems.ToList();
        foreach (var chunk in _acknowledged.ToArray().Chunk(500))
        {
            var replies = await client.AskAsync([.. chunk.Select(c => new[] { "GET", c.Key })]);
            for (var i = 0; i < chunk.Length; i++)
            {
                if (replies[i].IsError)
                    throw new IOException($"GET {chunk[i].Key} on {node}: {replies[i].Text}");
                if (replies[i].Text != chunk[i].Value)
                    problems.Add($"{node}: {chunk[i].Key}={chunk[i].Value} was acknowledged, at the end there is {replies[i].Text ?? "nothing"}");
            }
        }
        for (var i = 0; i < counters; i++)
        {
            var reply = await client.AskAsync("GET", Counter(i));
            if (reply.IsError)
                throw new IOException($"GET {Counter(i)} on {node}: {reply.Text}");
            var value = long.Parse(reply.Text ?? "0", CultureInfo.InvariantCulture);
            if (value < _done[i] || value > _done[i] + _unknown[i])
                problems.Add($"{node}: {Counter(i)} is {value} after {_done[i]} acknowledged increments and {_unknown[i]} of unknown outcome");
        }
        return problems;
    }

    private async Task InsertAsync(RespClient client)
    {
        var number = Interlocked.Increment(ref _keys);
        var (key, value) = ($"unique-{number}", $"{seed}-{number}");
        var reply = await Worker.TryAsync(client, "SET", key, value);
        if (reply is { IsError: false })
            _acknowledged[key] = value;
        Count("insert", reply, ref _unknownInserts);
    }

    private async Task IncrementAsync(RespClient client, int counter)
    {
        var reply = await Worker.TryAsync(client, "INCR", Counter(counter));
        if (reply is { IsError: false })
            AddIncrement(counter, reply.Text);
        Count("increment", reply, ref _unknown[counter]);
    }

    private void AddIncrement(int counter, string? returned)
    {
        Interlocked.Increment(ref _done[counter]);
        // If two increments return the same number, one of them was lost.
        if (returned is not null && !_returned.TryAdd((counter, returned), true))
            _problems.Enqueue($"{Counter(counter)}: two increments returned {returned}");
    }

    private void Count(string kind, RespReply? reply, ref long unknown)
    {
        var outcome = reply is null ? EventType.Info : reply.IsError ? recorder.Judge(reply) : EventType.Ok;
        recorder.Count(kind, outcome);
        if (outcome == EventType.Info)
            Interlocked.Increment(ref unknown);
        if (reply is null)
            throw new ConnectionLostException();
    }

    private static string Counter(int counter) => $"counter-{counter}";
}
