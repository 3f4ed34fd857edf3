using System.Diagnostics;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;
using RaftKv.Engine.Wal.Log;
using RaftKv.Engine.Wal.Write;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Wal;

/// <summary>A frame of several parts on a real disk.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class LongFrameTests : WalFixture, IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-log-").FullName;

    public void Dispose() => Directory.Delete(_home, recursive: true);

    /// <summary>Parts are left if the disk refuses direct writes, or if another shard has taken the first answer, as here.</summary>
    [Fact]
    public void The_parts_that_are_left_are_written_by_the_thread_of_the_log()
    {
        const int Size = 4 * DurableWrites.PartBytes;
        var now = 0L;
        using var stalled = new Reactor();
        using var log = WriteAheadLog.Open(
            new PhysicalFileSystem(), _home, new() { SegmentSize = Size, FirstSegmentSize = Size, Clock = () => now }, Identity);
        using var writer = new WalWriter(log);
        writer.Start(DurableWrites.TryCreate(stalled), null);
        var completion = new CompletingThread();
        writer.Post(Entries(1, 1, 1, size: Size / 2), completion);
        writer.StartWrites(0);
        // From now on, the thread of shard 0 does nothing.
        for (var began = Stopwatch.GetTimestamp(); completion.Id == 0; Ambient.Sleep(TimeSpan.FromMilliseconds(1)))
        {
            Assert.True(Stopwatch.GetElapsedTime(began) < Patience, "the frame is not written");
            now += 1_000_000;
            writer.StartWrites(1);
        }

        Assert.Null(completion.Failure);
        Assert.NotEqual(Environment.CurrentManagedThreadId, completion.Id);
    }

    private sealed class CompletingThread : IWalCompletion
    {
        private volatile int _id;

        /// <summary>Id of the thread that has completed the batch; 0 until then.</summary>
        public int Id => _id;

        public Exception? Failure { get; private set; }

        public void OnDurable(WalBatch batch) => _id = Environment.CurrentManagedThreadId;

        public void OnFailed(WalBatch batch, Exception exception)
        {
            Failure = exception;
            _id = Environment.CurrentManagedThreadId;
        }
    }
}
