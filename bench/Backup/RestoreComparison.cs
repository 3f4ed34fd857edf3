using System.Diagnostics;
using System.Globalization;
using RaftKv.Bench.Load;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Backup;

/// <summary>Restores a backup into three new servers with <c>raftkv restore</c>, and then backs these up without any other load.</summary>
internal static class RestoreComparison
{
    public const int Rounds = 3;

    /// <summary>Prints the median rate of the restores, and its ratios to both kinds of backup. The times include the start of the command.</summary>
    public static async Task RunAsync(string program, string backups, double megabytes, double rateUnderLoad, CancellationToken cancellation)
    {
        var rounds = new List<(double Restore, double Backup)>();
        for (var round = 0; round < Rounds; round++)
            rounds.Add(await RunRoundAsync(program, backups, cancellation));
        var (restore, idle) = (Median.Of(rounds.Select(r => megabytes / r.Restore)), Median.Of(rounds.Select(r => megabytes / r.Backup)));
        Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $"restore {restore:F0} MB/s: {restore / rateUnderLoad:F2} of the backup beside writers ({rateUnderLoad:F0} MB/s), "
            + $"{restore / idle:F2} of the backup of idle servers ({idle:F0} MB/s)"));
    }

    /// <summary>Returns the seconds of both commands.</summary>
    private static async Task<(double Restore, double Backup)> RunRoundAsync(string program, string backups, CancellationToken cancellation)
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-restore-").FullName;
        var nodes = RaftKvServer.Cluster(program, 3, directory);
        var processes = nodes.Select(node => node.Process).ToList();
        try
        {
            processes.ForEach(process => process.Start());
            foreach (var node in nodes)
                await ServerProcess.UntilAsync($"{node.Id} is ready", () => node.IsReadyAsync(cancellation), processes, cancellation);
            return (await MeasureAsync("restore", backups), await MeasureAsync("backup", Path.Combine(directory, "backups")));
        }
        finally
        {
            foreach (var node in nodes)
                node.Dispose();
            Directory.Delete(directory, recursive: true);
        }

        async Task<double> MeasureAsync(string command, string path)
        {
            var (began, used) = (Stopwatch.GetTimestamp(), processes.Sum(p => p.ProcessorSeconds));
            await ProgramRun.OutputAsync(new(program, [command, path, "--endpoint", $"127.0.0.1:{nodes[0].HttpPort}"]), cancellation);
            var seconds = Stopwatch.GetElapsedTime(began).TotalSeconds;
            Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
                $"raftkv {command}: {seconds:F1} s, with {processes.Sum(p => p.ProcessorSeconds) - used:F1} s of the servers' processor time"));
            return seconds;
        }
    }
}
