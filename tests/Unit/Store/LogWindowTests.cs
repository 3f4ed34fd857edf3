using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>The memory and the disk space of a store follow its data and its limit. Sizes are the defaults, divided by 256.</summary>
public sealed class LogWindowTests
{
    private const int Page = 128 << 10, Step = Page / 16;

    private static readonly FasterStoreOptions Options = StoreFixture.Small with
    {
        PageBytes = Page,
        MemoryBytes = 8 * Page,
        SegmentBytes = 8 * Page,
        CompactionFloor = new FasterStoreOptions().CompactionFloor / 256,
    };

    [Fact]
    public void The_log_begins_at_a_page_while_an_earlier_version_may_open_it()
    {
        using var fixture = new StoreFixture(Options);
        fixture.Store.DirectoryLevel = () => 3;
        var begins = new HashSet<long>();
        for (var i = 0; i < 5000; i++)
        {
            fixture.Put(i % 400, StoreFixture.Value(i, 250 + (i % 7)));
            begins.Add(fixture.Store.TailAddress - fixture.Store.LogBytes);
        }

        Assert.True(begins.Count > 5);
        Assert.All(begins.Order().Skip(1), begin => Assert.Equal(0, begin % Page));
    }

    [Fact]
    public void Overwritten_data_stays_in_memory_and_takes_about_twice_its_size()
    {
        const int Keys = 400;
        using var fixture = new StoreFixture(Options);
        fixture.Store.DirectoryLevel = () => 4;
        var random = new SeededRandom(1);
        for (var i = 0; i < 100 * Keys; i++)
        {
            fixture.Put(i < Keys ? i : random.Below(Keys), StoreFixture.Value(i, 250));
            Assert.InRange(fixture.Store.PageBytes, fixture.Store.LiveBytes, (fixture.Store.LiveBytes * 5 / 2) + Step);
            Assert.False(fixture.Group.HasRecordsOnDisk);
            if (i % Keys != 0)
                continue;
            fixture.Checkpoint();
            Assert.InRange(fixture.Store.DiskBytes, 0, (3 * fixture.Store.LiveBytes) + (2 * Step));
            Assert.Equal(0, fixture.Store.ReclaimedEnd % Step);
        }

        fixture.Checkpoint();
        var hash = fixture.Group.ComputeHash();
        fixture.Restart();
        Assert.Equal(hash, fixture.Group.ComputeHash());
    }

    [Fact]
    public void Garbage_leaves_the_memory_without_checkpoints()
    {
        using var fixture = new StoreFixture(Options);
        fixture.Store.DirectoryLevel = () => 4;
        for (var i = 0; i < 3000; i++)
        {
            fixture.Put(i % 3, StoreFixture.Value(i, 500 + (i % 7)));
            Assert.InRange(fixture.Store.PageBytes, 0, Page * 3 / 4);
        }
    }

