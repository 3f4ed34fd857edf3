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
        var command = new Command("restart", "measure the start of a node after kill -9, in turns with an empty one and with another build")
        {
            server, baseline, keys, overwrites, size, inOrder, rounds, reload,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var count = parsed.GetValue(keys);
            var further = parsed.GetValue(overwrites);
            var valueBytes = parsed.GetValue(size) ?? (count > 1_000_000 ? 64 : 256);
            if (count < 1 || parsed.GetValue(rounds) < 1 || further < 0 || valueBytes < 0)
            {
                await Console.Error.WriteLineAsync("--keys and --rounds must be above 0, and --overwrites and --size at least 0");
                return 1;
            }

            var random = new Random(1);
            int[] overwritten = [.. Enumerable.Range(0, further + (further / 10)).Select(_ => random.Next(count))];
            int[] created = [.. Enumerable.Range(0, count)];
            if (!parsed.GetValue(inOrder))
                random.Shuffle(created);
            var directory = Directory.CreateTempSubdirectory("raftkv-restart-").FullName;
            // For each program, the empty node and then the loaded one.
            var nodes = new List<KilledNode>();
            try
            {
                foreach (var program in new[] { parsed.GetValue(server), parsed.GetValue(baseline) }.OfType<FileInfo>())
                {
                    nodes.Add(new KilledNode(program.FullName, 0, Path.Combine(directory, $"{nodes.Count}")));
                    nodes.Add(new KilledNode(program.FullName, count, Path.Combine(directory, $"{nodes.Count}")));
                }

                await PeersConsole.ShowAsync(parsed.GetValue(rounds), RunAsync, cancellation);
                PeersConsole.For(Console.Out, Console.IsOutputRedirected).Write(TableOf(nodes));
                return 0;
            }
            finally
            {
                nodes.ForEach(node => node.Dispose());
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
                        foreach (var node in nodes)
                            await node.LoadAsync(node.Keys == 0 ? [] : created, node.Keys == 0 ? [] : written, valueBytes, stop);
                        // Not counted: the first start after a load is slower, which would favour the loaded node against the empty one.
                        await nodes[0].RestartAsync(stop);
                    }

                    foreach (var node in nodes)
                        node.Restarts.Add(await node.RestartAsync(stop));
                }
            }
        });
        return command;
    }

    private static Table TableOf(List<KilledNode> nodes)
    {
        var table = new Table().AddColumns(
            "program", "keys", "restart, s", "against empty", "against baseline", "processor, s", "peak, MiB", "peak before the kill, MiB");
        foreach (var (i, node) in nodes.Index())
        {
            table.AddRow(
                i < 2 ? "server" : "baseline",
                Figure(node.Keys, "N0"),
                Figure(Median.Of(node.Restarts.Select(restart => restart.Seconds)), "0.00"),
                node.Keys > 0 ? Ratio(node, nodes[i - 1]) : "",
                i + 2 < nodes.Count ? Ratio(node, nodes[i + 2]) : "",
                Figure(Median.Of(node.Restarts.Select(restart => restart.ProcessorSeconds)), "0.00"),
                Figure(Median.Of(node.Restarts.Select(restart => restart.PeakBytes)) / (1 << 20), "N0"),
                Figure(Median.Of(node.RunningBytes) / (1 << 20), "N0"));
        }

        return table;
    }

    /// <summary>Returns the median and the range of the ratios within each round.</summary>
    private static string Ratio(KilledNode node, KilledNode other)
    {
        var ratios = node.Restarts.Zip(other.Restarts, (one, two) => one.Seconds / two.Seconds).ToList();
        return string.Create(CultureInfo.InvariantCulture, $"{Median.Of(ratios):0.00} ({ratios.Min():0.00} to {ratios.Max():0.00})");
    }

    private static string Figure(double figure, string format) => figure.ToString(format, CultureInfo.InvariantCulture);
}
