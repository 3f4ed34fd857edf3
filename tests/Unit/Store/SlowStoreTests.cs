using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Hosting.Node;
using RaftKv.Testing.Store;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Store;

/// <summary>
/// A store whose disk is slower than the writes, or gets free space bit by bit. The tests hold the disk up at a sync. If the store
/// reported too much room, a write would wait for the disk, and the test would hang.
/// </summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class SlowStoreTests : IDisposable
{
    /// <summary>The device syncs after each part of 1 MiB.</summary>
    private const int PartBytes = 1 << 20;

    private static readonly FasterStoreOptions Options = StoreFixture.Small with
    {
        PageBytes = 4 * PartBytes,
        MemoryBytes = 32 * PartBytes,
        SegmentBytes = 16 * PartBytes,
        IsSynchronous = false,
    };

    private readonly SimulatedFileSystem _disk = new();
    private readonly ManualResetEventSlim _diskGoesOn = new(initialState: true);
    private readonly FasterStateStore _store;
    private ulong _index;

    public SlowStoreTests()
    {
        var files = new InterposedFileSystem(_disk)
        {
            BeforeSync = path =>
            {
                if (path.Contains("log.", StringComparison.Ordinal))
                    _diskGoesOn.Wait();
            },
        };
        _store = FasterStateStore.Open(files, "/store", Options);
    }

    public void Dispose()
    {
        _diskGoesOn.Set();
        _store.Dispose();
        _diskGoesOn.Dispose();
    }

    [Theory]
    [InlineData(1000)]
    [InlineData(900_000)]
    public void Writes_never_wait_for_a_slow_disk(int length)
    {
        _diskGoesOn.Reset();
        var before = Fill(length);
        Assert.InRange(before * length, Options.MemoryBytes / 2, Options.MemoryBytes);
        Assert.False(_store.IsDiskFull);
        _diskGoesOn.Set();
        AwaitRoom(length);
        Assert.InRange(Fill(length), 1, int.MaxValue);
        Checkpoint();
    }

    [Fact]
    public void A_slow_disk_does_not_fill_the_memory_beyond_its_limit()
    {
        _store.PageLimit = 8 * PartBytes;
        _diskGoesOn.Reset();
        Put(1, 2 * PartBytes);
        Fill(1000);
        Assert.InRange(_store.PageBytes, 8 * PartBytes, 9 * PartBytes);
        _diskGoesOn.Set();
        AwaitRoom(1000);
    }

    /// <summary>A checkpoint cuts a page. FASTER writes the rest of the page after the next pages.</summary>
    [Fact]
    public void Writes_never_wait_for_the_rest_of_a_page_behind_a_checkpoint()
    {
        for (var i = 0; i < 6; i++)
            Put(i, PartBytes - 100);
        _diskGoesOn.Reset();
        Assert.True(_store.TryBeginCheckpoint());
        Fill(500_000);
        _diskGoesOn.Set();
        Await(() => _store.PollCheckpoint() is not null);
        AwaitRoom(500_000);
        Checkpoint();
    }

    /// <summary>A part fits, and the disk is full again. The page that needs it stays in memory.</summary>
    [Fact]
    public void Little_space_on_a_full_disk_is_no_room_in_memory()
    {
        for (var i = 0; i < 4; i++)
            Put(i, PartBytes - 100);
        _disk.Capacity = _disk.Used;
        Assert.True(_store.TryBeginCheckpoint());
        Await(() => _store.IsDiskFull);
        Fill(1000);
        _diskGoesOn.Reset();
        _disk.Capacity += PartBytes + (PartBytes / 16);
        Await(() => !_store.IsDiskFull);
        Assert.InRange(Fill(1000), 0, 1);
        _disk.Capacity = long.MaxValue;
        _diskGoesOn.Set();
        Await(() => _store.PollCheckpoint() is not null);
        AwaitRoom(1000);
    }

    /// <summary>
    /// FASTER holds the log of the second snapshot back until that of the first is written, and reports the log as written to the
    /// checkpoint that follows.
    /// </summary>
    [Fact]
    public void A_checkpoint_right_after_two_snapshots_waits_for_its_log()
    {
        _diskGoesOn.Reset();
        Put(1, PartBytes + 5000);
        using var first = _store.Open(1).OpenSnapshot();
        Put(2, 5000);
        using var second = _store.Open(1).OpenSnapshot();
        Assert.True(_store.TryBeginCheckpoint());
        for (var i = 0; i < 100; i++)
            Assert.Null(_store.PollCheckpoint());
        _diskGoesOn.Set();
        Await(() => _store.PollCheckpoint() is not null);
    }

    /// <summary>The copy is faster than the disk, which is full when the memory is used up. A start that changes the shards waits for it.</summary>
    [Fact]
    public async Task The_copy_of_a_group_ends_on_a_full_disk()
    {
        using var source = new MemoryStateStore();
        var group = source.Open(1);
        for (var i = 0; i < 40; i++)
            group.Write(Keyspace.User, StoreFixture.Key(i), new RecordHeader(1, 0), new byte[PartBytes]);
        group.CompleteEntry(new AppliedPosition(1, 1, 0));
        _diskGoesOn.Reset();
        Thread? copying = null;
        var copy = Task.Factory.StartNew(
            () =>
            {
                copying = Thread.CurrentThread;
                StoreDivision.Copy(group, _store, 1);
            },
            CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        Await(() => copy.IsCompleted || (_store.WouldBlock(2 * PartBytes) && copying!.ThreadState.HasFlag(ThreadState.WaitSleepJoin)));
        _disk.Capacity = _disk.Used;
        _diskGoesOn.Set();
        await AssertDiskIsFullAsync(copy);
    }

    [Fact]
    public async Task A_checkpoint_outside_of_a_shard_ends_on_a_full_disk()
    {
        Put(1, PartBytes);
        _disk.Capacity = _disk.Used;
        await AssertDiskIsFullAsync(Task.Run(() => StoreDivision.Checkpoint(_store)));
    }

    private async Task AssertDiskIsFullAsync(Task writing)
    {
        await writing.WaitAsync(Patience).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        // Ends a task that still waits, before the store is closed.
        _disk.Capacity = long.MaxValue;
        await Assert.ThrowsAsync<DiskFullException>(() => writing);
    }

    private void Put(int key, int length)
    {
        var group = _store.Open(1);
        group.Write(Keyspace.User, StoreFixture.Key(key), new RecordHeader(++_index, 0), new byte[length]);
        group.CompleteEntry(new AppliedPosition(_index, 1, 0));
    }

    /// <summary>Writes records while there is room. Returns their number.</summary>
    private int Fill(int length)
    {
        var count = 0;
        for (; _store.HasRoomFor(length + 100); count++)
            Put(1000 + count, length);
        return count;
    }

    private void AwaitRoom(int length) => Await(() => _store.HasRoomFor(length + 100));

    private void Checkpoint()
    {
        Assert.True(_store.TryBeginCheckpoint());
        Await(() => _store.PollCheckpoint() is not null);
    }

    private static void Await(Func<bool> isSo)
    {
        for (var wait = default(SpinWait); !isSo();)
            wait.SpinOnce();
    }
}
