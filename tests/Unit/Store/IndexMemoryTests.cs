using System.Buffers.Binary;
using System.Reflection;
using System.Runtime.CompilerServices;
using RaftKv.Engine;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>An index wastes little memory, and knows how much it takes.</summary>
public sealed class IndexMemoryTests
{
    private const int Keys = 500;

    [Theory]
    [InlineData(1_100, 1)]
    [InlineData(1_400, 1)]
    [InlineData(4_000, 1)]
    [InlineData(4_000, 307)]
    [InlineData(60_000, 1)]
    public void Split_leaves_keep_no_room_for_long_keys(int length, int step)
    {
        var index = new KeyIndex();
        for (var i = 0; i < Keys; i++)
            index.Set(KeyOf(i * step % Keys, length), new IndexEntry(8, 1), out _);
        Assert.InRange(index.FreezeRoot().Bytes, Keys * length, Keys * (16 + length) * 3 / 2);
    }

    [Theory]
    [InlineData(700, 307)]
    [InlineData(1_400, 1)]
    [InlineData(2_400, 307)]
    [InlineData(4_000, 1)]
    [InlineData(60_000, 307)]
    public void The_separators_of_keys_with_a_long_common_prefix_are_counted(int length, int step)
    {
        var index = new KeyIndex();
        for (var i = 0; i < Keys; i++)
            index.Set([.. new byte[length - 4], .. KeyOf(i * step % Keys, 4)], new IndexEntry(8, 1), out _);
        Assert.InRange((double)AllocatedBytes(index) / index.Bytes, 0.98, 1.02);
    }

    [Theory]
    [InlineData(1, 18)]
    [InlineData(-1, 20)]
    [InlineData(30_011, 24)]
    public void Numbered_elements_share_their_prefix_and_fill_their_leaves(int step, int bytes)
    {
        const int Elements = 50_000;
        var index = new KeyIndex();
        for (var i = 0; i < 20; i++)
            index.Set([(byte)(12 * i)], new IndexEntry(8, 1), out _);
        for (var i = 1; i < Elements; i++)
            index.Set([.. "an id of 8 b"u8, .. StoreFixture.Key((Elements + (i * step)) % Elements)], new IndexEntry(8, 1), out _);
        Assert.InRange(index.FreezeRoot().Bytes, 1, Elements * bytes);
    }

    /// <summary>Each four keys arrive in reverse. Some numbers of other keys nearly fill the leaf towards which they move.</summary>
    [Theory]
    [InlineData(4, 1)]
    [InlineData(8, -1)]
    [InlineData(60, -1)]
    public void Keys_that_arrive_almost_in_order_leave_no_tiny_leaves(int length, int step)
    {
        for (var others = 3_600 / (length + 12); others < 4_200 / (length + 10); others++)
        {
            var index = new KeyIndex();
            for (var i = 0; i < others; i++)
                index.Set(KeyOf(step > 0 ? int.MaxValue - i : i, length), new IndexEntry(8, 1), out _);
            for (var i = 0; i < 3_000; i++)
                index.Set(KeyOf((1 << 24) + (step > 0 ? i ^ 3 : 9_999 - (i ^ 3)), length), new IndexEntry(8, 1), out _);
            Assert.InRange(index.FreezeRoot().Bytes, 1, index.Count * (16 + length) * 15 / 8);
        }
    }

    [Theory]
    [InlineData(1, 200)]
    [InlineData(-1, 200)]
    [InlineData(30_011, 200)]
    [InlineData(1, 3)]
    [InlineData(-1, 3)]
    [InlineData(30_011, 4)]
    public void Removals_in_any_order_free_their_memory(int step, int keptEach)
    {
        const int All = 60_000;
        var index = new KeyIndex();
        for (var i = 0; i < All; i++)
            index.Set(KeyOf(i, 16), new IndexEntry(8, 1), out _);
        foreach (var number in Enumerable.Range(0, All).Select(i => (All + (i * step)) % All).Where(number => number % keptEach != 0))
            index.Remove(KeyOf(number, 16), out _);
        Assert.InRange(index.FreezeRoot().Bytes, 1, index.Count * 96);
    }

    [Theory]
    [InlineData(8, false, 1)]
    [InlineData(16, false, 1)]
    [InlineData(16, true, 1)]
    [InlineData(100, false, 1)]
    [InlineData(100, true, 1)]
    [InlineData(100, false, 9)]
    [InlineData(250, false, 1)]
    [InlineData(500, false, 1)]
    [InlineData(1_200, true, 1)]
    [InlineData(24, false, 1, 16)]
    [InlineData(100, false, 1, 60)]
    public void The_count_equals_the_allocated_bytes_while_scattered_keys_are_removed(int length, bool expires, int range, int prefix = 0)
    {
        var (space, random) = (CreateSpace(), new SeededRandom(1));
        var keys = Enumerable.Range(0, 1_000_000 / (length + 16)).Select(i => StoreFixture.Value(i, length)).ToList();
        keys.ForEach(key => key.AsSpan(0, prefix).Clear());
        for (var i = 0; i < keys.Count; i++)
        {
            space.Set(keys[i], new IndexEntry(8, 100, expires ? ExpiryOf(i) : 0));
            if (expires)
                space.AddExpiry(ExpiryOf(i), keys[i], 100, ValueKind.Bytes);
        }

        for (var i = 0; space.Keys.Count > keys.Count / 20; i++)
        {
            if (i % (keys.Count / range / 20) == 0)
            {
                Assert.InRange((double)AllocatedBytes(space) / (space.Usage.IndexBytes + StoreSpace.OwnBytes), 0.98, 1.02);
                // After a backup, the changed leaves are copies.
                if (i % 3 == 0)
                    space.Keys.FreezeRoot();
            }

            if (range > 1)
                space.RemoveRange(random.Below((int)space.Keys.Count - range), range);
            else
                space.Remove(keys[i]);
            if (expires)
                space.RemoveExpiry(ExpiryOf(i), keys[i]);
        }

        long ExpiryOf(int i) => 1L + BitConverter.ToUInt32(keys[i], 4);
    }

