using FASTER.core;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

[Trait(Tier.Name, Tier.Gate)]
public sealed class HybridLogDeviceTests
{
    /// <summary>
    /// FASTER truncates after each checkpoint, on a thread pool thread. The inherited method would enter the epoch
    /// there and delay the next checkpoint.
    /// </summary>
    [Fact]
    public void Truncation_by_FASTER_does_nothing()
    {
        var epoch = new LightEpoch();
        var files = new SimulatedFileSystem();
        files.CreateDirectory("/store");
        using var device = new HybridLogDevice(files, "/store", 32 << 10, writer: null);
        device.Initialize(32 << 10, epoch);
        device.TruncateUntilAddress(1 << 20);
        Assert.Equal(0, device.StartSegment);
    }

    /// <summary>Otherwise it would deadlock with the shard's thread, which holds the reserve while it asks for the free space.</summary>
    [Fact]
    public void A_write_on_a_full_disk_has_ended_when_it_releases_the_reserve()
    {
        var disk = new SimulatedFileSystem("/store") { Capacity = 1 << 20 };
        var files = new InterposedFileSystem(disk);
        using var device = new HybridLogDevice(files, "/store", 32 << 10, writer: null, new DiskReserve(files, "/store", 64 << 10));
        disk.Capacity = disk.Used;
        var isDiskFree = false;
        files.BeforeDelete = _ =>
        {
            var other = new Thread(() => disk.FreeBytes("/store"));
            other.Start();
            isDiskFree = other.Join(Wait.Patience);
        };
        device.WriteNow(0, new byte[HybridLogDevice.BlockSize]);
        Assert.True(isDiskFree);
    }

    /// <summary>File systems that copy on write need space for a deletion.</summary>
    [Fact]
    public void A_reserve_that_cannot_be_deleted_stays_held()
    {
        var files = new InterposedFileSystem(new SimulatedFileSystem("/store")) { BeforeDelete = _ => throw new DiskFullException("full") };
        var reserve = new DiskReserve(files, "/store", 64 << 10);
        Assert.False(reserve.Release());
        Assert.True(reserve.IsHeld);
    }

    [Fact]
    public void A_reserve_that_can_be_neither_allocated_nor_deleted_is_not_held()
    {
        var disk = new SimulatedFileSystem("/store") { Capacity = 1 << 20 };
        var files = new InterposedFileSystem(disk);
        var reserve = new DiskReserve(files, "/store", 64 << 10);
        reserve.Release();
        files.BeforeDelete = _ => throw new DiskFullException("full");
        files.BeforeAllocate = _ => throw new DiskFullException("full");
        reserve.TryAllocate();
        Assert.False(reserve.IsHeld);
    }

    [Fact]
    public void A_segment_that_could_not_be_deleted_is_deleted_the_next_time()
    {
        var files = new InterposedFileSystem(new SimulatedFileSystem("/store"));
        using var device = new HybridLogDevice(files, "/store", 32 << 10, writer: null);
        device.WriteNow(0, new byte[HybridLogDevice.BlockSize]);
        files.BeforeDelete = _ => throw new DiskFullException("full");
        Assert.Throws<DiskFullException>(() => device.RemoveBelow(32 << 10));
        files.BeforeDelete = null;
        device.RemoveBelow(32 << 10);
        Assert.Empty(files.List("/store"));
    }

    /// <summary>Otherwise a manifest could be written before all of its log is durable.</summary>
    [Fact]
    public void A_sync_waits_for_the_sync_of_another_thread()
    {
        var files = new InterposedFileSystem(new SimulatedFileSystem("/store"));
        using var device = new HybridLogDevice(files, "/store", 32 << 10, writer: null);
        using var isSyncing = new ManualResetEventSlim();
        using var diskGoesOn = new ManualResetEventSlim();
        device.WriteNow(0, new byte[HybridLogDevice.BlockSize]);
        files.BeforeSync = _ =>
        {
            isSyncing.Set();
            diskGoesOn.Wait();
        };
        var first = new Thread(device.Sync);
        first.Start();
        isSyncing.Wait();
        var wasDurable = false;
        var second = new Thread(() =>
        {
            device.Sync();
            wasDurable = diskGoesOn.IsSet;
        });
        second.Start();
        // Until the thread has ended or waits.
        while (second.IsAlive && (second.ThreadState & ThreadState.WaitSleepJoin) == 0)
            Thread.Yield();
        diskGoesOn.Set();
        first.Join();
        second.Join();
        Assert.True(wasDurable);
    }

    /// <summary>The next call must still sync the names.</summary>
    [Fact]
    public void A_failed_sync_of_the_directory_is_repeated_by_the_next_call()
    {
        var files = new InterposedFileSystem(new SimulatedFileSystem("/store"));
        using var device = new HybridLogDevice(files, "/store", 32 << 10, writer: null);
        device.WriteNow(0, new byte[HybridLogDevice.BlockSize]);
        files.BeforeSyncDirectory = _ => throw new DiskFullException("No more files can be opened (injected).");
        Assert.Throws<DiskFullException>(device.Sync);
        Assert.Null(device.Failure);
        var synced = 0;
        files.BeforeSyncDirectory = _ => synced++;
        device.Sync();
        device.Sync();
        Assert.Equal(1, synced);
    }

