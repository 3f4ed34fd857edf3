using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;
using RaftKv.Tests.Jepsenish.Workloads;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>A cluster of version 0.3 whose secret file begins with a comment is upgraded as CHANGELOG.md says.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Releases)]
[SupportedOSPlatform("linux")]
public sealed class SecretCommentTests : IDisposable
{
    /// <summary>The last release that takes a comment for a secret.</summary>
    private const string Release = ReleasedHost.Third;

    private const string Comment = "# This file is managed centrally; do not edit it.", Secret = "0123456789abcdef0123456789abcdef";

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-secret-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [SkippableFact]
    public async Task An_upgraded_node_refuses_the_comment_and_the_upgrade_continues_when_the_comment_is_moved()
    {
        var released = await ReleasedHost.FindOrSkipAsync(Release);
        var file = Path.Combine(_directory, "cluster.secret");
        await File.WriteAllLinesAsync(file, [Comment, Secret]);
        using var cluster = new RealCluster(_directory, released, $$"""{"clusterSecret": "{{file}}", "groups": 1}""");
        await cluster.StartAsync();
        Assert.Equal("OK", await AskAsync(cluster.Nodes[0], "SET", "k", "v"));

        // The earlier nodes dial the last one, so it checks their proofs.
        var last = cluster.Nodes[^1];
        await last.Process!.TerminateAsync(TimeSpan.FromSeconds(30));
        last.Executable = RealCluster.BuiltServer();
        var upgraded = cluster.Start(last);
        await ExpectInAllLogsAsync(cluster, "move the comment below the secret");
        Assert.False(upgraded.Ready.IsCompleted);

        await File.WriteAllLinesAsync(file, [Secret, Comment]);
        await ExpectInAllLogsAsync(cluster, "uses the new content of");
        await cluster.HealAsync();
        foreach (var node in cluster.Nodes.SkipLast(1))
        {
            await cluster.ReplaceProgramAsync(node, RealCluster.BuiltServer());
            Assert.Equal("v", await AskAsync(node, "GET", "k"));
        }

        Assert.Empty(cluster.Findings);
    }

    private static async Task ExpectInAllLogsAsync(RealCluster cluster, string text) => Assert.True(
        await RealTime.Until(
            () => Task.FromResult(cluster.Nodes.All(node => node.Process!.Errors.Any(line => line.Contains(text, StringComparison.Ordinal)))),
            TimeSpan.FromSeconds(60)),
        $"a log lacks '{text}'");

    private static async Task<string?> AskAsync(RealNode node, params string[] command)
    {
        using var client = await RespClient.TryConnectAsync(node.RespPort, TimeSpan.FromSeconds(10), login: null);
        return (await Worker.TryAsync(client!, command))?.Text;
    }
}
