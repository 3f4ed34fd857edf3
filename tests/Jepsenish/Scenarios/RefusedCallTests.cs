using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>
/// Nodes work without any of the system calls that some kernels, container runtimes or file systems refuse. Each start reads the data
/// written under the previous refusals. Linux only.
/// </summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Machines)]
[SupportedOSPlatform("linux")]
public class RefusedCallTests(ITestOutputHelper output)
{
    private const int NotPermitted = 1, Invalid = 22, NoSuchCall = 38, NotSupported = 95;
    private const int Keys = 20;

    private static readonly int[] Errors = [NotPermitted, NoSuchCall, Invalid, NotSupported];
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    [SkippableFact]
    public Task A_node_serves_and_restarts_without_each_optional_call_in_turn() => RestartAsync(
        [.. SystemCallFilter.Optional.Select((call, i) => (Errors[i % Errors.Length], Refused(call.Name)))],
        node => ["serve", "--id", "n1", "--cluster", $"n1=127.0.0.1:{node.PeerPort}"]);

    /// <summary>Three nodes in one process: their connections use other socket options than clients'.</summary>
    [SkippableFact]
    public Task A_cluster_serves_and_restarts_without_any_optional_call() =>
        RestartAsync([.. Errors.Select(error => (error, Array.Empty<string>()))],
            _ => ["dev", "--ports", $"{FreePorts.Take()},{FreePorts.Take()},{FreePorts.Take()}"]);

    /// <summary>Linux AIO is only used without io_uring, so both are refused.</summary>
    private static string[] Refused(string call) =>
        call.StartsWith("io_", StringComparison.Ordinal) && !call.StartsWith("io_uring", StringComparison.Ordinal)
        ? ["io_uring_setup", call] : [call];

    private async Task RestartAsync(IReadOnlyList<(int Error, string[] Calls)> refusals, Func<RealNode, string[]> command)
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-refused-").FullName;
        try
        {
            var node = new RealNode("n1", Path.Combine(directory, "data"), Path.Combine(directory, "log"), FreePorts.Take(), FreePorts.Take(),
                FreePorts.Take());
            for (var i = 0; i < refusals.Count; i++)
            {
                var (error, calls) = refusals[i];
                output.WriteLine($"error {error} for {(calls.Length == 0 ? "all" : string.Join(", ", calls))}");
                string[] arguments =
                [
                    "refuse", "--error", $"{error}", .. calls.SelectMany(c => new[] { "--call", c }), "--", RealCluster.BuiltServer(),
                        .. command(node),
                    "--data", node.DataDirectory, "--resp", $"127.0.0.1:{node.RespPort}", "--http", $"127.0.0.1:{node.HttpPort}",
                ];
                using var process = ServerProcess.Start(Path.Combine(AppContext.BaseDirectory, "RaftKv.Tests.Jepsenish"), arguments, node.LogFile);
                Assert.True(await process.Ready.WaitAsync(Patience) is not null, $"the program did not start: {process.LastError}");
                await Bench.FillAsync(node, $"{i}", Keys);
                for (var before = 0; before <= i; before++)
                    Assert.Empty(await Bench.MissingAsync(node, $"{before}", Keys));
                Assert.Contains("Seccomp:\t2", await File.ReadAllTextAsync($"/proc/{process.Id}/status"), StringComparison.Ordinal);
                Assert.Equal(0, await process.TerminateAsync(Patience));
            }
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }
}
