using System.Diagnostics;
using System.Globalization;
using RaftKv.Hosting;

namespace RaftKv.Bench.Backup;

/// <summary>Makes the same backup and restore with a directory and with object stores, in turns.</summary>
internal static class StoreComparison
{
    private const int Rounds = 3;

    /// <summary>Prints the median rates of each location, and their shares of those of the first one. A first round does not count.</summary>
    public static async Task RunAsync(RaftKvNode node, string tenant, int megabytes, string[] locations, CancellationToken cancellation)
    {
        var rates = new List<(string Location, double Backup, double Restore)>();
        for (var round = 0; round <= Rounds; round++)
        {
            foreach (var location in locations)
            {
                var backup = await node.BackupAsync(location, cancellationToken: cancellation);
                var began = Stopwatch.GetTimestamp();
                // Without a rate, the restore of a single tenant pauses for half of the time.
                await node.RestoreAsync(backup.File!, new() { Tenants = [tenant], As = "copy", MaxBytesPerSecond = 1L << 40 }, cancellation);
                if (round > 0)
                    rates.Add((location, megabytes / backup.Duration.TotalSeconds, megabytes / Stopwatch.GetElapsedTime(began).TotalSeconds));
                await node.Tenants.DropAsync("copy", cancellationToken: cancellation);
                await node.Parts.Backups.Places.ForBackup(location).DeleteAsync(Path.GetFileName(backup.File!), cancellation);
            }
        }

        var rows = rates.GroupBy(r => r.Location)
            .Select(g => (g.Key, Backup: MedianOf(g.Select(r => r.Backup)), Restore: MedianOf(g.Select(r => r.Restore)))).ToList();
        foreach (var (location, backup, restore) in rows)
            Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
                $"{location}: backup {backup:F1} MB/s ({backup / rows[0].Backup:P0}), restore {restore:F1} MB/s ({restore / rows[0].Restore:P0})"));
    }

    private static double MedianOf(IEnumerable<double> values) => values.Order().ElementAt(Rounds / 2);
}
