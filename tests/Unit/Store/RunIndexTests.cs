using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>The index counts the elements of runs.</summary>
public sealed class RunIndexTests
{
    private static readonly Space Elements = new(1, Keyspace.Elements);

    [Fact]
    public void Positions_of_elements_equal_their_model_through_changes_and_restarts()
    {
        using var store = new StoreFixture();
        using var key = new PooledBuffer();
        var random = new Random(1);
        var model = new SortedList<int, int>();
        for (var entry = 1; entry <= 40; entry++)
        {
            for (var change = 0; change < 200; change++)
            {
                var (number, count) = (random.Next(2_000), random.Next(entry > 30 ? -500 : -20, RunHead.MaxCount + 1));
                if (count > 0)
                    store.Group.Write(Elements, KeyOf(number), new RecordHeader(1, 0, ValueKind.Run), [(byte)(model[number] = count), 2, 0]);
                else
                    Assert.Equal(model.Remove(number), store.Group.Remove(Elements, KeyOf(number)));
            }

            var (first, removed) = (random.Next(model.Count / 2), random.Next(1, model.Count / 8));
            Assert.Equal(removed * 10, store.Group.RangeBytes(Elements, first, removed));
            store.Group.RemoveRange(Elements, first, removed);
            for (var i = 0; i < removed; i++)
                model.RemoveAt(first);
            store.Complete();
            store.Group.Freeze().Dispose();
            if (entry % 19 == 0)
            {
                store.Checkpoint();
                store.Restart();
            }

            var (position, previous) = (0L, Array.Empty<byte>());
            foreach (var (number, count) in model)
            {
                Assert.Equal(position > 0, store.Group.TryListPreviousKey(Elements, KeyOf(number), key, out _));
                Assert.True(key.Span.SequenceEqual(previous));
                previous = KeyOf(number);
                var before = random.Next(count);
                Assert.Equal(position, store.Group.CountElementsBelow(Elements, previous));
                Assert.True(store.Group.TryGetElementAt(Elements, position + before, key, out var place) && key.Span.SequenceEqual(previous));
                Assert.Equal(new ElementPlace(before, count - before - 1), place);
                position += count;
            }

            Assert.Equal(position, store.Group.CountElements(Elements));
        }
    }

    // Long keys make the tree deep.
    private static byte[] KeyOf(int number) => [.. StoreFixture.Key(number), .. new byte[400]];
}
