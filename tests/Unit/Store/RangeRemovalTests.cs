using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Store.Keys;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>Records that are removed without tombstones stay removed for reads, compaction and recovery.</summary>
public sealed class RangeRemovalTests
{
    private const int Keys = 300;

    [Theory]
    [InlineData(1, 8)]
    [InlineData(2, 100)]
    [InlineData(3, 600)]
    public void A_store_equals_its_model_through_removals_undos_and_restarts(int seed, int valueBytes)
    {
        using var store = new StoreFixture();
        var random = new Random(seed);
        var model = new SortedList<int, byte[]>();
        for (var entry = 0; entry < 150; entry++)
        {
            var before = new SortedList<int, byte[]>(model);
            var undo = new Stack<Action>();
            for (var change = random.Next(1, 7); change > 0; change--)
            {
                if (model.Count > 0 && random.Next(3) == 0)
                    undo.Push(RemoveSome());
                else
                    Enumerable.Range(random.Next(Keys - 60), random.Next(60)).ToList().ForEach(key => undo.Push(Write(key)));
            }

            if (random.Next(3) == 0)
            {
                undo.ToList().ForEach(action => action());
                model = before;
            }

            store.Complete();
            if (random.Next(5) == 0)
            {
                store.Checkpoint();
                if (random.Next(2) == 0)
                    store.Restart();
            }

            Assert.Equal(model.Count, store.Group.Count(Keyspace.User));
            Assert.Equal(model.Count * (12L + valueBytes), store.Group.DataBytes(Keyspace.User));
            for (var key = entry % 3; key < Keys; key += 3)
            {
                Assert.Equal(model.GetValueOrDefault(key), store.Get(key));
                Assert.Equal(model.ContainsKey(key) ? valueBytes : -1, store.Group.GetValueLength(Keyspace.User, StoreFixture.Key(key)));
            }
        }

        Action RemoveSome()
        {
            var first = random.Next(model.Count);
            var count = 1 + random.Next(Math.Min(80, model.Count - first));
            for (var i = 0; i < count; i++)
                model.RemoveAt(first);
            return store.Group.RemoveRange(Keyspace.User, first, count);
        }

        Action Write(int key)
        {
            using var copy = new PooledBuffer();
            var captured = store.Group.CaptureRecord(Keyspace.User, StoreFixture.Key(key), copy);
            var copied = copy.Span.ToArray();
            model[key] = StoreFixture.Value(random.Next(), valueBytes);
            store.Group.Write(Keyspace.User, StoreFixture.Key(key), new RecordHeader(1, 0), model[key]);
            return () => store.Group.RestoreRecord(Keyspace.User, StoreFixture.Key(key), captured, copied);
        }
    }

    [Fact]
    public void Recovery_skips_a_range_that_was_removed_between_two_checkpoints_without_a_write()
    {
        using var store = CreateFilled();
        store.Group.RemoveRange(Keyspace.User, 10, Keys - 20);
        store.Complete();
        var hash = store.Group.ComputeHash();
        var liveBytes = store.Store.LiveBytes;
        store.Checkpoint();
        store.Restart();
        Assert.Equal((20, hash, liveBytes), (store.Group.Count(Keyspace.User), store.Group.ComputeHash(), store.Store.LiveBytes));
        Assert.Null(store.Get(10));
    }

    [Fact]
    public void A_removal_after_the_last_checkpoint_is_not_recovered()
    {
        using var store = CreateFilled();
        store.Group.RemoveRange(Keyspace.User, 0, Keys);
        store.Complete();
        store.Restart();
        Assert.Equal(Keys, store.Group.Count(Keyspace.User));
        Assert.NotNull(store.Get(10));
    }

    [Fact]
    public void Steps_become_one_range_and_only_its_manifests_have_the_new_version()
    {
        using var store = CreateFilled();
        Assert.Equal((1u, 0), DescribeManifest(store));
        for (var step = 0; step < 10; step++)
            store.Group.RemoveRange(Keyspace.User, 100 - (2 * step), 5);
        store.Complete();
        Assert.Equal((3u, 1), DescribeManifest(store));
        for (var i = 0; i < 400; i++)
            store.Put(0, new byte[1_000 + (i % 2)]);
        Assert.Equal((1u, 0), DescribeManifest(store));
        store.Restart();
        Assert.Equal(Keys - 50, store.Group.Count(Keyspace.User));
    }

    [Fact]
    public void A_deep_index_loses_exactly_the_range_and_its_snapshot_nothing()
    {
        var random = new Random(1);
        var index = new KeyIndex();
        var model = Enumerable.Range(0, 20_000).ToList();
        foreach (var key in model)
            index.Set(LongKey(key), new IndexEntry(8, key), out _);
        var frozen = new KeyIndex.Cursor(index.FreezeRoot());
        while (model.Count > 0)
        {
            var first = random.Next(model.Count);
            var count = 1 + random.Next(Math.Min(1 << random.Next(13), model.Count - first));
            var expected = model.GetRange(first, count);
            Assert.Equal(expected.Sum(key => 1_012L + key), index.SumLengths(first, count));
            var leaves = index.RemoveRange(first, count);
            Assert.Equal(expected, leaves.SelectMany(leaf => Enumerable.Range(0, leaf.Count).Select(i => leaf.EntryAt(i).ValueLength)));
            model.RemoveRange(first, count);
            Assert.True(model.SequenceEqual(Read(index.First())));
            Assert.Equal((model.Count, first), (index.Count, index.CountBelow(LongKey(expected[^1]))));
            Assert.All(model.Skip(first - 5).Take(10), key => Assert.True(index.TryGet(LongKey(key), out _)));
        }

        Assert.Equal(Enumerable.Range(0, 20_000), Read(frozen));

        static byte[] LongKey(int key) => [.. StoreFixture.Key(key), .. new byte[1_000]];

        static List<int> Read(KeyIndex.Cursor cursor)
        {
            var keys = new List<int>();
            for (; cursor.IsValid; cursor.Next())
                keys.Add(cursor.Entry.ValueLength);
            return keys;
        }
    }

    private static StoreFixture CreateFilled()
    {
        var store = new StoreFixture();
        for (var key = 0; key < Keys; key++)
            store.Put(key, StoreFixture.Value(key, 8));
        store.Checkpoint();
        return store;
    }

    private static (uint Version, int Ranges) DescribeManifest(StoreFixture store)
    {
        store.Checkpoint();
        var sequence = StoreManifest.List(store.Disk, "/store")[0];
        var version = BinaryPrimitives.ReadUInt32LittleEndian(store.Disk.ReadAll($"/store/manifest-{sequence:D20}").AsSpan(8));
        return (version, StoreManifest.TryLoad(store.Disk, "/store", sequence)!.Groups[0].Spaces[0].Removed.Count);
    }
}
