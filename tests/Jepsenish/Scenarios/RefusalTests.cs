using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>For an operator's mistake the server prints one line that names the cause, and ends with an exit code other than 0.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Machines)]
[SupportedOSPlatform("linux")]
public class RefusalTests
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(20);

    [SkippableTheory]
    [InlineData("--bogus")]
    [InlineData("--groups", "0")]
    [InlineData("--resp", "nowhere")]
    [InlineData("--config", "/nonexistent.json")]
    public async Task A_bad_flag(params string[] flag)
    {
        var line = await RefusedAsync(["--id", "n1", "--data", "unused", "--cluster", "n1=127.0.0.1:1", .. flag]);
        Assert.True(flag.Any(word => line.Contains(word.TrimStart('-'), StringComparison.OrdinalIgnoreCase)),
            $"the line does not say what is wrong: {line}");
    }

    [SkippableFact]
    public async Task A_missing_flag() =>
        Assert.Contains("--cluster", await RefusedAsync(["--id", "n1", "--data", "unused"]), StringComparison.Ordinal);

    /// <summary>With fewer descriptors, the runtime could not even load the code that prints the message.</summary>
    [SkippableTheory]
    [InlineData(60)]
    [InlineData(200)]
    public async Task Too_few_descriptors(int limit) =>
        Assert.Contains($"the limit of open files is {limit}, but a node needs",
            await RefusedAsync(["--id", "n1", "--data", "unused", "--cluster", "n1=127.0.0.1:1"], limit), StringComparison.Ordinal);

    [SkippableFact]
    public async Task A_port_that_is_taken()
    {
        using var bench = await Bench.StartAsync(1);
        var node = bench.Cluster.Nodes[0];
        var other = Path.Combine(bench.Cluster.Directory, "other");
        foreach (var (flag, port) in new[] { ("", node.PeerPort), ("--resp", node.RespPort), ("--http", node.HttpPort) })
        {
            var own = flag.Length == 0 ? port : FreePorts.Take();
            string[] more = flag.Length == 0 ? [] : [flag, $"127.0.0.1:{port}"];
            var line = await RefusedAsync(["--id", "n1", "--data", $"{other}-{port}", "--cluster", $"n1=127.0.0.1:{own}", .. more]);
            Assert.Contains($"{port}", line, StringComparison.Ordinal);
        }
        Assert.True(node.Process!.IsAlive);
    }

    [SkippableFact]
    public async Task A_data_directory_that_another_process_uses()
    {
        using var bench = await Bench.StartAsync(1);
        var node = bench.Cluster.Nodes[0];
        Assert.Contains(node.DataDirectory, await RefusedAsync(bench.Cluster.Arguments(node).Take(7)), StringComparison.Ordinal);
        await Bench.FillAsync(node, "still", 3);
    }

    [SkippableFact]
    public async Task A_data_directory_whose_lock_file_was_removed_is_still_the_first_processs()
    {
        using var bench = await Bench.StartAsync(1);
        var node = bench.Cluster.Nodes[0];
        File.Delete(Path.Combine(node.DataDirectory, "lock"));
        Assert.Contains("in use by another node",
            await RefusedAsync(["--id", "n1", "--data", node.DataDirectory, "--cluster", $"n1=127.0.0.1:{FreePorts.Take()}", "--resp", "none",
            "--http", "none"]), StringComparison.Ordinal);
        await Bench.FillAsync(node, "still", 3);
    }

    /// <summary>
    /// A start may change all addresses of a cluster, but neither its members nor the number of groups. The message repeats the given
    /// values.
    /// </summary>
    [SkippableFact]
    public async Task A_data_directory_that_was_founded_otherwise()
    {
        using var bench = await Bench.StartAsync(1);
        var node = bench.Cluster.Nodes[0];
        await Bench.FillAsync(node, "kept", 5);
        await node.Process!.KillAsync();
        string[] start = ["--id", "n1", "--data", node.DataDirectory, "--resp", $"127.0.0.1:{node.RespPort}", "--http", $"127.0.0.1:{node.HttpPort}",
            "--cluster"];
        var moved = $"n1=localhost:{FreePorts.Take()}";
        Assert.Contains("was founded with 8 groups, not with 16", await RefusedAsync([.. start, moved, "--groups", "16"]), StringComparison.Ordinal);
        Assert.Contains("names n2 as well", await RefusedAsync([.. start, $"{moved},n2=127.0.0.1:{FreePorts.Take()}"]), StringComparison.Ordinal);
        Assert.Contains("not to one named 'blue'", await RefusedAsync([.. start, moved, "--cluster-name", "blue"]), StringComparison.Ordinal);

        var log = Path.GetTempFileName();
        using var again = ServerProcess.Start(RealCluster.BuiltServer(), ["serve", .. start, moved, "--listen", moved[3..]], log);
        Assert.NotNull(await again.Ready.WaitAsync(Patience));
        Assert.Empty(await Bench.MissingAsync(node, "kept", 5));
        await again.KillAsync();
        File.Delete(log);
    }

    [SkippableFact]
    public async Task A_data_directory_of_another_node_or_cluster()
    {
        using var bench = await Bench.StartAsync(3);
        var (first, second) = (bench.Cluster.Nodes[0], bench.Cluster.Nodes[1]);
        await first.Process!.KillAsync();
        await second.Process!.KillAsync();
        var arguments = bench.Cluster.Arguments(first).Select(a => a == first.DataDirectory ? second.DataDirectory : a);
        Assert.Contains(second.DataDirectory, await RefusedAsync(arguments), StringComparison.Ordinal);
        Assert.Contains(
            first.DataDirectory,
            await RefusedAsync(["--id", "n1", "--data", first.DataDirectory, "--cluster",
                $"n1=127.0.0.1:{FreePorts.Take()},m2=127.0.0.1:{FreePorts.Take()}"]),
            StringComparison.Ordinal);
    }

    [SkippableFact]
    public async Task A_node_that_lost_its_data_returns_as_a_new_member()
    {
        using var bench = await Bench.StartAsync(3);
        var node = bench.Cluster.Nodes[2];
        await Bench.FillAsync(bench.Cluster.Nodes[0], "before", 50);
        await node.Process!.KillAsync();
        Directory.Delete(node.DataDirectory, recursive: true);
        var wiped = bench.Cluster.Start(node, ["--replace-empty-nodes-after-ms", "2000"]);
        Assert.NotNull(await wiped.Ready.WaitAsync(Patience));
        Assert.True(await RealTime.Until(() => Task.FromResult(wiped.Errors.Any(line => line.Contains("node n3 is ready", StringComparison.Ordinal))),
            Patience));
        Assert.Contains(wiped.Errors, line => line.Contains("as node 4; its members are n1, n2, n3", StringComparison.Ordinal));
        Assert.Empty(await Bench.MissingAsync(node, "before", 50));
        await Bench.FillAsync(bench.Cluster.Nodes[0], "after", 10);
        Assert.Empty(await Bench.MissingAsync(bench.Cluster.Nodes[1], "before", 50));
    }

    /// <summary>Starts the server, which must refuse. Returns the line with the reason.</summary>
    private static async Task<string> RefusedAsync(IEnumerable<string> arguments, int descriptors = 0)
    {
        var log = Path.GetTempFileName();
        using var process = ServerProcess.Start(RealCluster.BuiltServer(), ["serve", .. arguments.SkipWhile(a => a == "serve")], log,
            descriptors: descriptors);
        Assert.True(await process.WaitAsync(Patience), "it started, and should not have");
        Assert.NotEqual(0, process.ExitCode);
        Assert.Null(await process.Ready);
        File.Delete(log);
        return Assert.Single(process.Errors, e => e.StartsWith("raftkv: ", StringComparison.Ordinal));
    }
}
