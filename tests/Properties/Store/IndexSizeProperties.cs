using RaftKv.Engine;
using RaftKv.Engine.Store.Keys;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Properties.Store;

/// <summary>What a node has accepted, it can rebuild: the keys of an index take little more memory in any other order.</summary>
public class IndexSizeProperties
{
    [SeededProperty(25)]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_rebuilt_index_takes_little_more_memory_than_was_counted(Seed seed)
    {
        var random = new SeededRandom(seed);
        var history = new KeyHistory(random);
        for (var round = 0; round < 2; round++)
        {
            history.Grow();
            history.Shrink(key =>
            {
                var before = history.Index.Bytes;
                history.Index.Remove(key, out _);
                Assert.InRange(history.Index.Bytes, 0, before);
            });
            var keys = KeysOf(history.Index);
            var started = Build(keys);
            // Other histories leave the same keys with a leaf for each series.
            var bySeries = history.KeysBySeries.Sum(series => Build(series).Bytes + LeafDivision.LeafBytes);
            var least = Math.Min(history.Index.Bytes, bySeries);
            AssertRebuilt(started, 1.25);
            // Snapshots, moves and restores insert keys in order. Their expiry times arrive in any order.
            AssertRebuilt(Insert(keys), 1.25);
            AssertRebuilt(Insert(history.KeysBySeries.OrderBy(_ => random.Next()).SelectMany(series => series)), 1.5);
            if (random.Chance(500))
                history.Index = started;

            void AssertRebuilt(KeyIndex rebuilt, double ratio)
            {
                // A separator is short between two series, and as long as a key within one.
                Assert.InRange(rebuilt.Bytes, 0, (least * (keys[0].Length > 256 ? 1.6 : ratio)) + IndexLeaf.MaxSlab);
                Assert.True(keys.TrueForAll(key => rebuilt.TryGet(key, out _)) && rebuilt.Count == keys.Count);
            }
        }
    }

    private static List<byte[]> KeysOf(KeyIndex index)
    {
        List<byte[]> keys = [];
        for (var cursor = index.First(); cursor.IsValid; cursor.Next())
            keys.Add(cursor.Key.ToArray());
        return keys;
    }

    private static KeyIndex Build(IEnumerable<byte[]> keys)
    {
        var (index, builder) = (new KeyIndex(), new IndexBuilder(new SlabPool()));
        foreach (var key in keys)
            builder.Append(key, KeyHistory.Entry);
        index.Load(builder.Build());
        return index;
    }

    private static KeyIndex Insert(IEnumerable<byte[]> keys)
    {
        var index = new KeyIndex();
        foreach (var key in keys)
            index.Set(key, KeyHistory.Entry, out _);
        return index;
    }
}
