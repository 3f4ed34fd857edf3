using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Properties.State.Hashes;

/// <summary>Two replicas of a group that must give equal results and state hashes: one in memory, and one on a small FASTER store.</summary>
internal sealed class TwinReplicas : IDisposable
{
    private const int PageBytes = 64 << 10, Pages = 4;

    private readonly FasterStateStore _store = FasterStateStore.Open(new SimulatedFileSystem(), "/store", new FasterStoreOptions
    {
        PageBytes = PageBytes,
        MemoryBytes = Pages * PageBytes,
        SegmentBytes = 2 * PageBytes,
        IndexBytes = 16 << 10,
        CompactionFloor = 16 * PageBytes,
        Readers = 3,
        IsSynchronous = true,
    });

    private readonly StateMachine _faster;
    private readonly PooledBuffer _command = new();
    private readonly PooledBuffer _result = new();

    public TwinReplicas() => _faster = new StateMachine(_store.Open(1));

    public CommandDriver InMemory { get; } = new();

    /// <summary>Number of times that a query had to fetch records from disk.</summary>
    public int Fetches { get; private set; }

    public byte[] Apply(uint partition, Action<PooledBuffer> encode, ulong session = 0, ulong sequence = 0, ulong acknowledgedBelow = 0)
    {
        Encode(partition, encode);
        CommandEnvelope.SetIdentity(_command.WritableSpan, session, sequence, acknowledgedBelow);
        var result = InMemory.ApplyRaw(_command.Span);
        var position = new AppliedPosition(InMemory.Index, InMemory.Term, 0);
        // Most entries are first interrupted at some point, and undone.
        if (!_faster.TryApply(position, InMemory.Time, _command.Span, _result, maxWork: 1 + (int)(position.Index * 37 % 101)))
            _faster.Apply(position, InMemory.Time, _command.Span, _result);
        Assert.True(_result.Span.SequenceEqual(result), $"the stores give different results for entry {InMemory.Index}");
        Assert.Equal(InMemory.Machine.PresentState, _faster.PresentState);
        return result;
    }

    /// <summary>Runs a query as a leader does, which does not wait for the disk.</summary>
    /// <param name="maxRounds">Rounds in which it may fetch records: usually one for its key, and one for its elements.</param>
    public byte[] Query(uint partition, Action<PooledBuffer> encode, int maxRounds = 2)
    {
        Encode(partition, encode);
        var fetched = new FetchedRecords();
        for (var rounds = 0; !_faster.TryQuery(_command.Span, _result, fetched); rounds++, Fetches++)
        {
            Assert.True(rounds < maxRounds, $"a query needs more than {maxRounds} rounds");
            foreach (var part in fetched.TakeMissing(_faster.State, 2))
            {
                part.Read(static () => false);
                part.Unpin();
                fetched.Add(part);
            }
        }

        fetched.Release();
        var result = _result.Span.ToArray();
        InMemory.Machine.Query(_command.Span, _result);
        Assert.True(_result.Span.SequenceEqual(result), $"the stores answer a query differently after entry {InMemory.Index}");
        return result;
    }

    /// <summary>Fills the memory of the FASTER store with other records, in partition 0.</summary>
    public void MoveRecordsToDisk()
    {
        for (var page = 0; page <= Pages; page++)
            Apply(0, into => PutCommand.Encode(into, BitConverter.GetBytes(InMemory.Index), new byte[PageBytes * 3 / 5]));
    }

    /// <summary>Discards the cached state of the replica on the FASTER store, as a restart does.</summary>
    public void ReloadFaster()
    {
        _faster.Save();
        _faster.Reload();
    }

    public void AssertEqualRecords()
    {
        _faster.Save();
        Assert.Equal(InMemory.Hash(), _faster.State.ComputeHash());
    }

    public void Dispose()
    {
        InMemory.Dispose();
        _faster.Dispose();
        _store.Dispose();
        _command.Dispose();
        _result.Dispose();
    }

    private void Encode(uint partition, Action<PooledBuffer> encode)
    {
        _command.Clear();
        encode(_command);
        CommandEnvelope.SetPartition(_command.WritableSpan, partition);
    }
}
