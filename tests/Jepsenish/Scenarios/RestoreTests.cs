using System.Diagnostics;
using System.Globalization;
using System.Runtime.Versioning;
using System.Text.Json;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>Restores with real processes, of which some are killed meanwhile.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Drills)]
[SupportedOSPlatform("linux")]
public class RestoreTests
{
    private const int Keys = 40_000;

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    /// <summary>
    /// Any node but the one that restores may die. The tenants have the digest of the backup then. If the restoring node dies, the others
    /// remove the rest, and the same restore works at another node.
    /// </summary>
    [SkippableFact]
    public async Task A_restore_is_complete_or_leaves_nothing_when_nodes_are_killed()
    {
        // The soak runs other seeds.
        var random = new SeededRandom(ulong.Parse(Environment.GetEnvironmentVariable("RAFTKV_SEED") ?? "1", CultureInfo.InvariantCulture));
        using var bench = await Bench.StartAsync(3);
        var file = Path.Combine(bench.Cluster.Directory, "backup.raftkv");
        await File.WriteAllBytesAsync(file, await CreateBackup(random).WriteAsync(1_000));
        var digests = new List<string>();
        for (var round = 0; round < bench.Cluster.Nodes.Count; round++)
        {
            var (first, name) = (bench.Cluster.Nodes[0], $"copy{round}");
            var victim = bench.Cluster.Nodes[round];
            var restore = RunAsync("restore", file, "--tenant", "orders", "--as", name, "--json", "--endpoint", $"127.0.0.1:{first.HttpPort}");
            await Task.WhenAny(restore, RealTime.Pass(TimeSpan.FromMilliseconds(random.Below(1_500))));
            victim.Process!.ExpectEnd(true);
            await victim.Process.KillAsync();
            await RealTime.Pass(TimeSpan.FromMilliseconds(random.Below(500)));
            bench.Cluster.Start(victim);
            var (code, output) = await restore;
            if (victim != first)
                Assert.True(code == 0, output);
            if (code != 0)
                Assert.True(await RealTime.Until(async () => (output = await RestoreAgainAsync()).Length > 0, Patience), output);

            using var report = JsonDocument.Parse(output);
            var tenant = report.RootElement.GetProperty("tenants")[0];
            Assert.Equal((name, Keys), (tenant.GetProperty("name").GetString(), tenant.GetProperty("keys").GetInt32()));
            digests.Add(tenant.GetProperty("digest").GetString()!);
            Assert.Equal(Keys, await CountAsync(first, name));

            async Task<string> RestoreAgainAsync() =>
                await RunAsync("restore", file, "--tenant", "orders", "--as", name, "--json", "--endpoint",
                    $"127.0.0.1:{bench.Cluster.Nodes[1].HttpPort}") is (0, var text) ? text : "";
        }

        Assert.Single(digests.Distinct());
    }

    private static MemoryBackup CreateBackup(SeededRandom random)
    {
        var backup = new MemoryBackup();
        var partitions = Enumerable.Range(1, 3).Select(i => new TenantPartition((uint)i, 1)).ToList();
        var tenant = backup.Add("orders", new TenantRecord { Id = 1, InitialPartitionCount = 3, Partitions = partitions });
        for (var i = 0; i < Keys; i++)
            backup.Put(tenant, i.ToString(CultureInfo.InvariantCulture), new string('v', random.Below(2_000)), random.Below(2) * 90_000_000);
        return backup;
    }

    private static async Task<int> CountAsync(RealNode node, string tenant)
    {
        using var http = new HttpClient();
        var count = -1;
        await RealTime.Until(async () =>
        {
            try
            {
                using var answer = JsonDocument.Parse(await http.GetStringAsync(new Uri($"http://127.0.0.1:{node.HttpPort}/v1/tenants/{tenant}")));
                count = answer.RootElement.GetProperty("keys").GetInt32();
            }
            catch (HttpRequestException)
            {
                // The node starts.
            }

            return count >= 0;
        }, Patience);
        return count;
    }

    private static async Task<(int Code, string Output)> RunAsync(params string[] arguments)
    {
        using var process = Process.Start(new ProcessStartInfo(RealCluster.BuiltServer(), arguments)
        {
            RedirectStandardOutput = true, RedirectStandardError = true,
        })!;
        var (output, error) = (process.StandardOutput.ReadToEndAsync(), process.StandardError.ReadToEndAsync());
        await process.WaitForExitAsync();
        return (process.ExitCode, process.ExitCode == 0 ? await output : await error);
    }
}
