using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;
using static RaftKv.Tests.Unit.Store.StoreFixture;

namespace RaftKv.Tests.Unit.Store;

/// <summary>A start takes the keys of whole pages from files of their own.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class KeyFileTests
{
    private const int Keys = 600, ValueBytes = 1_000;
    private const string Second = "/store/keys.1";

    internal static readonly FasterStoreOptions Options = Small with { CompactionFloor = 1 << 30, SegmentBytes = 4 << 20 };

    [Theory]
    [InlineData(0, true)]
    [InlineData(1, false)]
    public void A_start_reads_one_block_of_each_page_and_has_the_same_state(ulong encryption, bool isSynchronous)
    {
        using var fixture = Fill(Options with
        {
            PageBytes = 128 << 10,
            MemoryBytes = 512 << 10,
            Keys = TestKeys.For(encryption),
            IsSynchronous = isSynchronous,
        }, keys: 3_000);
        var (hash, expiry, pages) = (fixture.Group.ComputeHash(), fixture.Group.EarliestExpiry, fixture.Store.TailAddress >> 17);
        Wait.Until(() => fixture.Disk.FileExists("/store/keys.0"));
        fixture.Store.Dispose();
        Assert.Equal(encryption == 0, fixture.Disk.ReadAll(Second).AsSpan().IndexOf("key-0"u8) >= 0);
        var reads = 0;
        var disk = new InterposedFileSystem(fixture.Disk) { BeforeRead = path => reads += path == "/store/log.0" ? 1 : 0 };
        using var store = FasterStateStore.Open(disk, "/store", fixture.Options);
        // Without key files, each page takes four reads.
        Assert.InRange(reads, pages, pages + 12);
        Assert.Equal((hash, expiry), (store.Open(1).ComputeHash(), store.Open(1).EarliestExpiry));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void A_file_that_is_missing_damaged_short_or_of_another_page_is_written_again(ulong encryption)
    {
        using var fixture = Fill(Options with { Keys = TestKeys.For(encryption) }, keys: 100);
        var (hash, length) = (fixture.Group.ComputeHash(), fixture.Disk.ReadAll(Second).Length);
        fixture.Store.Dispose();
        Check(null);
        Check(fixture.Disk.ReadAll("/store/keys.2"));
        // A plain file does not use the header's place for a data key.
        foreach (var i in Enumerable.Range(0, length).Where(i => i % 9 == 0 && (encryption == 1 || i is < 12 or >= 48)))
        {
            var content = fixture.Disk.ReadAll(Second);
            Check(content[..i]);
            content[i] ^= 1;
            Check(content);
        }

        void Check(byte[]? content)
        {
            Replace(fixture.Disk, Second, content);
            using var store = FasterStateStore.Open(fixture.Disk, "/store", fixture.Options);
            Assert.Equal((hash, length), (store.Open(1).ComputeHash(), fixture.Disk.ReadAll(Second).Length));
            Assert.NotEqual(content, fixture.Disk.ReadAll(Second));
        }
    }

    [Fact]
    public void A_file_of_another_log_is_not_used()
    {
        using var fixture = Fill(Options);
        using var other = Fill(Options, first: 7);
        var hash = fixture.Group.ComputeHash();
        Replace(fixture.Disk, Second, other.Disk.ReadAll(Second));
        fixture.Restart();
        Assert.Equal(hash, fixture.Group.ComputeHash());
    }

    [Fact]
    public void An_earlier_checkpoint_deletes_the_files_of_later_pages()
    {
        using var fixture = Fill(Options);
        var before = ListFiles(fixture.Disk);
        for (var key = 0; key < 100; key++)
            fixture.Put(key, new byte[ValueBytes]);
        fixture.Checkpoint();
        Assert.NotEqual(before, ListFiles(fixture.Disk));
        StoreManifest.Delete(fixture.Disk, "/store", StoreManifest.List(fixture.Disk, "/store")[0]);
        fixture.Disk.SyncDirectory("/store");
        fixture.Restart();
        Assert.Equal(before, ListFiles(fixture.Disk));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Damage_that_a_read_or_the_scrubber_has_found_is_found_by_the_next_start(bool scrubs)
    {
        using var fixture = Fill(Options);
        fixture.Checkpoint();
        fixture.Store.Dispose();
        fixture.Disk.Drop("/store/parity.0");
        fixture.Disk.FlipBit("/store/log.0", 8 * 5 * 4_200);
        Assert.Throws<StoreDamagedException>(() => FasterStateStore.Open(fixture.Disk, "/store", Options with { UsesKeyFiles = false }));
        using (var store = FasterStateStore.Open(fixture.Disk, "/store", Options))
        {
            if (scrubs)
                Assert.Contains(store.Reread(), part => part is { Damage: not null, IsRestored: false });
            else
                Assert.Throws<UnreadableRecordException>(() => store.Open(1).ComputeHash());
        }

        Assert.Throws<StoreDamagedException>(() => FasterStateStore.Open(fixture.Disk, "/store", Options));
    }

    [Fact]
    public void Damage_to_a_record_of_the_group_itself_is_found_by_the_start()
    {
        using var fixture = new StoreFixture(Options);
        fixture.Group.Write(Keyspace.System, "own"u8, default, new byte[9_000]);
        for (var key = 0; key < Keys; key++)
            fixture.Put(key, new byte[ValueBytes]);
        fixture.Checkpoint();
        fixture.Checkpoint();
        fixture.Disk.Drop("/store/parity.0");
        fixture.Disk.FlipBit("/store/log.0", 8 * 5_000);
        Assert.Throws<StoreDamagedException>(() => FasterStateStore.Open(fixture.Disk, "/store", Options));
    }

    [Fact]
    public void Damage_that_prevents_a_file_is_reported()
    {
        using var fixture = Fill(Options);
        Replace(fixture.Disk, Second, null);
        fixture.Disk.Drop("/store/parity.0");
        for (var block = 4; block < 40; block++)
            fixture.Disk.FlipBit("/store/log.0", 8 * block * 4_200);
        fixture.Checkpoint();
        Assert.NotNull(fixture.Store.CompactionDamage);
        // Compaction goes on, and frees the page once it has no live record.
        Assert.Null(fixture.Store.ScanDamage);
    }

    [Fact]
    public void After_a_start_the_scrubber_begins_anywhere_and_reads_everything()
    {
        using var fixture = Fill(Options, keys: 4_000);
        var parts = fixture.Store.Reread().Select(part => part.Bytes).ToList();
        HashSet<int> placesOfLast = [];
        for (var start = 0; start < 5; start++)
        {
            fixture.Checkpoint();
            fixture.Restart();
            var read = fixture.Store.Reread().Select(part => part.Bytes).ToList();
            Assert.Equal(parts.Order(), read.Order());
            placesOfLast.Add(read.IndexOf(parts[^1]));
        }

        Assert.True(placesOfLast.Count > 1);
    }

    [Fact]
    public void The_files_give_way_on_a_nearly_full_disk()
    {
        using var fixture = Fill(Options);
        var garbage = fixture.Store.TailAddress - fixture.Store.LiveBytes;
        garbage += ListFiles(fixture.Disk).Sum(name => fixture.Disk.ReadAll("/store/" + name).Length);
        Assert.Equal(garbage, fixture.Store.MeasureRoom().Garbage);
        fixture.Disk.Capacity = fixture.Disk.Used + Options.ReserveBytes;
        fixture.Store.MeasureSpace();
        Assert.Empty(ListFiles(fixture.Disk));
    }

    /// <summary>The checkpoint deletes the files of compacted pages and writes new ones. The start merges them, and writes a missing one.</summary>
    [Fact]
    public void A_power_cut_at_each_step_leaves_the_state_of_a_checkpoint()
    {
        for (var (step, isCut) = (1, true); isCut; step++)
        {
            using var fixture = Fill(Small, keys: 60);
            var before = fixture.Group.ComputeHash();
            Assert.True(fixture.Disk.FileExists(Second));
            for (var i = 0; i < 120; i++)
                fixture.Put(i % 50, Value(i, ValueBytes + i));
            List<ulong> allowed = [before, fixture.Group.ComputeHash()];
            fixture.Disk.CrashAtOperation(fixture.Disk.Operations + step);
            var failure = Record.Exception(() =>
            {
                fixture.Checkpoint();
                allowed.Remove(before);
                fixture.Store.Dispose();
                Assert.False(fixture.Disk.FileExists(Second));
                Replace(fixture.Disk, "/store/" + ListFiles(fixture.Disk)[0], [1]);
                FasterStateStore.Open(fixture.Disk, "/store", Small).Dispose();
            });
            Assert.True(failure is null or SimulatedCrashException, $"{failure}");
            isCut = failure is not null;
            fixture.Restart((ulong)step);
            Assert.Contains(fixture.Group.ComputeHash(), allowed);
        }
    }

    private static List<string> ListFiles(SimulatedFileSystem disk) => [.. disk.List("/store").Where(KeyFile.Format.IsOf)];

    internal static void Replace(SimulatedFileSystem disk, string path, byte[]? content)
    {
        disk.DeleteFile(path);
        using var file = content is null ? null : disk.Open(path, OpenMode.CreateNew);
        file?.Write(0, content);
        file?.SyncData();
        disk.SyncDirectory("/store");
    }

    /// <summary>Leaves each kind of garbage in the log.</summary>
    internal static StoreFixture Fill(FasterStoreOptions options, int keys = Keys, int first = 0)
    {
        var fixture = new StoreFixture(options);
        for (var key = first; key < first + keys; key++)
        {
            fixture.Group.Write(new Space((uint)key % 2, Keyspace.Elements), Key(key), default, [1]);
            if (key % 7 == 0)
                fixture.Group.Remove(Keyspace.User, Key(key / 2));
            fixture.Put(key % 5 == 0 ? key / 3 : key, Value(key, ValueBytes), expireAt: key % 4 == 0 ? key : 0);
        }

        fixture.Group.RemoveRange(Keyspace.Elements, 5, 10);
        fixture.Group.Clear(new Space(1, Keyspace.Elements));
        fixture.Complete();
        fixture.Checkpoint();
        return fixture;
    }
}
