using System.Text.Json;
using RaftKv.Engine.Encryption;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Jepsenish.Nemesis;

/// <summary>
/// The nodes write an archive while clients and faults go on. Restores run beside them, and may fail then. At the end, a restore has to contain
/// everything that was acknowledged before.
/// </summary>
internal sealed class ArchiveRestores(RealCluster cluster, string directory, string tenant, Random random)
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(120);

    /// <summary>Number of copies that were restored while faults were injected.</summary>
    public int Restored { get; private set; }

    /// <summary>
    /// Returns settings of nodes with TLS between them, encrypted data, several shards and an archive, for the configuration file.
    /// </summary>
    public static string Settings(string directory)
    {
        Directory.CreateDirectory(ArchiveOf(directory));
        File.WriteAllText(KeyOf(directory), MasterKey.CreateText());
        var secret = Path.Combine(directory, "secret");
        File.WriteAllText(secret, new string('5', 64));
        foreach (var file in new[] { KeyOf(directory), secret })
        {
            if (!OperatingSystem.IsWindows())
                File.SetUnixFileMode(file, UnixFileMode.UserRead | UnixFileMode.UserWrite);
        }

        return JsonSerializer.Serialize(new Dictionary<string, object>
        {
            ["clusterSecret"] = secret, ["keyFile"] = KeyOf(directory), ["shards"] = 3, ["archive"] = ArchiveOf(directory), ["archiveInterval"] = 3,
            ["logSegmentBytes"] = 1 << 20, ["checkpointBytes"] = 1 << 20, ["storeMemoryBytes"] = 128 << 20,
        });
    }

    /// <summary>Restores copies of the tenant and drops them, until cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        for (var copy = 0; !cancellation.IsCancellationRequested; copy++)
        {
            await RealTime.Pass(TimeSpan.FromSeconds(random.Next(5, 20)), cancellation);
            var node = cluster.Nodes[random.Next(cluster.Nodes.Count)];
            if (await RestoreAsync(node, $"copy{copy}", cancellation) is null)
                Restored++;
            await RunAsync(node, cancellation, "tenant", "drop", $"copy{copy}", "--yes");
        }
    }

    /// <summary>
    /// Waits for backups that begin after this call, and restores the newest one. Returns a sentence if that is not possible.
    /// </summary>
    public async Task<string?> RestoreLatestAsync(string copy)
    {
        var before = Directory.GetFiles(ArchiveOf(directory), "*.raftkv").Length;
        // The next one of each node may have begun already.
        var isThere = await RealTime.Until(
            () => Task.FromResult(Directory.GetFiles(ArchiveOf(directory), "*.raftkv").Length > before + cluster.Nodes.Count), Patience);
        return isThere ? await RestoreAsync(cluster.Nodes[0], copy, default) : "the archive has no new backup after everything was healed";
    }

    private static string ArchiveOf(string directory) => Path.Combine(directory, "archive");

    private static string KeyOf(string directory) => Path.Combine(directory, "key");

    private Task<string?> RestoreAsync(RealNode node, string copy, CancellationToken cancellation) =>
        RunAsync(node, cancellation, "restore", ArchiveOf(directory), "--tenant", tenant, "--as", copy, "--key-file", KeyOf(directory));

    /// <summary>Runs a command for a node. Returns null, or what the command said when it failed.</summary>
    private async Task<string?> RunAsync(RealNode node, CancellationToken cancellation, params string[] arguments)
    {
        using var process = ServerProcess.Start(cluster.Executable, [.. arguments, "--endpoint", $"127.0.0.1:{node.HttpPort}"], node.LogFile);
        var hasEnded = await RealTime.Until(() => Task.FromResult(!process.IsAlive || cancellation.IsCancellationRequested), Patience);
        if (process.IsAlive)
        {
            process.ExpectEnd(true);
            await process.KillAsync();
        }

        return hasEnded && process.ExitCode == 0 ? null : $"{string.Join(' ', arguments)} ended with {process.ExitCode}: {process.LastError}";
    }
}
