using System.Formats.Tar;
using System.IO.Compression;
using System.Runtime.Versioning;
using System.Text;
using System.Text.Json;
using RaftKv.Engine.Encryption;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// A cluster with data of the first release becomes encrypted node by node while clients write: each node starts again under its old name,
/// with an empty directory and a key. No data is lost, and no file contains it as plain text.
/// </summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Releases)]
[SupportedOSPlatform("linux")]
public class EncryptionSwitchTests(ITestOutputHelper output)
{
    private const string Prefix = "switched-";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    [SkippableFact]
    public async Task A_cluster_becomes_encrypted_node_by_node_and_then_gets_another_master_key()
    {
        var recorded = Path.Combine(ReleaseCommand.Folder, ReleasedHost.First, "three-nodes-stopped");
        var directory = Directory.CreateTempSubdirectory("raftkv-encrypted-").FullName;
        try
        {
            await using (var file = new GZipStream(File.OpenRead($"{recorded}.tar.gz"), CompressionMode.Decompress))
                await TarFile.ExtractToDirectoryAsync(file, directory, overwriteFiles: false);
            using var cluster = new RealCluster(directory, RealCluster.BuiltServer(),
                names: [.. Directory.GetDirectories(directory).Select(d => Path.GetFileName(d)!).Order(StringComparer.Ordinal)]);
            await cluster.StartAsync();
            await Bench.AwaitWritesAsync(cluster.Nodes[0]);
            var requests = new RetriedRequests(cluster, null, Prefix);
            using var enough = new CancellationTokenSource();
            var asking = requests.RunAsync(4, enough.Token);
            var keyFile = Path.Combine(directory, "key");
            var (first, second) = (MasterKey.CreateText(), MasterKey.CreateText());
            await File.WriteAllTextAsync(keyFile, first);
            try
            {
                foreach (var node in cluster.Nodes)
                    await EncryptAsync(cluster, node, keyFile);
                // The key changes in two restarts: with both keys, then with the second one alone.
                foreach (var keys in new[] { $"{second}\n{first}\n", $"{second}\n" })
                {
                    await File.WriteAllTextAsync(keyFile, keys);
                    foreach (var node in cluster.Nodes)
                        await cluster.ReplaceProgramAsync(node, RealCluster.BuiltServer(), "--key-file", keyFile);
                }
            }
            finally
            {
                await enough.CancelAsync();
                await asking;
            }

            output.WriteLine($"{requests.Written.Count} keys written, {requests.Repeated} requests repeated");
            Assert.Equal([], requests.Problems);
            Assert.Empty(cluster.Findings);
            Assert.Equal([], await LostAsync(cluster, $"{recorded}.txt", requests.Written));
            foreach (var node in cluster.Nodes)
                Assert.Equal(0, await node.Process!.TerminateAsync(Patience));
            Assert.Equal([], Directory.GetFiles(directory, "*", SearchOption.AllDirectories).Where(HasPlainText));
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    /// <summary>Rebuilds a node from its peers, and waits until it votes in as many groups as before.</summary>
    private async Task EncryptAsync(RealCluster cluster, RealNode node, string keyFile)
    {
        var votes = await VotesAsync(cluster, node);
        Assert.Equal(0, await node.Process!.TerminateAsync(Patience));
        Directory.Delete(node.DataDirectory, recursive: true);
        var member = cluster.Nodes.First(n => n != node);
        node.MoreArguments = ["--key-file", keyFile];
        cluster.Start(node, ["--join", $"127.0.0.1:{member.PeerPort}"]);
        Assert.NotNull(await node.Process!.Ready.WaitAsync(Patience));
        Assert.True(
            await RealTime.Until(async () => await VotesAsync(cluster, node) >= votes && !await AreGroupsMovingAsync(member), 2 * Patience),
            $"{node.Name} does not vote again");
        output.WriteLine($"{node.Name} is encrypted and votes in {votes} groups");
    }

    /// <summary>True while a group still waits for a copy. Another node that loses its data then could take the group's majority along.</summary>
    private static async Task<bool> AreGroupsMovingAsync(RealNode member)
    {
        using var http = new HttpClient { Timeout = Patience };
        return (await http.GetStringAsync(new Uri($"http://127.0.0.1:{member.HttpPort}/v1/groups"))).Contains("isMoving", StringComparison.Ordinal);
    }

    private static async Task<int> VotesAsync(RealCluster cluster, RealNode node)
    {
        using var http = new HttpClient { Timeout = Patience };
        using var json = JsonDocument.Parse(
            await http.GetStringAsync(new Uri($"http://127.0.0.1:{cluster.Nodes.First(n => n != node).HttpPort}/v1/nodes")));
        return json.RootElement.EnumerateArray().First(n => n.GetProperty("name").GetString() == node.Name).GetProperty("votes").GetInt32();
    }

    /// <summary>Returns the answers that differ from the recorded ones, and the keys that are missing.</summary>
    private static async Task<List<string>> LostAsync(RealCluster cluster, string path, IReadOnlySet<string> written)
    {
        var (tenants, questions) = Question.Read(path);
        var lost = new List<string>();
        foreach (var question in questions.Where(q => !q.Text.StartsWith("http GET /v1/nodes", StringComparison.Ordinal)))
        {
            if (await Question.AskAsync(cluster.Nodes[0], tenants, question.Text) is var answer && !question.Accepts(answer))
                lost.Add($"{question.Text}: {answer}; expected {question.Answer}");
        }

        using var client = await Bench.ConnectAsync(cluster.Nodes[1]);
        foreach (var key in written)
        {
            if ((await Workloads.Worker.TryAsync(client, "GET", key))?.Text != key)
                lost.Add(key);
        }

        return lost;
    }

    /// <summary>True if a file of a data directory contains a written key. Logs of the processes are no such files.</summary>
    private static bool HasPlainText(string path) =>
        path.Contains("/wal/", StringComparison.Ordinal) || path.Contains("/store-", StringComparison.Ordinal)
            ? File.ReadAllBytes(path).AsSpan().IndexOf(Encoding.ASCII.GetBytes(Prefix)) >= 0 : false;
}
