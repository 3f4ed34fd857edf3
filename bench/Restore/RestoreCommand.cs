using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using System.Net;
using RaftKv.Bench.Delay;
using RaftKv.Bench.Disks;
using RaftKv.Bench.Load;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Restore;

/// <summary>Command <c>restore</c>: measures the rate of a restore into three empty servers, and how much it delays another tenant.</summary>
public static class RestoreCommand
{
    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var servers = new Option<FileInfo[]>("--server") { Description = "the host raftkv; repeat it to compare hosts in turns", Required = true };
        servers.AcceptExistingOnly();
        var size = new Option<int>("--mebibytes") { Description = "keys and values in the backup", DefaultValueFactory = _ => 512 };
        var valueBytes = new Option<int>("--size") { Description = "bytes of a value", DefaultValueFactory = _ => 1_000 };
        var rounds = new Option<int>("--rounds") { Description = "restores by each host", DefaultValueFactory = _ => 3 };
        var delays = new Option<string>("--delays") { Description = "round trip/sync in milliseconds, such as 2/5; none without it" };
        var beside = new Option<double>("--beside") { Description = "restores with --tenant, beside so many requests a second of another tenant" };
        var command = new Command("restore", "measure the rate of a restore on three nodes, and its effect on another tenant")
        {
            servers, size, valueBytes, rounds, delays, beside,
        };
        command.Validators.Add(result =>
        {
            var text = result.GetValue(delays);
            if (text is not null && (Delays.Parse(text) is null ? "--delays must look like 2/5" : DataDisk.FindObstacle("--delays")) is { } problem)
                result.AddError(problem);
        });
        command.SetAction(async (parsed, cancellation) =>
        {
            var slow = parsed.GetValue(delays) is { } text ? Delays.Parse(text) : null;
            var directory = await DataDisk.CreateDirectoryAsync("raftkv-restore-", slow is null ? null : 0, cancellation);
            try
            {
                var backups = Directory.CreateDirectory(Path.Combine(directory, "backups")).FullName;
                var bytes = await SampleBackup.WriteAsync(
                    Path.Combine(backups, "sample.raftkv"), parsed.GetValue(size) * (1L << 20), parsed.GetValue(valueBytes), cancellation);
                var run = new Run(directory, backups, bytes / 1e6, slow, parsed.GetValue(beside), cancellation);
                await CompareAsync(run, [.. parsed.GetValue(servers)!.Select(file => file.FullName)], Math.Max(1, parsed.GetValue(rounds)));
                return 0;
            }
            finally
            {
                Directory.Delete(directory, recursive: true);
            }
        });
        return command;
    }

    private static async Task CompareAsync(Run run, List<string> programs, int rounds)
    {
        var results = programs.ConvertAll(_ => new List<Result>());
        for (var round = 0; round < rounds; round++)
        {
            foreach (var host in round % 2 == 0 ? programs.Index() : programs.Index().Reverse())
            {
                results[host.Index].Add(await run.MeasureAsync(host.Item));
                Print($"round {round + 1}, host {host.Index + 1}", results[host.Index][^1], "F1");
            }
        }

        foreach (var (index, own) in results.Index())
        {
            Print($"median of host {index + 1} (MB/s and ms)", MedianOf(own), "F1");
            if (index > 0)
                Print($"median of host {index + 1} / host 1", MedianOf([.. own.Zip(results[0], (ours, first) => ours / first)]), "F2");
        }

        static Result MedianOf(List<Result> all) => new(
            Median.Of(all.Select(r => r.Rate)), Median.Of(all.Select(r => r.P99Alone)), Median.Of(all.Select(r => r.P99Beside)));

        void Print(string label, Result result, string format) => Console.WriteLine(string.Format(CultureInfo.InvariantCulture,
            $"{label}: rate {{0:{format}}}" + (run.OtherRate == 0 ? "" : $", other tenant's p99 alone {{1:{format}}} and beside it {{2:{format}}}"),
            result.Rate, result.P99Alone, result.P99Beside));
    }

    /// <summary>Megabytes a second, and the other tenant's milliseconds.</summary>
    private readonly record struct Result(double Rate, double P99Alone, double P99Beside)
    {
        public static Result operator /(Result a, Result b) => new(a.Rate / b.Rate, a.P99Alone / b.P99Alone, a.P99Beside / b.P99Beside);
    }

    private sealed record Run(string Root, string Backups, double Megabytes, Delays? Delays, double OtherRate, CancellationToken Cancellation)
    {
        public Task<Result> MeasureAsync(string program) => Delays is null ? MeasureOnLoopbackAsync(program) : MeasureDelayedAsync(program, Delays);

        private async Task<Result> MeasureDelayedAsync(string program, Delays delays)
        {
            using var cluster = new DelayedRaftKv(program, Root, delays);
            foreach (var node in DelayedCluster.Nodes)
                cluster.Start(node);
            await cluster.SettleAsync(Cancellation);
            return await RestoreAsync(program, cluster.HttpPort(0), cluster.RespPort(0));
        }

        private async Task<Result> MeasureOnLoopbackAsync(string program)
        {
            var directory = Directory.CreateDirectory(Path.Combine(Root, "nodes")).FullName;
            var nodes = RaftKvServer.Cluster(program, 3, directory);
            var processes = nodes.Select(node => node.Process).ToList();
            try
            {
                processes.ForEach(process => process.Start());
                foreach (var node in nodes)
                    await ServerProcess.UntilAsync($"{node.Id} is ready", () => node.IsReadyAsync(Cancellation), processes, Cancellation);
                return await RestoreAsync(program, nodes[0].HttpPort, nodes[0].RespPort);
            }
            finally
            {
                foreach (var node in nodes)
                    node.Dispose();
                Directory.Delete(directory, recursive: true);
            }
        }

        /// <summary>The time includes the start of the command.</summary>
        private async Task<Result> RestoreAsync(string program, int httpPort, int respPort)
        {
            var load = new LoadOptions
            {
                EndPoints = [new DnsEndPoint("127.0.0.1", respPort)], Clients = 50, Mix = Mix.Mixed, Keys = 10_000, Rate = OtherRate,
                Duration = TimeSpan.FromSeconds(3),
            };
            List<double> alone = [], beside = [];
            // During the first loads, the servers compile their code.
            while (OtherRate > 0 && alone.Count < 7)
                alone.Add((await LoadRun.RunAsync(load, Cancellation)).P99);
            var duration = TimeAsync();
            while (OtherRate > 0 && !duration.IsCompleted)
            {
                var result = await LoadRun.RunAsync(load, Cancellation);
                beside.Add(result.Errors == 0 ? result.P99 : throw new InvalidOperationException($"the other tenant had {result.Errors} errors"));
            }

            return new(Megabytes / (await duration).TotalSeconds, alone.LastOrDefault(), beside.Count == 0 ? 0 : Median.Of(beside));

            async Task<TimeSpan> TimeAsync()
            {
                var began = Stopwatch.GetTimestamp();
                string[] tenant = OtherRate > 0 ? ["--tenant", "orders"] : [];
                await ProgramRun.OutputAsync(new(program, ["restore", Backups, "--endpoint", $"127.0.0.1:{httpPort}", .. tenant]), Cancellation);
                return Stopwatch.GetElapsedTime(began);
            }
        }
    }
}
