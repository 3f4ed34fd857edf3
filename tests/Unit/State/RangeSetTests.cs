using RaftKv.Engine.State.Transactions;
using Xunit;

namespace RaftKv.Tests.Unit.State;

public sealed class RangeSetTests
{
    [Theory]
    [InlineData(0)]
    [InlineData(254)]
    [InlineData(300)]
    public void A_set_stays_small_and_covers_every_key_that_was_added(int prefixBytes)
    {
        var (random, set) = (new Random(prefixBytes), new RangeSet());
        var singles = new List<RangeSet>();
        for (var i = 0; i < 2_000; i++)
        {
            var partition = (uint)random.Next(1 + (i / 700));
            byte[] key = [.. Enumerable.Repeat(byte.MaxValue, prefixBytes), .. random.GetItems<byte>([0, 1, 2, 254, 255], random.Next(7))];
            singles.Add(new RangeSet());
            singles[^1].Add(partition, key);
            set.Add(partition, key);
            Assert.Contains(set.Ranges, range => !range.BeginsAfter(partition, key) && !range.EndsBefore(partition, key));
        }

        Assert.All(singles, single => Assert.True(set.Overlaps(single) && single.Overlaps(set)));
        Assert.Equal(258, set.Ranges.Count);
        Assert.All(set.Ranges, range => Assert.InRange(Math.Max(range.From.Length, range.End.Length), 0, 256));
    }

    [Fact]
    public void A_range_overlaps_neither_its_end_nor_another_partition()
    {
        var (range, keys) = (new RangeSet(), new RangeSet());
        range.Add(1, "b"u8, "c"u8);
        keys.Add(1, "a"u8);
        keys.Add(1, "c"u8);
        keys.Add(2, "b"u8);
        Assert.False(range.Overlaps(keys));
        keys.Add(1, "b"u8);
        Assert.True(range.Overlaps(keys));
    }
}
