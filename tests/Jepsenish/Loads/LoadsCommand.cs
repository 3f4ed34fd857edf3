using System.CommandLine;
using System.Diagnostics;
using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Loads;

/// <summary>Command <c>loads</c>: runs one <see cref="LoadCase"/> after the other.</summary>
internal static class LoadsCommand
{
    public static Command Create()
    {
        var minutes = new Option<uint>("--minutes") { Description = "time in which cases begin", DefaultValueFactory = _ => 30 };
        var from = new Option<ulong>("--from") { Description = "the first seed", DefaultValueFactory = _ => 1 };
        var seed = new Option<ulong?>("--seed") { Description = "runs only this case, prints its details, and keeps its logs" };
        var list = new Option<uint?>("--list") { Description = "prints this number of cases, and runs none" };
        var server = new Option<FileInfo>("--server") { Description = "the host raftkv; defaults to the one that was built with the tests" };
        var command = new Command("loads", "searches for a load that ends a node in a small container")
        {
            minutes, from, seed, list, server.AcceptExistingOnly(),
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var first = parsed.GetValue(seed) ?? parsed.GetValue(from);
            if (parsed.GetValue(list) is { } count)
            {
                for (var i = 0UL; i < count; i++)
                    Console.WriteLine($"seed {first + i} | {LoadCase.Draw(first + i)}");
                return Commands.Good;
            }

            var program = parsed.GetValue(server)?.FullName ?? RealCluster.BuiltServer();
            var isSingle = parsed.GetValue(seed) is not null;
            var time = Stopwatch.StartNew();
            List<Result> results = [];
            do
                results.Add(await RunAsync(LoadCase.Draw(first + (ulong)results.Count), program, isSingle, cancellation));
            while (!isSingle && !cancellation.IsCancellationRequested && time.Elapsed.TotalMinutes < parsed.GetValue(minutes));
            return Summarize(results);
        });
        return command;
    }

    private static async Task<Result> RunAsync(LoadCase load, string program, bool printsDetails, CancellationToken cancellation)
    {
        var directory = Directory.CreateTempSubdirectory($"raftkv-loads-{load.Seed}-");
        var (keepsLogs, kept) = (false, "");
        try
        {
            using var cluster = new RealCluster(directory.FullName, program);
            var run = new LoadRun(load, cluster);
            await run.RunAsync(cancellation);
            keepsLogs = printsDetails || run.Verdict != LoadVerdict.Held || run.OutOfMemoryCount > 0;
            kept = run.Verdict == LoadVerdict.Failed ? LoadRun.BackupFolder : "";
            Console.WriteLine(keepsLogs ? $"{run} | logs in {directory.FullName}" : $"{run}");
            if (printsDetails)
                Console.WriteLine(string.Join(Environment.NewLine, run.Details));
            await File.WriteAllLinesAsync(Path.Combine(directory.FullName, "case.txt"), run.Details.Prepend($"{run}"), CancellationToken.None);
            return new(load, run.Verdict, run.Peak, run.OutOfMemoryCount);
        }
        finally
        {
            foreach (var unwanted in keepsLogs ? directory.GetDirectories().Where(each => each.Name != kept) : [directory])
                unwanted.Delete(recursive: true);
        }
    }

    private static int Summarize(List<Result> results)
    {
        var seeds = results.ToLookup(result => result.Verdict, result => result.Load.Seed);
        var (held, undecided, failed) = (seeds[LoadVerdict.Held].Count(), seeds[LoadVerdict.Undecided].Count(), seeds[LoadVerdict.Failed].Count());
        var peaks = results.GroupBy(result => result.Load.Memory, (memory, cases) => $"{cases.Max(result => result.Peak)} of {memory} MiB");
        Console.WriteLine($"{held} held, {undecided} undecided, {failed} failed; {results.Count(result => result.OutOfMemoryCount > 0)} with "
            + $"OutOfMemoryExceptions; peak {string.Join(" and ", peaks)}");
        if (failed > 0)
            Console.WriteLine($"repeat a failed case with loads --seed: {string.Join(' ', seeds[LoadVerdict.Failed])}");
        return failed > 0 ? Commands.Bad : held > undecided ? Commands.Good : Commands.Unknown;
    }

    private sealed record Result(LoadCase Load, LoadVerdict Verdict, long Peak, long OutOfMemoryCount);
}
