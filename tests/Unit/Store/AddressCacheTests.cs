using RaftKv.Engine;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Tests.Harness.Io;
using Xunit;
using static RaftKv.Tests.Unit.Store.StoreFixture;

namespace RaftKv.Tests.Unit.Store;

public sealed class AddressCacheTests
{
    private const int Memory = 8 << 20;

    private static readonly FasterStoreOptions Options = Small with { MemoryBytes = Memory };

    [Fact]
    public void No_replaced_or_removed_address_returns_while_the_table_grows_and_shrinks()
    {
        var (cache, random) = (new AddressCache(Options, static () => 0), new SeededRandom(1));
        var newest = new long[2_000];
        Dictionary<long, int> owners = [];
        HashSet<long> sizes = [];
        for (var address = 8L; address < 800_000; address += 8)
        {
            if (random.Chance(2))
                cache.FitInto(1 << random.Between(12, 20));
            var key = owners[address] = random.Below(newest.Length);
            cache.Set(HashOf(key), newest[key] = random.Chance(200) ? 0 : address);
            key = random.Below(newest.Length);
            if (cache.Find(HashOf(key)) is var found and not 0 && owners[found] == key)
                Assert.Equal(newest[key], found);
            sizes.Add(cache.Bytes);
        }

        Assert.InRange(sizes.Count, 6, 9);
    }

    [Fact]
    public void The_table_follows_the_records_in_the_pages_and_has_nearly_all_of_them()
    {
        const int Keys = 40_000;
        var head = 0L;
        var cache = new AddressCache(Options, () => head);
        var empty = cache.Bytes;
        cache.FitInto(Memory);
        for (var key = 1; key <= Keys; key++)
            cache.Set(HashOf(key), 8 * key);
        Assert.InRange(Enumerable.Range(1, Keys).Count(key => cache.Find(HashOf(key)) == 8 * key), Keys * 0.9, Keys);
        Assert.InRange(cache.Bytes, 8 * Keys, 32 * Keys);
        head = long.MaxValue;
        for (cache.FitInto(Memory); cache.ShouldShrink; cache.FitInto(Memory))
            cache.Shrink();
        Assert.Equal(empty, cache.Bytes);
    }

    [Fact]
    public void The_hash_index_of_an_earlier_level_is_freed_and_no_start_brings_it_back()
    {
        const int Keys = 3_000, Table = 4 << 20;
        using var fixture = new StoreFixture(Small with { IndexBytes = Table }, level: 5);
        for (var key = 0; key < Keys; key++)
            fixture.Put(key, Value(key, 20));
        fixture.Checkpoint();
        fixture.Restart();
        Assert.InRange(fixture.Store.IndexBytes, Table, 2 * Table);
        fixture.Store.DirectoryLevel = () => 6;
        Assert.True(fixture.Store.HasReclaimableSpace && fixture.Store.ReclaimSpace());
        for (var key = 0; key < Keys; key += 3)
            fixture.Group.Remove(Keyspace.User, Key(key));
        fixture.Complete();
        fixture.Checkpoint();
        fixture.Restart();
        Assert.InRange(fixture.Store.IndexBytes, Keys, 20 * Keys);
        for (var key = 0; key < Keys; key++)
            Assert.Equal(key % 3 == 0 ? null : Value(key, 20), fixture.Get(key));
    }

    private static uint HashOf(int key) => AddressCache.HashOf(new Incarnation(1), Key(key));
}
