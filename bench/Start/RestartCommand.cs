using System.CommandLine;
using System.Globalization;
using RaftKv.Bench.Load;
using RaftKv.Bench.Peers;
using Spectre.Console;

namespace RaftKv.Bench.Start;

/// <summary>Command <c>restart</c>: measures the start of a killed node, against a node without keys and against another build.</summary>
public static class RestartCommand
{
    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var server = new Option<FileInfo>("--server") { Description = "the host raftkv (program or .dll)", Required = true }.AcceptExistingOnly();
        var baseline = new Option<FileInfo>("--baseline") { Description = "another build to compare with" }.AcceptExistingOnly();
        var keys = new Option<int>("--keys") { Description = "number of keys", DefaultValueFactory = _ => 100_000 };
        var overwrites = new Option<int>("--overwrites") { Description = "further writes of random keys", DefaultValueFactory = _ => 700_000 };
        var size = new Option<int?>("--size") { Description = "bytes of a value; by default 256, or 64 with more than a million keys" };
        var inOrder = new Option<bool>("--in-order") { Description = "create the keys in ascending instead of random order" };
        var rounds = new Option<int>("--rounds") { Description = "starts of each node", DefaultValueFactory = _ => 5 };
        var reload = new Option<bool>("--reload") { Description = "load new nodes for each round, and kill them up to a tenth later" };
        var nodes = new Option<int>("--nodes") { Description = "nodes that are killed and started together", DefaultValueFactory = _ => 1 };
        var rate = new Option<int>("--rate") { Description = "further writes a second; by default as many as possible" };
        var command = new Command("restart", "measure the start of a node after kill -9, in turns with an empty one and with another build")
        {
            server, baseline, keys, overwrites, size, inOrder, rounds, reload, nodes, rate,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var count = parsed.GetValue(keys);
            var further = parsed.GetValue(overwrites);
            var valueBytes = parsed.GetValue(size) ?? (count > 1_000_000 ? 64 : 256);
            var pace = parsed.GetValue(rate);
            if (count < 1 || parsed.GetValue(nodes) < 1 || parsed.GetValue(rounds) < 1 || further < 0 || valueBytes < 0 || pace < 0)
            {
                await Console.Error.WriteLineAsync(
                    "--keys, --nodes and --rounds must be above 0, and --overwrites, --size and --rate at least 0", cancellation);
                return 1;
            }

            var random = new Random(1);
            int[] overwritten = [.. Enumerable.Range(0, further + (further / 10)).Select(_ => random.Next(count))];
            int[] created = [.. Enumerable.Range(0, count)];
            if (!parsed.GetValue(inOrder))
                random.Shuffle(created);
            var directory = Directory.CreateTempSubdirectory("raftkv-restart-").FullName;
            // For each program, the empty cluster and then the loaded one.
            var clusters = new List<KilledCluster>();
            try
            {
                foreach (var program in new[] { parsed.GetValue(server), parsed.GetValue(baseline) }.OfType<FileInfo>())
                {
                    clusters.Add(new KilledCluster(program.FullName, parsed.GetValue(nodes), 0, Path.Combine(directory, $"{clusters.Count}")));
                    clusters.Add(new KilledCluster(program.FullName, parsed.GetValue(nodes), count, Path.Combine(directory, $"{clusters.Count}")));
                }

                await PeersConsole.ShowAsync(parsed.GetValue(rounds), RunAsync, cancellation);
                PeersConsole.For(Console.Out, Console.IsOutputRedirected).Write(TableOf(clusters));
                return 0;
            }
            finally
            {
                clusters.ForEach(cluster => cluster.Dispose());
                Directory.Delete(directory, recursive: true);
            }

            async Task RunAsync(Action<string> onStep, CancellationToken stop)
            {
                for (var round = 1; round <= parsed.GetValue(rounds); round++)
                {
                    onStep($"round {round}");
                    if (round == 1 || parsed.GetValue(reload))
                    {
                        // The moment of the kill decides how many entries are replayed, and how much garbage is read.
                        var written = overwritten[..(round == 1 ? further : random.Next(further, overwritten.Length))];
                        foreach (var cluster in clusters)
                            await cluster.LoadAsync(cluster.Keys == 0 ? [] : created, cluster.Keys == 0 ? [] : written, valueBytes, pace, stop);
                        // Not counted: the first start after a load is slower, which would favour the loaded cluster against the empty one.
                        await clusters[0].RestartAsync(stop);
                    }

                    foreach (var cluster in clusters)
                        cluster.Restarts.Add(await cluster.RestartAsync(stop));
                }
            }
        });
        return command;
    }

    private static Table TableOf(List<KilledCluster> clusters)
    {
        var table = new Table().AddColumns(
            "program", "keys", "restart, s", "against empty", "against baseline", "processor, s", "peak, MiB", "peak before the kill, MiB");
        foreach (var (i, cluster) in clusters.Index())
        {
            table.AddRow(
                i < 2 ? "server" : "baseline",
                Figure(cluster.Keys, "N0"),
                Figure(Median.Of(cluster.Restarts.Select(restart => restart.Seconds)), "0.00"),
                cluster.Keys > 0 ? Ratio(cluster, clusters[i - 1]) : "",
                i + 2 < clusters.Count ? Ratio(cluster, clusters[i + 2]) : "",
                Figure(Median.Of(cluster.Restarts.Select(restart => restart.ProcessorSeconds)), "0.00"),
                Figure(Median.Of(cluster.Restarts.Select(restart => restart.PeakBytes)) / (1 << 20), "N0"),
                Figure(Median.Of(cluster.RunningBytes) / (1 << 20), "N0"));
        }

        return table;
    }

    /// <summary>Returns the median and the range of the ratios within each round.</summary>
    private static string Ratio(KilledCluster cluster, KilledCluster other)
    {
        var ratios = cluster.Restarts.Zip(other.Restarts, (one, two) => one.Seconds / two.Seconds).ToList();
        return string.Create(CultureInfo.InvariantCulture, $"{Median.Of(ratios):0.00} ({ratios.Min():0.00} to {ratios.Max():0.00})");
    }

    private static string Figure(double figure, string format) => figure.ToString(format, CultureInfo.InvariantCulture);
}
