using System.Runtime.Versioning;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>Counts the methods that real processes compile in their first failover, by the map that the runtime writes for profilers.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Faults)]
[SupportedOSPlatform("linux")]
public sealed class FirstFailoverTests(ITestOutputHelper output) : IDisposable
{
    /// <summary>Leaves room for an election that takes a rare path, and for periodic work that runs for the first time.</summary>
    private const int MaxMethods = 25;

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-scenario-").FullName;

    [Fact]
    public async Task The_first_failover_of_warm_nodes_compiles_few_methods()
    {
        // With the long timeout, a busy machine causes no earlier election.
        using var cluster = new RealCluster(_directory, WriteStartScript(), """{ "groups": 1, "electionTimeoutMs": 3000 }""");
        await cluster.StartAsync();
        foreach (var node in cluster.Nodes)
        {
            await Bench.AwaitWritesAsync(node);
            Assert.True(await RealTime.Until(() => Task.FromResult(IsWarm(node)), TimeSpan.FromMinutes(1)), $"{node.Name} has not warmed up");
        }

        var leader = await cluster.AwaitLeaderAsync();
        var survivors = cluster.Nodes.Where(node => node != leader).Select(node => (Node: node, Before: ReadCompiled(node).Length)).ToList();
        await leader.Process!.KillAsync();
        await Task.WhenAll(survivors.Select(survivor => Bench.AwaitWritesAsync(survivor.Node)));

        var methods = survivors.SelectMany(survivor => ReadCompiled(survivor.Node).Skip(survivor.Before)).Where(IsNewInConsensus).ToList();
        output.WriteLine($"{methods.Count} methods:\n{string.Join('\n', methods)}");
        Assert.InRange(methods.Count, 0, MaxMethods);
    }

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    /// <summary>Later tiers are compiled in the background, so no failover waits for them.</summary>
    private static bool IsNewInConsensus(string method) =>
        method.Contains("[RaftKv.Consensus] ", StringComparison.Ordinal) && method.EndsWith("[QuickJitted]", StringComparison.Ordinal);

    private bool IsWarm(RealNode node) => ReadCompiled(node)
        .Any(method => method.Contains($"{nameof(WarmUpCluster)}::{nameof(WarmUpCluster.Dispose)}", StringComparison.Ordinal));

    private string[] ReadCompiled(RealNode node) => File.ReadAllLines(Path.Combine(_directory, $"perf-{node.Process!.Id}.map"));

    /// <summary>The script starts the program that is not compiled ahead, so each method appears in the map at its first call.</summary>
    private string WriteStartScript()
    {
        var script = Path.Combine(_directory, "start");
        File.WriteAllText(script, $"""
            #!/bin/sh
            export DOTNET_PerfMapEnabled=3 DOTNET_PerfMapShowOptimizationTiers=1 DOTNET_PerfMapJitDumpPath='{_directory}' DOTNET_TieredPGO=0
            exec '{Path.Combine(AppContext.BaseDirectory, "raftkv")}' "$@"
            """);
        File.SetUnixFileMode(script, UnixFileMode.UserRead | UnixFileMode.UserExecute);
        return script;
    }
}
