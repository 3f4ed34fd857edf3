using RaftKv.Engine.Callbacks;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Callbacks;

public sealed class CallbackQueueTests
{
    [Fact]
    public void A_callback_that_hangs_delays_only_one_flush()
    {
        var released = new TaskCompletionSource();
        var delivered = 0;
        var queue = new CallbackQueue<int>("test", capacity: 3, pause: 0, Hang) { FlushTime = 1 };
        queue.Post(1);
        Wait.Until(() => Volatile.Read(ref delivered) == 1);
        queue.Post(2);
        queue.Flush();
        queue.FlushTime = 60_000;
        queue.Flush();
        Assert.Equal(1, delivered);
        released.SetResult();

        void Hang(int item)
        {
            Volatile.Write(ref delivered, item);
            SpinWait.SpinUntil(() => released.Task.IsCompleted, TimeSpan.FromSeconds(20));
        }
    }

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
