using System.Diagnostics;
using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>A node runs as a user that has neither HOME nor an entry in /etc/passwd, as in some containers.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Machines)]
[SupportedOSPlatform("linux")]
public sealed class UnknownUserTests : IDisposable
{
    /// <summary>Runs a command with another number for the user of the test, so the command keeps its access to files.</summary>
    private const string AsUnknownUser = "unshare --map-user=54917 --map-group=54917 env -u HOME TERM=xterm";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-user-").FullName;

    [SkippableFact]
    public async Task A_node_with_a_cluster_secret_starts_without_a_home_directory()
    {
        Skip.IfNot(OperatingSystem.IsLinux() && await HasUserNamespacesAsync(), "this user may not create a user namespace");
        var secret = Path.Combine(_directory, "secret");
        await File.WriteAllTextAsync(secret, new string('s', 64));
        string[] arguments =
        [
            "-c", $"exec {AsUnknownUser} \"$0\" \"$@\"", RealCluster.BuiltServer(), "serve", "--id", "n1", "--data", Path.Combine(_directory, "data"),
            "--cluster", $"n1=127.0.0.1:{FreePorts.Take()}", "--cluster-secret", secret, "--resp", "none", "--http", "none",
        ];
        using var process = ServerProcess.Start("/bin/sh", arguments, Path.Combine(_directory, "log"));
        Assert.True(await process.Ready.WaitAsync(Patience) is not null, process.LastError);
        Assert.Equal(0, await process.TerminateAsync(Patience));
    }

    /// <inheritdoc/>
    public void Dispose() => Directory.Delete(_directory, recursive: true);

    private static async Task<bool> HasUserNamespacesAsync()
    {
        using var probe = Process.Start("/bin/sh", ["-c", $"{AsUnknownUser} true 2>/dev/null"]);
        await probe.WaitForExitAsync();
        return probe.ExitCode == 0;
    }
}
