using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

public sealed class ReplacedRecordsTests
{
    private const int Covered = 16 << 10;

    [Theory]
    [InlineData(30)]
    [InlineData(1000)]
    public void Only_replaced_records_are_marked_while_the_begin_moves_around_the_ring(int longestMove)
    {
        var random = new Random(longestMove);
        var size = StoreSpace.RecordSize(0, 0);
        var begin = 1L << 40;
        var marks = new ReplacedRecords(Covered, begin);
        var replaced = new HashSet<long>();
        for (var round = 0; round < 200; round++)
        {
            var records = Enumerable.Range(0, 1000).Select(i => begin + (i * size)).ToArray();
            foreach (var address in random.GetItems(records, 20))
            {
                marks.Add(address);
                replaced.Add(address);
                Assert.True(marks.Contains(address) || address > begin + (Covered / 2));
            }

            Assert.Subset(replaced, records.Where(marks.Contains).ToHashSet());
            begin += random.Next(longestMove) * size;
            marks.MoveBegin(begin);
        }
    }
}
