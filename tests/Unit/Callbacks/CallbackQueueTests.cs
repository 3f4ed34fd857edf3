using RaftKv.Engine.Callbacks;
using Xunit;

namespace RaftKv.Tests.Unit.Callbacks;

public sealed class CallbackQueueTests
{
    [Fact]
    public void A_callback_that_blocks_and_throws_loses_only_the_items_beyond_the_capacity()
    {
        using var released = new ManualResetEventSlim();
        var delivered = new List<int>();
        // Only a flush ends this pause.
        var queue = new CallbackQueue<int>("test", capacity: 3, pause: 60_000, item =>
        {
            released.Wait(TimeSpan.FromSeconds(30));
            delivered.Add(item);
            throw new InvalidOperationException("planted by the test");
        });
        for (var i = 0; i < 5; i++)
            queue.Post(i);
        released.Set();
        queue.Flush();
        queue.Post(5);
        queue.Flush();
        Assert.Equal([0, 1, 2, 5], delivered);
        Assert.Equal(2, queue.Dropped);
    }
}
