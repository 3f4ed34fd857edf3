using System.Text.Json;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Cluster;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Events for viewers of the console.</summary>
public class LiveFeedTests
{
    private readonly ManualClock _clock = new();
    private readonly LiveFeed _feed;
    private int _descriptions;

    public LiveFeedTests()
    {
        var view = new NodeView(Describe, () => new ReadinessDescription("n1", true, null, []), (_, _, _) => Task.FromResult(false));
        _feed = new LiveFeed(view, _clock);
    }

    [Fact]
    public async Task All_viewers_get_the_same_event()
    {
        await using var first = _feed.ReadAsync(default).GetAsyncEnumerator();
        Assert.True(await first.MoveNextAsync());
        await using var second = _feed.ReadAsync(default).GetAsyncEnumerator();
        Assert.True(await second.MoveNextAsync());
        Assert.Same(first.Current, second.Current);
        var (firstNext, secondNext) = (first.MoveNextAsync().AsTask(), second.MoveNextAsync().AsTask());
        _clock.Tick();
        Assert.True(await firstNext && await secondNext);
        Assert.Same(first.Current, second.Current);
        Assert.Equal(2, _descriptions);
        using var json = JsonDocument.Parse(first.Current);
        Assert.Equal("The group has a leader.", json.RootElement.GetProperty("summary").GetProperty("headline").GetString());
    }

    [Fact]
    public async Task Without_a_viewer_there_are_no_events()
    {
        for (var visit = 1; visit <= 2; visit++)
        {
            await using (var viewer = _feed.ReadAsync(default).GetAsyncEnumerator())
                Assert.True(await viewer.MoveNextAsync());
            _clock.Tick();
            await Wait.UntilAsync(() => !_clock.HasTimers);
            Assert.Equal(visit, _descriptions);
        }
    }

    private ClusterDescription Describe()
    {
        Interlocked.Increment(ref _descriptions);
        return new ClusterDescription([new("n1", "127.0.0.1:7001", true)], 1, [new(1, "n1", 1, 5, 5, ["n1"], [])]);
    }
}
