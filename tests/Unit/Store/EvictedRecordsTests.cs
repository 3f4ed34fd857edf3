using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Unit.State;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>Reads of records that have left the store's memory.</summary>
public sealed class EvictedRecordsTests : IDisposable
{
    private readonly StoreFixture _fixture = new(OpenCommandTests.Options);

    public void Dispose() => _fixture.Dispose();

    [Fact]
    public void A_record_is_read_whole_or_not_at_all_wherever_it_lies_in_its_blocks()
    {
        var values = Enumerable.Range(0, 3_000).Select(i => StoreFixture.Value(i, i % 50 == 0 ? 7 * i : i % 97)).ToArray();
        foreach (var (key, value) in values.Index())
            _fixture.Put(key, value);
        OpenCommandTests.Churn(_fixture);
        var reads = 0;
        var hits = 0;
        _fixture.Disk.IsCached = () => ++reads % 7 != 0;
        using var pinned = _fixture.Group.PinRecords();
        foreach (var (key, expected) in values.Index())
        {
            using var value = new PooledBuffer();
            Assert.True(_fixture.Group.MustReadDisk(Keyspace.User, StoreFixture.Key(key), out var record));
            if (_fixture.Group.TryReadCached(record.Address, value, out var header))
                hits++;
            else
                header = pinned.Read(record.Address, value);
            Assert.Equal((ulong)key + 1, header.Revision);
            Assert.Equal(expected, value.Span.ToArray());
        }

        Assert.InRange(hits, 2_400, 2_600);
    }

    [Fact]
    public void A_read_from_the_page_cache_does_not_wait_while_the_disk_deletes_a_segment()
    {
        const int SegmentBytes = 128 << 10;
        var files = new InterposedFileSystem(new SimulatedFileSystem { IsCached = () => true });
        files.CreateDirectory("/log");
        using var segments = new HybridLogSegments(files, "/log", SegmentBytes, keys: null, keptFreeBytes: 0);
        var blocks = new HybridLogBlocks(segments, SegmentBytes);
        var block = new byte[HybridLogBlocks.BlockSize];
        blocks.WriteLast(0, block);
        blocks.WriteLast(SegmentBytes, block);
        var isRead = false;
        files.BeforeDelete = _ =>
        {
            var shard = new Thread(() => isRead = blocks.TryReadCached(SegmentBytes, block));
            shard.Start();
            Assert.True(shard.Join(Wait.Patience));
        };
        segments.RemoveBelow(SegmentBytes);
        Assert.True(isRead);
    }

    [Fact]
    public void A_closed_store_reports_no_damage()
    {
        _fixture.Put(1, [1]);
        OpenCommandTests.Churn(_fixture);
        Assert.True(_fixture.Group.MustReadDisk(Keyspace.User, StoreFixture.Key(1), out var record));
        using var pinned = _fixture.Group.PinRecords();
        _fixture.Store.Dispose();
        Assert.Throws<ObjectDisposedException>(() => pinned.Read(record.Address, null));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_write_leaves_the_shard_only_if_the_page_cache_lacks_its_record(bool isCached)
    {
        using var group = CommandSample.CreateGroup(state => _fixture.Store.Open(state.Group));
        group.Apply(Increment);
        _fixture.Disk.IsCached = () => isCached;
        var run = new SlicedRun(1024);
        foreach (var encode in new[] { Increment, StreamDriver.Batch([Increment]) })
        {
            OpenCommandTests.Churn(_fixture);
            run.Run(group, new CommandSample(encode));
            Assert.Equal(isCached, run.Slices == 0);
        }

        Assert.Equal(4, new CommandResult(run.Run(group, new CommandSample(Increment))).Number);
    }

    private static void Increment(PooledBuffer into) => IncrementCommand.Encode(into, "cold"u8, 1);
}
