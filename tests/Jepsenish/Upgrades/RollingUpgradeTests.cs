using System.Runtime.Versioning;
using RaftKv.Engine.State;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;
using RaftKv.Tests.Jepsenish.Workloads;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// A cluster of a released version is upgraded node by node under load, downgraded, and upgraded again. If that raises its feature level,
/// the released program is then refused. No request fails twice in a row, and all checks of <see cref="RealRun"/> pass.
/// </summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Gate)]
[SupportedOSPlatform("linux")]
public class RollingUpgradeTests(ITestOutputHelper output)
{
    private const string Prefix = "retried-";

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);
    private static readonly string Today = RealCluster.BuiltServer();

    public static TheoryData<string> EarlierReleases => [.. Directory.GetDirectories(ReleaseCommand.Folder)
        .Select(d => Path.GetFileName(d)!).Except([ReleasedHost.Latest, ReleasedHost.Fifth, ReleasedHost.Fourth])];

    [SkippableFact]
    public Task A_cluster_is_upgraded_node_by_node_and_no_request_that_retries_once_is_lost() => UpgradeAsync(ReleasedHost.Latest);

    [SkippableTheory]
    [Trait(Tier.Name, Tier.Wide.Releases)]
    [InlineData(ReleasedHost.Fourth)]
    [InlineData(ReleasedHost.Fifth)]
    public Task An_upgrade_that_raises_the_feature_level_loses_no_request_and_is_final(string release) => UpgradeAsync(release);

    [SkippableTheory]
    [Trait(Tier.Name, Tier.Soak)]
    [MemberData(nameof(EarlierReleases))]
    public Task A_cluster_of_an_earlier_release_is_upgraded_in_the_same_way(string release) => UpgradeAsync(release);

    private async Task UpgradeAsync(string release)
    {
        var released = await ReleasedHost.FindOrSkipAsync(release);

        var run = await RealRun.RunAsync(
            new RealRunOptions
            {
                Seed = 1, Duration = TimeSpan.Zero, Server = released, ClientsPerNode = 2,
                Course = (cluster, login) => UnderLoadAsync(cluster, login, released, release)
            });
        output.WriteLine(run.ToString());
        Assert.True(run.Passed, run.ToString());
        Assert.Equal(ReleasedHost.HasCollections(release), run.HasUsedCollections);
    }

    /// <summary>Replaces the programs while clients watch changes and repeat failed writes once.</summary>
    private async Task<IReadOnlyList<string>> UnderLoadAsync(RealCluster cluster, Login? login, string released, string release)
    {
        using var end = new CancellationTokenSource();
        using var watch = new ChangeFollower(cluster, login?.Tenant ?? "default", Prefix);
        var watching = watch.RunAsync(end.Token);
        await watch.Begun.Task.WaitAsync(Patience);
        var requests = new RetriedRequests(cluster, login, Prefix);
        using var enough = new CancellationTokenSource();
        var asking = requests.RunAsync(4, enough.Token);
        var problems = new List<string>();
        try
        {
            await ReplaceAllAsync(cluster, watch, Today, "--manual-upgrade");
            var level = await ClusterLevel.ReadAsync(cluster.Nodes[0]);
            problems.AddRange(await AskWithAsync(released, cluster.Nodes[0]));
            await ReplaceAllAsync(cluster, watch, released);
            problems.AddRange(await AskWithAsync(Today, cluster.Nodes[0]));
            await ReplaceAllAsync(cluster, watch, Today);
            if (level < FeatureLevel.Current)
                problems.AddRange(await RefuseReleasedAsync(cluster, watch, released, release));
        }
        finally
        {
            await enough.CancelAsync();
            await asking;
        }

        var missed = await watch.VerifyAsync(requests.Written, Patience);
        await end.CancelAsync();
        await watching;
        output.WriteLine($"{requests.Written.Count} keys written, {requests.Repeated} requests repeated; watched through {watch.Connections} "
            + $"connections, {watch.Compactions} times compacted");
        return [.. problems, .. requests.Problems, .. watch.Compactions == 0 ? missed : []];
    }

    private async Task ReplaceAllAsync(RealCluster cluster, ChangeFollower watch, string program, params string[] arguments)
    {
        foreach (var node in cluster.Nodes)
        {
            watch.Avoid(node);
            var began = RealTime.Now;
            await cluster.ReplaceProgramAsync(node, program, arguments);
            output.WriteLine($"{node.Name} runs {(program == Today ? "today's program" : "the released program")} after "
                + $"{(RealTime.Now - began) / 1_000_000} ms");
        }
    }

    /// <summary>Operators may use the command line of one version with nodes of another.</summary>
    private async Task<IReadOnlyList<string>> AskWithAsync(string program, RealNode node)
    {
        const int NoLeader = 6;
        var problems = new List<string>();
        foreach (var command in new[] { "status", "node list", "group list", "tenant list" })
        {
            string[] arguments = [.. command.Split(' '), "--endpoint", $"127.0.0.1:{node.HttpPort}"];
            int? code = NoLeader;
            var error = "";
            // Groups are added, removed and transferred meanwhile, so one of them can be without a leader for a moment.
            for (var attempt = 0; attempt < 5 && code == NoLeader; attempt++)
            {
                using var process = ServerProcess.Start(program, arguments, node.LogFile);
                code = await process.WaitAsync(Patience) ? process.ExitCode : null;
                error = process.LastError;
                output.WriteLine($"{program} {command} exits with {code}");
            }

            if (code != 0)
                problems.Add($"{program} {command} exits with {code} at {node.Name}, which runs {node.Executable}: {error}");
        }

        return problems;
    }

    /// <summary>
    /// After the feature level was raised, the released program can neither open a data directory of the cluster nor join it.
    /// </summary>
    private static async Task<IReadOnlyList<string>> RefuseReleasedAsync(RealCluster cluster, ChangeFollower watch, string released, string release)
    {
        // The first release knows no levels, and does not announce its version.
        var directoryRefusal = release == ReleasedHost.First ? "has format version" : "this program knows levels up to";
        var joinRefusal = release == ReleasedHost.First ? "node old runs an older RaftKv" : "node old runs RaftKv ";
        var problems = new List<string>();
        if (!await ClusterLevel.AwaitAsync(cluster, FeatureLevel.Current))
            return [$"the cluster's feature level is not raised {ClusterLevel.Patience.TotalSeconds} s after all nodes run today's program"];
        var node = cluster.Nodes[0];
        watch.Avoid(node);
        await node.Process!.TerminateAsync(Patience);
        (node.Executable, node.MoreArguments) = (released, []);
        var old = cluster.Start(node);
        old.ExpectEnd(true);
        if (!await old.WaitAsync(Patience) || old.ExitCode != 3 || !old.LastError.Contains(directoryRefusal, StringComparison.Ordinal))
            problems.Add($"the released program does not refuse a data directory of a later feature level by its format: {old.LastError}");
        node.Executable = Today;
        await cluster.HealAsync();

        // Connects directly: the simulated network only forwards frames between known nodes.
        string[] arguments = ["serve", "--id", "old", "--data", Path.Combine(cluster.Directory, "old"), "--listen", $"127.0.0.1:{FreePorts.Take()}",
            "--join", $"127.0.0.1:{cluster.Nodes[1].ListenPort}", "--resp", "none", "--http", "none"];
        using var joining = ServerProcess.Start(released, arguments, node.LogFile);
        if (!await joining.WaitAsync(Patience) || joining.ExitCode == 0
            || !joining.LastError.Contains(joinRefusal, StringComparison.Ordinal))
            problems.Add($"a node of the released version is not refused by name: {joining.LastError}");
        return problems;
    }
}
