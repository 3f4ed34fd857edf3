using System.Diagnostics;
using System.Runtime.CompilerServices;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Log;
using RaftKv.Engine.Wal.Write;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Wal;

[Trait(Tier.Name, Tier.Gate)]
public sealed class WalWriterTests : WalFixture
{
    [Fact]
    public void Posted_batches_share_one_sync_and_complete_in_order()
    {
        var log = Open();
        using var writer = new WalWriter(log);
        var recorder = new Recorder();
        var batches = Enumerable.Range(1, 5).Select(i => Entries(1, (ulong)i, (ulong)i)).ToList();
        batches.ForEach(b => writer.Post(b, recorder));
        var syncs = Files.Syncs;
        Assert.Empty(recorder.Results);
        Assert.True(writer.RunOnce());
        Assert.Equal(syncs + 1, Files.Syncs);
        Assert.Equal(batches, recorder.Results.Select(t => t.Batch));
        Assert.All(recorder.Results, t => Assert.Null(t.Failure));
    }

    [Fact]
    public void StartWrites_does_not_block_and_confirmed_batches_are_durable()
    {
        const ulong Last = 2000;
        var home = Directory.CreateTempSubdirectory("raftkv-log-").FullName;
        var files = new PhysicalFileSystem();
        try
        {
            var recorder = new Recorder();
            using (var reactor = new Reactor())
            using (var log = WriteAheadLog.Open(files, home, Options, Identity))
            using (var writer = new WalWriter(log))
            {
                writer.Start(DurableWrites.TryCreate(reactor));
                for (ulong i = 1; i <= Last || recorder.Results.Count < (int)Last;)
                {
                    // Some batches are posted while others are being written.
                    for (var more = 0; more < 7 && i <= Last; more++, i++)
                        writer.Post(Entries(1, i, i, size: 100 + (int)(i % 900)), recorder);
                    writer.StartWrites();
                    if (writer.IsWriting())
                        reactor.Wait(1_000_000_000, static () => true);
                    reactor.Dispatch();
                }

                Assert.All(recorder.Results, t => Assert.Null(t.Failure));
                writer.Finish();
            }

            using var again = WriteAheadLog.Open(files, home, Options, Identity);
            var expected = Enumerable.Range(1, (int)Last).Select(i => Payload(1, (ulong)i, 1, 100 + (i % 900)));
            Assert.Equal(expected, Read(again, 1, 1, Last).Select(e => e.Payload.ToArray()));
        }
        finally
        {
            Directory.Delete(home, recursive: true);
        }
    }

    /// <summary>The thread also sends heartbeats, so upkeep must not wait for the disk either.</summary>
    [Fact]
    public void StartWrites_compacts_and_seals_without_blocking()
    {
        var home = Directory.CreateTempSubdirectory("raftkv-log-").FullName;
        try
        {
            using var reactor = new Reactor();
            var options = Options with { Clock = () => (long)Stopwatch.GetElapsedTime(0).TotalNanoseconds };
            using var log = WriteAheadLog.Open(new PhysicalFileSystem(), home, options, Identity);
            using var writer = new WalWriter(log);
            var writes = DurableWrites.TryCreate(reactor);
            writer.Start(writes);
            var recorder = new Recorder();
            // An entry of one group stays in the first segment, while entries of another group are added and dropped.
            writer.Post(Entries(2, 1, 1), recorder);
            // Until no compaction is waiting for a read, and the last batch still needs its empty frame.
            for (ulong i = 1; i <= 200 || (writer.Failure is null && (log.NeedsCompaction || writer.NanosecondsToUpkeep() == long.MaxValue)); i++)
            {
                var batch = Entries(1, i, i, size: 900);
                if (i > 1)
                    batch.SetStart(1, i - 1, 1);
                writer.Post(batch, recorder);
                writer.StartWrites();
                Settle();
            }

            Assert.InRange(log.Statistics.RewrittenBytes, 1, long.MaxValue);
            var frames = log.Statistics.Frames;
            Assert.InRange(writer.NanosecondsToUpkeep(), 0, 20_000_000);
            for (long time; (time = writer.NanosecondsToUpkeep()) != long.MaxValue;)
            {
                reactor.Wait(time, static () => true);
                writer.StartWrites();
                // The write is asynchronous if the system supports it.
                Assert.Equal(writes is not null && writer.NanosecondsToUpkeep() == long.MaxValue, writer.IsWriting());
                Settle();
            }

            Assert.Equal(frames + 1, log.Statistics.Frames);
            Assert.All(recorder.Results, t => Assert.Null(t.Failure));
            Assert.Equal(Payload(2, 1, 1, 10), Read(log, 2, 1, 1).Single().Payload.ToArray());

            void Settle()
            {
                while (writer.IsWriting() || writer.HasPostedBatches)
                {
                    reactor.Wait(Math.Min(writer.NanosecondsToUpkeep(), 1_000_000_000), static () => true);
                    reactor.Dispatch();
                    writer.StartWrites();
                }
            }
        }
        finally
        {
            Directory.Delete(home, recursive: true);
        }
    }

