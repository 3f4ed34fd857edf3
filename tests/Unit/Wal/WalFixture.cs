using RaftKv.Engine.Encryption;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Log;
using RaftKv.Engine.Wal.Write;
using RaftKv.Tests.Harness.Io;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Wal;

/// <summary>Opens logs with small segments on a simulated disk, and creates batches.</summary>
public abstract class WalFixture
{
    protected const string Home = "/node/wal";

    protected static readonly WalIdentity Identity = new(new Guid("0b54e4b8-35b5-4e7e-8a7c-5a0a6f1d2c3e"), 1);

    protected static readonly WalOptions Options = new() { SegmentSize = 16384, FirstSegmentSize = 16384, RewriteAboveBytes = 0, StepBytes = 4096 };

    /// <summary>Keys of the logs; null for plain ones.</summary>
    protected virtual KeyRing? Keys => null;

    protected SimulatedFileSystem Files { get; set; } = new("/node");

    protected WriteAheadLog Open(WalOptions? options = null, WalIdentity? identity = null) =>
        WriteAheadLog.Open(Files, Home, (options ?? Options) with { Keys = Keys }, identity ?? Identity);

    protected static WalBatch Entries(uint group, ulong from, ulong through, ulong term = 1, int size = 10)
    {
        var batch = new WalBatch();
        for (var i = from; i <= through; i++)
            batch.AppendEntry(group, i, term, 0, (long)i, Payload(group, i, term, size));
        return batch;
    }

    protected static WalBatch HardState(uint group, ulong term, ulong vote)
    {
        var batch = new WalBatch();
        batch.SetHardState(group, term, vote, replica: 3);
        return batch;
    }

    protected static WalBatch Start(uint group, ulong index, ulong term)
    {
        var batch = new WalBatch();
        batch.SetStart(group, index, term);
        return batch;
    }

    protected static byte[] Payload(uint group, ulong index, ulong term, int size)
    {
        var bytes = new byte[size];
        for (var i = 0; i < size; i++)
            bytes[i] = (byte)(1 + ((group * 7) + (index * 13) + (term * 31) + (ulong)i) % 255);
        return bytes;
    }

    protected static List<WalEntry> Read(WriteAheadLog log, uint group, ulong first, ulong last, long maxBytes = long.MaxValue)
    {
        var entries = new List<WalEntry>();
        log.Read(group, first, last, maxBytes, entries);
        return entries;
    }

    protected static string SegmentPath(ulong number) => Path.Combine(Home, WalSegmentHeader.FileName(number));

    /// <summary>Records the result of each batch.</summary>
    protected sealed class Recorder : IWalCompletion
    {
        private int _awaited;

        public List<(WalBatch Batch, Exception? Failure)> Results { get; } = [];

        public void OnDurable(WalBatch batch) => Add(batch, null);

        public void OnFailed(WalBatch batch, Exception exception) => Add(batch, exception);

        /// <summary>Waits until another thread has completed the next batch. Returns its error, or null.</summary>
        public Exception? Await()
        {
            lock (Results)
            {
                while (Results.Count == _awaited)
                    Assert.True(Monitor.Wait(Results, Patience), "a batch is not completed");
                return Results[_awaited++].Failure;
            }
        }

        private void Add(WalBatch batch, Exception? failure)
        {
            lock (Results)
            {
                Results.Add((batch, failure));
                Monitor.Pulse(Results);
            }
        }
    }
}
