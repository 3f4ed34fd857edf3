using System.Diagnostics;
using RaftKv.Bench.Load;
using Spectre.Console;
using static System.FormattableString;

namespace RaftKv.Bench.Neighbours;

/// <summary>The measurements of <see cref="NeighbourCommand"/>.</summary>
/// <param name="duration">Time of one measurement beside the noisy tenant.</param>
/// <param name="connections">Number of the noisy tenant's clients.</param>
internal sealed class NeighbourRun(NeighbourCluster cluster, TimeSpan duration, int connections, CancellationToken cancellation)
{
    private const string Noisy = "noisy", SameGroup = "same", OtherGroup = "other";

    private static readonly TimeSpan QuietPause = TimeSpan.FromMilliseconds(10);
    private static readonly string[] QuietTenants = [OtherGroup, SameGroup];
    private static readonly int[] Weights = [100, 300];

    private int _errors;

    /// <summary>Number of commands that were answered with an error.</summary>
    public int Errors => _errors;

    public async Task PrepareAsync(int members)
    {
        await cluster.CreateTenantAsync(Noisy, group: 2);
        await cluster.CreateTenantAsync(SameGroup, group: 2);
        await cluster.CreateTenantAsync(OtherGroup, group: 3);
        foreach (var tenant in new[] { Noisy, SameGroup })
        {
            using var connection = await cluster.ConnectAsync(tenant);
            await NoisyLoad.FillAsync(connection, members, cancellation);
        }

        await MeasureQuietAsync(Task.Delay(duration, cancellation));
    }

    /// <summary>Measures the quiet tenants alone and beside each load, in turns.</summary>
    public async Task<Table> MeasureLatenciesAsync(IReadOnlyList<NoisyLoad> loads, int rounds)
    {
        List<(NoisyLoad Load, LatencyHistogram[] Alone, LatencyHistogram[] Beside, long Commands, long Elections)> results = [];
        for (var round = 1; round <= rounds; round++)
        {
            await Console.Error.WriteLineAsync($"round {round} of {rounds}");
            foreach (var load in loads)
            {
                var alone = await MeasureQuietAsync(Task.Delay(duration / 3, cancellation));
                var terms = await cluster.SumTermsAsync();
                var noise = CountAsync(Noisy, load, duration);
                var beside = await MeasureQuietAsync(noise);
                // The followers finish the last command.
                await Task.Delay(duration / 6, cancellation);
                results.Add((load, alone, beside, await noise, await cluster.SumTermsAsync() - terms));
            }
        }

        var table = new Table().AddColumns("beside", "commands", "elections", "group", "alone p50, p99 ms", "p50, p99, max ms", "p50 against alone");
        foreach (var load in results.GroupBy(result => result.Load))
        {
            foreach (var (index, tenant) in QuietTenants.Index())
            {
                var alone = Sum(load.Select(result => result.Alone[index]));
                var beside = Sum(load.Select(result => result.Beside[index]));
                table.AddRow(load.Key.Name, $"{load.Sum(result => result.Commands)}", $"{load.Sum(result => result.Elections)}", tenant,
                    Describe(alone), Invariant($"{Describe(beside)}, {beside.Max / 1e6:F0}"),
                    Invariant($"{(double)beside.Percentile(0.5) / alone.Percentile(0.5):F1}"));
            }
        }

        return table;
    }

    /// <summary>Two tenants of one group repeat the same command on equal data, so their counts show their shares of the time.</summary>
    public async Task<Table> MeasureSharesAsync()
    {
        var table = new Table().AddColumns("weights", NoisyLoad.Intersection.Name, "share of the first", "by weight");
        foreach (var weight in Weights)
        {
            await cluster.SetWeightAsync(SameGroup, weight);
            var counts = await Task.WhenAll(
                CountAsync(SameGroup, NoisyLoad.Intersection, 2 * duration), CountAsync(Noisy, NoisyLoad.Intersection, 2 * duration));
            table.AddRow($"{weight} : 100", $"{counts[0]} : {counts[1]}",
                Invariant($"{(double)counts[0] / counts.Sum():P0}"), Invariant($"{weight / (weight + 100.0):P0}"));
        }

        return table;
    }

    private static string Describe(LatencyHistogram times) => Invariant($"{times.Percentile(0.5) / 1e6:F1}, {times.Percentile(0.99) / 1e6:F1}");

    private static LatencyHistogram Sum(IEnumerable<LatencyHistogram> parts)
    {
        var sum = new LatencyHistogram();
        foreach (var part in parts)
            sum.Add(part);
        return sum;
    }

    private Task<LatencyHistogram[]> MeasureQuietAsync(Task end) =>
        Task.WhenAll(QuietTenants.Select(tenant => RepeatAsync(tenant, 0, ["SET key value"], QuietPause, end)));

    private async Task<long> CountAsync(string tenant, NoisyLoad load, TimeSpan time)
    {
        var end = Task.Delay(time, cancellation);
        return Sum(await Task.WhenAll(Enumerable.Range(0, connections).Select(i => RepeatAsync(tenant, i, load.Commands, TimeSpan.Zero, end)))).Count;
    }

    /// <summary>Sends the commands in a circle, each after the reply to the last one and a pause. Returns their latencies.</summary>
    private async Task<LatencyHistogram> RepeatAsync(string tenant, int number, string[] commands, TimeSpan pause, Task end)
    {
        var times = new LatencyHistogram();
        var words = Array.ConvertAll(commands, command => command.Split(' '));
        while (!end.IsCompleted)
        {
            // A connection is unusable after an error.
            using var connection = await cluster.ConnectAsync(tenant, number);
            for (var isUsable = true; isUsable && !end.IsCompleted; await Task.Delay(pause, cancellation))
            {
                connection.Add(words[times.Count % words.Length]);
                var began = Stopwatch.GetTimestamp();
                try
                {
                    await connection.ExchangeAsync(cancellation);
                }
                catch (InvalidDataException e)
                {
                    isUsable = false;
                    if (Interlocked.Increment(ref _errors) == 1)
                        await Console.Error.WriteLineAsync($"first error, for {tenant}: {e.Message}");
                }

                times.Record((long)Stopwatch.GetElapsedTime(began).TotalNanoseconds);
            }
        }

        return times;
    }
}
