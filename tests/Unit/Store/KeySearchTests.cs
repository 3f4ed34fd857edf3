using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>Gets from the store's memory and the page cache, on the caller's thread.</summary>
public sealed class KeySearchTests : IDisposable
{
    private const int FirstFiller = 1_000_000;

    private readonly StoreFixture _fixture = new(StoreFixture.Small with
    {
        PageBytes = 32 << 10,
        MemoryBytes = 128 << 10,
    });

    public void Dispose() => _fixture.Dispose();

    [Fact]
    public void Present_removed_and_unknown_keys_are_answered_with_about_one_read()
    {
        const int Keys = 4_000;
        for (var i = 0; i < Keys; i++)
            _fixture.Put(i, StoreFixture.Value(i, i % 200 == 1 ? 3 * i : i % 300));
        _fixture.Group.RemoveRange(Keyspace.User, 100, 50);
        for (var i = 0; i < Keys; i += 10)
            _fixture.Group.Remove(Keyspace.User, StoreFixture.Key(i));
        Evict();
        var (reads, answers) = (0, 0);
        _fixture.Disk.IsCached = () => ++reads > 0;
        for (var i = 0; i < 2 * Keys; i++)
        {
            if (!TryGet(i, out var value))
                continue;
            answers++;
            Assert.Equal(_fixture.Get(i), value);
        }

        Assert.Equal(2 * Keys, answers);
        Assert.InRange(reads, Keys * 8 / 10, Keys * 9 / 10);
    }

    [Theory]
    [InlineData(100, 0)]
    [InlineData(9_000, 0)]
    [InlineData(20_000, int.MaxValue)]
    public void A_record_that_is_long_or_not_wholly_cached_is_left_to_the_shard(int length, int cachedReads)
    {
        _fixture.Put(1, new byte[length]);
        Evict();
        _fixture.Disk.IsCached = () => cachedReads-- > 0;
        Assert.False(TryGet(1, out _));
    }

    [Fact]
    public void An_older_record_of_the_key_is_not_returned()
    {
        _fixture.Disk.IsCached = () => true;
        _fixture.Put(1, [1]);
        Evict();
        _fixture.Put(1, [2]);
        Assert.True(TryGet(1, out var value));
        Assert.Equal([2], value);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void A_key_that_compaction_moves_during_the_search_is_not_absent(int checkpoints)
    {
        _fixture.Put(1, [1]);
        _fixture.Put(2, [2]);
        _fixture.Group.RemoveRange(Keyspace.User, 1, 1);
        Evict();
        _fixture.Disk.IsCached = () =>
        {
            for (var i = 0; i < 4; i++)
                Evict();
            for (var i = 0; i < checkpoints; i++)
                _fixture.Checkpoint();
            return true;
        };
        Assert.True(!TryGet(1, out var value) || value is [1]);
        Assert.Equal([1], _fixture.Get(1));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_get_needs_the_shard_only_if_the_page_cache_lacks_its_record(bool isCached)
    {
        using var machine = new StateMachine(_fixture.Group);
        _fixture.Put(1, [1]);
        Evict();
        _fixture.Disk.IsCached = () => isCached;
        using var value = new PooledBuffer();
        Assert.Equal(isCached, machine.Reader.TryRead(0, StoreFixture.Key(1), value, out var found, out _, canWait: false));
        Assert.Equal(isCached, found);
    }

    [Fact]
    public void Gets_from_memory_see_removals()
    {
        using var machine = new StateMachine(_fixture.Group);
        Evict();
        for (var i = 0; i < 3; i++)
            _fixture.Put(i, [(byte)i]);
        _fixture.Group.Remove(Keyspace.User, StoreFixture.Key(2));
        _fixture.Group.RemoveRange(Keyspace.User, 0, 1);
        using var value = new PooledBuffer();
        for (var i = 0; i < 4; i++)
            Assert.True(machine.Reader.TryRead(0, StoreFixture.Key(i), value, out var found, out _, canWait: false) && found == (i == 1));
        Assert.Equal([1], value.Span.ToArray());
    }

    private void Evict()
    {
        for (var i = 0; i < 30; i++)
            _fixture.Put(FirstFiller + i, new byte[5_000]);
    }

    private bool TryGet(int key, out byte[]? value)
    {
        using var buffer = new PooledBuffer();
        var isAnswered = _fixture.Group.TryReadAtOnce(Keyspace.User, StoreFixture.Key(key), buffer, out var found, out _);
        Assert.True(found || buffer.Length == 0);
        value = found ? buffer.Span.ToArray() : null;
        return isAnswered;
    }
}
