using System.CommandLine;
using RaftKv.Bench.Disks;
using RaftKv.Bench.Peers.Collections;
using RaftKv.Bench.Peers.Embedded;
using Spectre.Console;

namespace RaftKv.Bench.Peers;

/// <summary>Command <c>peers</c>: compares RaftKv with other replicated stores that are installed on this machine.</summary>
public static class PeersCommand
{
    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var server = new Option<string>("--server") { Description = "the host raftkv (program or .dll)", Required = true };
        var previous = new Option<string>("--previous") { Description = "another build of it, to compare with" };
        var rounds = new Option<int?>("--rounds") { Description = "how often each is given each load [default: 5; 3 for collections]" };
        var seconds = new Option<double?>("--seconds")
        {
            Description = "how long a load is measured; half of it with one client [default: 3; 0.6 for collections]",
        };
        var only = new Option<string>("--only") { Description = "NAME,... of those that take part, as the table names them [default: all]" };
        var collections = new Option<bool>("--collections")
        {
            Description = "measure hashes, lists, sets, sorted sets and streams, beside Redis only",
        };
        var commands = new Option<string>("--commands") { Description = "with --collections: NAME,... of the measured commands [default: all]" };
        var elements = new Option<int?>("--elements") { Description = "with --collections: size of a hash or a sorted set [default: 100000]" };
        var json = new Option<bool>("--json") { Description = "print a line of JSON for each figure" };
        var sync = DataDisk.CreateOption();
        var command = new Command("peers", "measure RaftKv beside Redis, etcd, ZooKeeper and libraries for Raft, in turns") { server, previous,
            rounds, seconds, only, collections, commands, elements, json, sync };
        command.SetAction(async (parsed, cancellation) =>
        {
            var all = AllPeers(parsed.GetValue(server)!, parsed.GetValue(previous));
            var isCollections = parsed.GetValue(collections);
            // Programs in Go do not use the C library, so their syncs would take no time.
            if (isCollections || parsed.GetValue(sync) is not null)
                all.RemoveAll(peer => peer is not RespPeer);
            var names = parsed.GetValue(only)?.Split(',') ?? [.. all.Select(peer => peer.Name)];
            if (names.Except(all.Select(peer => peer.Name)).FirstOrDefault() is { } unknown)
                return Fail($"--only: '{unknown}' is none of {string.Join(", ", all.Select(peer => peer.Name))}");
            if (new[] { parsed.GetValue(server),
                parsed.GetValue(previous) }.FirstOrDefault(program => program is not null && !File.Exists(program)) is { } missing)
                return Fail($"there is no {missing}");
            if (parsed.GetValue(rounds) < 1 || parsed.GetValue(seconds) <= 0)
                return Fail("--rounds and --seconds must be above 0");
            if (!isCollections && (parsed.GetValue(commands) is not null || parsed.GetValue(elements) is not null))
                return Fail("--commands and --elements need --collections");
            if (parsed.GetValue(elements) is < CollectionLoad.RangeLength or > CollectionLoad.AllElements)
                return Fail($"--elements must be from {CollectionLoad.RangeLength} to {CollectionLoad.AllElements}");
            string[] known = [.. CollectionWork.All.Select(work => work.Command).Distinct()];
            var chosen = parsed.GetValue(commands)?.ToUpperInvariant().Split(',') ?? known;
            if (chosen.Except(known).FirstOrDefault() is { } unknownCommand)
                return Fail($"--commands: '{unknownCommand}' is none of {string.Join(", ", known)}");

            List<Peer> peers = [.. all.Where(peer => names.Contains(peer.Name))];
            var directory = await DataDisk.CreateDirectoryAsync("raftkv-peers-", parsed.GetValue(sync), cancellation);
            try
            {
                if (isCollections)
                {
                    var collectionsRun = new CollectionsRun(CreateRespPeers, directory)
                    {
                        Rounds = parsed.GetValue(rounds) ?? 3,
                        Duration = TimeSpan.FromSeconds(parsed.GetValue(seconds) ?? 0.6),
                        Elements = parsed.GetValue(elements) ?? CollectionLoad.AllElements,
                        Works = [.. CollectionWork.All.Where(work => chosen.Contains(work.Command))],
                    };
                    return await RunCollectionsAsync(collectionsRun, [.. peers.Select(peer => peer.Name)], parsed.GetValue(json), cancellation);
                }

                var run = new PeersRun(peers, directory, parsed.GetValue(rounds) ?? 5, TimeSpan.FromSeconds(parsed.GetValue(seconds) ?? 3));
                await PeersConsole.ShowAsync(run.Steps, run.RunAsync, cancellation);
                if (parsed.GetValue(json))
                    PeersReport.WriteJson(Console.Out, run, peers);
                else
                    PeersReport.WriteTable(PeersConsole.For(Console.Out, Console.IsOutputRedirected), run, peers);
                return 0;
            }
            finally
            {
                peers.ForEach(peer => peer.Dispose());
                Directory.Delete(directory, recursive: true);
            }

            IReadOnlyList<RespPeer> CreateRespPeers() =>
                [.. AllPeers(parsed.GetValue(server)!, parsed.GetValue(previous)).OfType<RespPeer>().Where(peer => names.Contains(peer.Name))];
        });
        return command;
    }

    private static async Task<int> RunCollectionsAsync(CollectionsRun run, IReadOnlyList<string> peers, bool isJson, CancellationToken cancellation)
    {
        await PeersConsole.ShowAsync(run.StepsOf(peers.Count), run.RunAsync, cancellation);
        var report = new CollectionsReport(run, peers);
        if (isJson)
            report.WriteJson(Console.Out);
        else
            report.WriteTable(PeersConsole.For(Console.Out, Console.IsOutputRedirected));
        return run.Failures.Count == 0 ? 0 : 1;
    }

    private static List<Peer> AllPeers(string server, string? previous) =>
    [
        new RaftKvPeer(RaftKvPeer.Current, server),
        .. previous is null ? Array.Empty<Peer>() : [new RaftKvPeer("previous", previous)],
        new RedisPeer("redis", 0),
        new RedisPeer("redis-replicas", 2),
        new EtcdPeer(),
        new ZooKeeperPeer(),
        new InstancesPeer(),
        new EmbeddedPeer(EmbeddedPeer.RaftKv, "three nodes in one process with their callers, no client's protocol; the same promises as raftkv"),
        new EmbeddedPeer(EmbeddedPeer.DotNext,
            "RaftCluster, three members in one process with their callers; a put replicates an entry, and a follower acknowledges it before its "
            + "own sync; a get is a read barrier; no store"),
        new LibraftPeer(),
        new HashicorpPeer(),
    ];

    private static int Fail(string reason)
    {
        Console.Error.WriteLine(reason);
        return 1;
    }
}
