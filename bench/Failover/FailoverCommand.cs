using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using RaftKv.Bench.Disks;
using RaftKv.Bench.Load;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Failover;

/// <summary>
/// Command <c>failover</c>: measures the longest time without an acknowledged write and without an answered read after a fault of the
/// leader, with three real processes and constant requests at a surviving node. The times include detection, election, routing and the
/// client's retry. Each fault has a new cluster, so it is the first failover of its processes. Several hosts take turns.
/// </summary>
public static class FailoverCommand
{
    private const int MaxAttempts = 10;
    private static readonly TimeSpan Settle = TimeSpan.FromSeconds(1);

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var server = new Option<string[]>("--server") { Description = "the host raftkv (program or .dll); repeat it to compare", Required = true };
        var signal = new Option<ProcessSignal>(
            "--signal")
        {
            Description = "what happens to the leader: Kill (-9), Terminate (it stops in order) or Pause (it stands still)",
            DefaultValueFactory = _ => ProcessSignal.Kill
        };
        signal.AcceptOnlyFromAmong(nameof(ProcessSignal.Kill), nameof(ProcessSignal.Terminate), nameof(ProcessSignal.Pause));
        var runs = new Option<int>("--runs") { Description = "faults of each host", DefaultValueFactory = _ => 10 };
        var connections = new Option<int>("--connections") { Description = "connections that write, and that read", DefaultValueFactory = _ => 4 };
        var warmUp = new Option<uint>("--warm-up") { Description = "seconds of load before each fault", DefaultValueFactory = _ => 3 };
        var arguments = new Option<string>("--arguments") { Description = "more arguments for each server", DefaultValueFactory = _ => "" };
        var json = new Option<bool>("--json") { Description = "print one line of JSON" };
        var sync = DataDisk.CreateOption();
        var command = new Command("failover",
            "measure the longest gaps between writes and between reads when something happens to the leader") { server, signal, runs, connections,
            warmUp, arguments, json, sync };
        command.SetAction(async (parsed, cancellation) =>
        {
            if (parsed.GetValue(runs) < 1 || parsed.GetValue(connections) < 1)
            {
                await Console.Error.WriteLineAsync("--runs and --connections must be above 0", cancellation);
                return 1;
            }

            var directory = await DataDisk.CreateDirectoryAsync("raftkv-failover-", parsed.GetValue(sync), cancellation);
            var hosts = parsed.GetValue(server)!.Select(program => (Program: program, Gaps: new List<Gaps>())).ToList();
            var keepsData = false;
            try
            {
                for (var run = 1; run <= parsed.GetValue(runs); run++)
                {
                    foreach (var (program, gaps) in hosts)
                    {
                        gaps.Add(await MeasureNewClusterAsync(program, run));
                        if (!parsed.GetValue(json))
                            Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
                                $"run {run}, {program}: writes {gaps[^1].Write:F1} ms, reads {gaps[^1].Read:F1} ms"));
                    }
                }

                foreach (var (program, gaps) in hosts)
                    Report(program, gaps, hosts[0].Gaps, parsed.GetValue(signal), parsed.GetValue(json));
                return 0;
            }
            catch (Exception e) when (e is InvalidOperationException or TimeoutException)
            {
                Console.Error.WriteLine($"{e.Message} (data and logs are left in {directory})");
                keepsData = true;
                return 1;
            }
            finally
            {
                if (!keepsData)
                    Directory.Delete(directory, recursive: true);
            }

            async Task<Gaps> MeasureNewClusterAsync(string program, int run)
            {
                var data = Path.Combine(directory, "run");
                if (Directory.Exists(data))
                    Directory.Delete(data, recursive: true);
                var servers = RaftKvServer.Cluster(program, 3, Directory.CreateDirectory(data).FullName, parsed.GetValue(arguments)!);
                try
                {
                    return await MeasureAsync(servers, parsed.GetValue(signal), run, parsed.GetValue(connections),
                        TimeSpan.FromSeconds(parsed.GetValue(warmUp)), cancellation);
                }
                finally
                {
                    foreach (var each in servers)
                        each.Dispose();
                }
            }
        });
        return command;
    }

    private static async Task<Gaps> MeasureAsync(IReadOnlyList<RaftKvServer> servers, ProcessSignal signal, int run, int connections,
        TimeSpan warmUp, CancellationToken cancellation)
    {
        var processes = servers.Select(server => server.Process).ToList();
        processes.ForEach(process => process.Start());
        for (var attempt = 0; attempt < MaxAttempts; attempt++)
        {
            foreach (var server in servers)
                await ServerProcess.UntilAsync($"{server.Id} is ready", () => server.IsReadyAsync(cancellation), processes, cancellation);
            var victim = await LeaderAsync();
            var survivor = servers[(IndexOf(servers, victim) + 1 + (run % 2)) % servers.Count];

            await using var writer = new SteadyClient(survivor.RespPort, connections, Mix.Set);
            await using var reader = new SteadyClient(survivor.RespPort, connections, Mix.Get);
            // Without clients of its own, the leader would hand over to the node that has them.
            await using (new SteadyClient(victim.RespPort, connections, Mix.Get))
            {
                await ServerProcess.UntilAsync("requests are answered", () => Task.FromResult(writer.LastAnswered != 0 && reader.LastAnswered != 0),
                    processes, cancellation);
                await Task.Delay(warmUp, cancellation);
            }

            if (await LeaderAsync() != victim)
                continue;

            var began = Stopwatch.GetTimestamp();
            victim.Process.Send(signal);
            await ServerProcess.UntilAsync(
                "requests are answered again",
                    () => Task.FromResult(Math.Min(writer.LastAnswered, reader.LastAnswered) > began + (Stopwatch.Frequency / 2)), [survivor.Process],
                    cancellation);
            await Task.Delay(Settle, cancellation);
            return new Gaps(writer.LongestGap(began), reader.LongestGap(began));
        }

        throw new InvalidOperationException("the leader changes again and again without a fault");

        async Task<RaftKvServer> LeaderAsync()
        {
            string? leader = null;
            await ServerProcess.UntilAsync("there is a leader", async () => (leader = await servers[0].LeaderAsync(cancellation)) is not null,
                processes, cancellation);
            return servers.First(server => server.Id == leader);
        }
    }

    private static void Report(string server, List<Gaps> gaps, List<Gaps> ofFirst, ProcessSignal signal, bool json)
    {
        Print("write", gap => gap.Write);
        Print("read", gap => gap.Read);

        void Print(string what, Func<Gaps, double> timeOf)
        {
            var times = gaps.Select(timeOf).ToList();
            var (median, min, max) = (Median.Of(times), times.Min(), times.Max());
            var ratio = gaps == ofFirst ? ""
                : string.Create(CultureInfo.InvariantCulture, $", {median / Median.Of(ofFirst.Select(timeOf)):F2} times the first host");
            Console.WriteLine(json
                ? JsonSerializer.Serialize(
                    new { server, signal = signal.ToString(), what, runs = times.Count, medianMs = median, minMs = min, maxMs = max, gapsMs = times })
                : string.Create(CultureInfo.InvariantCulture,
                    $"{server}, {signal}: longest time without a {what}: median {median:F1} ms ({min:F1}-{max:F1}), {times.Count} runs{ratio}"));
        }
    }

    private static int IndexOf(IReadOnlyList<RaftKvServer> servers, RaftKvServer server) => servers.TakeWhile(each => each != server).Count();

    private readonly record struct Gaps(double Write, double Read);
}
