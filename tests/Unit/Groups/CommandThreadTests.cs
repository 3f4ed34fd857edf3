using RaftKv.Consensus.Groups.Turns;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A command's thread in real time. The test's thread is the shard's.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class CommandThreadTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_shard_goes_on_while_the_disk_hangs_and_the_command_then_waits_for_a_slice(bool isStopped)
    {
        using var disk = new HungDisk();
        using var woken = new ManualResetEventSlim();
        var thread = new CommandThread(isRealTime: true, woken.Set);
        var accesses = 0;
        thread.Begin(() =>
        {
            thread.ReadDisk(disk, 1, null);
            thread.BeginLastSlice();
            accesses++;
        });
        thread.RunSlice();
        Assert.False(thread.IsReady || thread.HasEnded);
        disk.Answer.Set();
        Assert.True(woken.Wait(Patience));
        Assert.Equal((true, 0), (thread.IsReady, accesses));
        if (isStopped)
            thread.Stop();
        else
            thread.RunSlice();
        Assert.Equal((true, isStopped ? 0 : 1, isStopped), (thread.HasEnded, accesses, thread.Failure is CommandInterruptedException));
    }

    [Fact]
    public void A_command_that_computes_between_its_accesses_never_has_the_store_outside_of_a_slice()
    {
        using var woken = new AutoResetEvent(false);
        var thread = new CommandThread(isRealTime: true, () => woken.Set());
        var isLent = false;
        thread.Begin(() =>
        {
            for (var i = 0; i < 10_000; i++)
            {
                thread.BeginAccess(isUsedUp: i % 700 == 0, 0);
                Thread.SpinWait(i % 499 == 0 ? 100_000 : 1);
                var wasLent = Volatile.Read(ref isLent);
                thread.EndAccess();
                Assert.True(wasLent);
                Thread.SpinWait(i % 500 == 0 ? 100_000 : 1);
            }

            thread.BeginLastSlice();
        });
        while (!thread.HasEnded)
        {
            Assert.True(thread.IsReady || woken.WaitOne(Patience));
            Volatile.Write(ref isLent, true);
            thread.RunSlice(canJoin: true);
            Volatile.Write(ref isLent, false);
        }

        Assert.Null(thread.Failure);
    }

    private sealed class HungDisk : IPinnedRecords
    {
        public ManualResetEventSlim Answer { get; } = new();

        public RecordHeader Read(long address, PooledBuffer? value) => Answer.Wait(Patience) ? default : throw new TimeoutException();

        public void Dispose() => Answer.Dispose();
    }
}
