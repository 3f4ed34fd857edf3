using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>
/// Damaged blocks in the only copy of the data. The redundancy restores a few of them. Beyond that, only the records in them cannot be read.
/// </summary>
public sealed class DamagedBlockTests
{
    private const int Keys = 15_000;

    /// <summary>The log is longer than the first row of the redundancy, which has 1 MiB.</summary>
    private static readonly FasterStoreOptions Options = StoreFixture.Small with { SegmentBytes = 4 << 20, CompactionFloor = 1 << 30 };

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [Trait(Tier.Name, Tier.Gate)]
    public void Unreadable_neighbours_cost_no_data(ulong keys)
    {
        using var fixture = Filled(keys);
        // They are parts of 8 blocks.
        for (var sector = 10; sector < 17; sector++)
            fixture.Disk.SpoilSector("/store/log.0", sector * 4096);
        fixture.Disk.FlipBit("/store/log.0", 8 * 300 * 4096);
        AssertAllAreReadable(fixture);
        Assert.Equal(2, fixture.Store.Reread().Count(part => part is { Damage: not null, IsRestored: true }));
        Assert.DoesNotContain(fixture.Store.Reread(), part => part is { Damage: not null, IsRestored: false });
        fixture.Restart();
        AssertAllAreReadable(fixture);
        fixture.Put(1, StoreFixture.Value(1, 100));
        fixture.Checkpoint();
    }

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Blocks_that_cannot_be_restored_cost_only_their_records()
    {
        using var fixture = Filled(0);
        for (var sector = 10; sector < 40; sector++)
            fixture.Disk.SpoilSector("/store/log.0", sector * 4096);
        var lost = 0;
        for (var i = 0; i < Keys; i++)
        {
            try
            {
                Assert.Equal(StoreFixture.Value(i, 100), fixture.Get(i));
            }
            catch (UnreadableRecordException)
            {
                lost++;
            }
        }

        // A lookup also reads the records of other keys in the same bucket of the small hash index.
        Assert.InRange(lost, 30 * 4096 / 150, Keys / 2);
        Assert.Single(fixture.Store.Reread(), part => part is { Damage: not null, IsRestored: false });
        fixture.Put(Keys, [1]);
        fixture.Checkpoint();
        Assert.Equal([1], fixture.Get(Keys));
    }

    /// <summary>Queries, backups and snapshots read records by address. The damage must not fail the next read of the thread.</summary>
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void A_read_by_address_reports_the_damage_of_its_own_record(ulong keys)
    {
        using var fixture = Filled(keys);
        for (var sector = 10; sector < 40; sector++)
            fixture.Disk.SpoilSector("/store/log.0", sector * 4096);
        using var pinned = fixture.Group.PinRecords();
        using var value = new PooledBuffer();
        Assert.True(fixture.Group.MustReadDisk(Keyspace.User, StoreFixture.Key(600), out var damaged));
        Assert.Throws<UnreadableRecordException>(() => pinned.Read(damaged.Address, value));
        Assert.True(fixture.Group.MustReadDisk(Keyspace.User, StoreFixture.Key(5000), out var intact));
        pinned.Read(intact.Address, value);
        Assert.Equal(StoreFixture.Value(5000, 100), value.Span);
    }

    /// <summary>The directory comes from a version without redundancy, whose node accepted writes.</summary>
    [Fact]
    public void Redundancy_takes_no_space_that_writes_need()
    {
        const long Headroom = 4 << 20;
        using var fixture = Filled(0, Options with { LogHeadroomBytes = Headroom });
        fixture.Disk.Drop("/store/parity.0");
        fixture.Disk.Drop("/store/manifest-00000000000000000001.copy");
        fixture.Restart(capacity: fixture.Disk.Used + Headroom + (48 << 10));
        Assert.DoesNotContain(fixture.Store.Reread(), part => part.Damage is not null);
        fixture.Store.MeasureSpace();
        Assert.False(fixture.Store.IsShortOfSpace);
    }

    /// <summary>An inspection keeps all changes in memory.</summary>
    [Fact]
    public void A_store_can_be_opened_without_adding_redundancy()
    {
        using var fixture = Filled(0);
        fixture.Store.Dispose();
        fixture.Disk.Drop("/store/parity.0");
        fixture.Disk.Drop("/store/manifest-00000000000000000001.copy");
        using var store = FasterStateStore.Open(fixture.Disk, "/store", Options with { WritesParities = false });
        Assert.False(fixture.Disk.FileExists("/store/parity.0"));
    }

