using System.Diagnostics;
using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Workloads;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>Nodes whose network is partitioned, slow or corrupt.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Faults)]
[SupportedOSPlatform("linux")]
public class PartitionTests(ITestOutputHelper output)
{
    private static readonly ClusterSeams Seams = new() { Network = true };

    /// <summary>etcd#741: a replaced leader answers reads from its own state.</summary>
    [SkippableFact]
    public async Task An_isolated_leader_gives_no_read_that_a_new_leader_has_made_stale()
    {
        using var bench = await Bench.StartAsync(3, seams: Seams);
        var old = await bench.Cluster.AwaitLeaderAsync();
        var other = bench.Cluster.Nodes.First(n => n != old);
        await Bench.AwaitWritesAsync(old);
        using (var client = await Bench.ConnectAsync(old))
            Assert.False((await client.AskAsync("SET", "key", "old")).IsError);

        // The old leader is also suspended. When it resumes, it still trusts its lease and has not had time to notice the missing answers.
        // The requests arrive while it is suspended.
        var waiting = new List<RespClient>();
        for (var i = 0; i < 4; i++)
            waiting.Add(await Bench.ConnectAsync(old));
        var isolated = Stopwatch.StartNew();
        old.Process!.Pause();
        foreach (var link in bench.Cluster.Network!.Around(bench.Cluster.NumberOf(old)))
            link.Stalled = true;
        await WriteAsync(other, "new");
        output.WriteLine($"the majority took a write {isolated.ElapsedMilliseconds} ms after the leader was isolated");

        // Clients read from the old leader after the new value was acknowledged. Some get their answer only after the partition has ended.
        using var end = new CancellationTokenSource();
        var readers = waiting.Select(client => ReadAsync(old, client, end.Token)).ToList();
        old.Process.Resume();
        await RealTime.Pass(TimeSpan.FromSeconds(2));
        bench.Cluster.Network.Heal();
        await Bench.AwaitWritesAsync(old);
        using (var client = await Bench.ConnectAsync(old))
            Assert.Equal("new", (await client.AskAsync("GET", "key")).Text);
        await end.CancelAsync();
        var answers = (await Task.WhenAll(readers)).SelectMany(a => a).ToList();
        output.WriteLine(string.Join(", ", answers.GroupBy(a => a).Select(g => $"{g.Key}: {g.Count()}")));
        Assert.NotEmpty(answers);
        Assert.DoesNotContain("old", answers);
    }

    [SkippableFact]
    public async Task Bytes_changed_or_lost_on_their_way_cost_a_connection_and_nothing_else()
    {
        using var bench = await Bench.StartAsync(3, seams: Seams);
        var node = bench.Cluster.Nodes[0];
        await Bench.FillAsync(node, "before", 50);
        foreach (var link in bench.Cluster.Network!.Links)
        {
            link.Corrupt(2);
            link.Truncate(2);
        }
        await Bench.FillAsync(node, "during", 200);
        Assert.True(await RealTime.Until(() => Task.FromResult(bench.Cluster.Network.Links.Sum(l => l.Spoilt) >= 12), TimeSpan.FromSeconds(10)));
        bench.Cluster.Network.Heal();
        foreach (var each in bench.Cluster.Nodes)
        {
            await Bench.AwaitWritesAsync(each);
            Assert.Empty(await Bench.MissingAsync(each, "during", 200));
            Assert.True(each.Process!.IsAlive);
        }
        var lines = bench.Cluster.Nodes.SelectMany(n => n.Process!.Errors).ToList();
        Assert.Contains(lines, l => l.Contains("checksum", StringComparison.Ordinal));
        Assert.DoesNotContain(lines, l => l.Contains("crit:", StringComparison.Ordinal));
    }

    /// <summary>
    /// One value occupies every link for several election timeouts. Heartbeats must overtake it, or its group loses each leader before the
    /// value has arrived.
    /// </summary>
    [SkippableFact]
    public async Task A_large_value_is_written_over_slow_links()
    {
        // Long timeouts and slow links, so that a busy machine can keep them. A leader may still be lost, but not every one: a request has
        // time for several.
        using var bench = await Bench.StartAsync(3, config: """{ "electionTimeoutMs": 1000, "requestTimeoutMs": 60000 }""", seams: Seams);
        var node = await bench.Cluster.AwaitLeaderAsync();
        using var client = await Bench.ConnectAsync(node, TimeSpan.FromSeconds(90));
        string[] write = ["SET", "large", new string('x', 15 << 20)];
        // This process is the network. Code that runs here for the first time would delay frames, so run it now.
        for (var i = 0; i < 3; i++)
            await client.AskAsync(write);
        foreach (var link in bench.Cluster.Network!.Links)
            link.BytesPerSecond = 4_000_000;
        var clock = Stopwatch.StartNew();
        var reply = await client.AskAsync(write);
        output.WriteLine($"15 MiB: {reply.Text} after {clock.ElapsedMilliseconds} ms");
        Assert.False(reply.IsError, reply.Text);
    }

    private static async Task WriteAsync(RealNode node, string value)
    {
        var written = await RealTime.Until(
            async () =>
            {
                using var client = await Bench.ConnectAsync(node);
                return await Worker.TryAsync(client, "SET", "key", value) is { IsError: false };
            },
            TimeSpan.FromSeconds(20));
        Assert.True(written, "the majority takes no writes");
    }

    private static async Task<List<string>> ReadAsync(RealNode node, RespClient first, CancellationToken end)
    {
        var answers = new List<string>();
        for (var client = first; !end.IsCancellationRequested; client = await Bench.ConnectAsync(node))
        {
            using (client)
            {
                var reply = await Worker.TryAsync(client, "GET", "key");
                answers.Add(reply is null ? "no answer" : reply.IsError ? reply.ErrorCode : reply.Text ?? "absent");
            }
            await RealTime.Pass(TimeSpan.FromMilliseconds(10), end);
        }
        return answers;
    }
}
