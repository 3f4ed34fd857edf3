using RaftKv.Engine;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>Compaction runs while a third of the log is garbage, however it arose and whether or not writes follow.</summary>
public sealed class CompactionRuleTests
{
    private const int Floor = 1 << 20, ValueBytes = 1000;

    [Theory]
    [InlineData(700, 50, true)]
    [InlineData(700, 280, true)]
    [InlineData(700, 500, false)]
    [InlineData(200, 10, false)]
    public void A_short_log_is_compacted_without_extra_checkpoints_if_it_has_enough_garbage(int written, int kept, bool isCompacted)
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

        Assert.Equal(0, Reclaim(fixture, hasSpareTime: false));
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
        Reclaim(fixture, hasSpareTime: true);
        Assert.InRange(fixture.Store.DiskBytes, 0, 7 * fixture.Store.LiveBytes / 4);
        for (var i = 0; i < 1000; i++)
            Assert.Equal(i % 5 == 0 ? StoreFixture.Value(i, ValueBytes) : null, fixture.Get(i));
    }

    /// <summary>The step after an entry handles 2,048 records, and each long value is as long as 16,000 short ones.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    [Trait(Tier.Name, Tier.Gate)]
    public void Long_values_that_wait_for_overdue_compaction_do_not_outrun_the_copies_of_short_records(bool overwrites)
    {
        const int Long = 1 << 20, Keys = 100_000;
        using var fixture = new StoreFixture(StoreFixture.Small with { PageBytes = 2 * Long, MemoryBytes = 8 * Long, SegmentBytes = 8 * Long });
        for (var i = 0; i < Keys; i++)
            fixture.Put(i, [1]);
        var value = new byte[Long - 200];
        for (var i = 0; i < 70; i++)
        {
            while (fixture.Store.IsCompactionOverdue)
                fixture.Store.ReclaimSpace();
            if (!overwrites && fixture.Group.Remove(Keyspace.User, StoreFixture.Key(Keys + i - 1)))
                fixture.Complete();
            fixture.Put(overwrites ? Keys : Keys + i, value);
            Assert.InRange(fixture.Store.LogBytes, 0, (3 * fixture.Store.LiveBytes) + (2 * fixture.Options.MemoryBytes));
        }
    }

    [Fact]
    public void Compaction_waits_after_a_start_but_frequent_starts_do_not_prevent_it()
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { CompactionFloor = Floor });
        var mostExcess = 0L;
        for (var i = 1; i <= 8000; i++)
        {
            fixture.Put(i % 1000, StoreFixture.Value(i, ValueBytes));
            mostExcess = Math.Max(mostExcess, fixture.Store.LogBytes - (3 * fixture.Store.LiveBytes / 2));
            if (i % 200 != 0)
                continue;
            fixture.Checkpoint();
            fixture.Restart();
        }

        Assert.InRange(mostExcess, Floor / 2, Floor);
        Assert.InRange(fixture.Store.MeasureRoom().Garbage, 0, fixture.Store.LogBytes);
    }

    [Theory]
    [InlineData(30, false)]
    [InlineData(40, true)]
    public void A_dropped_group_counts_like_other_garbage(int percent, bool isCompacted)
    {
        using var fixture = new StoreFixture();
        for (var i = 0; i < 3000; i++)
        {
            var group = fixture.Store.Open(i % 100 < percent ? 2u : 1u);
            group.Write(Keyspace.User, StoreFixture.Key(i), new RecordHeader(1, 0), StoreFixture.Value(i, 100));
            group.CompleteEntry(new AppliedPosition((ulong)i + 1, 1, 0));
        }

        var before = fixture.Store.LogBytes;
        fixture.Store.Drop(2);
        Reclaim(fixture, hasSpareTime: false);
        Assert.Equal(isCompacted, fixture.Store.LogBytes < before);
        Assert.InRange(fixture.Store.LogBytes, 0, 3 * fixture.Store.LiveBytes / 2);
    }

    [Theory]
    [InlineData(64 << 10, true)]
    [InlineData(16 << 20, false)]
    public void A_busy_store_requests_checkpoints_only_if_its_files_exceed_its_memory(int memoryBytes, bool requests)
    {
        const int Keys = 3000;
        using var fixture = new StoreFixture(StoreFixture.Small with { MemoryBytes = memoryBytes });
        var (random, checkpoints, most) = (new SeededRandom(1), 0, 0L);
        for (var i = 0; i < 4 * Keys; i++)
        {
            fixture.Put(i < Keys ? i : random.Below(Keys), StoreFixture.Value(i, 250 + (i % 7)));
            most = Math.Max(most, fixture.Store.DiskBytes);
            if (i % 50 == 0)
                checkpoints += Reclaim(fixture, hasSpareTime: false);
        }

        Assert.Equal(requests, checkpoints > 0);
        Assert.Equal(requests, most < 2 * fixture.Store.LiveBytes);
        Reclaim(fixture, hasSpareTime: true);
        Assert.InRange(fixture.Store.DiskBytes, 0, 7 * fixture.Store.LiveBytes / 4);
    }

    /// <summary>Long records are known to leave a part of each page unused. For shorter ones, a pass over the log shows it.</summary>
    [Theory]
    [InlineData(8200, 0)]
    [InlineData(3300, 1)]
    public void Unused_ends_of_pages_are_no_reason_to_copy_again_and_again(int valueBytes, int passes)
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { MaxGarbage = 0.1 });
        for (var i = 0; i < 100; i++)
            fixture.Group.Write(Keyspace.User, StoreFixture.Key(i), new RecordHeader(1, 0), StoreFixture.Value(i, valueBytes));
        var length = fixture.Store.TailAddress;
        fixture.Complete();
        Reclaim(fixture, hasSpareTime: true);
        Assert.Equal(passes, Math.Round((fixture.Store.TailAddress - length) / (double)length));
    }

    /// <summary>Calls the store as a shard does, until it has no work. Returns the number of checkpoints.</summary>
    private static int Reclaim(StoreFixture fixture, bool hasSpareTime)
    {
        for (int step = 0, checkpoints = 0; ; step++)
        {
            Assert.InRange(step, 0, 1000);
            if (hasSpareTime)
                fixture.Store.OnSpareTime();
            if (!fixture.Store.HasReclaimableSpace)
                return checkpoints;
            if (!fixture.Store.ReclaimSpace())
                continue;
            fixture.Checkpoint();
            checkpoints++;
        }
    }
}
