using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Testing.Store;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Store;

/// <summary>A reader waits for the disk while the shard's thread continues.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class InterposedReadTests
{
    /// <summary>
    /// A checkpoint starts when all threads have left FASTER's epoch. One slow read must not block the shard's thread
    /// and all its groups.
    /// </summary>
    [Fact]
    public void A_checkpoint_is_taken_while_readers_wait_for_the_disk()
    {
        var files = new InterposedFileSystem(new SimulatedFileSystem());
        using var store = FasterStateStore.Open(files, "/store", StoreFixture.Small);
        var group = store.Open(1);
        for (var i = 1UL; i < 400; i++)
            Put(group, i, (int)i);
        using var records = new HeldReader(files, group, 1);
        using var snapshots = new HeldReader(files, group, 2);
        RunShard(
            () =>
            {
                Assert.Equal(StoreFixture.Value(399, 300), Read(group, 399));
                Assert.True(store.TryBeginCheckpoint());
                Complete(store);
            },
            () =>
            {
                records.Finish();
                snapshots.Finish();
            });
        Assert.Equal(StoreFixture.Value(1, 300), records.Finish());
        Assert.Equal(StoreFixture.Value(2, 300), snapshots.Finish());
    }

    [Fact]
    public void A_checkpoint_is_taken_although_some_reader_is_always_in_the_pages()
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { IsSynchronous = false });
        fixture.Put(1, [1]);
        var memory = (LogMemory)FasterInternals.Get(fixture.Store, "_memory")!;
        var (entered, isOver) = (0L, false);
        List<Thread> readers = [new(ReadInTurns), new(ReadInTurns)];
        readers.ForEach(reader => reader.Start());
        Wait.Until(() => Volatile.Read(ref entered) > 1);
        RunShard(fixture.Checkpoint, Stop);
        Stop();

        void ReadInTurns()
        {
            while (!Volatile.Read(ref isOver))
            {
                using var epoch = memory.Protect();
                var own = Interlocked.Increment(ref entered);
                SpinWait.SpinUntil(() => Volatile.Read(ref entered) > own || Volatile.Read(ref isOver));
            }
        }

        void Stop()
        {
            Volatile.Write(ref isOver, true);
            readers.ForEach(reader => reader.Join());
        }
    }

    /// <summary>FASTER can ask for a page on any thread that enters it.</summary>
    [Fact]
    public void The_shard_s_thread_continues_while_compaction_reads_a_page()
    {
        var files = new InterposedFileSystem(new SimulatedFileSystem());
        using var store = FasterStateStore.Open(files, "/store", StoreFixture.Small with { IsSynchronous = false });
        var group = store.Open(1);
        using var entered = new ManualResetEventSlim();
        using var leave = new ManualResetEventSlim();
        // Only compaction reads: no checkpoint is taken, and records are only overwritten.
        files.BeforeRead = _ =>
        {
            entered.Set();
            leave.Wait();
        };
        RunShard(
            () =>
            {
                var index = 0UL;
                while (!entered.IsSet)
                    Put(group, ++index, (int)(index < 10 ? index : 10 + index % 100));
                files.BeforeRead = null;
                for (var i = 0; i < 1_000; i++)
                    Put(group, ++index, (int)(10 + index % 100));
                Assert.True(store.TryBeginCheckpoint());
            },
            leave.Set);
        leave.Set();
        Complete(store);
        Assert.Equal(StoreFixture.Value(1, 300), Read(group, 1));
    }

    /// <summary>
    /// Compaction can move a record that a slow reader is about to read, and two checkpoints can free its space. The
    /// reader must not report damage.
    /// </summary>
    [Fact]
    public void A_reader_finds_a_record_that_was_moved_during_the_read()
    {
        var files = new InterposedFileSystem(new SimulatedFileSystem());
        // With one segment, the freed part is a hole in a file that the reader still has open.
        using var store = FasterStateStore.Open(files, "/store", StoreFixture.Small with { SegmentBytes = 1 << 20 });
        var group = store.Open(1);
        var index = 0UL;
        while (group.IsInMemory(Keyspace.User, StoreFixture.Key(1)) || index < 400)
            Put(group, ++index, (int)index);
        using var reader = new HeldReader(files, group, 1);
        RunShard(
            () =>
            {
                while (store.ReclaimedEnd < StoreFixture.Small.PageBytes)
                {
                    for (var i = 0; i < 20; i++)
                        Put(group, ++index, (int)(10 + index % 100));
                    Assert.True(store.TryBeginCheckpoint());
                    Complete(store);
                }
            },
            () => reader.Finish());
        Assert.Equal(StoreFixture.Value(1, 300), reader.Finish());
        store.ThrowIfFailed();
    }

    [Fact]
    public void A_reader_tries_again_after_a_snapshot_was_installed()
    {
        var files = new InterposedFileSystem(new SimulatedFileSystem());
        using var store = FasterStateStore.Open(files, "/store", StoreFixture.Small with { SegmentBytes = 1 << 20 });
        var group = store.Open(1);
        Put(group, 1, 0);
        // Writes more records, so that the key's record is on disk only.
        for (var i = 3UL; i < 400; i++)
            Put(group, i, (int)i);
        using var source = new MemoryStateStore();
        var snapshot = source.Open(1);
        Put(snapshot, 1_000, 0);
        Assert.False(group.IsInMemory(Keyspace.User, StoreFixture.Key(0)));

        using var entered = new ManualResetEventSlim();
        using var leave = new ManualResetEventSlim();
        var found = false;
        var reader = new Thread(() =>
        {
            using var value = new PooledBuffer();
            found = group.Read(Keyspace.User, StoreFixture.Key(0), value, out var header) && header.Revision == 1_000;
        });
        files.BeforeRead = _ =>
        {
            if (Thread.CurrentThread != reader)
                return;
            entered.Set();
            leave.Wait();
        };
        reader.Start();
        Assert.True(entered.Wait(TimeSpan.FromMinutes(1)), "the reader does not go to the disk");
        files.BeforeRead = null;
        Install(snapshot, group);
        for (var index = 1_001UL; store.ReclaimedEnd < StoreFixture.Small.PageBytes; index++)
        {
            Put(group, index, 1);
            Assert.True(store.TryBeginCheckpoint());
            Complete(store);
        }

        leave.Set();
        reader.Join();
        Assert.True(found);
    }

    /// <summary>Runs work of the shard's thread. If it blocks, releases it and fails the test.</summary>
    private static void RunShard(Action work, Action letGo)
    {
        Exception? failure = null;
        var shard = new Thread(() => failure = Record.Exception(work));
        shard.Start();
        var isOver = shard.Join(Patience);
        if (!isOver)
            letGo();
        shard.Join();
        Assert.True(isOver, "the shard's thread waits for the disk read of another thread");
        Assert.Null(failure);
    }

    private static void Complete(FasterStateStore store)
    {
        var wait = default(SpinWait);
        while (store.PollCheckpoint() is null)
            wait.SpinOnce();
    }

    private static byte[]? Read(IGroupState group, int key)
    {
        using var value = new PooledBuffer();
        return group.Read(Keyspace.User, StoreFixture.Key(key), value, out _) ? value.Span.ToArray() : null;
    }

    private static void Put(IGroupState group, ulong index, int key)
    {
        group.Write(Keyspace.User, StoreFixture.Key(key), new RecordHeader(index, 0), StoreFixture.Value(key, 300));
        group.CompleteEntry(new AppliedPosition(index, 1, 0));
    }

    private static void Install(IGroupState from, IGroupState to)
    {
        using var snapshot = from.OpenSnapshot();
        using var writer = to.BeginInstall();
        using var chunk = new PooledBuffer();
        for (; snapshot.ReadChunk(chunk, 4096); chunk.Clear())
            writer.Write(chunk.Span);
        writer.Complete(snapshot.Position);
    }

    /// <summary>A thread that reads a key and is stopped before it reads the disk.</summary>
    private sealed class HeldReader : IDisposable
    {
        private readonly ManualResetEventSlim _leave = new();
        private readonly Thread _thread;
        private byte[]? _value;

        public HeldReader(InterposedFileSystem files, IGroupState group, int key)
        {
            using var entered = new ManualResetEventSlim();
            _thread = new Thread(() => _value = Read(group, key)) { IsBackground = true };
            files.BeforeRead = _ =>
            {
                if (Thread.CurrentThread != _thread)
                    return;
                entered.Set();
                _leave.Wait();
            };
            _thread.Start();
            Assert.True(entered.Wait(Patience), "the reader does not go to the disk");
            files.BeforeRead = null;
        }

        /// <summary>Lets the read continue and returns the value.</summary>
        public byte[]? Finish()
        {
            _leave.Set();
            _thread.Join();
            return _value;
        }

        public void Dispose()
        {
            Finish();
            _leave.Dispose();
        }
    }
}
