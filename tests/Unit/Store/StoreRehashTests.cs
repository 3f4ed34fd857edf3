using RaftKv.Engine.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>A store opens with a budget that is far too small for its hash index.</summary>
public sealed class StoreRehashTests : IDisposable
{
    private const int Keys = 3_000, LargeTable = 4 << 20;

    private readonly StoreFixture _store = new(StoreFixture.Small with { IndexBytes = LargeTable, CompactionFloor = 1 << 30 });

    public StoreRehashTests()
    {
        for (var key = 0; key < Keys; key++)
            _store.Put(key, StoreFixture.Value(key, 20));
        for (var key = 0; key < Keys; key += 3)
            _store.Group.Remove(Keyspace.User, StoreFixture.Key(key));
        _store.Complete();
        _store.Checkpoint();
        // In eight buckets, dozens of these keys share an entry.
        _store.Options = _store.Options with { IndexBytes = 512, MaxIndexBytes = 512 };
    }

    public void Dispose() => _store.Dispose();

    [Fact]
    public void The_table_shrinks_once_and_no_key_is_lost_or_returns_through_power_cuts()
    {
        for (var seed = 1UL; seed <= 3; seed++)
        {
            _store.Restart(seed);
            AssertState(hasShrunk: true);
        }

        _store.Checkpoint();
        var length = _store.Store.LogBytes;
        _store.Restart();
        AssertState(hasShrunk: true);
        Assert.Equal(length, _store.Store.LogBytes);
    }

    [Fact]
    public void Without_space_for_the_copies_the_table_stays()
    {
        var length = _store.Store.LogBytes;
        _store.Restart(capacity: _store.Disk.Used + (_store.Store.LiveBytes / 2));
        AssertState(hasShrunk: false);
        Assert.Equal(length, _store.Store.LogBytes);
    }

    private void AssertState(bool hasShrunk)
    {
        Assert.Equal(hasShrunk, _store.Store.IndexBytes < LargeTable);
        for (var key = 0; key < Keys; key++)
            Assert.Equal(key % 3 == 0 ? null : StoreFixture.Value(key, 20), _store.Get(key));
    }
}
