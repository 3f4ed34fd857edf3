using System.Globalization;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Pipelines that mix reads and writes. Half of them are a <see cref="MixedPipeline"/>. The others increment one of two shared counters and
/// read the other one in turns, which shows the order between different keys. Transactions hold the counters now and then.
/// </summary>
internal sealed class PipelineWorkload : IWorkload
{
    /// <summary>An increment of a counter, and the other counter's value as read before and after it. Null for a read that failed.</summary>
    private sealed record Increment(uint Group, int Side, long? Before, long Value, long? After);

    private readonly List<Increment> _increments = [];
    private int _pipelines;

    public async Task StepAsync(Client client)
    {
        var side = client.Random.Below(2);
        if (client.Random.Chance(500))
        {
            var (prefix, isPlain) = ($"{(side == 0 ? "{mixed}" : "mixed")}{++_pipelines}:", _pipelines % 2 == 0);
            var pipeline = new MixedPipeline(client.Random, prefix, client.Random.Between(2, isPlain ? 40 : 20), isPlain);
            if (await AskAsync(client, pipeline.Requests) is { } replies)
                pipeline.Check(replies);
        }
        else if (client.Random.Chance(250))
        {
            await AskAsync(client, [["MULTI"], ["INCR", Counter(side)], ["INCR", $"elsewhere {client.Random.Below(8)}"], ["EXEC"]]);
        }
        else
        {
            string[] read = ["GET", Counter(1 - side)], write = ["INCR", Counter(side)];
            var replies = await AskAsync(client, [write, read, write, read, write, read]) ?? [];
            for (var i = 0; i < replies.Count; i += 2)
            {
                if (NumberOf(replies[i]) is { } value)
                    _increments.Add(new Increment(client.Group, side, i == 0 ? null : NumberOf(replies[i - 1]), value, NumberOf(replies[i + 1])));
            }
        }
    }

    public Task FinishAsync(Client client) =>
        client.InsistAsync("a pipeline", async () => await AskAsync(client, [["SET", "last", "1"], ["GET", "last"]]) is [_, { Text: "1" }]);

    public void Check()
    {
        var sides = _increments.ToLookup(increment => (increment.Group, increment.Side));
        foreach (var one in _increments.Where(increment => increment.Side == 0))
        {
            foreach (var other in sides[(one.Group, 1)])
            {
                if ((one.After < other.Value && other.After < one.Value) || (one.Before >= other.Value && other.Before >= one.Value))
                    throw new SimulationViolationException($"pipeline: neither of these can be the first: {one}, {other}");
            }
        }
    }

    private static string Counter(int side) => $"counter {side}";

    private static long? NumberOf(RespReply reply) => reply.IsError ? null : long.Parse(reply.Text ?? "0", CultureInfo.InvariantCulture);

    private static async Task<IReadOnlyList<RespReply>?> AskAsync(Client client, List<string[]> requests)
    {
        var replies = await client.AskAllAsync(requests);
        return client.FindMistake(requests, replies) is { } mistake ? throw new SimulationViolationException($"pipeline: {mistake}") : replies;
    }
}