    /// <summary>If a write cannot be started, the log's thread does it, and its frame is checked a second time.</summary>
    [Fact]
    public void A_write_that_cannot_be_started_is_done_by_the_thread_of_the_log()
    {
        using var reactor = new Reactor();
        using var writer = new WalWriter(Open());
        // The simulated files do not support asynchronous writes.
        writer.Start(DurableWrites.TryCreate(reactor));
        var recorder = new Recorder();
        writer.Post(Entries(1, 1, 10), recorder);
        writer.StartWrites();
        Assert.Null(recorder.Await());
        writer.Post(Entries(1, 11, 15), recorder);
        // A new leader replaces the entries from index 5 on.
        writer.Post(Entries(1, 5, 5, term: 2), recorder);
        // The log's thread may not have released the log yet. It then wakes the shard, which calls again.
        Wait.Until(StartAndCheck);
        Assert.Null(recorder.Await());
        Assert.Null(recorder.Await());

        bool StartAndCheck()
        {
            writer.StartWrites();
            lock (recorder.Results)
                return recorder.Results.Count == 3;
        }
    }

    /// <summary>The thread found the log in use, so the one that uses it must look once more after the release.</summary>
    [Fact]
    public void A_batch_that_is_posted_between_a_shards_last_look_and_the_release_of_the_log_is_written_at_once()
    {
        var recorder = new Recorder();
        WalWriter? writer = null;
        var late = Entries(2, 1, 1);
        // The writer reads the clock when it releases the log.
        using var log = Open(Options with { Clock = PostLate });
        writer = new WalWriter(log);
        writer.Post(Entries(1, 1, 1), recorder);
        writer.StartWrites(0);
        Assert.Equal(2, recorder.Results.Count);
        Assert.Same(late, recorder.Results[1].Batch);
        writer.Dispose();

        long PostLate()
        {
            if (recorder.Results.Count == 1 && late.Target is null)
            {
                writer!.Post(late, recorder);
                writer.StartWrites(1);
                Assert.Single(recorder.Results);
            }

            return 0;
        }
    }

