using RaftKv.Consensus.Groups.Turns;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>The queue of events between other threads and a shard.</summary>
[Trait(Tier.Name, Tier.Gate)]
public class ShardInboxTests
{
    [Fact]
    public void No_event_is_missed_by_a_shard_that_falls_asleep()
    {
        const int Events = 100_000;
        using var wake = new SemaphoreSlim(0);
        var inbox = new ShardInbox(() => wake.Release(), maxFrameBytes: 1);
        var taken = 0;
        var writer = new Thread(() =>
        {
            for (var i = 1; i <= Events; i++)
            {
                inbox.Post(static () => { });
                // Sometimes wait until the event was taken, so that the other thread falls asleep.
                while (i % 3 == 0 && Volatile.Read(ref taken) < i)
                    Thread.Yield();
            }
        });
        writer.Start();
        while (taken < Events)
        {
            while (inbox.TryTake(out _))
                Volatile.Write(ref taken, taken + 1);
            if (taken < Events && inbox.TryFallAsleep())
                Assert.True(wake.Wait(Patience), $"event {taken + 1} did not wake the shard");
            inbox.WakeUp();
        }

        writer.Join();
    }
}
