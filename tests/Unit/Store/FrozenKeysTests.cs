using RaftKv.Engine.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

public sealed class FrozenKeysTests
{
    private const int Keys = 20_000;

    [Fact]
    public void Frozen_keys_cost_memory_only_where_the_state_has_changed()
    {
        using var fixture = new StoreFixture();
        for (var i = 0; i < Keys; i++)
            fixture.Put(i, [1]);
        using var frozen = fixture.Group.Freeze();
        Assert.Equal(0, frozen.Keys.MeasureUnsharedBytes());

        // One leaf and the nodes above it with their separators, however often later cuts make the index copy them.
        for (var i = 0; i < 10; i++)
        {
            fixture.Put(7, [2]);
            fixture.Group.Freeze().Dispose();
            Assert.InRange(frozen.Keys.MeasureUnsharedBytes(), 2_000, 12_000);
        }

        for (var i = 0; i < Keys; i++)
            fixture.Put(i, [3]);
        var all = frozen.Keys.MeasureUnsharedBytes();
        Assert.InRange(all, 15 * Keys, 30 * Keys);

        // The generations of a new index begin at 0 again.
        fixture.Group.Clear(new Space(0, Keyspace.User));
        fixture.Put(7, [4]);
        Assert.Equal(all, frozen.Keys.MeasureUnsharedBytes());
    }
}
