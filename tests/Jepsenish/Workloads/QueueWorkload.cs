using System.Collections.Concurrent;
using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Workloads;

/// <summary>Real clients on a <see cref="JobQueue"/>. A long run goes on with further queues, so that one request can read each of them.</summary>
/// <param name="recorder">Counts the operations.</param>
/// <param name="seed">Seed of the clients' choices.</param>
/// <param name="patience">Time for the final read of a queue, whose keys a transaction may still hold.</param>
internal sealed class QueueWorkload(Recorder recorder, int seed, TimeSpan patience)
{
    private const int JobsPerQueue = 2_000;

    private readonly Lock _gate = new();
    private readonly List<JobQueue> _queues = [];
    private readonly ConcurrentQueue<string> _problems = new();

    /// <summary>False if a node runs a program without collections, or if the cluster stays below their feature level.</summary>
    /// <exception cref="TimeoutException">A node does not tell.</exception>
    public static async Task<bool> IsPossibleAsync(RealCluster cluster, TimeSpan patience)
    {
        foreach (var node in cluster.Nodes)
        {
            RespReply? reply = null;
            if (!await RealTime.Until(async () => (reply = await ProbeAsync(node)) is { IsError: false } || LacksLists(reply), patience))
                throw new TimeoutException($"{node.Name} answers LLEN with {reply?.Text ?? "nothing"}");
            if (reply!.IsError)
                return false;
        }

        return true;
    }

    /// <summary>Returns an operation that uses the queue in the place of every second run of another operation.</summary>
    public Func<Worker, RespClient, Task> Beside(Func<Worker, RespClient, Task> other, int worker)
    {
        var random = new Random((seed * 1009) + 900 + worker);
        return (self, client) => random.Next(2) == 0 ? other(self, client) : StepAsync(client, $"client {worker}", random);
    }

    /// <summary>Compares the queues with the replies. Returns one sentence per problem that no earlier call has returned.</summary>
    /// <exception cref="IOException">The connection failed.</exception>
    /// <exception cref="OperationCanceledException">The reply did not arrive in time.</exception>
    public async Task<IReadOnlyList<string>> VerifyAsync(string node, RespClient client)
    {
        foreach (var queue in _queues)
        {
            if (!await RealTime.Until(() => queue.VerifyAsync(async requests => await client.AskAsync(requests), node), patience))
                _problems.Enqueue($"{node} refuses to read a queue");
        }

        var problems = _problems.Distinct().ToList();
        _problems.Clear();
        return problems;
    }

    private static bool LacksLists(RespReply? reply) => reply is { IsError: true, Text: { } error }
        && (error.StartsWith("ERR unknown command", StringComparison.Ordinal)
            || error.StartsWith(FaultReplies.LevelMissing, StringComparison.Ordinal));

    private static async Task<RespReply?> ProbeAsync(RealNode node)
    {
        using var client = await RespClient.TryConnectAsync(node.RespPort, TimeSpan.FromSeconds(10));
        return client is null ? null : await Worker.TryAsync(client, "LLEN", "no list");
    }

    private async Task StepAsync(RespClient client, string name, Random random)
    {
        var isLost = false;
        await CurrentQueue().StepAsync(AskAsync, name, random.Next);
        if (isLost)
            throw new ConnectionLostException();

        async Task<IReadOnlyList<RespReply>?> AskAsync(IReadOnlyList<string[]> requests)
        {
            try
            {
                return await client.AskAsync(requests);
            }
            catch (Exception e) when (e is IOException or OperationCanceledException)
            {
                isLost = true;
                return null;
            }
        }
    }

    private JobQueue CurrentQueue()
    {
        lock (_gate)
        {
            if (_queues is [] or [.., { Jobs: >= JobsPerQueue }])
                _queues.Add(new JobQueue($"queue {_queues.Count}", recorder.Count, _problems.Enqueue));
            return _queues[^1];
        }
    }
}