    /// <summary>
    /// The redundancy is not synced, so a power cut can leave a part of it at an earlier time. The XOR of whole blocks then has a correct CRC.
    /// </summary>
    [Fact]
    public void Redundancy_of_two_times_restores_no_wrong_block()
    {
        var files = new SimulatedFileSystem("/store");
        using var device = new HybridLogDevice(files, "/store", 4 << 20, writer: null);
        Write(device, 0, 128);
        device.Protect(0, 128 * Block);
        var earlier = files.ReadAll("/store/parity.0");
        Write(device, 128, 256);
        device.Protect(0, 256 * Block);
        using (var redundancy = files.Open("/store/parity.0", OpenMode.Existing))
            redundancy.Write(2 * Block, earlier.AsSpan(2 * Block));
        files.FlipBit("/store/log.0", 8 * 17 * 4100);
        Assert.Throws<StoreDamagedException>(() => device.ReadBlock(17 * Block, Block));
    }

    /// <summary>An earlier checkpoint takes the place of a damaged one, and the log grows again from there.</summary>
    [Theory]
    [InlineData(100)]
    [InlineData(256)]
    public void A_block_that_was_cut_off_never_comes_back(int last)
    {
        var files = new SimulatedFileSystem("/store");
        using var device = new HybridLogDevice(files, "/store", 4 << 20, writer: null);
        Write(device, 0, last + 1);
        device.Protect(0, (last + 1) * Block);
        files.Capacity = files.Used;
        StoreRecovery.RestoreLog(device, new StoreManifest { PageBytes = Block, SegmentBytes = 4 << 20, Tail = (last * Block) + 1, LastBlock = [1] });
        files.FlipBit("/store/log.0", 8L * last * 4100);
        Assert.Throws<StoreDamagedException>(() => device.ReadBlock(last * Block, Block));
    }

    /// <summary>A version without redundancy has replaced the block. The next start renews the redundancy.</summary>
    [Fact]
    public void A_replaced_block_never_comes_back_on_a_disk_with_little_space()
    {
        var files = new SimulatedFileSystem("/store") { Capacity = 64 << 20 };
        using (var earlier = new HybridLogDevice(files, "/store", 4 << 20, writer: null))
        {
            Write(earlier, 0, 20);
            earlier.Protect(0, 20 * Block);
            earlier.WriteNow(19 * Block, StoreFixture.Value(99, Block));
        }

        using var device = new HybridLogDevice(files, "/store", 4 << 20, writer: null, keptFreeBytes: files.Capacity);
        device.Verify(0, 20 * Block, protects: true);
        files.FlipBit("/store/log.0", 8 * 19 * 4100);
        Assert.Equal(StoreFixture.Value(99, Block), device.ReadBlock(19 * Block, Block));
    }

    /// <summary>Compaction freed the first row before the log got redundancy.</summary>
    [Fact]
    public void Any_row_of_redundancy_saves_the_header_of_its_segment()
    {
        var files = new SimulatedFileSystem("/store");
        var keys = TestKeys.For(1);
        using (var earlier = new HybridLogDevice(files, "/store", 4 << 20, writer: null, keys: keys))
        {
            Write(earlier, 0, 260);
            earlier.Protect(256 * Block, 260 * Block);
        }

        files.FlipBit("/store/log.0", 8 * 20);
        using var device = new HybridLogDevice(files, "/store", 4 << 20, writer: null, keys: keys);
        Assert.Equal(StoreFixture.Value(257, Block), device.ReadBlock(257 * Block, Block));
    }

    /// <summary>The last block shares a sector with it.</summary>
    [Fact]
    public void A_failed_read_does_not_damage_the_block_before_the_last_one()
    {
        var files = new InterposedFileSystem(new SimulatedFileSystem("/store"));
        using var device = new HybridLogDevice(files, "/store", 32 << 10, writer: null);
        Write(device, 0, 1);
        files.BeforeRead = _ => throw new IOException("Input/output error (injected).");
        Write(device, 1, 2);
        files.BeforeRead = null;
        Assert.Equal(StoreFixture.Value(0, Block), device.ReadBlock(0, Block));
    }

    private const int Block = HybridLogDevice.BlockSize;

    private static void Write(HybridLogDevice device, int from, int to)
    {
        for (var i = from; i < to; i++)
            device.WriteNow(i * Block, StoreFixture.Value(i, Block));
    }

    /// <summary>The store fails, and its node with it, but not the application that embeds the node.</summary>
    [Fact]
    public void A_worker_reports_an_exception_and_continues()
    {
        var told = new List<Exception>();
        var isRun = false;
        using (var worker = new WorkerThread("test") { OnFailure = told.Add })
        {
            worker.Post(static () => throw new InsufficientMemoryException());
            worker.Post(() => isRun = true);
        }

        Assert.IsType<InsufficientMemoryException>(Assert.Single(told));
        Assert.True(isRun);
    }
}