    [Theory]
    [InlineData(300)]
    [InlineData(3 * Step)]
    [InlineData(Page / 2)]
    public void Records_beyond_the_limit_are_read_from_the_disk_also_after_a_restart(int maxLength)
    {
        using var fixture = new StoreFixture(Options with { PageLimit = Page / 2 });
        var random = new SeededRandom(2);
        var values = new List<byte[]>();
        for (var pages = 10; pages <= 20; pages += 10)
        {
            while (fixture.Store.LogBytes < pages * Page)
            {
                values.Add(StoreFixture.Value(values.Count, random.Below(maxLength)));
                fixture.Put(values.Count - 1, values[^1]);
                var recent = Math.Max(0, values.Count - 1 - random.Below(2 * Page / maxLength));
                Assert.Equal(values[recent], fixture.Get(recent));
                Assert.InRange(fixture.Store.PageBytes, 0, (Page / 2) + maxLength);
            }

            fixture.Checkpoint();
            fixture.Restart();
            Assert.InRange(fixture.Store.PageBytes, 0, (Page / 2) + maxLength);
            Assert.All(values, (value, key) => Assert.Equal(value, fixture.Get(key)));
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_lower_limit_frees_memory_without_writes(bool restart)
    {
        using var fixture = new StoreFixture(Options);
        for (var i = 0; i < 1001; i++)
            fixture.Put(i, StoreFixture.Value(i, 300));
        if (restart)
        {
            fixture.Checkpoint();
            fixture.Restart();
        }

        Assert.False(fixture.Store.HasReclaimableSpace || fixture.Group.HasRecordsOnDisk);
        fixture.Store.PageLimit = 5 * Step;
        Assert.True(fixture.Store.HasReclaimableSpace);
        Assert.False(fixture.Store.ReclaimSpace());
        Assert.False(fixture.Store.HasReclaimableSpace);
        Assert.Equal(5 * Step, fixture.Store.PageBytes);
        for (var i = 0; i < 1001; i++)
            Assert.Equal(StoreFixture.Value(i, 300), fixture.Get(i));
    }

    [Fact]
    public void A_larger_ring_keeps_more_records_but_leaves_no_more_unwritten_and_loads_no_more()
    {
        const int Keys = 4_000;
        using var fixture = new StoreFixture(Options with { RingBytes = 64 * Page, UsesKeyFiles = false });
        for (var i = 0; i < 3 * Keys; i++)
        {
            fixture.Put(i, StoreFixture.Value(i, 1000));
            Assert.InRange(fixture.Store.TailAddress - fixture.Store.WrittenEnd, 0, Options.MemoryBytes / 2);
            Assert.False(i < Keys && fixture.Group.HasRecordsOnDisk);
        }

        fixture.Checkpoint();
        var hash = fixture.Group.ComputeHash();
        fixture.Restart();
        Assert.InRange(fixture.Store.PageBytes, Options.MemoryBytes, Options.MemoryBytes + Page);
        Assert.Equal(hash, fixture.Group.ComputeHash());
        fixture.Store.Dispose();
        using var smaller = FasterStateStore.Open(fixture.Disk, "/store", Options);
        Assert.Equal(hash, smaller.Open(1).ComputeHash());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_larger_ring_returns_its_memory_in_portions(bool isCleared)
    {
        using var fixture = new StoreFixture(Options with { RingBytes = 64 * Page });
        for (var i = 0; i < 6_000; i++)
            fixture.Put(i, StoreFixture.Value(i, 1000));
        if (isCleared)
            fixture.Group.Clear(Keyspace.User);
        else
            fixture.Store.PageLimit = Page;
        for (var steps = 0; fixture.Store.PageBytes > 2 * Page; steps++)
        {
            var before = fixture.Store.PageBytes;
            Assert.True(steps < 50 && fixture.Store.HasReclaimableSpace);
            fixture.Store.ReclaimSpace();
            // The cache of addresses has the size of a page.
            Assert.InRange(before - fixture.Store.PageBytes, 0, Options.MemoryBytes + Page);
        }
    }

    [Fact]
    public void The_longest_values_pass_through_the_smallest_limit()
    {
        using var fixture = new StoreFixture(Options with { PageLimit = 4 * Step });
        for (var i = 0; i < 40; i++)
        {
            Assert.True(fixture.Store.HasRoomFor(Page / 2));
            fixture.Put(i % 5, StoreFixture.Value(i, Page / 2));
            Assert.Equal(StoreFixture.Value(i, Page / 2), fixture.Get(i % 5));
        }

        fixture.Checkpoint();
        fixture.Restart();
        for (var i = 35; i < 40; i++)
            Assert.Equal(StoreFixture.Value(i, Page / 2), fixture.Get(i % 5));
    }

    [Fact]
    public void A_store_with_default_pages_keeps_none_on_the_managed_heap()
    {
        var options = new FasterStoreOptions { IsSynchronous = true, IndexBytes = 4096, ReserveBytes = 4096 };
        var before = GC.GetAllocatedBytesForCurrentThread();
        using var fixture = new StoreFixture(options);
        fixture.Put(1, [1]);
        fixture.Checkpoint();
        fixture.Restart();
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, options.PageBytes);
    }

    [Fact]
    public void The_memory_of_the_indexes_follows_the_keys()
    {
        using var fixture = new StoreFixture(Options with { IndexBytes = 1 << 20 });
        var empty = fixture.Store.IndexBytes;
        for (var i = 0; i < 4000; i++)
            fixture.Group.Write(Keyspace.User, StoreFixture.Value(i % 2000, 48), new RecordHeader(1, i % 2 * 1000), StoreFixture.Value(i, i % 7));
        fixture.Complete();
        long Real() => fixture.Store.Spaces.Values.Sum(space => StoreSpace.OwnBytes + space.Keys.Bytes + space.Expiries.Bytes);
        var full = Real();
        Assert.Equal(empty + full, fixture.Store.IndexBytes);
        fixture.Checkpoint();
        fixture.Restart();
        Assert.Equal(empty + Real(), fixture.Store.IndexBytes);
        Assert.InRange(Real(), 3000 * 48, full);
        fixture.Group.Clear(Keyspace.User);
        Assert.Equal(empty, fixture.Store.IndexBytes);
    }

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public async Task Readers_see_whole_values_while_the_limit_changes()
    {
        const int Keys = 200;
        using var fixture = new StoreFixture(Options with { IsSynchronous = false });
        var group = fixture.Group;
        for (var i = 0; i < Keys; i++)
            fixture.Put(i, StoreFixture.Value(i, 8));
        var writing = Task.Run(() =>
        {
            var random = new SeededRandom(3);
            for (var i = 1; i <= 60_000; i++)
            {
                var key = random.Below(Keys);
                fixture.Put(key, StoreFixture.Value(key, 8 * (1 + random.Below(200))));
                if (i % 100 == 0 && !fixture.Store.TryBeginCheckpoint())
                    fixture.Store.PollCheckpoint();
            }
        });
        using var value = new PooledBuffer();
        try
        {
            for (var i = 0; !writing.IsCompleted; i++)
            {
                fixture.Store.PageLimit = i / 500 % 40 * Step;
                value.Clear();
                Assert.True(group.Read(Keyspace.User, StoreFixture.Key(i % Keys), value, out _));
                Assert.True(value.Length > 0 && value.Span.SequenceEqual(StoreFixture.Value(i % Keys, value.Length)));
            }
        }
        finally
        {
            await writing;
        }

        Assert.Null(fixture.Store.CompactionDamage);
    }
}
