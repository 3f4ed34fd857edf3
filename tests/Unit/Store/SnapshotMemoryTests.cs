using System.Runtime.CompilerServices;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Keys;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>An open snapshot keeps its content under writes, with a fraction of the index's memory.</summary>
public sealed class SnapshotMemoryTests
{
    private const int Keys = 20_000;

    [Theory]
    [InlineData("overwrite")]
    [InlineData("remove")]
    [InlineData("remove a range")]
    [InlineData("clear")]
    public void A_snapshot_keeps_a_third_of_the_index_at_most(string change)
    {
        using var fixture = new StoreFixture();
        for (var i = 0; i < Keys; i++)
            fixture.Put(i, [1]);
        var indexBytes = fixture.Store.IndexBytes;
        using var expected = new PooledBuffer();
        using (var undisturbed = fixture.Group.OpenSnapshot())
            ReadRest(undisturbed, expected);
        using var snapshot = fixture.Group.OpenSnapshot();
        Assert.Equal(0, fixture.Store.FrozenIndexBytes);

        for (var i = 0; i < Keys && change == "overwrite"; i += 50)
            fixture.Put(i, [2]);
        for (var i = 0; i < Keys && change == "remove"; i++)
            fixture.Group.Remove(Keyspace.User, StoreFixture.Key(i));
        if (change == "remove a range")
            fixture.Group.RemoveRange(Keyspace.User, 1, Keys - 2);
        if (change == "clear")
        {
            fixture.Group.Clear(Keyspace.User);
            Assert.InRange((double)fixture.Store.FrozenIndexBytes / indexBytes, 0.9, 1.1);
        }

        fixture.Complete();
        using var actual = new PooledBuffer();
        snapshot.ReadChunk(actual, 4096);
        Assert.InRange(fixture.Store.FrozenIndexBytes, Keys, indexBytes / 3);
        ReadRest(snapshot, actual);
        Assert.Equal(0, fixture.Store.FrozenIndexBytes);
        Assert.True(expected.Span.SequenceEqual(actual.Span));
    }

    [Theory]
    [InlineData(192L << 20)]
    [InlineData(3L << 30)]
    [InlineData(256L << 30)]
    public void A_full_server_with_the_default_budget_has_room_for_that_third(long heap)
    {
        var budget = new ProcessMemory(heap, static _ => 0).CreateBudget(new RaftKvOptions { OwnsProcess = true }, shards: 1);
        Assert.InRange(budget.FullAt + (budget.FullAt / 3), budget.Limit * 3 / 4, budget.CopyCeiling);
    }

    [Fact]
    public void A_replaced_leaf_becomes_garbage_although_the_snapshot_has_not_reached_it()
    {
        var index = new KeyIndex();
        for (var i = 0; i < Keys; i++)
            index.Set(StoreFixture.Key(i), new IndexEntry(8, 1), out _);
        using var addresses = index.FreezeAddresses();
        var leaf = WatchLastLeaf(index);
        index.Set(StoreFixture.Key(Keys - 1), new IndexEntry(16, 1), out _);
        GC.Collect();
        Assert.False(leaf.IsAlive);
    }

    [Theory]
    [InlineData(1, 8)]
    [InlineData(2, 30)]
    [InlineData(3, 44)]
    public void Snapshots_that_are_read_between_random_changes_keep_their_addresses(ulong seed, int addressBits)
    {
        var (index, random) = (new KeyIndex(), new SeededRandom(seed));
        var open = new List<(FrozenAddresses Addresses, KeyIndex.Cursor Expected)>();
        for (var step = 0; step < 60_000; step++)
        {
            var number = random.Below(5_000);
            var key = StoreFixture.Value(number, 4 + (number % 700));
            if (random.Below(10) < (step / 10_000 % 2 == 0 ? 1 : 9))
                index.Remove(key, out _);
            else
                index.Set(key, new IndexEntry((long)(random.Next() >> (64 - addressBits)) << 3, 1), out _);
            if (step % 900 == 0 && index.Count > 300)
                index.RemoveRange(random.Below((int)index.Count - 300), 300);
            if (step % 2_500 == 0)
                open.Add((index.FreezeAddresses(), new KeyIndex.Cursor(index.FreezeRoot())));
            if (step % 3 == 0)
                open.RemoveAll(snapshot => !TryCompareNext(snapshot));
        }

        while (open.Count > 0)
            open.RemoveAll(snapshot => !TryCompareNext(snapshot));
    }

    private static bool TryCompareNext((FrozenAddresses Addresses, KeyIndex.Cursor Expected) snapshot)
    {
        var (addresses, expected) = snapshot;
        Assert.Equal(expected.IsValid, addresses.TryReadNext(out var address));
        if (!expected.IsValid)
            return false;
        Assert.Equal(expected.Entry.Address, address);
        expected.Next();
        return true;
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private static WeakReference WatchLastLeaf(KeyIndex index)
    {
        var node = index.FreezeRoot();
        while (node is IndexInner inner)
            node = inner.Children[inner.Count - 1]!;
        return new WeakReference(node);
    }

    private static void ReadRest(ISnapshotReader snapshot, PooledBuffer into)
    {
        for (var hasMore = true; hasMore;)
            hasMore = snapshot.ReadChunk(into, 4096);
    }
}
