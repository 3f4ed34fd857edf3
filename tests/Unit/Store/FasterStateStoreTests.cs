using FASTER.core;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Testing.Store;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

public class FasterStateStoreTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Data_larger_than_memory_is_read_back(bool synchronous)
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { IsSynchronous = synchronous });
        for (var i = 0; i < 3000; i++)
            fixture.Put(i, StoreFixture.Value(i, 200 + i % 100));
        fixture.Checkpoint();
        for (var i = 0; i < 3000; i++)
            Assert.Equal(StoreFixture.Value(i, 200 + i % 100), fixture.Get(i));
        fixture.Restart();
        Assert.Equal(3000, fixture.Group.Count(Keyspace.User));
        for (var i = 0; i < 3000; i++)
            Assert.Equal(StoreFixture.Value(i, 200 + i % 100), fixture.Get(i));
    }

    [Fact]
    public void The_index_has_the_kind_of_a_value_that_replaces_one_of_its_length()
    {
        using var fixture = new StoreFixture();
        using var key = new PooledBuffer();
        foreach (var kind in new[] { ValueKind.Bytes, ValueKind.Hash, ValueKind.Bytes })
        {
            fixture.Group.Write(Keyspace.User, "k"u8, new RecordHeader(1, 0, kind), "value"u8);
            Assert.True(fixture.Group.TryListNextKey(Keyspace.User, [], exclusive: false, key, out var listed));
            Assert.Equal(kind, listed.Kind);
        }
    }

    [Fact]
    public void The_longest_key_and_value_survive_a_checkpoint()
    {
        using var fixture = new StoreFixture(new FasterStoreOptions { MemoryBytes = 128 << 20, IsSynchronous = true });
        var key = StoreFixture.Value(1, 64 << 10);
        var value = StoreFixture.Value(2, 16 << 20);
        fixture.Group.Write(Keyspace.User, key, new RecordHeader(1, 0), value);
        fixture.Group.CompleteEntry(new AppliedPosition(1, 1, 1));
        fixture.Checkpoint();
        fixture.Restart();
        using var read = new PooledBuffer();
        Assert.True(fixture.Group.Read(Keyspace.User, key, read, out var header));
        Assert.Equal(1UL, header.Revision);
        Assert.True(value.AsSpan().SequenceEqual(read.Span));
    }

    /// <summary>
    /// FASTER completes a checkpoint only when the reads of other threads have ended. A checkpoint that starts at
    /// once must wait for that and not fail.
    /// </summary>
    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public async Task Checkpoints_follow_each_other_during_reads_of_long_values()
    {
        using var fixture = new StoreFixture(new FasterStoreOptions { MemoryBytes = 128 << 20 });
        fixture.Put(0, StoreFixture.Value(0, 4 << 20));
        using var stop = new CancellationTokenSource();
        var readers = Enumerable.Range(0, 3).Select(_ => Task.Run(() =>
        {
            while (!stop.IsCancellationRequested)
                fixture.Get(0);
        })).ToArray();
        for (var i = 1; i <= 200; i++)
        {
            fixture.Put(i, [1]);
            fixture.Checkpoint();
        }

        await stop.CancelAsync();
        await Task.WhenAll(readers);
    }

    [Fact]
    public void Records_flushed_after_a_checkpoint_are_not_recovered()
    {
        using var fixture = new StoreFixture();
        for (var i = 0; i < 100; i++)
            fixture.Put(i, [1]);
        fixture.Checkpoint();
        for (var i = 0; i < 3000; i++)
            fixture.Put(i, StoreFixture.Value(i, 100));

        // The seeds include disks that lost all, none and some of the unsynced writes.
        for (ulong seed = 0; seed < 8; seed++)
        {
            fixture.Restart(seed);
            Assert.Equal(100UL, fixture.Group.Applied.Index);
            Assert.Equal(100, fixture.Group.Count(Keyspace.User));
            for (var i = 0; i < 100; i++)
                Assert.Equal([1], fixture.Get(i));
            Assert.Null(fixture.Get(100));
            for (var i = 100; i < 600; i++)
                fixture.Put(i, [2]);
        }
    }

    [Fact]
    public void Readers_on_other_threads_see_whole_records_and_find_all_keys()
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { IsSynchronous = false, MaxGarbage = 0.2 });
        const int keys = 200;
        for (var i = 0; i < keys; i++)
            fixture.Put(i, Pattern(0, 40));
        var group = fixture.Group;
        using var stop = new CancellationTokenSource();
        var failures = new Exception?[2];
        var readers = Enumerable.Range(0, failures.Length)
            .Select(reader => new Thread(() => failures[reader] = Record.Exception(() => ReadUntilStopped(group, keys, (ulong)reader, stop.Token))))
            .ToList();
        readers.ForEach(reader => reader.Start());
        var random = new SeededRandom(5);
        for (var step = 1; step <= 40_000; step++)
        {
            fixture.Put(random.Below(keys), Pattern((byte)step, random.Chance(800) ? 40 : random.Below(400)));
            if (step % 2000 == 0)
                fixture.Store.TryBeginCheckpoint();
            if (step % 5000 == 0)
                Reinstall(group);
            fixture.Store.PollCheckpoint();
        }
        stop.Cancel();
        readers.ForEach(reader => reader.Join());
        Assert.All(failures, Assert.Null);
    }

    [Fact]
    public void Endless_overwriting_needs_limited_disk_space()
    {
        using var fixture = new StoreFixture();
        var most = 0L;
        for (var round = 0; round < 60; round++)
        {
            for (var i = 0; i < 500; i++)
                fixture.Put(i, StoreFixture.Value(round * 1000 + i, 100 + round % 7));
            fixture.Checkpoint();
            if (round > 10)
                most = Math.Max(most, fixture.Store.DiskBytes);
        }
        Assert.InRange(most, 1, 8 * fixture.Store.LiveBytes);
        fixture.Restart();
        for (var i = 0; i < 500; i++)
            Assert.Equal(StoreFixture.Value(59 * 1000 + i, 100 + 59 % 7), fixture.Get(i));
    }

    /// <summary>
    /// Each entry writes a large value. If compaction read only one value between two entries, it would never catch up
    /// with its own copies.
    /// </summary>
    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void The_log_of_large_values_is_about_twice_as_long_as_the_live_data()
    {
        var options = StoreFixture.Small with { PageBytes = 64 << 10, MemoryBytes = 256 << 10, SegmentBytes = 128 << 10, IsSynchronous = false };
        using var fixture = new StoreFixture(options);
        var random = new SeededRandom(1);
        for (var i = 0; i < 60; i++)
            fixture.Put(i, StoreFixture.Value(i, 20_000));
        var most = 0.0;
        for (var i = 0; i < 1000; i++)
        {
            // Half of the keys never change and are copied again and again.
            fixture.Put(random.Below(30), StoreFixture.Value(i, 20_000));
            // The checkpoint gives the reading thread time to finish.
            fixture.Checkpoint();
            most = Math.Max(most, (double)fixture.Store.LogBytes / fixture.Store.LiveBytes);
        }

        Assert.InRange(most, 1, 3);
    }

    [Fact]
    public void Compaction_does_not_truncate_the_log_below_an_open_snapshot()
    {
        using var fixture = new StoreFixture();
        for (var i = 0; i < 500; i++)
            fixture.Put(i, StoreFixture.Value(i, 100));
        var before = fixture.Group.ComputeHash();
        var position = fixture.Group.Applied;
        using (var snapshot = fixture.Group.OpenSnapshot())
        {
            for (var round = 0; round < 20; round++)
            {
                for (var i = 0; i < 500; i++)
                    fixture.Put(i, [1]);
                fixture.Checkpoint();
            }
            using var copy = new MemoryStateStore();
            using var writer = copy.Open(1).BeginInstall();
            using var chunk = new PooledBuffer();
            while (snapshot.ReadChunk(chunk, 1000))
            {
                writer.Write(chunk.Span);
                chunk.Clear();
            }
            writer.Complete(position);
            Assert.Equal(before, copy.Open(1).ComputeHash());
        }
    }

    [Fact]
    public void A_short_entry_does_not_copy_the_records_that_a_long_one_has_left()
    {
        using var fixture = new StoreFixture(
            StoreFixture.Small with { IsSynchronous = true, PageBytes = 1 << 20, MemoryBytes = 16 << 20, SegmentBytes = 16 << 20 });
        for (var i = 0; i < 20_000; i++)
            fixture.Put(i, [1]);
        var copied = new List<long>();
        for (var round = 0; round < 30; round++)
        {
            fixture.Put(0, new byte[200_000]);
            var before = fixture.Store.TailAddress;
            fixture.Put(30_000 + round, [1]);
            copied.Add(fixture.Store.TailAddress - before);
        }

        Assert.InRange(copied.Order().ElementAt(25), 500, 5_000);
    }

    [Fact]
    public void Damaged_blocks_are_never_served()
    {
        using var fixture = new StoreFixture();
        for (var i = 0; i < 3000; i++)
            fixture.Put(i, StoreFixture.Value(i, 100));
        fixture.Disk.FlipBit("/store/log.0", 8 * 9000);
        var damaged = Assert.Throws<UnreadableRecordException>(() =>
        {
            for (var i = 0; i < 3000; i++)
                Assert.Equal(StoreFixture.Value(i, 100), fixture.Get(i));
        });
        Assert.Contains("block 2 ", damaged.Message, StringComparison.Ordinal);
    }

    /// <summary>
    /// Keys in the same bucket of the hash index form a list of records. Reading it by recursion would overflow the
    /// stack and end the process.
    /// </summary>
    [Fact]
    public void A_record_is_found_behind_any_number_of_records_in_its_bucket()
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { CompactionFloor = 1 << 30 });
        fixture.Put(0, [1]);
        var incarnation = Assert.Single(fixture.Store.Spaces).Key;
        var place = PlaceOf(incarnation, StoreFixture.Key(0));
        var other = Enumerable.Range(1, 100_000_000).First(i => PlaceOf(incarnation, StoreFixture.Key(i)) == place);
        for (var i = 0; i < 20_000; i++)
            fixture.Put(other, StoreFixture.Value(i, 10 + i % 2));
        byte[]? found = null;
        var reader = new Thread(() => found = fixture.Get(0), maxStackSize: 512 << 10);
        reader.Start();
        reader.Join();
        Assert.Equal([1], found);
    }

    /// <summary>
    /// Returns the parts of a hash that FASTER compares before it reads a record: the bucket in the smallest index of
    /// these tests, and 14 more bits.
    /// </summary>
    private static unsafe (long Bucket, long Tag) PlaceOf(Incarnation incarnation, byte[] key)
    {
        var stored = new byte[Incarnation.Size + key.Length];
        incarnation.Write(stored);
        key.CopyTo(stored, Incarnation.Size);
        fixed (byte* start = stored)
        {
            var span = SpanByte.FromPointer(start, stored.Length);
            var hash = SpanByteComparer.StaticGetHashCode64(ref span);
            return (hash & ((StoreFixture.Small.IndexBytes / 64) - 1), (hash >> 50) & ((1 << 14) - 1));
        }
    }

    /// <summary>FASTER does not report a page that could not be read. Compaction must neither wait for it forever nor free it.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Damage_found_by_compaction_stops_compaction_only(bool synchronous)
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { IsSynchronous = synchronous });
        for (var i = 0; i < 400; i++)
            fixture.Put(i, StoreFixture.Value(i, 100));
        fixture.Checkpoint();
        fixture.Disk.Drop("/store/parity.0");
        fixture.Disk.FlipBit("/store/log.0", 8 * 9000);
        for (var i = 0; i < 5000; i++)
            fixture.Put(200 + i % 200, StoreFixture.Value(i, 100 + i % 7));
        fixture.Checkpoint();
        fixture.Checkpoint();
        Assert.Equal(0, fixture.Store.ReclaimedEnd / StoreFixture.Small.PageBytes);
        Assert.NotNull(fixture.Store.CompactionDamage);
        Assert.Equal(StoreFixture.Value(1, 100), fixture.Get(1));
    }

    [Fact]
    public void A_flipped_bit_anywhere_in_the_log_changes_no_record()
    {
        using var fixture = new StoreFixture();
        for (var i = 0; i < 500; i++)
            fixture.Put(i, StoreFixture.Value(i, 100));
        fixture.Checkpoint();
        var random = new SeededRandom(3);
        fixture.Store.Dispose();
        foreach (var name in fixture.Disk.List("/store").Where(name => name.StartsWith("log.", StringComparison.Ordinal)).SkipLast(1).ToList())
        {
            for (var flips = 0; flips < 10; flips++)
            {
                var bit = (long)(random.Next() % (ulong)(fixture.Disk.ReadAll("/store/" + name).Length * 8L));
                fixture.Disk.FlipBit("/store/" + name, bit);
                AssertServedRightly(fixture, 500);
                fixture.Disk.FlipBit("/store/" + name, bit);
            }
        }
    }

    [Theory]
    [InlineData("log.0")]
    [InlineData("log.1")]
    public void A_missing_segment_is_refused(string name)
    {
        using var fixture = new StoreFixture();
        for (var i = 0; i < 1000; i++)
            fixture.Put(i, StoreFixture.Value(i, 100));
        fixture.Checkpoint();
        fixture.Checkpoint();
        fixture.Store.Dispose();
        fixture.Disk.Drop("/store/" + name);
        Assert.Throws<StoreDamagedException>(() => FasterStateStore.Open(fixture.Disk, "/store", fixture.Options));
    }

    [Fact]
    public void A_log_without_a_manifest_is_refused()
    {
        using var fixture = new StoreFixture();
        for (var i = 0; i < 1000; i++)
            fixture.Put(i, StoreFixture.Value(i, 100));
        fixture.Store.Dispose();
        foreach (var name in fixture.Disk.List("/store").Where(name => name.StartsWith("manifest", StringComparison.Ordinal)).ToList())
            fixture.Disk.Drop("/store/" + name);
        Assert.Throws<StoreDamagedException>(() => FasterStateStore.Open(fixture.Disk, "/store", fixture.Options));
    }

    /// <summary>If a new version of FASTER breaks this test, manifests need a new version and a migration.</summary>
    [Fact]
    public void A_checkpoint_in_another_format_of_FASTER_is_refused_by_name()
    {
        using var fixture = new StoreFixture();
        fixture.Put(1, [1]);
        fixture.Checkpoint();
        fixture.Store.Dispose();
        var manifest = StoreManifest.TryLoad(fixture.Disk, "/store", 1)!;
        var metadata = System.Text.Encoding.ASCII.GetString(manifest.Metadata);
        Assert.StartsWith($"{CheckpointMetadata.Format}{Environment.NewLine}", metadata, StringComparison.Ordinal);
        (manifest with { Sequence = 2, Metadata = [(byte)'9', .. manifest.Metadata[1..]] }).Save(fixture.Disk, "/store");
        var refusal = Assert.Throws<UnsupportedFormatException>(() => FasterStateStore.Open(fixture.Disk, "/store", fixture.Options));
        var expected = $"/store has a checkpoint of FASTER in format 9; this program reads format {CheckpointMetadata.Format}";
        Assert.StartsWith(expected, refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void After_a_damaged_manifest_the_previous_one_is_used()
    {
        var skipped = new List<string>();
        using var fixture = new StoreFixture(StoreFixture.Small with { OnCheckpointSkipped = skipped.Add });
        fixture.Put(1, [1]);
        fixture.Checkpoint();
        fixture.Put(1, [2]);
        fixture.Checkpoint();
        fixture.Disk.FlipBit("/store/manifest-00000000000000000002", 300);
        fixture.Disk.FlipBit("/store/manifest-00000000000000000002.copy", 300);
        fixture.Restart();
        Assert.Equal([1], fixture.Get(1));
        Assert.Equal(1UL, fixture.Group.Applied.Index);
        Assert.Equal(["manifest 2 is damaged"], skipped);
        fixture.Put(1, [3]);
        fixture.Checkpoint();
        fixture.Restart();
        Assert.Equal([3], fixture.Get(1));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_failed_write_ends_the_store_without_blocking(bool synchronous)
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { IsSynchronous = synchronous });
        for (var i = 0; i < 100; i++)
            fixture.Put(i, StoreFixture.Value(i, 100));
        fixture.Checkpoint();
        fixture.Disk.FailWrite(1);
        Assert.Throws<StoreFailedException>((Action)(() =>
        {
            for (var i = 0; ; i++)
                fixture.Put(i % 5000, StoreFixture.Value(i, 100));
        }));
        Assert.Throws<StoreFailedException>(() => fixture.Store.TryBeginCheckpoint());
        fixture.Restart();
        Assert.Equal(100UL, fixture.Group.Applied.Index);
    }

    [Fact]
    public void A_failed_sync_ends_the_store_and_completes_no_checkpoint()
    {
        using var fixture = new StoreFixture();
        fixture.Put(1, [1]);
        fixture.Disk.FailSync(1);
        Assert.True(fixture.Store.TryBeginCheckpoint());
        Assert.Throws<StoreFailedException>((Action)(() =>
        {
            while (true)
                Assert.Null(fixture.Store.PollCheckpoint());
        }));
        Assert.Throws<StoreFailedException>(() => fixture.Put(2, [2]));
    }

    [Fact]
    public void A_full_disk_fails_a_checkpoint_and_the_next_one_succeeds()
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { IsSynchronous = false, MemoryBytes = 256 << 10 });
        for (var i = 0; i < 800; i++)
            fixture.Put(i, StoreFixture.Value(i, 100));
        // More than the reserve can hold.
        fixture.Disk.Capacity = fixture.Disk.Used;
        Assert.True(fixture.Store.TryBeginCheckpoint());
        var wait = default(SpinWait);
        while (!fixture.Store.IsDiskFull)
        {
            Assert.Null(fixture.Store.PollCheckpoint());
            wait.SpinOnce();
        }
        Assert.Equal(StoreFixture.Value(5, 100), fixture.Get(5));
        fixture.Disk.Capacity = long.MaxValue;
        while (fixture.Store.PollCheckpoint() is null)
            wait.SpinOnce();
        Assert.False(fixture.Store.IsDiskFull);
        fixture.Restart();
        Assert.Equal(800, fixture.Group.Count(Keyspace.User));
    }

    /// <summary>
    /// The disk can become full between any two writes. So half of the memory must always be free or on its way to the
    /// disk.
    /// </summary>
    [Theory]
    [InlineData(64 << 10)]
    [InlineData(256 << 10)]
    public void Half_of_the_memory_is_always_written_or_being_written(int memory)
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { MemoryBytes = memory });
        for (var i = 0; i < 4000; i++)
        {
            fixture.Put(i, StoreFixture.Value(i, 100));
            fixture.Store.MeasureSpace();
            Assert.InRange(fixture.Store.UnwrittenBytes, 0, memory / 2);
        }
    }

    /// <summary>
    /// Entries that were accepted before the disk was full go into memory. If the store reported too much room, a
    /// write would wait for the disk, and this test would hang.
    /// </summary>
    [Theory]
    [InlineData(64 << 10, 100)]
    [InlineData(64 << 10, 9000)]
    [InlineData(256 << 10, 100)]
    [InlineData(256 << 10, 9000)]
    public void On_a_full_disk_the_store_reports_its_free_memory(int memory, int length)
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { IsSynchronous = false, MemoryBytes = memory });
        var count = 0;
        for (; count < 300; count++)
            fixture.Put(count, StoreFixture.Value(count, 100));
        fixture.Checkpoint();
        // More than the last block on the disk can hold.
        for (var more = 0; more < 9000; more += length)
            fixture.Put(count, StoreFixture.Value(count++, length));
        fixture.Disk.Capacity = 0;
        Assert.True(fixture.Store.TryBeginCheckpoint());
        var wait = default(SpinWait);
        while (!fixture.Store.IsDiskFull)
        {
            Assert.Null(fixture.Store.PollCheckpoint());
            wait.SpinOnce();
        }

        var written = 0;
        for (; fixture.Store.HasRoomFor(length + 100); written += length)
            fixture.Put(count, StoreFixture.Value(count++, length));
        Assert.InRange(written, memory / 4, memory);
        for (var i = 300; i < count; i++)
            Assert.Equal(StoreFixture.Value(i, length), fixture.Get(i));
        fixture.Disk.Capacity = long.MaxValue;
        while (fixture.Store.PollCheckpoint() is null)
            wait.SpinOnce();
        Assert.True(fixture.Store.HasRoomFor(length));
        fixture.Put(count, StoreFixture.Value(count++, length));
        fixture.Checkpoint();
        fixture.Restart();
        Assert.Equal(count, fixture.Group.Count(Keyspace.User));
    }

    [Fact]
    public void The_last_expiry_of_a_group_can_be_overwritten_in_place()
    {
        using var fixture = new StoreFixture();
        fixture.Put(1, [1, 2, 3], expireAt: 10);
        fixture.Put(1, [4, 5, 6]);
        Assert.Equal(long.MaxValue, fixture.Group.EarliestExpiry);
        fixture.Put(2, [1, 2, 3], expireAt: 20);
        fixture.Put(1, [7, 8, 9]);
        Assert.Equal(20, fixture.Group.EarliestExpiry);
        Assert.Equal([7, 8, 9], fixture.Get(1));
    }

    [Fact]
    public void An_abandoned_snapshot_leaves_the_group_as_it_was()
    {
        using var fixture = new StoreFixture();
        fixture.Put(1, [1]);
        var hash = fixture.Group.ComputeHash();
        using (var snapshot = fixture.Group.OpenSnapshot())
        using (var chunk = new PooledBuffer())
        using (var writer = fixture.Group.BeginInstall())
        {
            snapshot.ReadChunk(chunk, 10);
            writer.Write(chunk.Span);
            chunk.WritableSpan[8] ^= 1;
            Assert.Throws<InvalidDataException>(() => writer.Write(chunk.Span));
        }
        Assert.Equal(hash, fixture.Group.ComputeHash());
    }

    [Fact]
    public void Contradicting_options_are_refused_by_name()
    {
        var odd = Assert.Throws<ArgumentOutOfRangeException>(() => new FasterStoreOptions { PageBytes = 5000 });
        Assert.Contains("PageBytes", odd.Message, StringComparison.Ordinal);
        var small = Assert.Throws<ArgumentException>(() => new FasterStoreOptions { MemoryBytes = 64 << 20 }.Validate());
        Assert.Contains("MemoryBytes", small.Message, StringComparison.Ordinal);
        using var fixture = new StoreFixture();
        fixture.Store.Dispose();
        Assert.Throws<ArgumentException>(() => FasterStateStore.Open(fixture.Disk, "/store", fixture.Options with { PageBytes = 8 << 10 }));
    }

    private static byte[] Pattern(byte fill, int length)
    {
        var value = new byte[length];
        Array.Fill(value, fill);
        return value;
    }

    private static void ReadUntilStopped(IGroupState group, int keys, ulong seed, CancellationToken stop)
    {
        var random = new SeededRandom(seed);
        using var value = new PooledBuffer();
        while (!stop.IsCancellationRequested)
        {
            value.Clear();
            var before = group.Applied.Index;
            Assert.True(group.Read(Keyspace.User, StoreFixture.Key(random.Below(keys)), value, out var header));
            Assert.True(value.Span.IndexOfAnyExcept(value.Length > 0 ? value.Span[0] : (byte)0) < 0, "a torn value");
            Assert.True(group.Applied.Index >= before);
            Assert.True(header.Revision > 0);
        }
    }

    private static void Reinstall(IGroupState group)
    {
        var position = group.Applied;
        using var snapshot = group.OpenSnapshot();
        using var writer = group.BeginInstall();
        using var chunk = new PooledBuffer();
        while (snapshot.ReadChunk(chunk, 4096))
        {
            writer.Write(chunk.Span);
            chunk.Clear();
        }
        writer.Complete(position);
    }

    /// <summary>A block of the newest checkpoint is damaged. The store restores it, or refuses to open or to read it.</summary>
    private static void AssertServedRightly(StoreFixture fixture, int keys)
    {
        try
        {
            using var store = FasterStateStore.Open(fixture.Disk.Crash(1), "/store", fixture.Options);
            using var value = new PooledBuffer();
            for (var i = 0; i < keys && store.Open(1).Applied.Index > 0; i++)
            {
                value.Clear();
                Assert.True(store.Open(1).Read(Keyspace.User, StoreFixture.Key(i), value, out _));
                Assert.Equal(StoreFixture.Value(i, 100), value.Span.ToArray());
            }
        }
        catch (Exception e) when (e is StoreDamagedException or UnreadableRecordException)
        {
            // The damage was found.
        }
    }
}
