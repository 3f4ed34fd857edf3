using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using System.Text;
using RaftKv.Bench.Load;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Bench.Backup;

/// <summary>
/// Command <c>backup</c>: saves a cluster with much data while clients write, and measures the rate and the effect on the clients. Embedded nodes
/// run in this process.
/// </summary>
public static class BackupCommand
{
    private const int ValueBytes = 1_000;

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var size = new Option<int>("--megabytes") { Description = "data in the cluster", DefaultValueFactory = _ => 1024 };
        var writers = new Option<int>("--writers") { Description = "writers, each with one write under way", DefaultValueFactory = _ => 16 };
        var rate = new Option<int>("--rate") { Description = "megabytes that the backup reads in a second; 0 for no limit" };
        var port = new Option<int>("--port") { Description = "first of the ports on which the nodes meet", DefaultValueFactory = _ => 7521 };
        var beside = new Option<string[]>("--beside")
        {
            Description = "URL of an object store, with the variables of raftkv; compares its backup and restore with a directory, without writers",
        };
        var command = new Command("backup", "measure a backup under load, and its effect on clients") { size, writers, rate, port, beside };
        command.SetAction(async (parsed, cancellation) =>
        {
            var directory = Directory.CreateTempSubdirectory("raftkv-backup-").FullName;
            RaftKvMember[] members = [.. Enumerable.Range(1, 3).Select(n => new RaftKvMember($"n{n}", $"127.0.0.1:{parsed.GetValue(port) + n - 1}"))];
            var cluster = new List<RaftKvNode>();
            try
            {
                foreach (var member in members)
                    cluster.Add(await RaftKvNode.StartAsync(
                        new RaftKvOptions
                        {
                            NodeName = member.Name, DataDirectory = Path.Combine(directory, member.Name), Members = members,
                            StoreMemoryBytes = 128 << 20, RequestTimeout = TimeSpan.FromSeconds(30),
                            BackupStores = [.. Server.Cli.BackupLocation.Stores],
                        }, cancellationToken: cancellation));
                await Task.WhenAll(cluster.Select(n => n.FirstReady));
                await cluster[0].Tenants.CreateAsync("saved", new TenantSettings { Partitions = 8 }, cancellation);
                await FillAsync(cluster, parsed.GetValue(size) * 1_000, cancellation);
                var backups = Path.Combine(directory, "backups");
                if (parsed.GetValue(beside) is [_, ..] urls)
                    await StoreComparison.RunAsync(cluster[0], "saved", parsed.GetValue(size), [backups, .. urls], cancellation);
                else
                    await MeasureAsync(cluster, backups, parsed.GetValue(writers), parsed.GetValue(rate) * 1_000_000L);
                return 0;
            }
            finally
            {
                await Task.WhenAll(cluster.Select(n => n.StopAsync()));
                Directory.Delete(directory, recursive: true);
            }
        });
        return command;
    }

    private static Task FillAsync(List<RaftKvNode> cluster, int keys, CancellationToken cancellation)
    {
        const int Fillers = 64;
        return Task.WhenAll(Enumerable.Range(0, Fillers).Select(f => Task.Run(
            async () =>
            {
                var (tenant, value, random) = (cluster[f % cluster.Count].Tenants.Open("saved"), new byte[ValueBytes], new Random(f));
                for (var i = f; i < keys; i += Fillers)
                {
                    // Half of the value can be compressed, as in most data.
                    random.NextBytes(value.AsSpan(0, ValueBytes / 2));
                    await tenant.PutAsync(Encoding.UTF8.GetBytes($"key {i}"), value, cancellationToken: cancellation);
                }
            },
            cancellation)));
    }

    /// <summary>Makes one backup. The writers also run for ten seconds before and after it.</summary>
    private static async Task MeasureAsync(List<RaftKvNode> cluster, string directory, int writers, long rate)
    {
        var margin = TimeSpan.FromSeconds(10);
        using var stop = new CancellationTokenSource();
        var writes = new List<(long Began, long Ended)>[writers];
        var all = Enumerable.Range(0, writers)
            .Select(w => Task.Run(() => WriteAsync(cluster[w % cluster.Count].Tenants.Open("saved"), w, writes[w] = [], stop.Token))).ToList();
        await Task.Delay(margin);
        var began = Stopwatch.GetTimestamp();
        var result = await cluster[0].BackupAsync(directory, new BackupOptions { MaxBytesPerSecond = rate });
        var ended = Stopwatch.GetTimestamp();
        await Task.Delay(margin);
        await stop.CancelAsync();
        await Task.WhenAll(all);
        var (during, others) = (new LatencyHistogram(), new LatencyHistogram());
        foreach (var write in writes.SelectMany(w => w))
            (write.Began < ended && write.Ended > began ? during : others).Record(
                (long)Stopwatch.GetElapsedTime(write.Began, write.Ended).TotalNanoseconds);
        var data = result.Keys * (double)ValueBytes / 1e6;
        Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $"{result.Keys} keys, {data:F0} MB of values in {result.Duration.TotalSeconds:F1} s: {data / result.Duration.TotalSeconds:F0} MB/s; "
            + $"file {result.Length / 1e6:F0} MB, writes waited {result.Pause.TotalMilliseconds:F1} ms"));
        Show("writes during the backup", during);
        Show("other writes", others);
    }

    private static async Task WriteAsync(Tenant tenant, int writer, List<(long Began, long Ended)> writes, CancellationToken stop)
    {
        var value = new byte[ValueBytes];
        for (var i = 0; !stop.IsCancellationRequested; i++)
        {
            var began = Stopwatch.GetTimestamp();
            await tenant.PutAsync(Encoding.UTF8.GetBytes($"{writer} {i % 1000}"), value, cancellationToken: CancellationToken.None);
            writes.Add((began, Stopwatch.GetTimestamp()));
        }
    }

    private static void Show(string what, LatencyHistogram times) => Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
        $"{what}: p50 {times.Percentile(0.5) / 1e6:F2} ms, p99 {times.Percentile(0.99) / 1e6:F2} ms, max {times.Max / 1e6:F2} ms of {times.Count}"));
}
