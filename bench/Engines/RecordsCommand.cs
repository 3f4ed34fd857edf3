using System.CommandLine;
using System.Globalization;
using RaftKv.Bench.Load;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Engines;

/// <summary>Command <c>records</c>: measures indexed records of one embedded node beside SQLite and LiteDB, and scans in transactions.</summary>
public static class RecordsCommand
{
    private const int WarmUpRounds = 3;

    private static readonly string[] EngineNames = ["RaftKv", "SQLite", "LiteDB"];

    /// <summary>A row measures the first engines of the list. The writes follow the reads, whose checks expect only the loaded records.</summary>
    private static readonly (string Step, string Title, int Engines)[] Rows =
    [
        ("lookup", "lookup by a unique index", 3),
        ("page", "page of 50", 3),
        ("write", "synced write with two indexes, 64 callers", 2),
        ("ranges", "transaction on one of 64 disjoint ranges", 1),
        ("spread-ranges", "the same over four partitions", 1),
    ];

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var program = new Argument<FileInfo>("worker") { Description = "the published program of bench/Engines/Worker" }.AcceptExistingOnly();
        var records = new Option<int>("--records") { Description = "number of records", DefaultValueFactory = _ => 1_000_000 };
        var rounds = new Option<int>("--rounds") { Description = "measurements of each engine in each row", DefaultValueFactory = _ => 5 };
        var seconds = new Option<double>("--seconds") { Description = "duration of a measurement", DefaultValueFactory = _ => 1 };
        var command = new Command("records", "measure indexed records beside SQLite and LiteDB, in turns") { program, records, rounds, seconds };
        command.SetAction(async (parsed, cancellation) =>
        {
            var count = parsed.GetValue(records);
            if (count is < 1000 or > 100_000_000 || count % 1000 != 0)
                return Fail("--records must be a multiple of 1,000, up to 100,000,000");
            if (parsed.GetValue(rounds) < 1 || parsed.GetValue(seconds) <= 0)
                return Fail("--rounds and --seconds must be above 0");

            var (directory, port) = (Directory.CreateTempSubdirectory("raftkv-records-"), LoopbackPorts.Free(1)[0]);
            var workers = Array.ConvertAll(EngineNames, name => new WorkerProcess(
                name, $"records {name} \"{directory.CreateSubdirectory(name).FullName}\" {count} {port}", parsed.GetValue(program)!.FullName));
            try
            {
                await Task.WhenAll(workers.Select(LoadAsync)).WaitAsync(cancellation);
                await MeasureAsync(workers, count, parsed.GetValue(rounds), parsed.GetValue(seconds)).WaitAsync(cancellation);
                return 0;
            }
            catch (Exception e) when (e is InvalidOperationException or IOException)
            {
                return Fail(e.Message);
            }
            finally
            {
                Array.ForEach(workers, worker => worker.Dispose());
                directory.Delete(recursive: true);
            }
        });
        return command;
    }

    private static async Task LoadAsync(WorkerProcess worker)
    {
        await worker.StartAsync();
        await Console.Error.WriteLineAsync($"{worker.Name} has loaded its records in {await AskAsync(worker, "load"):N0} s");
    }

    private static async Task MeasureAsync(WorkerProcess[] workers, int records, int rounds, double seconds)
    {
        Console.WriteLine($"| calls a second, {records:N0} records | engine | median | lowest | highest | RaftKv / engine |");
        Console.WriteLine("|---|---|--:|--:|--:|--:|");
        foreach (var (step, title, engines) in Rows)
        {
            var turns = Array.ConvertAll(workers[..engines], worker => (Worker: worker, Rates: new List<double>()));
            for (var round = -WarmUpRounds; round < rounds; round++)
            {
                foreach (var (worker, rates) in round % 2 == 0 ? turns : Enumerable.Reverse(turns))
                {
                    var rate = await AskAsync(worker, step, seconds);
                    if (round >= 0)
                        rates.Add(rate);
                }
            }

            foreach (var (worker, rates) in turns)
            {
                var ratio = worker == workers[0] ? "" : $"{Median.Of(turns[0].Rates) / Median.Of(rates):N2}";
                Console.WriteLine($"| {title} | {worker.Name} | {Median.Of(rates):N0} | {rates.Min():N0} | {rates.Max():N0} | {ratio} |");
            }
        }

        Console.WriteLine();
        Console.WriteLine($"log entries for each write: {await AskAsync(workers[0], "entries"):N3}");
        Console.WriteLine($"repeated delegates on disjoint ranges: {await AskAsync(workers[0], "repeats"):N0}");
    }

    private static async Task<double> AskAsync(WorkerProcess worker, string step, double seconds = 0) =>
        double.Parse(await worker.AskAsync(FormattableString.Invariant($"{step} {seconds}")), CultureInfo.InvariantCulture);

    private static int Fail(string reason)
    {
        Console.Error.WriteLine(reason);
        return 1;
    }
}
