using System.IO.Compression;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Newcomers.Platforms;

/// <summary>What the packages must do on every system. These tests need no shell, no signals and no C library.</summary>
public abstract class PlatformTests(Platform platform, ITestOutputHelper output)
{
    protected string WorkingDirectory { get; } = platform.Packages.CreateDirectory();

    [SkippableFact]
    public async Task The_first_example_of_the_README_counts_visits_across_a_restart()
    {
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false }) { Timeout = RunningProgram.Patience };
        for (var visit = 1; visit <= 2; visit++)
        {
            await using var hello = Start("hello", "--urls", "http://127.0.0.1:0");
            Assert.Equal($"visit {visit}\n", await http.GetStringAsync(new Uri(await hello.ExpectAsync("Now listening on: "))));
            Assert.Equal(0, await hello.FinishAsync());
        }
    }

    /// <summary>
    /// Only the node that is killed has its own process. All other steps share one, because qemu needs most of a minute to compile the code
    /// of each new process.
    /// </summary>
    [SkippableFact]
    public async Task Three_nodes_and_a_test_cluster_survive_a_killed_leader_and_a_backup_is_restored()
    {
        var cluster = CreateClusterArguments("plain");
        await using var leader = Start("driver", cluster);
        await using var others = Start("driver", cluster);
        Assert.Equal(platform.Runtime, await others.ExpectAsync("running on "));
        await Task.WhenAll(leader.RunAsync("start n1"), others.RunAsync("start n2", "start n3"));
        await leader.RunAsync("ready n1", "lead n1", "write n1 early");
        await leader.KillAsync();
        await others.RunAsync("check n2 early", "write n3 late");

        // As the leader, n1 answers from its own replica.
        await others.RunAsync("start n1", "ready n1", "lead n1", "check n1 early", "check n1 late");

        await others.RunAsync("backup n2", "stop n1", "stop n2", "stop n3");
        await others.RunAsync("start new", "ready new", "restore new", "check new early", "check new late", "stop new");

        await others.RunAsync("test-cluster");
        Assert.Equal(0, await others.FinishAsync());
    }

    protected static string[] CreateClusterArguments(string security) =>
        ["nodes", security, .. Enumerable.Range(0, 3).Select(_ => $"{FreePorts.Take()}")];

    protected RunningProgram Start(string program, params string[] arguments)
    {
        Skip.IfNot(platform.IsInstalled, $"the emulator for {platform.Runtime} is not installed: see .ci/install-emulators");
        var start = platform.CreateStartInfo(program, arguments);
        start.WorkingDirectory = WorkingDirectory;
        return new RunningProgram(start, output);
    }

    protected async Task CheckForeignReaderAsync()
    {
        await using var driver = Start("driver", "nodes", "plain");
        await driver.RunAsync("start n1", "ready n1", "write-beside-reader n1 early", "write n1 late", "stop n1");
        await driver.RunAsync("start n1", "ready n1", "check n1 early", "check n1 late");
        Assert.Equal(0, await driver.FinishAsync());
    }

    /// <summary>Runs <c>serve</c>, <c>lock run</c> and <c>doctor</c> of the tool's package.</summary>
    protected async Task CheckToolAsync()
    {
        await ZipFile.ExtractToDirectoryAsync(platform.Packages.Files["RaftKv.Tool"], WorkingDirectory);
        string[] raftkv = ["tool", "tools/net11.0/any/raftkv.dll"];
        var http = $"127.0.0.1:{FreePorts.Take()}";
        await using var server = Start("driver",
            [.. raftkv, "serve", "--id", "n1", "--data", "n1", "--cluster", $"n1=127.0.0.1:{FreePorts.Take()}", "--http", http, "--resp", "none"]);
        foreach (var check in new[] { "kill-lock-run", "finish-lock-run" })
        {
            await using var driver = Start("driver", [check, .. raftkv, "lock", "run", "--endpoint", http, "--wait", "180", "--ttl", "600"]);
            Assert.Equal(0, await driver.FinishAsync());
        }

        await using var refused = Start("driver", [.. raftkv, "doctor", "n1"]);
        await refused.ExpectAsync("is in use by a running node");
        Assert.Equal(ExitCode.CannotStart, await refused.FinishAsync());

        await server.KillAsync();
        await using var doctor = Start("driver", [.. raftkv, "doctor", "n1"]);
        await doctor.ExpectAsync("is sound");
        Assert.Equal(ExitCode.Ok, await doctor.FinishAsync());
    }
}
