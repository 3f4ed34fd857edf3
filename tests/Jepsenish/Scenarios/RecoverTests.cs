using System.Diagnostics;
using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>A node whose cluster has lost its majority goes on alone after <c>raftkv recover</c>.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Drills)]
[SupportedOSPlatform("linux")]
public class RecoverTests
{
    private const string OtherUser = "1654";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    /// <summary>Root runs the command, and the node has a user of its own, as in a container. Without root, there is one user only.</summary>
    [SkippableFact]
    public async Task The_survivor_keeps_its_keys_and_the_owner_of_its_files()
    {
        using var bench = await Bench.StartAsync(2);
        var (survivor, lost) = (bench.Cluster.Nodes[0], bench.Cluster.Nodes[1]);
        await Bench.AwaitWritesAsync(survivor);
        await Bench.FillAsync(survivor, "before", 50);
        foreach (var node in bench.Cluster.Nodes)
            await node.Process!.KillAsync();
        if (Environment.IsPrivilegedProcess)
            await RunAsync("chown", "-R", $"{OtherUser}:{OtherUser}", survivor.DataDirectory);
        using (var recover = ServerProcess.Start(RealCluster.BuiltServer(),
            ["recover", "--data", survivor.DataDirectory, "--only-survivor", survivor.Name], survivor.LogFile))
            Assert.True(await recover.WaitAsync(Patience) && recover.ExitCode == 0, recover.LastError);
        if (Environment.IsPrivilegedProcess)
            Assert.Equal("", await RunAsync("find", survivor.DataDirectory, "!", "-user", OtherUser));

        bench.Cluster.Forget(lost);
        await bench.Cluster.HealAsync();
        Assert.Empty(await Bench.MissingAsync(survivor, "before", 50));
        await Bench.FillAsync(survivor, "after", 5);
    }

    private static async Task<string> RunAsync(string program, params string[] arguments)
    {
        using var process = Process.Start(new ProcessStartInfo(program, arguments) { RedirectStandardOutput = true })!;
        var output = await process.StandardOutput.ReadToEndAsync();
        await process.WaitForExitAsync();
        return output;
    }
}
