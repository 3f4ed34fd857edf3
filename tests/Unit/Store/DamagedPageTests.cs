using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Store.StoreFixture;

namespace RaftKv.Tests.Unit.Store;

/// <summary>A store with blocks that cannot be restored keeps all that is readable, and is whole again when the lost keys are replaced.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class DamagedPageTests
{
    private static readonly FasterStoreOptions Options = KeyFileTests.Options with { PageBytes = 64 << 10, MemoryBytes = 256 << 10 };

    /// <param name="first">The first damaged block. A page has 16.</param>
    [Theory]
    [InlineData(18, 3, 1_000, true)]
    [InlineData(18, 3, 1_000, false)]
    [InlineData(18, 10, 8, true)]
    [InlineData(28, 24, 1_000, true)]
    [InlineData(20, 1, 20_000, true)]
    [InlineData(0, 2, 1_000, true)]
    public void Compaction_names_the_lost_keys_and_passes_them_when_they_are_replaced(int first, int blocks, int valueBytes, bool isSynchronous)
    {
        var keys = 600_000 / (valueBytes + 50);
        using var fixture = Damaged(Options with { IsSynchronous = isSynchronous }, keys, valueBytes, first, blocks);
        var lost = Enumerable.Range(0, keys).Where(key => Record.Exception(() => fixture.Get(key)) is UnreadableRecordException).ToList();
        Assert.NotEmpty(lost);
        List<int> named = [];
        for (Reclaim(fixture); fixture.Store.LostRecords is { Count: > 0 } records; Reclaim(fixture))
        {
            foreach (var key in records.Select(record => int.Parse(record.Key.Span[4..], provider: null)))
            {
                Reclaim(fixture);
                Assert.Same(records, fixture.Store.LostRecords);
                named.Add(key);
                fixture.Group.Remove(Keyspace.User, Key(key));
                fixture.Complete();
            }
        }

        Assert.Equal(lost, named);
        // No further checkpoint than those that the store has requested.
        fixture.Options = fixture.Options with { UsesKeyFiles = false };
        fixture.Restart();
        for (var key = 0; key < keys; key++)
            Assert.Equal(lost.BinarySearch(key) >= 0 ? null : Value(key, valueBytes), fixture.Get(key));
    }

    /// <param name="first">Block 31 is the one by which the second key file is recognised. Block 130 would be loaded into the pages.</param>
    [Theory]
    [InlineData(18)]
    [InlineData(31)]
    [InlineData(130)]
    public void The_only_copy_opens_with_all_that_is_readable(int first)
    {
        using var fixture = Damaged(Options, keys: 570, valueBytes: 1_000, first, blocks: 1);
        Assert.Contains(fixture.Store.Reread(), part => part is { Damage: not null, IsRestored: false });
        fixture.Checkpoint();
        fixture.Store.Dispose();
        Assert.Throws<StoreDamagedException>(() => FasterStateStore.Open(fixture.Disk, "/store", Options));
        fixture.Options = Options with { KeepsDamage = true };
        fixture.Restart();
        var failures = Enumerable.Range(0, 570).Select(key => Record.Exception(() => Assert.Equal(Value(key, 1_000), fixture.Get(key))));
        Assert.InRange(failures.OfType<Exception>().Select(Assert.IsType<UnreadableRecordException>).Count(), 4, 5);
    }

    /// <summary>A record of 8 bytes more moves all further ones. One of them then has only its first word in the damaged block.</summary>
    [Fact]
    public void Compaction_ends_wherever_a_record_begins()
    {
        for (var shift = 0; shift < 64; shift += 8)
        {
            using var fixture = Damaged(Options, keys: 6_000, valueBytes: 8, first: 2, blocks: 1, shift);
            var lost = Enumerable.Range(0, 300).Where(key => Record.Exception(() => fixture.Get(key)) is not null).ToList();
            lost.ForEach(key => fixture.Put(key, Value(key, 8)));
            Reclaim(fixture);
            Assert.InRange(fixture.Store.ReclaimedEnd, Options.PageBytes, long.MaxValue);
            Assert.All(Enumerable.Range(0, 300), key => Assert.Equal(Value(key, 8), fixture.Get(key)));
        }
    }

    [Fact]
    public void Compaction_tries_again_after_a_passing_failure()
    {
        using var fixture = Damaged(Options, keys: 570, valueBytes: 1_000, first: 2, blocks: 1);
        Assert.Throws<UnreadableRecordException>(() => fixture.Group.ComputeHash());
        Reclaim(fixture);
        Assert.NotEmpty(fixture.Store.LostRecords);
        fixture.Disk.FlipBit("/store/log.0", BitOf(2));
        for (var key = 570; key < 870; key++)
            fixture.Put(key, new byte[1_000]);
        Reclaim(fixture);
        Assert.InRange(fixture.Store.ReclaimedEnd, Options.PageBytes, long.MaxValue);
        Assert.All(Enumerable.Range(0, 570), key => Assert.Equal(Value(key, 1_000), fixture.Get(key)));
    }

    [Fact]
    public void The_key_file_of_a_damaged_page_stays_on_a_nearly_full_disk()
    {
        using var fixture = Damaged(Options, keys: 570, valueBytes: 1_000, first: 18, blocks: 1);
        Assert.Throws<UnreadableRecordException>(() => fixture.Group.ComputeHash());
        fixture.Disk.Capacity = fixture.Disk.Used + Options.ReserveBytes;
        fixture.Store.MeasureSpace();
        Assert.Equal(["keys.1"], fixture.Disk.List("/store").Where(FasterStateStore.KeyFileFormat.IsOf));
    }

    [Fact]
    public void Damage_to_records_that_are_still_in_memory_costs_nothing()
    {
        using var fixture = Damaged(Options, keys: 100, valueBytes: 1_000, first: 3, blocks: 2);
        Assert.Contains(fixture.Store.Reread(), part => part is { Damage: not null, IsRestored: false });
        Reclaim(fixture);
        fixture.Restart();
        for (var key = 0; key < 100; key++)
            Assert.Equal(Value(key, 1_000), fixture.Get(key));
    }

    private static StoreFixture Damaged(FasterStoreOptions options, int keys, int valueBytes, int first, int blocks, int shift = 0)
    {
        var fixture = new StoreFixture(options);
        fixture.Group.Write(Keyspace.Elements, "shift"u8, default, new byte[shift]);
        fixture.Group.Clear(Keyspace.Elements);
        for (var key = 0; key < keys; key++)
        {
            Wait.Until(() => fixture.Store.HasRoomFor(valueBytes));
            fixture.Put(key, Value(key, valueBytes));
        }

        fixture.Checkpoint();
        fixture.Checkpoint();
        fixture.Restart();
        fixture.Disk.Drop("/store/parity.0");
        for (var block = first; block < first + blocks; block++)
            fixture.Disk.FlipBit("/store/log.0", BitOf(block));
        return fixture;
    }

    private static int BitOf(int block) => 8 * ((block * 4_100) + 100);

    private static void Reclaim(StoreFixture fixture) => Wait.Until(() =>
    {
        for (var step = 0; step < 100 && fixture.Store.HasReclaimableSpace; step++)
        {
            if (fixture.Store.ReclaimSpace())
                fixture.Checkpoint();
        }

        return !fixture.Store.HasReclaimableSpace;
    });
}
