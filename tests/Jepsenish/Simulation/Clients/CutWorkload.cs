using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Clients write each key once, alone or in transactions over several groups, and take cuts at any node. <see cref="CutHistory"/> checks that
/// each cut is the state of all groups at one moment.
/// </summary>
internal sealed class CutWorkload(Cluster cluster) : IWorkload
{
    private const string Prefix = "cut ";

    private readonly CutHistory _history = new();
    private int _keys;
    private bool _hasFinished;

    /// <inheritdoc/>
    public async Task StepAsync(Client client)
    {
        if (client.Random.Chance(100))
        {
            await CutAsync(client);
            return;
        }

        string[] keys = [.. Enumerable.Range(0, client.Random.Pick([1, 1, 2, 3])).Select(_ => $"{Prefix}{++_keys}")];
        var write = _history.Begin(keys, cluster.Scheduler.Now);
        var reply = keys.Length == 1 ? await client.AskAsync("SET", keys[0], "1")
            : (await client.AskAllAsync([["MULTI"], .. keys.Select(key => new[] { "SET", key, "1" }), ["EXEC"]]))?[^1];
        (write.Outcome, write.End) = (Client.Judge(reply), cluster.Scheduler.Now);
        cluster.History.Count("write before or after a cut", write.Outcome);
    }

    /// <inheritdoc/>
    public async Task FinishAsync(Client client)
    {
        if (_hasFinished)
            return;
        // A later cut shows which writes of earlier ones have lasted.
        _hasFinished = true;
        await CutAsync(client);
    }

    /// <inheritdoc/>
    public void Check() => _history.Check();

    private async Task CutAsync(Client client)
    {
        if (cluster.Running.ToList() is not { Count: > 0 } running)
            return;
        var process = client.Random.Pick(running);
        var (start, outcome) = (cluster.Scheduler.Now, EventType.Fail);
        try
        {
            await using var cut = await new SimulatedCutNode(cluster, process, client.Random).OpenAsync();
            var end = cluster.Scheduler.Now;
            // Clients, faults and moves go on before the cut is read.
            if (client.Random.Chance(300))
                await client.Sleep(client.Random.Time(Millisecond, 2 * Second));
            _history.Add(start, end, await ReadAsync(cut));
            outcome = EventType.Ok;
        }
        catch (RaftKvException e)
        {
            cluster.Story.Tell(process.Machine, $"the cut fails: {e.Message}");
        }

        cluster.History.Count("cut", outcome);
    }

    private static async Task<HashSet<string>> ReadAsync(IClusterCut cut)
    {
        var found = new HashSet<string>();
        using var page = new PooledBuffer();
        foreach (var partition in cut.Tenants.Where(t => !t.Name.StartsWith(RestoreWorkload.CopyPrefix, StringComparison.Ordinal))
            .SelectMany(t => t.Partitions))
        {
            var cursor = new CutCursor();
            for (var state = CutPage.More; state == CutPage.More;)
            {
                page.Clear();
                state = await cut.ReadAsync(partition.Number, cursor, page, maxBytes: 400, CancellationToken.None);
                for (var records = new TransferredRecords(page.Span); records.MoveNext();)
                {
                    var key = Encoding.UTF8.GetString(records.Key);
                    if (key.StartsWith(Prefix, StringComparison.Ordinal) && !found.Add(key))
                        throw new SimulationViolationException($"a cut contains \"{key}\" twice");
                }
            }
        }

        return found;
    }
}