    [Fact]
    public void A_space_with_one_key_is_counted_whatever_keys_it_had()
    {
        var space = CreateSpace();
        space.Set(KeyOf(1, 16), new IndexEntry(8, 1));
        space.AddExpiry(1, KeyOf(2, 60_000), 1, ValueKind.Bytes);
        space.RemoveExpiry(1, KeyOf(2, 60_000));
        // The store has the second usage only once.
        Assert.InRange(AllocatedBytes(space) - AllocatedBytes(space.Usage), StoreSpace.OwnBytes * 3 / 4, StoreSpace.OwnBytes);
    }

    [Theory]
    [InlineData(16)]
    [InlineData(300)]
    [InlineData(765)]
    [InlineData(1_150)]
    [InlineData(1_540)]
    [InlineData(2_300)]
    public void Neither_the_runs_of_a_start_nor_its_leaves_take_much_more_than_the_index_did(int length)
    {
        var (index, pool) = (new KeyIndex(), new SlabPool());
        var (run, builder) = (new SortedRun(pool), new IndexBuilder(pool));
        for (var i = 0; i < 5_000; i++)
        {
            index.Set(KeyOf(i, length), new IndexEntry(8, 1), out _);
            builder.Append(KeyOf(i, length), new IndexEntry(8, 1));
            run.Append(KeyOf(i, length), i == 0 ? 0 : KeyBatch.SharedLength(KeyOf(i - 1, 4), KeyOf(i, 4)), new IndexEntry(8, 1));
        }

        Assert.InRange(builder.Build().Bytes, 1, index.Bytes * 1.06);
        Assert.InRange(run.Bytes, 1, index.Bytes * 1.2);
    }

    [Fact]
    public void One_new_key_in_each_full_leaf_enlarges_the_index_by_a_third_at_most()
    {
        var index = new KeyIndex();
        for (var i = 0; i < 100_000; i += 2)
            index.Set(StoreFixture.Key(i), new IndexEntry(8, 1), out _);
        var before = index.Bytes;
        for (var i = 1; i < 100_000; i += 400)
            index.Set(StoreFixture.Key(i), new IndexEntry(8, 1), out _);
        Assert.InRange(index.Bytes, before, before * 4 / 3);
    }

    [Fact]
    public void The_store_counts_the_leaves_that_only_a_frozen_state_needs()
    {
        using var fixture = new StoreFixture();
        for (var i = 0; i < 5_000; i++)
            fixture.Put(i, [1]);
        using (fixture.Group.Freeze())
        {
            var second = fixture.Group.Freeze();
            Assert.Equal(0, fixture.Store.FrozenIndexBytes);
            for (var i = 0; i < 2_500; i += 100)
                fixture.Put(i, [2]);
            Assert.InRange((double)fixture.Store.FrozenIndexBytes / fixture.Store.IndexBytes, 0.4, 0.6);
            second.Dispose();
            var all = fixture.Store.IndexBytes;
            fixture.Group.RemoveRange(Keyspace.User, 2_500, 1_500);
            Assert.InRange((double)fixture.Store.FrozenIndexBytes / all, 0.7, 0.9);
            fixture.Group.Clear(Keyspace.User);
            Assert.InRange((double)fixture.Store.FrozenIndexBytes / all, 0.9, 1.1);
        }

        Assert.Equal(0, fixture.Store.FrozenIndexBytes);
    }

    [Fact]
    public void A_removed_long_key_frees_its_memory()
    {
        var index = new KeyIndex();
        index.Set(KeyOf(1, 16), new IndexEntry(8, 1), out _);
        index.Set(KeyOf(2, 60_000), new IndexEntry(8, 1), out _);
        index.Remove(KeyOf(2, 60_000), out _);
        Assert.InRange(index.FreezeRoot().Bytes, 1, 1_000);
    }

    [Fact]
    public void An_array_that_a_loaded_leaf_has_outgrown_gets_one_new_owner()
    {
        var pool = new SlabPool();
        var builder = new IndexBuilder(pool);
        builder.Append(KeyOf(1, 3_500), new IndexEntry(8, 1));
        builder.Build();
        Assert.NotSame(pool.Rent(), SpareSlabs.Rent(SlabPool.SlabBytes));
    }

    private static StoreSpace CreateSpace() => new(new Incarnation(1), 1, Keyspace.User, new LogUsage(1 << 20));

    /// <summary>Lets the runtime allocate a copy of each object in a tree. The size of the heap would depend on other tests.</summary>
    private static long AllocatedBytes(object? tree)
    {
        if (tree is null or ValueType)
            return 0;
        var own = Allocations.Of(() => GC.KeepAlive(Copy(tree)));
        var parts = tree as object?[] ?? tree.GetType().GetFields(BindingFlags.Instance | BindingFlags.NonPublic).Select(f => f.GetValue(tree));
        return own + parts.Sum(AllocatedBytes);
    }

    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = nameof(MemberwiseClone))]
    private static extern object Copy(object original);

    private static byte[] KeyOf(int number, int length)
    {
        var key = new byte[length];
        BinaryPrimitives.WriteInt32BigEndian(key, number);
        return key;
    }
}