    /// <summary>An earlier version deletes manifests without their copies. These would keep an old data key in use.</summary>
    [Fact]
    public void The_copy_of_a_deleted_manifest_is_deleted_too()
    {
        using var fixture = new StoreFixture();
        fixture.Checkpoint();
        fixture.Disk.Drop("/store/manifest-00000000000000000000");
        fixture.Checkpoint();
        Assert.False(fixture.Disk.FileExists("/store/manifest-00000000000000000000.copy"));
    }

    /// <summary>The directory comes from a version without redundancy.</summary>
    [Fact]
    public void The_check_of_the_disk_adds_missing_redundancy()
    {
        using var fixture = Filled(0);
        fixture.Disk.Drop("/store/parity.0");
        Assert.DoesNotContain(fixture.Store.Reread(), part => part.Damage is not null);
        SyncRedundancy(fixture);
        fixture.Disk.SpoilSector("/store/log.0", 10 * 4096);
        fixture.Restart();
        AssertAllAreReadable(fixture);
    }

    /// <summary>It ignores the redundancy, and leaves a manifest without a copy.</summary>
    [Fact]
    public void The_first_start_after_an_earlier_version_renews_the_redundancy()
    {
        using var fixture = Filled(0);
        fixture.Disk.Drop("/store/parity.0");
        fixture.Disk.Drop("/store/manifest-00000000000000000001.copy");
        fixture.Restart();
        fixture.Disk.SpoilSector("/store/log.0", 10 * 4096);
        AssertAllAreReadable(fixture);
    }

    /// <summary>Records that no checkpoint contains have no redundancy yet.</summary>
    [Fact]
    public void A_read_that_fails_once_is_repeated()
    {
        var files = new InterposedFileSystem(new SimulatedFileSystem());
        using var store = FasterStateStore.Open(files, "/store", StoreFixture.Small);
        var group = store.Open(1);
        for (var i = 1; i <= 1000; i++)
        {
            group.Write(Keyspace.User, StoreFixture.Key(i), new RecordHeader((ulong)i, 0), StoreFixture.Value(i, 100));
            group.CompleteEntry(new AppliedPosition((ulong)i, 1, 0));
        }

        var failures = 0;
        files.BeforeRead = _ =>
        {
            if (failures++ == 0)
                throw new IOException("Input/output error (injected).");
        };
        using var value = new PooledBuffer();
        Assert.True(group.Read(Keyspace.User, StoreFixture.Key(1), value, out _));
        Assert.Equal(StoreFixture.Value(1, 100), value.Span);
        Assert.True(failures > 1);
    }

    /// <summary>A start writes the last block again, which shares the sector with an earlier one.</summary>
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void An_unreadable_sector_at_the_end_of_the_log_costs_no_data(ulong keys)
    {
        using var fixture = Filled(keys);
        var stored = keys == 0 ? 4100 : 4124;
        fixture.Disk.SpoilSector("/store/log.0", fixture.Disk.ReadAll("/store/log.0").Length - stored);
        fixture.Restart();
        AssertAllAreReadable(fixture);
        Assert.DoesNotContain(fixture.Store.Reread(), part => part.Damage is not null);
    }

    [Fact]
    public void A_damaged_header_of_an_encrypted_log_costs_no_data()
    {
        using var fixture = Filled(1);
        fixture.Disk.FlipBit("/store/log.0", 8 * 20);
        fixture.Restart();
        AssertAllAreReadable(fixture);
    }

    [Fact]
    public void A_damaged_manifest_costs_no_data()
    {
        using var fixture = Filled(0);
        fixture.Disk.FlipBit("/store/manifest-00000000000000000001", 300);
        fixture.Restart();
        AssertAllAreReadable(fixture);
    }

    private static StoreFixture Filled(ulong keys, FasterStoreOptions? options = null)
    {
        var fixture = new StoreFixture((options ?? Options) with { Keys = TestKeys.For(keys) });
        for (var i = 0; i < Keys; i++)
            fixture.Put(i, StoreFixture.Value(i, 100));
        fixture.Checkpoint();
        SyncRedundancy(fixture);
        return fixture;
    }

    /// <summary>The store does not sync its redundancy. The system writes it within half a minute.</summary>
    private static void SyncRedundancy(StoreFixture fixture)
    {
        using var redundancy = fixture.Disk.Open("/store/parity.0", OpenMode.Existing);
        redundancy.SyncData();
        fixture.Disk.SyncDirectory("/store");
    }

    private static void AssertAllAreReadable(StoreFixture fixture)
    {
        for (var i = 0; i < Keys; i++)
            Assert.Equal(StoreFixture.Value(i, 100), fixture.Get(i));
    }
}
