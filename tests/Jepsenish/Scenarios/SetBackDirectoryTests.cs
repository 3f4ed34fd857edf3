using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Workloads;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>A node's data directory is replaced by an older copy, which lacks acknowledged writes.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Faults)]
[SupportedOSPlatform("linux")]
public class SetBackDirectoryTests
{
    private const string Balance = "balance";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    /// <summary>
    /// 1. n1 is copied. 2. n1 and n2 acknowledge a write while n3 is down. 3. n1 starts with the copy, and n1 and n3 form a majority
    /// without the write. 4. n2 returns.
    /// Either n1 is refused, or n2 stops serving the group. Two nodes never return different values.
    /// </summary>
    [SkippableFact]
    public async Task Replicas_that_differ_do_not_go_on()
    {
        using var bench = await Bench.StartAsync(3);
        var (first, second, third) = (bench.Cluster.Nodes[0], bench.Cluster.Nodes[1], bench.Cluster.Nodes[2]);
        await SetAsync(first, "100");
        await StopAsync(first);
        var copy = first.DataDirectory + "-copy";
        Copy(first.DataDirectory, copy);
        bench.Cluster.Start(first);
        await Bench.AwaitWritesAsync(first);
        await StopAsync(third);
        await Bench.AwaitWritesAsync(first);
        await SetAsync(first, "50");
        await StopAsync(first);
        await StopAsync(second);

        Directory.Delete(first.DataDirectory, recursive: true);
        Directory.Move(copy, first.DataDirectory);
        bench.Cluster.Start(first);
        bench.Cluster.Start(third);
        // Without n1, which its peers may refuse, there is no majority yet.
        Assert.True(await RealTime.Until(async () => !first.Process!.IsAlive || await AnswerAsync(third) is not null, Patience),
            "n1 was neither refused nor let in");
        bench.Cluster.Start(second);
        Assert.True(await RealTime.Until(async () => !first.Process!.IsAlive || await RefusalAsync(second) is not null, Patience),
            "n1 was set back, and no node stops for it");

        Assert.True(await RealTime.Until(async () => await AnswerAsync(third) is not null, Patience), "two nodes of one history do not serve");
        var answers = new List<string>();
        foreach (var node in bench.Cluster.Nodes)
        {
            if (node.Process!.IsAlive && await AnswerAsync(node) is { } answer)
                answers.Add(answer);
        }

        Assert.Single(answers.Distinct());
    }

    private static async Task StopAsync(RealNode node) => Assert.Equal(0, await node.Process!.TerminateAsync(Patience));

    private static async Task SetAsync(RealNode node, string value)
    {
        using var client = await Bench.ConnectAsync(node);
        Assert.Equal("OK", (await client.AskAsync("SET", Balance, value)).Text);
    }

    /// <summary>Returns a node's answer, or null if it has none.</summary>
    private static async Task<string?> AnswerAsync(RealNode node) => await AskAsync(node) is { IsError: false } reply ? reply.Text ?? "absent" : null;

    /// <summary>Returns the reason if a running node permanently refuses to serve the group, otherwise null.</summary>
    private static async Task<string?> RefusalAsync(RealNode node) =>
        await AskAsync(node) is { IsError: true, Text: { } reason } && reason.Contains("set back to an earlier copy", StringComparison.Ordinal)
        ? reason : null;

    private static async Task<RespReply?> AskAsync(RealNode node)
    {
        using var client = await RespClient.TryConnectAsync(node.RespPort, TimeSpan.FromSeconds(5));
        return client is null ? null : await Worker.TryAsync(client, "GET", Balance);
    }

    private static void Copy(string from, string to)
    {
        foreach (var directory in Directory.GetDirectories(from, "*", SearchOption.AllDirectories).Prepend(from))
            Directory.CreateDirectory(to + directory[from.Length..]);
        foreach (var file in Directory.GetFiles(from, "*", SearchOption.AllDirectories))
            File.Copy(file, to + file[from.Length..]);
    }
}
