using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;
using RaftKv.Testing.Store;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>Positions of elements while a transaction adds and removes some.</summary>
public sealed class ElementPositionTests
{
    private static readonly Space Elements = new(1, Keyspace.Elements);

    [Theory]
    [InlineData(0)]
    [InlineData(20)]
    [InlineData(200)]
    public void Staged_changes_shift_the_positions(int storedKeys)
    {
        var (random, stored, expected) = (new Random(storedKeys), new MemoryGroupState(1), new int[100]);
        for (var i = 0; i < storedKeys; i++)
        {
            var name = (byte)random.Next(100);
            var count = expected[name] = random.Next(1, 4);
            stored.Write(Elements, [name], new RecordHeader(1, 0, count > 1 ? ValueKind.Run : ValueKind.Bytes), [(byte)count, 0, 0]);
        }

        var staged = new StagedElements(stored, Elements);
        using var key = new PooledBuffer();
        for (var step = 0; step < 200; step++)
        {
            var name = (byte)random.Next(100);
            staged.Set([name], expected[name] = random.Next(2) * random.Next(1, 4));
            Assert.Equal(expected[..name].Sum(), staged.CountBelow([name]));
            var found = new List<(int, ElementPlace)>();
            while (found.Count <= expected.Sum() && staged.TryGetAt(found.Count, key, out var place))
                found.Add((key.Span[0], place));
            Assert.Equal(expected.SelectMany((count, n) => Enumerable.Range(0, count).Select(i => (n, new ElementPlace(i, count - i - 1)))), found);
        }
    }
}
