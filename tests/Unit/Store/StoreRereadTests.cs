using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>Reading the blocks of the last checkpoint again finds changed ones, and no others.</summary>
public sealed class StoreRereadTests
{
    /// <summary>The end of the freed part is never the start of a block: the first record has address 64.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(5)]
    public void A_changed_byte_is_found_after_any_number_of_checkpoints(int checkpoints)
    {
        using var fixture = new StoreFixture();
        for (var i = 0; i < 100; i++)
            fixture.Put(i, StoreFixture.Value(i, 100));
        for (var i = 0; i < checkpoints; i++)
            fixture.Checkpoint();
        Assert.DoesNotContain(fixture.Store.Reread(), part => part.Damage is not null);
        fixture.Disk.FlipBit("/store/log.0", 8 * 200);
        Assert.Contains("block 0 ", Assert.Single(fixture.Store.Reread(), part => part.Damage is not null).Damage, StringComparison.Ordinal);
    }

    [Fact]
    public void A_changed_byte_is_found_in_the_first_block_that_compaction_has_left()
    {
        using var fixture = new StoreFixture();
        Overwrite(fixture.Store, () => fixture.Store.ReclaimedEnd >= StoreFixture.Small.PageBytes);
        // The checkpoints that follow need all of the log that is left.
        fixture.Checkpoint();
        fixture.Checkpoint();
        Assert.DoesNotContain(fixture.Store.Reread(), part => part.Damage is not null);
        var (segment, block) = Math.DivRem(fixture.Store.ReclaimedEnd / 4096, StoreFixture.Small.SegmentBytes / 4096);
        fixture.Disk.FlipBit($"/store/log.{segment}", 8 * ((block * 4100) + 4000));
        Assert.Single(fixture.Store.Reread(), part => part.Damage is not null);
    }

    [Fact]
    public async Task A_sound_store_has_no_damage_during_writes_checkpoints_and_compaction()
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-reread-").FullName;
        try
        {
            using var store = FasterStateStore.Open(
                new PhysicalFileSystem(), directory, StoreFixture.Small with { IsSynchronous = false, SegmentBytes = 128 << 10 });
            using var stop = new CancellationTokenSource();
            var passes = 0;
            var reading = Task.Run(() =>
            {
                for (; !stop.IsCancellationRequested; Volatile.Write(ref passes, passes + 1))
                    Assert.DoesNotContain(store.Reread(), part => part.Damage is not null);
            });
            // Segments are deleted, and holes grow in others.
            Overwrite(store, () => reading.IsCompleted || (store.ReclaimedEnd >= 512 << 10 && Volatile.Read(ref passes) >= 20));
            await stop.CancelAsync();
            await reading;
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    /// <summary>Overwrites keys and takes checkpoints until a condition holds.</summary>
    private static void Overwrite(FasterStateStore store, Func<bool> isDone)
    {
        var group = store.Open(1);
        for (var index = 1UL; !isDone(); store.ReclaimSpace())
        {
            for (var i = 0; i < 50; i++, index++)
            {
                group.Write(Keyspace.User, StoreFixture.Key((int)(index % 100)), new RecordHeader(index, 0), StoreFixture.Value((int)index, 300));
                group.CompleteEntry(new AppliedPosition(index, 1, 0));
            }

            Assert.True(store.TryBeginCheckpoint());
            for (var wait = default(SpinWait); store.PollCheckpoint() is null;)
                wait.SpinOnce();
        }
    }
}
