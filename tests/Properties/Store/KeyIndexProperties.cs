using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Keys;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Properties.Store;

/// <summary>Compares the key index with a sorted dictionary.</summary>
public class KeyIndexProperties
{
    private static readonly Comparer<byte[]> Order = Comparer<byte[]>.Create((a, b) => a.AsSpan().SequenceCompareTo(b));

    [SeededProperty(30)]
    [Trait(Tier.Name, Tier.Gate)]
    public void The_index_behaves_like_a_sorted_dictionary_and_snapshots_never_change(Seed seed)
    {
        var random = new SeededRandom(seed);
        var index = new KeyIndex();
        var model = new SortedDictionary<byte[], IndexEntry>(Order);
        var frozen = new List<(KeyIndex.Cursor Snapshot, List<KeyValuePair<byte[], IndexEntry>> Expected)>();
        var universe = random.Between(1, 3000);
        var longKeys = random.Below(30);
        var removing = false;
        for (var step = 0; step < 4000; step++)
        {
            if (random.Chance(2))
                removing = !removing;
            var key = Key(random, universe, longKeys);
            var existed = model.TryGetValue(key, out var before);
            if (random.Below(10) < (removing ? 8 : 2))
            {
                Assert.Equal(existed, index.Remove(key, out var old));
                Assert.Equal(before, old);
                model.Remove(key);
            }
            else
            {
                var expireAt = random.Chance(500) ? (long)random.Next() : 0;
                var length = random.Below(1 << random.Below(26));
                var entry = new IndexEntry((long)(random.Next() >> 20) << 3, length, expireAt, (ValueKind)random.Below(16));
                if (universe % 2 == 0 && random.Chance(300))
                    entry = IndexEntry.OfElements(random.Between(1, 100));
                Assert.Equal(existed, index.Set(key, entry, out var old));
                Assert.Equal(before, old);
                model[key] = entry;
            }
            if (model.Count > 0 && random.Chance(2))
            {
                var first = random.Below(model.Count);
                var removed = model.Keys.Skip(first).Take(random.Between(1, 300)).ToList();
                Assert.Equal(removed.Count, index.RemoveRange(first, removed.Count).Sum(leaf => leaf.Count));
                removed.ForEach(gone => model.Remove(gone));
            }
            if (random.Chance(5))
                frozen.Add((new KeyIndex.Cursor(index.FreezeRoot()), model.ToList()));
            if (random.Chance(20))
                Probe(index, model, random, universe, longKeys);
        }
        AssertSame(index.First(), model.ToList());
        AssertBytes(index.FreezeRoot());
        foreach (var (snapshot, expected) in frozen)
            AssertSame(snapshot, expected);
    }

    [SeededProperty(30)]
    [Trait(Tier.Name, Tier.Gate)]
    public void The_difference_of_two_snapshots_lists_each_changed_key_once(Seed seed)
    {
        var random = new SeededRandom(seed);
        var index = new KeyIndex();
        var model = new SortedDictionary<byte[], IndexEntry>(Order);
        var (universe, longKeys) = (random.Between(1, 20_000), random.Below(30));
        var frozen = new List<(IndexNode Root, SortedDictionary<byte[], IndexEntry> Model)>();
        for (var round = 0; round < 12; round++)
        {
            for (var step = random.Between(0, 1 << random.Below(13)); step > 0; step--)
            {
                var (key, entry) = (Key(random, universe, longKeys), new IndexEntry((long)random.Below(1 << 30) << 3, 1));
                if (random.Chance(300))
                {
                    index.Remove(key, out _);
                    model.Remove(key);
                }
                else
                {
                    index.Set(key, entry, out _);
                    model[key] = entry;
                }
            }

            frozen.Add((index.FreezeRoot(), new(model, Order)));
            var (before, now) = (frozen[random.Below(frozen.Count)], frozen[^1]);
            var behind = random.Chance(300) ? null : Key(random, universe, longKeys);
            var expected = now.Model.Where(r => !before.Model.TryGetValue(r.Key, out var old) || old != r.Value)
                .Select(r => (r.Key, Entry: (IndexEntry?)r.Value))
                .Concat(before.Model.Keys.Where(key => !now.Model.ContainsKey(key)).Select(key => (Key: key, Entry: (IndexEntry?)null)))
                .Where(r => behind is null || Order.Compare(r.Key, behind) > 0).OrderBy(r => r.Key, Order).ToList();
            using var difference = new IndexDifference(From(now.Root, behind), From(before.Root, behind));
            foreach (var (key, entry) in expected)
            {
                Assert.True(difference.MoveNext());
                Assert.Equal(key, difference.Key.ToArray());
                Assert.Equal(entry, difference.Entry);
            }

            Assert.False(difference.MoveNext());
        }

        static KeyIndex.Cursor From(IndexNode root, byte[]? behind) =>
            behind is null ? new KeyIndex.Cursor(root) : new KeyIndex.Cursor(root, behind);
    }

