using System.Diagnostics;
using System.Runtime.Versioning;
using System.Text.Json;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>The commands of the guide for nodes that are given up, with real processes. Each node holds one of three groups.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Drills)]
[SupportedOSPlatform("linux")]
public sealed class GiveUpTests
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    private RealNode _node = null!;

    [SkippableFact]
    public async Task One_command_shows_its_plan_and_then_restores_the_tenants_of_the_lost_group()
    {
        using var bench = await Bench.StartAsync(3, config: """{ "groups": 3, "replicationFactor": 1 }""");
        var (backups, other) = (Path.Combine(bench.Cluster.Directory, "backups"), Path.Combine(bench.Cluster.Directory, "other"));
        _node = bench.Cluster.Nodes[0];
        await UntilAsync("group list --json", groups => groups.EnumerateArray().All(
            group => group.GetProperty("voters").GetArrayLength() == 1 && !group.TryGetProperty("isMoving", out _)));
        var name = JsonElement.Parse(await RunAsync("group list --json"))[0].GetProperty("voters")[0].GetString();
        var victim = bench.Cluster.Nodes.Single(node => node.Name == name);
        _node = bench.Cluster.Nodes.First(node => node != victim);
        Assert.Contains("nothing to restore", await RunAsync($"group restore {backups}"), StringComparison.Ordinal);

        await RunAsync("tenant create shop --partitions 3");
        await RunAsync("tenant create reused --partitions 3");
        foreach (var tenant in (string[])["default", "shop", "reused"])
            await RunAsync($"kv put k old --tenant {tenant}");
        await RunAsync($"backup {backups}");
        await RunAsync("tenant drop reused");
        await RunAsync("tenant create reused --partitions 3");
        await RunAsync("tenant create new --partitions 3");
        for (var i = 0; i < 6; i++)
            await RunAsync($"kv put k{i} later --tenant shop");
        victim.Process!.ExpectEnd(true);
        await victim.Process.KillAsync();
        Assert.True(await RealTime.Until(async () => (await TryAsync($"node give-up {name}")).Code == 0, Patience));
        await UntilAsync("group list --json", groups => groups[0].TryGetProperty("isGivenUp", out _));
        await RunAsync($"backup {backups}");
        await RunAsync($"backup {other}");

        Assert.Contains("has no backup with all keys of tenant default", await RunAsync($"group restore {other} --yes", 1), StringComparison.Ordinal);
        var plan = await RunAsync($"group restore {backups} --yes", 1);
        Assert.Matches("default\t1\t0\trolled back.*\nnew\t1\t0\tdropped.*\nreused\t1\t0\tdropped.*\nshop\t1\t[1-7]\trolled back", plan);
        Assert.Contains("Nothing was changed. To carry out this plan, add --accept-loss --yes.", plan, StringComparison.Ordinal);
        await RunAsync($"group restore {backups} --accept-loss", 1);
        Assert.Equal(2, Directory.GetFiles(backups).Length);

        Assert.Contains("removed group 1", await RunAsync($"group restore {backups} --accept-loss --yes"), StringComparison.Ordinal);
        Assert.Equal(3, Directory.GetFiles(backups).Length);
        var tenants = JsonElement.Parse(await RunAsync("tenant list --json")).EnumerateArray();
        Assert.Equal([("default", 1), ("shop", 1)], tenants.Select(t => (t.GetProperty("name").GetString(), t.GetProperty("keys").GetInt32())));
        Assert.Equal(("old", "old"), ((await RunAsync("kv get k")).Trim(), (await RunAsync("kv get k --tenant shop")).Trim()));
    }

    private async Task UntilAsync(string command, Func<JsonElement, bool> condition) => Assert.True(
        await RealTime.Until(async () => await TryAsync(command) is (0, var text) && condition(JsonElement.Parse(text)), Patience), command);

    private async Task<string> RunAsync(string command, int exitCode = 0)
    {
        var (code, text) = await TryAsync(command);
        Assert.True(code == exitCode, $"raftkv {command}: {text}");
        return text;
    }

    /// <summary>Returns the output, after a failure with the errors. The command has no terminal.</summary>
    private async Task<(int Code, string Text)> TryAsync(string command)
    {
        using var process = Process.Start(new ProcessStartInfo(RealCluster.BuiltServer(), $"{command} --endpoint 127.0.0.1:{_node.HttpPort}")
        {
            RedirectStandardOutput = true, RedirectStandardError = true,
        })!;
        var (output, error) = (process.StandardOutput.ReadToEndAsync(), process.StandardError.ReadToEndAsync());
        await process.WaitForExitAsync();
        return (process.ExitCode, process.ExitCode == 0 ? await output : await output + await error);
    }
}
