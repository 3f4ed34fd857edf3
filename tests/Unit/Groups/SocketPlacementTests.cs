using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

[Trait(Tier.Name, Tier.Gate)]
public sealed class SocketPlacementTests : IDisposable
{
    private const long Second = 1_000_000_000;

    private readonly long[] _frames = new long[3];
    private readonly ShardThread[] _threads = [.. Enumerable.Range(0, 3).Select(i => new ShardThread($"shard-{i}", MonotonicClock.Instance))];
    private readonly SocketPlacement _placement;

    public SocketPlacementTests() => _placement = new SocketPlacement(_threads, shard => _frames[shard]);

    /// <inheritdoc/>
    public void Dispose()
    {
        foreach (var thread in _threads)
            thread.Dispose();
    }

    [Fact]
    public void A_client_is_served_by_the_thread_of_its_group()
    {
        for (var client = 0; client < 4; client++)
        {
            Assert.Same(_threads[1].Reactor, _placement.OfClient(1, client));
            Assert.Same(_threads[2].Reactor, _placement.OfClient(5, client));
        }
    }

    [Fact]
    public void Peers_are_served_by_the_shard_that_gets_most_of_their_frames()
    {
        Assert.Same(_threads[0].Reactor, _placement.OfPeers);
        _frames[1] = 1000;
        _placement.OnTurn(1, 0);
        Assert.Same(_threads[1].Reactor, _placement.OfPeers);

        // Similar loads, and none, change nothing.
        _frames[1] += 1000;
        _frames[2] += 1900;
        _placement.OnTurn(2, 0);
        Assert.Same(_threads[1].Reactor, _placement.OfPeers);
        _placement.OnTurn(2, 0);
        Assert.Same(_threads[1].Reactor, _placement.OfPeers);

        _frames[1] += 1000;
        _frames[2] += 2100;
        _placement.OnTurn(2, 0);
        Assert.Same(_threads[2].Reactor, _placement.OfPeers);
    }

    [Fact]
    public void The_clock_reports_of_a_pause_do_not_take_the_peers_from_a_busy_shard()
    {
        _frames[1] = 64;
        _placement.OnTurn(1, 0);
        for (var second = 1; second <= 20; second++)
        {
            _frames[0] += 2;
            _placement.OnTurn(0, second * Second);
            Assert.Same(_threads[1].Reactor, _placement.OfPeers);
        }
    }
}