    /// <summary>A copy of an inner node adds up the memory of its children anew.</summary>
    private static void AssertBytes(IndexNode? node)
    {
        if (node is not IndexInner inner)
            return;
        Assert.Equal(inner.Clone(0).Bytes, inner.Bytes);
        Array.ForEach(inner.Children, AssertBytes);
    }

    private static void Probe(KeyIndex index, SortedDictionary<byte[], IndexEntry> model, SeededRandom random, int universe, int longKeys)
    {
        var from = Key(random, universe, longKeys);
        var exclusive = random.Chance(500);
        var expected = model.Keys.FirstOrDefault(key => key.AsSpan().SequenceCompareTo(from) is var order && (exclusive ? order > 0 : order >= 0));
        using var found = new PooledBuffer();
        Assert.Equal(expected is not null, index.TryGetNext(from, exclusive, found, out var entry));
        Assert.Equal(expected is null ? default : model[expected], entry);
        Assert.Equal(expected ?? [], found.Span.ToArray());
        Assert.Equal(model.Count, index.Count);
        if (model.Count == 0)
            return;
        var position = random.Below(model.Count);
        found.Clear();
        Assert.True(index.TryGetAt(position, found));
        Assert.Equal(model.Keys.ElementAt(position), found.Span.ToArray());
        Assert.Equal(position, index.CountBelow(found.Span));
        var (below, elements) = (model.Values.Take(position).Sum(e => e.Elements), model.Values.ElementAt(position).Elements);
        Assert.Equal(below, index.CountElementsBelow(found.Span));
        Assert.Equal(model.Values.Sum(e => e.Elements), index.Elements);
        var before = random.Below(elements);
        found.Clear();
        Assert.True(index.TryGetElementAt(below + before, found, out var place));
        Assert.Equal(model.Keys.ElementAt(position), found.Span.ToArray());
        Assert.Equal(new ElementPlace(before, elements - before - 1), place);
    }

    private static void AssertSame(KeyIndex.Cursor cursor, List<KeyValuePair<byte[], IndexEntry>> expected)
    {
        foreach (var (key, entry) in expected)
        {
            Assert.True(cursor.IsValid);
            Assert.Equal(key, cursor.Key.ToArray());
            Assert.Equal(entry, cursor.Entry);
            cursor.Next();
        }
        Assert.False(cursor.IsValid);
    }

    private static byte[] Key(SeededRandom random, int universe, int longKeys)
    {
        var number = random.Below(universe);
        var seed = new SeededRandom((ulong)number);
        var key = new byte[seed.Chance(longKeys) ? seed.Below(65537) : seed.Below(24)];
        seed.Fill(key);
        // In two of three cases, the keys have common prefixes of many lengths, and zeros at their ends.
        if (universe % 3 == 0)
            return key;
        key = [(byte)seed.Below(3), .. new byte[universe % 80], .. key];
        for (var i = 1; i < Math.Min(key.Length, 100); i++)
            key[i] &= 1;
        return key;
    }
}
