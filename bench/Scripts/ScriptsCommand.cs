using System.CommandLine;
using RaftKv.Bench.Load;
using RaftKv.Bench.Peers;

namespace RaftKv.Bench.Scripts;

/// <summary>Command <c>scripts</c>: compares locks, a rate limiter and bullmq on three servers and on Redis.</summary>
public static class ScriptsCommand
{
    private const string Locks = "locks", Limiter = "limiter", Bullmq = "bullmq";

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var server = new Option<FileInfo>("--server") { Description = "the program raftkv", Required = true }.AcceptExistingOnly();
        var rounds = new Option<int>("--rounds") { Description = "number of measurements of each load", DefaultValueFactory = _ => 5 };
        var seconds = new Option<double>("--seconds") { Description = "length of a measurement", DefaultValueFactory = _ => 1.5 };
        var warmUp = new Option<double>("--warm-up") { Description = "seconds of each load on RaftKv at first", DefaultValueFactory = _ => 90 };
        var only = new Option<string>("--only") { Description = "measure one load" }.AcceptOnlyFromAmong(Locks, Limiter, Bullmq);
        var json = new Option<bool>("--json") { Description = "print a line of JSON for each figure" };
        var command = new Command("scripts", "measure locks, a rate limiter and bullmq beside Redis, in turns")
        {
            server, rounds, seconds, warmUp, only, json,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            if (parsed.GetValue(rounds) < 1 || parsed.GetValue(seconds) <= 0 || parsed.GetValue(warmUp) <= 0)
                return Fail("--rounds, --seconds and --warm-up must be above 0");

            var directory = Directory.CreateTempSubdirectory("raftkv-scripts-");
            try
            {
                using var bullmq = IsChosen(Bullmq) ? await ScriptLoads.StartBullmqAsync(directory.FullName, cancellation) : null;
                using var replicated = new RedisPeer("redis-wait", 2);
                using var single = new RedisPeer("redis", 0);
                using var raftKv = new RaftKvPeer(RaftKvPeer.Current, parsed.GetValue(server)!.FullName);
                foreach (var peer in new Peer[] { replicated, single, raftKv })
                    await peer.StartAsync(directory.CreateSubdirectory(peer.Name).FullName, cancellation);

                var half = TimeSpan.FromSeconds(parsed.GetValue(warmUp) / 2);
                ScriptSystem[] systems =
                [
                    new("Redis with WAIT 2", replicated.WarmUp, replicated.AtLeaderAsync),
                    new("RaftKv at the leader", half, raftKv.AtLeaderAsync),
                    new("RaftKv at all nodes", half, (load, _) => Task.FromResult(raftKv.AtAllNodes(load))),
                    new("one Redis", single.WarmUp, single.AtLeaderAsync),
                ];
                ScriptWork[] works =
                [
                    new(Locks, ScriptLoads.MeasureLocksAsync),
                    new(Limiter, ScriptLoads.MeasureLimiterAsync),
                    new(Bullmq, (load, token) => ScriptLoads.MeasureJobsAsync(bullmq!, load, token)),
                ];
                var duration = TimeSpan.FromSeconds(parsed.GetValue(seconds));
                var options = new LoadOptions { EndPoints = [], Clients = 64, WarmUp = duration / 10, Duration = duration };
                var run = new ScriptsRun(systems, [.. works.Where(work => IsChosen(work.Name))], options, parsed.GetValue(rounds));
                await PeersConsole.ShowAsync(run.Steps, run.RunAsync, cancellation);
                if (parsed.GetValue(json))
                    run.WriteJson(Console.Out);
                else
                    run.WriteTable(PeersConsole.For(Console.Out, Console.IsOutputRedirected));
                return 0;
            }
            catch (Exception e) when (e is NotInstalledException or InvalidOperationException or InvalidDataException or IOException)
            {
                return Fail(e.Message);
            }
            finally
            {
                directory.Delete(recursive: true);
            }

            bool IsChosen(string work) => (parsed.GetValue(only) ?? work) == work;
        });
        return command;
    }

    private static int Fail(string reason)
    {
        Console.Error.WriteLine(reason);
        return 1;
    }
}
