using System.Globalization;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>A store verifies its log and builds its indexes in one pass.</summary>
public sealed class StoreOpeningTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Reads_find_the_newest_records_when_tombstones_fill_the_buckets(bool isSynchronous)
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { CompactionFloor = 1 << 30, IsSynchronous = isSynchronous });
        for (var round = 0; round < 3; round++)
        {
            for (var key = 0; key < 2_000; key++)
                fixture.Put(key, StoreFixture.Value(key + round, key % 50));
            for (var key = 0; key < 2_000; key++)
            {
                if (key % 10 != round)
                    fixture.Group.Remove(Keyspace.User, StoreFixture.Key(key));
            }

            fixture.Complete();
            fixture.Checkpoint();
            fixture.Restart();
            Assert.Equal(200, fixture.Group.Count(Keyspace.User));
            for (var key = 0; key < 2_000; key++)
                Assert.Equal(key % 10 == round ? StoreFixture.Value(key + round, key % 50) : null, fixture.Get(key));
        }
    }

    /// <summary>The later signs are those of Swedish, Hebrew and Persian.</summary>
    [Theory]
    [InlineData("\u2013", "\u2013")]
    [InlineData("\u2212", "-")]
    [InlineData("-", "\u200E-")]
    [InlineData("\u200E\u2212", "-")]
    public void A_checkpoint_opens_under_any_minus_sign(string atCheckpoint, string atStart)
    {
        var before = CultureInfo.CurrentCulture;
        try
        {
            CultureInfo.CurrentCulture = With(atCheckpoint);
            using var fixture = new StoreFixture();
            fixture.Put(1, [1]);
            fixture.Checkpoint();
            CultureInfo.CurrentCulture = With(atStart);
            fixture.Restart();
            Assert.Equal([1], fixture.Get(1));
            Assert.Equal(atStart, NumberFormatInfo.CurrentInfo.NegativeSign);
        }
        finally
        {
            CultureInfo.CurrentCulture = before;
        }

        static CultureInfo With(string minus) => new("") { NumberFormat = { NegativeSign = minus } };
    }

    [Fact]
    public void Keys_that_lived_only_in_memory_take_no_memory_after_a_start()
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { CompactionFloor = 1 << 30 });
        for (var key = 0; key < 5_000; key++)
        {
            fixture.Put(key, [1]);
            fixture.Group.Remove(Keyspace.User, StoreFixture.Key(key));
        }

        fixture.Complete();
        fixture.Checkpoint();
        var before = fixture.Store.IndexBytes;
        fixture.Restart();
        Assert.InRange(fixture.Store.IndexBytes, 0, before);
        Assert.Equal(0, fixture.Group.Count(Keyspace.User));
    }

    [Theory]
    [InlineData(200, 1000, false)]
    [InlineData(6000, 1, true)]
    public void The_pages_get_the_memory_that_the_indexes_leave(int keys, int valueBytes, bool needsDisk)
    {
        const int Memory = 320 << 10;
        using var fixture = new StoreFixture(StoreFixture.Small with { MemoryBytes = 1 << 20, PageLimit = 32 << 10, OpeningBytes = Memory });
        for (var key = 0; key < keys; key++)
            fixture.Put(key, StoreFixture.Value(key, valueBytes));
        fixture.Checkpoint();
        fixture.Restart();
        Assert.Equal(needsDisk, fixture.Group.HasRecordsOnDisk);
        Assert.InRange(fixture.Store.PageBytes + fixture.Store.IndexBytes, Memory / 2, Memory + fixture.Options.PageBytes);
        for (var key = 0; key < keys; key++)
            Assert.Equal(StoreFixture.Value(key, valueBytes), fixture.Get(key));
    }

    [Fact]
    public void A_log_may_end_at_the_end_of_a_block_or_of_a_page()
    {
        using var fixture = new StoreFixture();
        var overhead = (int)StoreSpace.RecordSize(StoreFixture.Key(0).Length, 4) - 4;
        for (var last = 0; last < 24; last++)
        {
            fixture.Put(last, ValueOf(last));
            fixture.Checkpoint();
            fixture.Restart();
            Assert.Equal(((last + 1) * HybridLogDevice.BlockSize) - 64, fixture.Store.LogBytes);
            for (var key = 0; key <= last; key++)
                Assert.Equal(ValueOf(key), fixture.Get(key));
        }

        byte[] ValueOf(int key) => StoreFixture.Value(key, HybridLogDevice.BlockSize - overhead - (key == 0 ? 64 : 0));
    }

    [Fact]
    public void Damage_is_found_in_each_block_of_values_and_of_garbage()
    {
        var options = StoreFixture.Small with { SegmentBytes = 1 << 20, CompactionFloor = 1 << 30, WritesParities = false };
        using var fixture = new StoreFixture(options);
        for (var i = 0; i < 8; i++)
            fixture.Put(i / 2, StoreFixture.Value(i, 10_000));
        fixture.Checkpoint();
        fixture.Checkpoint();
        for (var block = 0; block < fixture.Store.LogBytes / HybridLogDevice.BlockSize; block++)
        {
            var disk = fixture.Disk.Crash(1);
            using (var file = disk.Open("/store/log.0", OpenMode.Existing))
                file.Write((block * HybridLogBlocks.StoredBlock(isEncrypted: false)) + 100, "damage"u8);
            var damage = Assert.Throws<StoreDamagedException>(() => FasterStateStore.Open(disk, "/store", options));
            Assert.Contains($"block {block} ", damage.Message, StringComparison.Ordinal);
        }
    }

    [Fact]
    public void Opening_allocates_no_buffer_for_a_page_or_a_value()
    {
        var options = new FasterStoreOptions { IsSynchronous = true, IndexBytes = 4 << 10, ReserveBytes = 32 << 10 };
        Assert.InRange(AllocatedByOpening(12 << 20), 0, AllocatedByOpening(0) + (6 << 20));

        long AllocatedByOpening(int valueBytes)
        {
            using var fixture = new StoreFixture(options);
            if (valueBytes > 0)
                fixture.Put(1, new byte[valueBytes]);
            fixture.Checkpoint();
            var disk = new OverlayFileSystem(fixture.Disk.Crash(1));
            var before = GC.GetAllocatedBytesForCurrentThread();
            using var store = FasterStateStore.Open(disk, "/store", options);
            return GC.GetAllocatedBytesForCurrentThread() - before;
        }
    }
}
