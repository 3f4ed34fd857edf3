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
        var (random, stored, expected) = (new Random(storedKeys), new MemoryGroupState(1), new SortedSet<byte>());
        for (var i = 0; i < storedKeys; i++)
        {
            var name = (byte)random.Next(100);
            stored.Write(Elements, [name], new RecordHeader(1, 0), []);
            expected.Add(name);
        }

        var staged = new StagedElements(stored, Elements);
        using var key = new PooledBuffer();
        for (var step = 0; step < 200; step++)
        {
            var (name, exists) = ((byte)random.Next(100), random.Next(2) == 0);
            staged.Set([name], exists);
            _ = exists ? expected.Add(name) : expected.Remove(name);
            Assert.Equal(expected.Count(n => n < name), staged.CountBelow([name]));
            var found = new List<byte>();
            while (found.Count <= expected.Count && staged.TryGetAt(found.Count, key))
                found.Add(key.Span[0]);
            Assert.Equal(expected, found);
        }
    }
}
