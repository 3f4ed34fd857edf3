using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>Background work of the store finds no memory for a read.</summary>
public sealed class FullHeapStoreTests : IDisposable
{
    private const int Keys = 300;

    private readonly InterposedFileSystem _files = new(new SimulatedFileSystem());
    private FasterStateStore _store;
    private int _failures;

    public FullHeapStoreTests()
    {
        _store = FasterStateStore.Open(_files, "/store", StoreFixture.Small);
        for (var key = 0; key < Keys; key++)
        {
            Put(1, key, 200);
            Put(2, key, 600);
        }
    }

    public void Dispose() => _store.Dispose();

    [Theory]
    [InlineData(7)]
    [InlineData(11)]
    public void Compaction_continues_later_and_skips_no_record(int interval)
    {
        var (before, reads) = (_store.LogBytes, 0);
        FailReads(() => ++reads % interval == 0);
        _store.Drop(2);
        for (var step = 0; step < 20_000 && _store.HasReclaimableSpace; step++)
            _store.ReclaimSpace();
        Assert.NotEqual(0, _failures);
        Assert.InRange(_store.LogBytes, 0, before * 2 / 3);
        RestartAndCheck();
    }

    [Fact]
    public void Compaction_pauses_between_its_attempts()
    {
        FailReads(() => true);
        _store.Drop(2);
        for (var step = 0; step < 600; step++)
            _store.ReclaimSpace();
        Assert.Equal(3, _failures);
    }

    [Fact]
    public void A_checkpoint_can_be_repeated_whichever_read_has_failed()
    {
        for (var failing = 1; _failures == failing - 1; failing++)
        {
            var reads = 0;
            FailReads(() => ++reads == failing);
            if (Record.Exception(Checkpoint) is { } refusal)
                Assert.IsType<DiskFullException>(refusal);
        }

        Assert.InRange(_failures, 3, int.MaxValue);
        RestartAndCheck();
    }

    private void FailReads(Func<bool> fails) => _files.BeforeRead = _ =>
    {
        if (!fails())
            return;
        _failures++;
        throw new InsufficientMemoryException();
    };

    private void Put(uint number, int key, int length)
    {
        var group = _store.Open(number);
        group.Write(Keyspace.User, StoreFixture.Key(key), new RecordHeader(1, 0), StoreFixture.Value(key, length));
        group.CompleteEntry(new AppliedPosition(group.Applied.Index + 1, 1, 0));
    }

    private void Checkpoint()
    {
        Assert.True(_store.TryBeginCheckpoint());
        Wait.Until(() => _store.PollCheckpoint() is not null);
    }

    private void RestartAndCheck()
    {
        _files.BeforeRead = null;
        Checkpoint();
        _store.Dispose();
        _store = FasterStateStore.Open(_files, "/store", StoreFixture.Small);
        for (var key = 0; key < Keys; key++)
        {
            using var value = new PooledBuffer();
            Assert.True(_store.Open(1).Read(Keyspace.User, StoreFixture.Key(key), value, out _));
            Assert.Equal(StoreFixture.Value(key, 200), value.Span.ToArray());
        }
    }
}