    /// <summary>A custom command may run for long, or the store may wait for its disk.</summary>
    [Fact]
    public void Other_shards_write_while_one_stands_still_during_its_write()
    {
        var home = Directory.CreateTempSubdirectory("raftkv-log-").FullName;
        var now = 0L;
        try
        {
            using var stalled = new Reactor();
            using var reactor = new Reactor();
            using var log = WriteAheadLog.Open(new PhysicalFileSystem(), home, Options with { Clock = () => now }, Identity);
            using var writer = new WalWriter(log);
            writer.Start(DurableWrites.TryCreate(stalled), DurableWrites.TryCreate(reactor));
            Recorder one = new(), two = new();
            writer.Post(Entries(1, 1, 1), one);
            writer.StartWrites(0);
            // From now on, the thread of shard 0 does nothing.
            writer.Post(Entries(2, 1, 1), two);
            for (var began = Stopwatch.GetTimestamp(); two.Results.Count == 0;)
            {
                Assert.True(Stopwatch.GetElapsedTime(began) < Patience, "the batch of a shard waits for another shard");
                writer.StartWrites(1);
                var pause = Math.Min(writer.NanosecondsToUpkeep(1), 1_000_000_000);
                reactor.Wait(pause, static () => true);
                now += pause;
                reactor.Dispatch();
            }

            Assert.Null(one.Await());
            Assert.Null(two.Await());
        }
        finally
        {
            Directory.Delete(home, recursive: true);
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(900)]
    [InlineData(1 << 20)]
    public void A_single_batch_is_written_without_a_copy(int size)
    {
        var batch = Entries(1, 1, 1, size: size);
        ref var body = ref batch.Body[0];
        Assert.True(Unsafe.AreSame(ref body, ref batch.Frame()[WalFrameHeader.Size]));
    }

    /// <summary>The progress distinguishes a slow disk from one that hangs.</summary>
    [Fact]
    public void Each_synced_part_of_a_long_frame_counts_as_progress()
    {
        using var writer = new WalWriter(Open());
        var recorder = new Recorder();
        writer.Post(Entries(1, 1, 1, size: 2 * Options.StepBytes), recorder);
        var (syncs, progress) = (Files.Syncs, writer.Progress);
        Assert.True(writer.RunOnce());
        Assert.Null(Assert.Single(recorder.Results).Failure);
        Assert.Equal(syncs + 3, Files.Syncs);
        Assert.Equal(progress + 3, writer.Progress);
        Assert.Equal(Payload(1, 1, 1, 2 * Options.StepBytes), Read(Open(), 1, 1, 1).Single().Payload.ToArray());
    }

    /// <summary>The thread also sends heartbeats, and has groups that the other shards' writes do not concern.</summary>
    [Fact]
    public void StartWrites_returns_while_the_disk_does_not_answer()
    {
        using var released = new ManualResetEventSlim();
        var driver = Environment.CurrentManagedThreadId;
        var hasWaited = false;
        var files = new InterposedFileSystem(Files) { BeforeSync = Wait, BeforeSyncDirectory = Wait };
        released.Set();
        using var log = WriteAheadLog.Open(files, Home, Options, Identity);
        using var writer = new WalWriter(log);
        driver = Environment.CurrentManagedThreadId;
        hasWaited = false;
        released.Reset();
        // No asynchronous writes.
        writer.Start(null, null);
        var recorder = new Recorder();
        // More than one segment.
        for (ulong i = 1; i <= 5; i++)
        {
            writer.Post(Entries(1, i, i, size: 5000), recorder);
            writer.StartWrites((int)i % 2);
        }

        Assert.Empty(recorder.Results);
        released.Set();
        for (var i = 0; i < 5; i++)
            Assert.Null(recorder.Await());
        Assert.False(hasWaited);

        void Wait(string path)
        {
            hasWaited |= Environment.CurrentManagedThreadId == driver;
            // If the driving thread waited, the timeout releases it, and the test fails.
            released.Wait(Patience);
        }
    }

    /// <summary>The log's thread wakes the shard for the next frame, but that has no effect just before the shard falls asleep.</summary>
    [Fact]
    public void A_shard_that_has_left_its_write_to_the_thread_of_the_log_looks_at_the_log_again()
    {
        using var released = new ManualResetEventSlim(initialState: true);
        var files = new InterposedFileSystem(Files) { BeforeSync = _ => released.Wait(Patience) };
        using var log = WriteAheadLog.Open(files, Home, Options, Identity);
        using var writer = new WalWriter(log);
        released.Reset();
        writer.Start(null, null);
        var recorder = new Recorder();
        writer.Post(Entries(1, 1, 1), recorder);
        writer.StartWrites();
        var pause = writer.NanosecondsToUpkeep();
        released.Set();
        Assert.Null(recorder.Await());
        Assert.InRange(pause, 1, 5_000_000);
    }

    /// <summary>Without asynchronous writes, the same thread writes the frames and reads the records that compaction copies.</summary>
    [Fact]
    public void The_log_is_compacted_although_its_thread_always_has_a_batch_to_write()
    {
        using var log = Open();
        using var writer = new WalWriter(log);
        // An idle group keeps the first segment.
        log.Write(Entries(2, 1, 1));
        var recorder = new Recorder();
        var (last, segments) = (0UL, 0);
        Relay relay = null!;
        relay = new Relay(PostNext);
        writer.Start(null, null);
        PostNext();
        writer.StartWrites();
        Assert.Null(recorder.Await());
        Assert.InRange(segments, 1, 10);

        void PostNext()
        {
            var batch = Entries(1, ++last, last, size: 900);
            batch.SetStart(1, last, 1);
            segments = Math.Max(segments, log.Statistics.Segments);
            writer.Post(batch, last < 500 ? relay : recorder);
        }
    }

    /// <summary>The process may belong to an application.</summary>
    [Fact]
    public void A_defect_on_the_thread_of_the_log_fails_the_batches_and_does_not_end_the_process()
    {
        using var log = Open();
        using var writer = new WalWriter(log);
        writer.Start(null, null);
        var recorder = new Recorder();
        // A log has no gaps.
        writer.Post(Entries(1, 5, 5), recorder);
        writer.StartWrites();
        Assert.IsType<InvariantViolationException>(recorder.Await());
        writer.Post(Entries(2, 1, 1), recorder);
        writer.StartWrites(1);
        Assert.IsType<WalFailedException>(recorder.Await());
    }

    /// <summary>.NET reports missing permissions with an exception that is no <see cref="IOException"/>.</summary>
    [Fact]
    public void An_unexpected_exception_in_background_work_ends_the_log_and_not_the_process()
    {
        var files = new InterposedFileSystem(Files);
        using var log = WriteAheadLog.Open(files, Home, Options, Identity);
        using var writer = new WalWriter(log);
        using var thrown = new ManualResetEventSlim();
        files.BeforeSync = _ =>
        {
            files.BeforeSync = null;
            thrown.Set();
            throw new UnauthorizedAccessException("no access");
        };
        writer.Start(null, null);
        Assert.True(thrown.Wait(Patience));

        var (recorder, failure) = (new Recorder(), default(Exception));
        for (ulong index = 1; index <= 100 && failure is null; index++)
        {
            writer.Post(Entries(1, index, index, size: 900), recorder);
            writer.StartWrites();
            failure = recorder.Await();
        }

        Assert.IsType<UnauthorizedAccessException>(failure?.GetBaseException());
    }

    /// <summary>A shard's thread must not zero a segment, even if none is ready.</summary>
    [Fact]
    public void StartWrites_never_prepares_a_segment_after_a_full_disk()
    {
        var driver = 0;
        var hasWaited = false;
        var files = new InterposedFileSystem(Files) { BeforeSync = Note, BeforeSyncDirectory = Note };
        using var log = WriteAheadLog.Open(files, Home, Options, Identity);
        using var writer = new WalWriter(log);
        while (writer.RunOnce())
        {
        }

        Files.Capacity = Files.Used;
        driver = Environment.CurrentManagedThreadId;
        writer.Start(null, null);
        Recorder one = new(), two = new();
        ulong last = 0;
        do
        {
            Assert.True(++last < 100);
            writer.Post(Entries(1, last, last, size: 3000), one);
            writer.StartWrites();
        }
        while (one.Await() is null);

        // There is space again, and another shard comes before the one whose batch was refused.
        Files.Capacity = long.MaxValue;
        for (ulong i = 1; i <= 8; i++)
        {
            var batch = Entries(2, i, i, size: 3000);
            do
            {
                batch.IsRetryAfterRefusal = two.Results is [.., (_, not null)];
                writer.Post(batch, two);
                writer.StartWrites(1);
            }
            while (two.Await() is DiskFullException);
        }

        var refused = one.Results[^1].Batch;
        refused.IsRetryAfterRefusal = true;
        writer.Post(refused, one);
        writer.StartWrites();
        Assert.Null(one.Await());
        Assert.False(hasWaited);

        void Note(string path) => hasWaited |= Environment.CurrentManagedThreadId == driver;
    }

    [Fact]
    public void An_idle_writer_seals_the_log_and_prepares_segments()
    {
        var log = Open();
        using var writer = new WalWriter(log);
        writer.Post(Entries(1, 1, 1), new Recorder());
        var steps = 0;
        while (writer.RunOnce())
            Assert.True(++steps < 100);
        Assert.Equal(2, log.Statistics.SpareSegments);
        Assert.Equal(2, log.Statistics.Frames);
    }

    [Fact]
    public void After_a_failed_sync_all_later_batches_fail()
    {
        var log = Open();
        using var writer = new WalWriter(log);
        var recorder = new Recorder();
        Files.FailSync(1);
        writer.Post(Entries(1, 1, 1), recorder);
        writer.RunOnce();
        writer.Post(HardState(1, 2, 2), recorder);
        writer.RunOnce();
        Assert.Equal(2, recorder.Results.Count);
        Assert.All(recorder.Results, t => Assert.IsType<WalFailedException>(t.Failure));
        Assert.NotNull(writer.Failure);
    }

    [Fact]
    public void A_full_disk_refuses_later_batches_of_the_same_target_only()
    {
        var log = Open();
        using var writer = new WalWriter(log);
        while (writer.RunOnce())
        {
        }

        Files.Capacity = Files.Used;
        Recorder one = new(), two = new();
        for (ulong i = 1; one.Results.All(t => t.Failure is null); i++)
        {
            Assert.True(i < 100);
            writer.Post(Entries(1, i, i, size: 3000), one);
            writer.RunOnce();
        }

        one.Results.Clear();
        var last = log.Index.Groups.Single(g => g.Group == 1).Last;
        WalBatch refused = Entries(1, last + 1, last + 1, size: 3000), follower = Entries(1, last + 2, last + 2), other = HardState(2, 5, 1);
        refused.IsRetryAfterRefusal = true;
        writer.Post(refused, one);
        writer.Post(other, two);
        writer.Post(follower, one);
        for (var i = 0; i < 6; i++)
            writer.RunOnce();
        Assert.Equal([refused, follower], one.Results.Select(t => t.Batch));
        Assert.All(one.Results, t => Assert.IsType<DiskFullException>(t.Failure));
        Assert.Null(Assert.Single(two.Results).Failure);

        Files.Capacity = long.MaxValue;
        one.Results.Clear();
        writer.Post(refused, one);
        writer.Post(follower, one);
        for (var i = 0; i < 6; i++)
            writer.RunOnce();
        Assert.All(one.Results, t => Assert.Null(t.Failure));
        Assert.Equal(last + 2, Open().Recovery.Groups[1].LastIndex);
    }

    /// <summary>The writer has no work until the refused batch is posted again, so it must not ask to be called.</summary>
    [Fact]
    public void A_writer_with_a_refused_batch_does_not_ask_to_be_called()
    {
        var now = 0L;
        using var writer = new WalWriter(Open(Options with { Clock = () => now }));
        while (writer.RunOnce())
        {
        }

        Files.Capacity = Files.Used;
        var recorder = new Recorder();
        for (ulong i = 1; recorder.Results.All(t => t.Failure is null); i++)
        {
            Assert.True(i < 100);
            writer.Post(Entries(1, i, i, size: 3000), recorder);
            writer.StartWrites();
        }

        now += 1_000_000_000;
        Assert.Equal(long.MaxValue, writer.NanosecondsToUpkeep());
        Files.Capacity = long.MaxValue;
        var refused = recorder.Results[^1].Batch;
        refused.IsRetryAfterRefusal = true;
        writer.Post(refused, recorder);
        writer.StartWrites();
        Assert.Null(recorder.Results[^1].Failure);
        Assert.InRange(writer.NanosecondsToUpkeep(), 1, 20_000_000);
    }

    /// <summary>A thread that finds the log in use sleeps until another one has written its batches.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Several_threads_write_each_others_batches(bool isAsynchronous)
    {
        const int Threads = 3, Batches = 3000;
        var home = Directory.CreateTempSubdirectory("raftkv-log-").FullName;
        var options = new WalOptions { SegmentSize = 1 << 20, FirstSegmentSize = 1 << 20 };
        var files = isAsynchronous ? new PhysicalFileSystem() : (IFileSystem)Files;
        var posters = Enumerable.Range(0, Threads).Select(_ => new Poster()).ToList();
        try
        {
            using (var log = WriteAheadLog.Open(files, home, options, Identity))
            using (var writer = new WalWriter(log))
            {
                writer.Start([.. posters.Select(p => isAsynchronous ? DurableWrites.TryCreate(p.Reactor) : null)]);
                var threads = posters.Select((poster, i) => new Thread(() => poster.Run(writer, i, Batches)) { IsBackground = true }).ToList();
                threads.ForEach(t => t.Start());
                Assert.All(threads, t => Assert.True(t.Join(Patience), "a batch was forgotten"));
                // Writes to memory end at once, so the threads may need no common frame.
                Assert.InRange(log.Statistics.Frames, 1, (Threads * Batches) - (isAsynchronous ? 1 : 0));
                writer.Finish();
            }

            using var again = WriteAheadLog.Open(files, home, options, Identity);
            Assert.Equal(Threads, again.Recovery.Groups.Count);
            Assert.All(again.Recovery.Groups.Values, g => Assert.Equal((ulong)Batches, g.LastIndex));
            Assert.False(again.Seal());
        }
        finally
        {
            posters.ForEach(p => p.Reactor.Dispose());
            Directory.Delete(home, recursive: true);
        }
    }

    /// <summary>Calls back when a batch is durable, before the log is released.</summary>
    private sealed class Relay(Action onDurable) : IWalCompletion
    {
        public void OnDurable(WalBatch batch) => onDurable();

        public void OnFailed(WalBatch batch, Exception exception)
        {
        }
    }

    /// <summary>Posts batches from a thread and sleeps until they are durable, as a shard does.</summary>
    private sealed class Poster : IWalCompletion
    {
        private int _count;

        public Reactor Reactor { get; } = new();

        public void OnDurable(WalBatch batch)
        {
            Interlocked.Increment(ref _count);
            Reactor.Wake();
        }

        public void OnFailed(WalBatch batch, Exception exception) => throw exception;

        public void Run(WalWriter writer, int thread, int batches)
        {
            for (var i = 1; i <= batches; i++)
            {
                writer.Post(Entries((uint)thread + 1, (ulong)i, (ulong)i), this);
                writer.StartWrites(thread);
                if (i % 3 == 0)
                    WaitFor(i);
            }

            void WaitFor(int count)
            {
                while (IsUnderWay())
                {
                    Reactor.Wait(Math.Min(writer.NanosecondsToUpkeep(thread), 60_000_000_000), IsUnderWay);
                    Reactor.Dispatch();
                    writer.StartWrites(thread);
                }

                bool IsUnderWay() => Volatile.Read(ref _count) < count || writer.IsWriting(thread);
            }
        }
    }
}
