using System.CommandLine;
using System.Net.Sockets;
using RaftKv.Bench.Disks;
using RaftKv.Bench.Peers;

namespace RaftKv.Bench.Delay;

/// <summary>Command <c>delay</c>: measures failovers, reads, puts and catch-ups with the links and disks of a cloud, beside etcd.</summary>
public static class DelayCommand
{
    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var server = new Option<FileInfo>("--server") { Description = "the host raftkv (program or .dll)", Required = true };
        server.AcceptExistingOnly();
        var delays = new Option<string>("--delays")
        {
            Description = "round trip/sync in milliseconds; a third number is the sync of one slow node",
            DefaultValueFactory = _ => "2/5,2/20,30/5,30/20,150/5,150/20,30/5/25",
        };
        var seconds = new Option<int>("--seconds") { Description = "duration of the load, and of its warm-up", DefaultValueFactory = _ => 8 };
        var failovers = new Option<int>("--failovers") { Description = "killed leaders", DefaultValueFactory = _ => 10 };
        var catchUps = new Option<int>("--catch-ups") { Description = "new nodes with delay, and without", DefaultValueFactory = _ => 3 };
        var mebibytes = new Option<int>("--mebibytes") { Description = "data that a new node receives", DefaultValueFactory = _ => 256 };
        var alone = new Option<bool>("--without-etcd") { Description = "measure only RaftKv" };
        var command = new Command("delay", "measure failovers, reads, puts and catch-ups with slow links and disks, beside etcd")
        {
            server, delays, seconds, failovers, catchUps, mebibytes, alone,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var all = parsed.GetValue(delays)!.Split(',').Select(Delays.Parse).ToList();
            var problem = all.Contains(null) ? $"--delays needs items like 30/5 or 30/5/25, from 1 to {Delays.Longest} ms, the slower sync last"
                : parsed.GetValue(seconds) < 1 ? "--seconds must be above 0"
                : parsed.GetValue(mebibytes) is < 8 or > 1024 ? "--mebibytes must be from 8 to 1024"
                : Math.Min(parsed.GetValue(failovers), parsed.GetValue(catchUps)) < 0 ? "--failovers and --catch-ups must be 0 or more"
                : DataDisk.FindObstacle("delay");
            if (problem is null)
            {
                var run = new DelayRun(TimeSpan.FromSeconds(parsed.GetValue(seconds)), parsed.GetValue(failovers), parsed.GetValue(catchUps),
                    parsed.GetValue(mebibytes), cancellation);
                try
                {
                    return await RunAsync(run, parsed.GetValue(server)!.FullName, all.OfType<Delays>(), !parsed.GetValue(alone), cancellation);
                }
                catch (Exception e) when (e is NotInstalledException or InvalidOperationException)
                {
                    problem = e.Message;
                }
            }

            await Console.Error.WriteLineAsync(problem, cancellation);
            return 1;
        });
        return command;
    }

    private static async Task<int> RunAsync(DelayRun run, string server, IEnumerable<Delays> all, bool hasEtcd, CancellationToken cancellation)
    {
        // Each node gets its own duration of a sync.
        var directory = await DataDisk.CreateDirectoryAsync("raftkv-delay-", 0, cancellation);
        var hasFailed = false;
        try
        {
            var etcd = hasEtcd ? await DelayedEtcd.PrepareAsync(directory, cancellation) : null;
            Console.WriteLine(DelayReport.Head);
            foreach (var delays in all)
            {
                if (await TryMeasureAsync("RaftKv", each => new DelayedRaftKv(server, directory, each), delays) is not { } ours)
                    continue;
                foreach (var row in DelayReport.Rows(delays, ours, etcd is null ? null : await TryMeasureAsync("etcd", etcd, delays)))
                    Console.WriteLine(row);
            }

            return hasFailed ? 1 : 0;
        }
        finally
        {
            if (!hasFailed)
                Directory.Delete(directory, recursive: true);
        }

        async Task<DelayResult?> TryMeasureAsync(string name, Func<Delays, DelayedCluster> create, Delays delays)
        {
            try
            {
                return await run.MeasureAsync(create, delays);
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested
                && e is InvalidOperationException or TimeoutException or TaskCanceledException or HttpRequestException or SocketException)
            {
                await Console.Error.WriteLineAsync($"{name} at {delays}: {e.Message} (logs are left in {directory})", cancellation);
                hasFailed = true;
                return null;
            }
        }
    }
}
