using System.CommandLine;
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
        var rounds = new Option<int>("--rounds") { Description = "how often each is given each load", DefaultValueFactory = _ => 5 };
        var seconds = new Option<double>("--seconds")
        {
            Description = "how long a load is measured; half of it where only the median latency counts",
            DefaultValueFactory = _ => 3
        };
        var only = new Option<string>("--only") { Description = "NAME,... of those that take part, as the table names them [default: all]" };
        var hashes = new Option<bool>("--hashes") { Description = "measure HSET and HGET, beside Redis only" };
        var json = new Option<bool>("--json") { Description = "print a line of JSON for each figure" };
        var command = new Command("peers", "measure RaftKv beside Redis, etcd, ZooKeeper and libraries for Raft, in turns") { server, previous,
            rounds, seconds, only, hashes, json };
        command.SetAction(async (parsed, cancellation) =>
        {
            var all = AllPeers(parsed.GetValue(server)!, parsed.GetValue(previous));
            if (parsed.GetValue(hashes))
                all.RemoveAll(peer => peer is not (RaftKvPeer or RedisPeer));
            var names = parsed.GetValue(only)?.Split(',') ?? [.. all.Select(peer => peer.Name)];
            if (names.Except(all.Select(peer => peer.Name)).FirstOrDefault() is { } unknown)
                return Fail($"--only: '{unknown}' is none of {string.Join(", ", all.Select(peer => peer.Name))}");
            if (new[] { parsed.GetValue(server),
                parsed.GetValue(previous) }.FirstOrDefault(program => program is not null && !File.Exists(program)) is { } missing)
                return Fail($"there is no {missing}");
            if (parsed.GetValue(rounds) < 1 || parsed.GetValue(seconds) <= 0)
                return Fail("--rounds and --seconds must be above 0");

            List<Peer> peers = [.. all.Where(peer => names.Contains(peer.Name))];
            var directory = Directory.CreateTempSubdirectory("raftkv-peers-").FullName;
            try
            {
                var run = new PeersRun(peers, directory, parsed.GetValue(rounds), TimeSpan.FromSeconds(parsed.GetValue(seconds)))
                {
                    Works = parsed.GetValue(hashes) ? PeerWork.Hashes : PeerWork.All,
                };
                await PeersConsole.ShowAsync(run, cancellation);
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
        });
        return command;
    }

    private static List<Peer> AllPeers(string server, string? previous) =>
    [
        new RaftKvPeer(RaftKvPeer.Current, server),
        .. previous is null ? Array.Empty<Peer>() : [new RaftKvPeer("previous", previous)],
        new RedisPeer("redis", 0),
        new RedisPeer("redis-replicas", 2),
        new EtcdPeer(),
        new ZooKeeperPeer(),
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
