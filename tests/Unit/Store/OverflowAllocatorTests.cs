using RaftKv.Engine.Store.HybridLog;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

public sealed class OverflowAllocatorTests
{
    [Fact]
    public void A_store_adds_the_next_page_within_a_few_new_keys()
    {
        const int PageBuckets = 1 << 16, FewKeys = 32;
        using var fixture = new StoreFixture(StoreFixture.Small with { IndexBytes = 1 << 20 }, level: 5);
        var faster = FasterInternals.Get(FasterInternals.Get(fixture.Store, "_kv"), "overflowBucketsAllocator")!;
        for (var key = 0; key < FewKeys; key++)
            fixture.Put(key, [1]);
        FasterInternals.Set(faster, "count", PageBuckets - (2 * FewKeys));
        for (var key = FewKeys; key < 2 * FewKeys; key++)
            fixture.Put(key, [1]);
        Assert.Equal(PageBuckets + 1, (int)FasterInternals.Get(faster, "count")!);
    }

    [Fact]
    public void A_refused_page_is_allocated_after_a_compaction_and_before_a_write_needs_it()
    {
        var type = Type.GetType("FASTER.core.MallocFixedPageSize`1[[FASTER.core.HashBucket, FASTER.core]], FASTER.core")!;
        var faster = type.GetConstructors().Single().Invoke([null]);
        var allocate = type.GetMethod("Allocate")!.CreateDelegate<Func<long>>(faster);
        var free = type.GetMethod("Free")!.CreateDelegate<Action<long>>(faster);
        var pages = (object?[])FasterInternals.Get(faster, "values")!;
        var compactions = 0;
        var overflow = new OverflowAllocator(faster, () => (int)FasterInternals.Get(faster, "count")!, AllocateInFullHeap, free, () => compactions++);
        var buckets = new HashSet<long>();
        while (buckets.Count < 70_000)
        {
            Assert.True(buckets.Add(AllocateInFullHeap()));
            if (buckets.Count % 16 == 0)
                overflow.GrowAhead();
        }

        Assert.NotNull(pages[2]);
        Assert.Equal((1, 69_999L), (compactions, buckets.Max() - buckets.Min()));

        long AllocateInFullHeap()
        {
            var bucket = allocate();
            if (compactions > 0 || pages[2] is null)
                return bucket;
            pages[2] = null;
            throw new InsufficientMemoryException();
        }
    }
}
