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
    private static readonly Row[] Rows =
    [
        new("lookup", "lookup by a unique index", 3),
        new("page", "page of 50", 3),
        new("count", "count of 10,000 hits", 2),
        new("oldest", "oldest live record, while 1,000 expire each second", 1, Baseline: "oldest-lasting"),
        new("write", "synced write with two indexes, 64 callers", 2),
        new("ranges", "transaction on one of 64 disjoint ranges", 1),
        new("spread-ranges", "the same over four partitions", 1),
    ];

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var program = new Argument<FileInfo>("worker") { Description = "the published program of bench/Engines/Worker" }.AcceptExistingOnly();
        var records = new Option<int>("--records") { Description = "number of records", DefaultValueFactory = _ => 1_000_000 };
        var rounds = new Option<int>("--rounds") { Description = "measurements of each engine in each row", DefaultValueFactory = _ => 5 };
        var seconds = new Option<double>("--seconds") { Description = "duration of a measurement", DefaultValueFactory = _ => 1 };
        var only = new Option<string[]>("--rows") { Description = "measure only these rows", AllowMultipleArgumentsPerToken = true }
            .AcceptOnlyFromAmong([.. Rows.Select(row => row.Step)]);
        var against = new Option<FileInfo>("--against") { Description = "the worker of another build, in place of the peers" }.AcceptExistingOnly();
        var command = new Command("records", "measure indexed records beside SQLite and LiteDB, in turns")
        {
            program, records, rounds, seconds, only, against,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var count = parsed.GetValue(records);
            if (count is < 1000 or > 100_000_000 || count % 1000 != 0)
                return Fail("--records must be a multiple of 1,000, up to 100,000,000");
            if (parsed.GetValue(rounds) < 1 || parsed.GetValue(seconds) <= 0)
                return Fail("--rounds and --seconds must be above 0");

            var (own, other) = (parsed.GetValue(program)!, parsed.GetValue(against));
            Row[] rows = [.. Rows.Where(row => parsed.GetValue(only) is not { Length: > 0 } steps || steps.Contains(row.Step))
                .Select(row => other is null ? row : row with { Engines = 2 })];
            (string Name, string Engine, FileInfo File)[] engines = other is null
                ? [.. EngineNames.Take(rows.Max(row => row.Engines)).Select(name => (name, name, own))]
                : [("RaftKv", "RaftKv", own), ("other build", "RaftKv", other)];
            var (directory, ports) = (Directory.CreateTempSubdirectory("raftkv-records-"), LoopbackPorts.Free(engines.Length));
            WorkerProcess[] workers = [.. engines.Select((each, i) => new WorkerProcess(
                each.Name, $"records {each.Engine} \"{directory.CreateSubdirectory(each.Name).FullName}\" {count} {ports[i]}", each.File.FullName))];
            try
            {
                await Task.WhenAll(workers.Select(LoadAsync)).WaitAsync(cancellation);
                await MeasureAsync(workers, rows, count, parsed.GetValue(rounds), parsed.GetValue(seconds)).WaitAsync(cancellation);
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

    private static async Task MeasureAsync(WorkerProcess[] workers, Row[] rows, int records, int rounds, double seconds)
    {
        Console.WriteLine($"| calls a second, {records:N0} records | engine | median | lowest | highest | RaftKv / engine |");
        Console.WriteLine("|---|---|--:|--:|--:|--:|");
        foreach (var (step, title, engines, baseline) in rows)
        {
            var turns = workers[..engines].Select(worker => (worker.Name, Worker: worker, Step: step, Rates: new List<double>())).ToList();
            if (baseline is not null)
                turns.Add(("RaftKv without expiry", workers[0], baseline, []));
            for (var round = -WarmUpRounds; round < rounds; round++)
            {
                foreach (var (_, worker, asked, rates) in round % 2 == 0 ? turns : Enumerable.Reverse(turns))
                {
                    var rate = await AskAsync(worker, asked, seconds);
                    if (round >= 0)
                        rates.Add(rate);
                }
            }

            foreach (var (name, _, _, rates) in turns)
            {
                var ratio = rates == turns[0].Rates ? "" : $"{Median.Of(turns[0].Rates) / Median.Of(rates):N2}";
                Console.WriteLine($"| {title} | {name} | {Median.Of(rates):N0} | {rates.Min():N0} | {rates.Max():N0} | {ratio} |");
            }
        }

        Console.WriteLine();
        if (Array.Exists(rows, row => row.Step == "write"))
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

    private sealed record Row(string Step, string Title, int Engines, string? Baseline = null);
}
