using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.HybridLog;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>Other groups make the store compact its log between the slices of a command.</summary>
public sealed class OpenCommandTests : IDisposable
{
    private static readonly byte[] Value = StoreFixture.Value(1, 100);

    private readonly StoreFixture _fixture = new(Options with { CompactionFloor = 64 << 10 });

    /// <summary>A small store that does not compact.</summary>
    internal static FasterStoreOptions Options { get; } = StoreFixture.Small with
    {
        PageBytes = 64 << 10,
        MemoryBytes = 256 << 10,
        SegmentBytes = 128 << 10,
        CompactionFloor = 1 << 30,
    };

    public void Dispose() => _fixture.Dispose();

    /// <summary>Another group writes more garbage than the memory holds.</summary>
    internal static void Churn(StoreFixture fixture, int writes = 40)
    {
        var other = fixture.Store.Open(99);
        for (var i = 0; i < writes; i++)
        {
            other.Write(Keyspace.User, "other"u8, new RecordHeader(1, 0), new byte[10_000 + (8 * i)]);
            other.CompleteEntry(new AppliedPosition(other.Applied.Index + 1, 1, 0));
        }
    }

    [Fact]
    public void An_entry_copies_few_of_many_mutable_records_and_can_restore_all()
    {
        using var large = new StoreFixture(Options with { PageBytes = 4 << 20, MemoryBytes = 64 << 20, SegmentBytes = 8 << 20 });
        var keys = Enumerable.Range(0, 4_000).ToList();
        keys.ForEach(key => large.Put(key, StoreFixture.Value(key, 4_000)));
        using var copy = new PooledBuffer();
        var saved = new List<(CapturedRecord Record, byte[] Copy)>();
        foreach (var key in keys)
        {
            copy.Clear();
            saved.Add((large.Group.CaptureRecord(Keyspace.User, StoreFixture.Key(key), copy), copy.Span.ToArray()));
            large.Group.Write(Keyspace.User, StoreFixture.Key(key), new RecordHeader(9_999, 0), new byte[4_000]);
        }

        Assert.InRange(saved.Sum(s => s.Copy.Length), 8 << 20, 9 << 20);
        keys.ForEach(key => large.Group.RestoreRecord(Keyspace.User, StoreFixture.Key(key), saved[key].Record, saved[key].Copy));
        Assert.All(keys, key => Assert.Equal(StoreFixture.Value(key, 4_000), large.Get(key)));
    }

    [Fact]
    public void A_cleared_space_can_be_restored_and_compaction_continues_afterwards()
    {
        _fixture.Put(1, Value);
        using (_fixture.Group.OpenCommand())
        {
            var restore = _fixture.Group.Clear(Keyspace.User);
            Churn(_fixture, 200);
            restore();
            _fixture.Complete();
        }

        Churn(_fixture, 200);
        Assert.Equal(Value, _fixture.Get(1));
        Assert.InRange(_fixture.Store.LogBytes, 0, 1 << 20);
    }

    [Fact]
    public void A_disk_that_fills_while_compaction_waits_is_noticed()
    {
        _fixture.Put(1, Value);
        _fixture.Disk.Capacity = 1 << 20;
        using var command = _fixture.Group.OpenCommand();
        _fixture.Group.Clear(Keyspace.User);
        while (!_fixture.Store.IsShortOfSpace)
            Churn(_fixture, 1);
        Assert.True(_fixture.Disk.FileExists("/store/reserve"));
    }

    [Fact]
    public void An_address_from_an_early_slice_stays_readable_with_a_pin_from_the_last_one()
    {
        _fixture.Put(1, Value);
        _fixture.Checkpoint();
        using var value = new PooledBuffer();
        var command = _fixture.Group.OpenCommand()!;
        var address = _fixture.Group.CaptureRecord(Keyspace.User, StoreFixture.Key(1), value).Address;
        Churn(_fixture, 200);
        using (var pinned = _fixture.Group.PinRecords())
        {
            command.Dispose();
            Churn(_fixture, 200);
            pinned.Read(address, value);
        }

        Assert.Equal(Value, value.Span.ToArray());
        Churn(_fixture, 200);
        Assert.InRange(_fixture.Store.LogBytes, 0, 1 << 20);
    }
}
