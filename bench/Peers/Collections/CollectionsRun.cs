using RaftKv.Bench.Load;

namespace RaftKv.Bench.Peers.Collections;

/// <summary>
/// Measures loads on collections, each load of one peer next to the same load of the next. Every round starts new servers, because lists,
/// sets and streams grow. A measurement with a bad reply is discarded and noted, and the run continues.
/// </summary>
/// <param name="createPeers">Creates the peers of a round.</param>
/// <param name="directory">Parent directory of their data.</param>
internal sealed class CollectionsRun(Func<IReadOnlyList<RespPeer>> createPeers, string directory)
{
    private static readonly TimeSpan LoadWarmUp = TimeSpan.FromSeconds(0.25);

    /// <summary>Time for filling a collection and for the last replies.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    /// <summary>Number of measurements of each load.</summary>
    public required int Rounds { get; init; }

    /// <summary>Duration of a measurement; half of it with one client, and three times as much for the hand-over.</summary>
    public required TimeSpan Duration { get; init; }

    /// <summary>Number of elements of a hash or a sorted set.</summary>
    public required int Elements { get; init; }

    /// <summary>The loads.</summary>
    public required IReadOnlyList<CollectionWork> Works { get; init; }

    /// <summary>Results of the measurements that succeeded.</summary>
    public Dictionary<(string Peer, CollectionWork Work, int Round), LoadResult> Results { get; } = [];

    /// <summary>Reasons of failed starts, warm-ups and measurements.</summary>
    public List<(string Peer, string Step, string Reason)> Failures { get; } = [];

    /// <summary>Returns the total number of steps: in each round the start with its warm-up, and each load.</summary>
    public int StepsOf(int peers) => Rounds * peers * (1 + Works.Count);

    /// <summary>Runs the comparison.</summary>
    /// <param name="onStep">Called at the start of each step.</param>
    /// <param name="cancellation">Cancels the run.</param>
    public async Task RunAsync(Action<string> onStep, CancellationToken cancellation)
    {
        for (var round = 1; round <= Rounds; round++)
        {
            var peers = createPeers();
            var data = Directory.CreateDirectory(Path.Combine(directory, $"{round}"));
            try
            {
                await RunRoundAsync(round, peers, data, step => onStep($"round {round} of {Rounds}: {step}"), cancellation);
            }
            finally
            {
                foreach (var peer in peers)
                    peer.Dispose();
                data.Delete(recursive: true);
            }
        }
    }

    private static async Task<LoadResult> MeasureAsync(RespPeer peer, CollectionLoad collections, CollectionWork work, TimeSpan warmUp,
        TimeSpan duration, CancellationToken cancellation)
    {
        var load = await peer.AtLeaderAsync(
            new LoadOptions { EndPoints = [], Clients = work.Clients, Pipeline = work.Pipeline, WarmUp = warmUp, Duration = duration }, cancellation);
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        limit.CancelAfter(Patience + (duration * 10));
        var latencies = await collections.RunAsync(work.Command, load, limit.Token);
        return LoadResult.From(load, latencies, duration.TotalSeconds, 0, null);
    }

    private async Task RunRoundAsync(int round, IReadOnlyList<RespPeer> peers, DirectoryInfo data, Action<string> onStep,
        CancellationToken cancellation)
    {
        List<(RespPeer Peer, CollectionLoad Collections)> running = [];
        foreach (var peer in peers)
        {
            onStep($"starting and warming up {peer.Name}");
            if (!await TryAsync(peer, "start", () => peer.StartAsync(data.CreateSubdirectory(peer.Name).FullName, cancellation), cancellation))
                continue;
            var collections = new CollectionLoad(Elements);
            running.Add((peer, collections));
            var warming = Works.DistinctBy(work => work.Command).Select(work => work with { Clients = 64 }).ToList();
            foreach (var work in warming)
            {
                await TryAsync(peer, work.Command,
                    () => MeasureAsync(peer, collections, work, TimeSpan.Zero, peer.WarmUp / warming.Count, cancellation), cancellation);
            }
        }

        // The effects of one peer, such as delayed disk writes, must not always reach the same neighbour.
        if (round % 2 == 0)
            running.Reverse();
        foreach (var work in Works)
        {
            var duration = work == CollectionWork.HandOver ? Duration * 3 : work.Clients == 1 ? Duration / 2 : Duration;
            foreach (var (peer, collections) in running)
            {
                onStep($"{peer.Name}, {work.Command}, {work.Shape}");
                await TryAsync(peer, work.Command, RecordAsync, cancellation);

                async Task RecordAsync()
                {
                    var result = await MeasureAsync(peer, collections, work, LoadWarmUp, duration, cancellation);
                    Results.Add((peer.Name, work, round), result.Operations > 0 ? result : throw new TimeoutException("no reply in time"));
                }
            }
        }
    }

    private async Task<bool> TryAsync(Peer peer, string step, Func<Task> action, CancellationToken cancellation)
    {
        try
        {
            await action();
            return true;
        }
        catch (Exception e) when (!cancellation.IsCancellationRequested)
        {
            Failures.Add((peer.Name, step, e switch
            {
                OperationCanceledException => "no reply in time",
                NotInstalledException => $"not installed: {e.Message}",
                _ => e.Message,
            }));
            return false;
        }
    }
}
