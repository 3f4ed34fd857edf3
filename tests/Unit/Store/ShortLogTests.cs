using RaftKv.Engine.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>A start reads the whole log of a store. So a log below the floor of compaction must not keep all of its garbage.</summary>
public sealed class ShortLogTests
{
    private const int Floor = 1 << 20, ValueBytes = 1000;

    [Theory]
    [InlineData(700, 50, true)]
    [InlineData(700, 280, false)]
    [InlineData(200, 10, false)]
    public void A_short_log_is_compacted_without_extra_checkpoints_if_little_of_it_is_live(int written, int kept, bool isCompacted)
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { CompactionFloor = Floor });
        for (var i = 0; i < written; i++)
            fixture.Put(i, StoreFixture.Value(i, ValueBytes));
        fixture.Checkpoint();
        var before = fixture.Store.LogBytes;
        for (var i = 0; i < written - kept; i++)
        {
            fixture.Group.Remove(Keyspace.User, StoreFixture.Key(i));
            fixture.Complete();
        }

        Assert.False(fixture.Store.HasReclaimableSpace);
        fixture.Checkpoint();
        fixture.Restart();
        Assert.Equal(isCompacted, fixture.Store.LogBytes < before);
        for (var i = 0; i < written; i++)
            Assert.Equal(i >= written - kept ? StoreFixture.Value(i, ValueBytes) : null, fixture.Get(i));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_files_follow_the_live_data_in_spare_time(bool restarts)
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { CompactionFloor = Floor / 4 });
        for (var i = 0; i < 1000; i++)
            fixture.Put(i, StoreFixture.Value(i, ValueBytes));
        foreach (var i in Enumerable.Range(0, 1000).Where(i => i % 5 != 0))
            fixture.Group.Remove(Keyspace.User, StoreFixture.Key(i));
        fixture.Complete();
        fixture.Checkpoint();
        if (restarts)
            fixture.Restart();
        fixture.Complete();
        fixture.Store.OnSpareTime();
        fixture.Complete();
        Assert.False(fixture.Store.HasReclaimableSpace);
        fixture.Store.OnSpareTime();
        for (var step = 0; step < 1000 && fixture.Store.HasReclaimableSpace; step++)
        {
            if (fixture.Store.ReclaimSpace())
                fixture.Checkpoint();
        }

        Assert.False(fixture.Store.HasReclaimableSpace);
        Assert.InRange(fixture.Store.DiskBytes, 0, 5 * fixture.Store.LiveBytes / 2);
        for (var i = 0; i < 1000; i++)
            Assert.Equal(i % 5 == 0 ? StoreFixture.Value(i, ValueBytes) : null, fixture.Get(i));
    }

    [Fact]
    public void Compaction_waits_after_a_start_but_frequent_starts_do_not_prevent_it()
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { CompactionFloor = Floor });
        var mostExcess = 0L;
        for (var i = 1; i <= 8000; i++)
        {
            fixture.Put(i % 1000, StoreFixture.Value(i, ValueBytes));
            mostExcess = Math.Max(mostExcess, fixture.Store.LogBytes - (2 * fixture.Store.LiveBytes));
            if (i % 200 != 0)
                continue;
            fixture.Checkpoint();
            fixture.Restart();
        }

        Assert.InRange(mostExcess, Floor / 2, Floor);
    }
}
