using RaftKv.Engine.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>A scan of the store's log, of which about 50 records are in memory.</summary>
public class LogScanTests
{
    private const int Records = 100, ValueBytes = 1000, FirstAddress = 64;

    [Theory]
    [InlineData(-1, 0)]
    [InlineData(10, 20)]
    [InlineData(62, 20)]
    [InlineData(80, 100)]
    [InlineData(98, 100)]
    public void Each_record_is_read_once_while_writes_evict_pages(int writesAt, int writes)
    {
        using var fixture = new StoreFixture(StoreFixture.Small with { CompactionFloor = 1 << 30 });
        Write(0, Records);
        var end = FirstAddress + fixture.Store.LogBytes;
        using var scan = fixture.Store.Scan(FirstAddress, end);
        for (var i = 0; i < Records; i++)
        {
            Assert.True(scan.MoveNext(out _));
            if (i == writesAt)
                Write(Records, writes);
            Assert.Equal(StoreFixture.Value(i, ValueBytes), scan.Value[RecordHeader.Size..].ToArray());
            using var again = fixture.Store.Scan(scan.Address, end);
            Assert.True(again.MoveNext(out _) && again.Key.SequenceEqual(scan.Key));
        }

        Assert.False(scan.MoveNext(out _));

        void Write(int first, int count)
        {
            foreach (var key in Enumerable.Range(first, count))
                fixture.Put(key, StoreFixture.Value(key, ValueBytes));
            fixture.Checkpoint();
        }
    }
}
