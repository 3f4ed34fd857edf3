using RaftKv.Hosting.Commands;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

public sealed class HandlerTimesTests
{
    [Fact]
    public void A_handler_runs_on_the_shard_only_after_quick_calls()
    {
        var times = new HandlerTimes();
        Assert.Equal(1, CountCallsElsewhere(times));
        times.Record(TimeSpan.FromMilliseconds(100));
        Assert.Equal(1_600, CountCallsElsewhere(times));
    }

    private static int CountCallsElsewhere(HandlerTimes times)
    {
        var calls = 0;
        for (; !times.IsQuick; calls++)
            times.Record(TimeSpan.FromMicroseconds(5));
        return calls;
    }
}
