using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// Clients that repeat a failed request once on the next node. Each request writes a new key or reads an existing one, so repeating it is
/// safe.
/// Invariant: while nodes restart one at a time, no second attempt fails. The workload also removes groups, and a write that meets a
/// removal is sent again without counting as an attempt.
/// </summary>
internal sealed class RetriedRequests(RealCluster cluster, Login? login, string prefix)
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(15);

    private readonly Lock _gate = new();
    private readonly List<string> _problems = [];
    private readonly HashSet<string> _written = [];

    /// <summary>Acknowledged keys.</summary>
    public IReadOnlySet<string> Written
    {
        get
        {
            lock (_gate)
                return _written.ToHashSet();
        }
    }

    /// <summary>Number of requests with a second attempt.</summary>
    public int Repeated { get; private set; }

    /// <summary>One sentence for each failed request.</summary>
    public IReadOnlyList<string> Problems
    {
        get
        {
            lock (_gate)
                return [.. _problems];
        }
    }

    /// <summary>Runs clients until cancelled.</summary>
    public Task RunAsync(int clients, CancellationToken cancellation) =>
        Task.WhenAll(Enumerable.Range(0, clients).Select(c => Task.Run(() => RunClientAsync(c, cancellation))));

    private async Task RunClientAsync(int number, CancellationToken cancellation)
    {
        var connections = new RespClient?[cluster.Nodes.Count];
        try
        {
            for (var i = 0; !cancellation.IsCancellationRequested; i++)
            {
                var key = $"{prefix}{number}-{i}";
                await AskAsync(connections, number + i, ["SET", key, key], "OK");
                lock (_gate)
                    _written.Add(key);
                await AskAsync(connections, number + i + 1, ["GET", key], key);
                // The load comes from other clients; these only sample it.
                await RealTime.Pass(TimeSpan.FromMilliseconds(cluster.IsStarting ? 40 : 5), cancellation);
            }
        }
        finally
        {
            foreach (var connection in connections)
                connection?.Dispose();
        }
    }

    private async Task AskAsync(RespClient?[] connections, int turn, string[] request, string expected)
    {
        var first = await TryAsync(connections, turn % connections.Length, request);
        if (first == expected)
            return;
        var second = await TryAsync(connections, (turn + 1) % connections.Length, request);
        lock (_gate)
        {
            Repeated++;
            if (second != expected)
                _problems.Add($"{string.Join(' ', request)} failed twice: {cluster.Nodes[turn % connections.Length].Name}: {first}; "
                    + $"{cluster.Nodes[(turn + 1) % connections.Length].Name}: {second}");
        }
    }

    /// <summary>
    /// Sends a request to a node and returns the reply. A broken connection is opened again, because the node may have closed it long
    /// before.
    /// </summary>
    private async Task<string> TryAsync(RespClient?[] connections, int node, string[] request)
    {
        connections[node] ??= await RespClient.TryConnectAsync(cluster.Nodes[node].RespPort, Patience, login);
        if (connections[node] is not { } client)
            return "no connection";
        var reply = await Worker.TryAsync(client, request);
        if (reply is { Text: { } text } && MetRemovalOfGroup(text))
            reply = await Worker.TryAsync(client, request);
        if (reply is { } last)
            return last.Text ?? "nil";
        client.Dispose();
        connections[node] = null;
        return "no answer";
    }

    /// <summary>Only a group knows the outcomes of its writes, so every version answers UNKNOWN if the group is gone first.</summary>
    private static bool MetRemovalOfGroup(string reply) =>
        reply.StartsWith("UNKNOWN", StringComparison.Ordinal) && reply.Contains(" was removed before the leader ", StringComparison.Ordinal);
}
