using RaftKv.Engine.Kernel;
using RaftKv.Engine.Sockets;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>
/// Chooses the thread that serves a socket. A request is quickest on the thread of the shard that owns its group:
/// waking another thread costs more than the request. Thread-safe.
/// </summary>
/// <param name="frames">Returns the number of peers' frames that a shard has received.</param>
internal sealed class SocketPlacement(IReadOnlyList<ShardThread> threads, Func<int, long> frames)
{
    /// <summary>Nanoseconds after which the clients are placed again.</summary>
    private const long Interval = 1_000_000_000;

    /// <summary>
    /// Frames of one shard after which the peers are placed again. A count follows a burst within milliseconds, and the few frames of an
    /// idle second move nothing.
    /// </summary>
    private const int Frames = 64;

    private readonly long[] _countedFrames = new long[threads.Count];
    private readonly (long Running, long Waiting)[] _times = new (long, long)[threads.Count];
    private readonly ClientSpread[] _spreads = [.. threads.Select(_ => new ClientSpread())];
    private volatile int _shardOfPeers;
    private long _updatedAt;
    private long _idle;

    /// <summary>The reactor for connections to peers: that of the shard which gets most of their frames.</summary>
    public Reactor OfPeers => threads[_shardOfPeers].Reactor;

    /// <summary>Returns the reactor for a client whose requests go to one group.</summary>
    /// <param name="client">Any number that differs between clients.</param>
    public Reactor OfClient(uint group, long client)
    {
        var shard = NodeConfiguration.ShardOf(group, threads.Count);
        return threads[_spreads[shard].IsOn ? (int)((ulong)client % (ulong)threads.Count) : shard].Reactor;
    }

    /// <summary>Adapts the choice to the load. Each shard's thread calls it after a turn.</summary>
    /// <param name="now">Monotonic nanoseconds.</param>
    public void OnTurn(int shard, long now)
    {
        if (NewFrames(shard) >= Frames)
            PlacePeers(shard);
        if (shard == 0 && now - _updatedAt >= Interval)
            PlaceClients(now);
    }

    /// <summary>Two threads may do this at once. Any shard is a valid choice, and the next frames correct a poor one.</summary>
    private void PlacePeers(int busiest)
    {
        // Shards with a similar load do not take the connections from each other.
        if (NewFrames(busiest) > 2 * NewFrames(_shardOfPeers))
            _shardOfPeers = busiest;
        for (var i = 0; i < threads.Count; i++)
            Volatile.Write(ref _countedFrames[i], frames(i));
    }

    private long NewFrames(int shard) => frames(shard) - Volatile.Read(ref _countedFrames[shard]);

    private void PlaceClients(long now)
    {
        var elapsed = (double)(now - _updatedAt);
        var idle = ProcessorTimes.ReadIdle();
        for (var i = 0; i < threads.Count; i++)
        {
            var (running, waiting) = threads[i].Times?.Read() ?? default;
            var before = _times[i];
            _times[i] = (running, waiting);
            _spreads[i].Update((running - before.Running) / elapsed, (waiting - before.Waiting) / elapsed, (idle - _idle) / elapsed, now);
        }

        _updatedAt = now;
        _idle = idle;
    }
}
