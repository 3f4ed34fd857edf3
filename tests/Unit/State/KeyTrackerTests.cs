using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>The keys and locks that a transaction records while it is prepared.</summary>
public sealed class KeyTrackerTests
{
    [Fact]
    public void Locks_of_different_partitions_are_both_recorded_although_their_hashes_are_equal()
    {
        Assert.Equal(HeldKey.HashOf(1, "w-1"u8), HeldKey.HashOf(3, "w-3"u8));
        var tracker = new KeyTracker(new KeyHolds());
        tracker.Begin();
        tracker.NoteLock(1, "w-1"u8);
        tracker.NoteLock(3, "w-3"u8);
        tracker.NoteLock(1, "w-1"u8);
        Assert.Equal(2, tracker.Locks().Length);
    }
}
