using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Testing.Store;
using RaftKv.Tests.Harness.Io;

namespace RaftKv.Tests.Harness.Store;

/// <summary>Compares the results of all methods of two <see cref="IGroupState"/>s.</summary>
internal static class GroupComparison
{
    public static void AssertEqual(IGroupState expected, IGroupState actual, SeededRandom random)
    {
        Expect.Equal(expected.Applied, actual.Applied);
        Expect.Sequence(expected.Partitions, actual.Partitions);
        foreach (var partition in expected.Partitions.Append(99u))
        {
            foreach (var keyspace in Enum.GetValues<Keyspace>())
                AssertSpaceEqual(new Space(partition, keyspace), expected, actual, random);
        }

        Expect.Equal(expected.EarliestExpiry, actual.EarliestExpiry);
        AssertExpiredEqual(expected, actual, random.Below(400));
        Expect.Equal(expected.ComputeHash(), actual.ComputeHash());
        AssertSnapshotsEqual(expected, actual, 1 << random.Between(7, 15));
    }

    private static void AssertSpaceEqual(Space space, IGroupState expected, IGroupState actual, SeededRandom random)
    {
        Expect.Equal(expected.Count(space), actual.Count(space));
        foreach (var kind in Enum.GetValues<ValueKind>())
            Expect.Equal(expected.CountOfKind(space, kind), actual.CountOfKind(space, kind));
        Expect.Equal(expected.DataBytes(space), actual.DataBytes(space));
        using var key = new PooledBuffer();
        using var next = new PooledBuffer();
        using var other = new PooledBuffer();
        using var value = new PooledBuffer();
        using var otherValue = new PooledBuffer();
        var first = true;
        while (expected.TryGetNextKey(space, key.Span, !first, next))
        {
            Expect.That(actual.TryListNextKey(space, key.Span, !first, other, out var listed));
            Expect.Sequence(next.Span.ToArray(), other.Span.ToArray());
            first = false;
            key.Clear();
            key.Write(next.Span);
            value.Clear();
            otherValue.Clear();
            Expect.That(expected.Read(space, key.Span, value, out var header));
            Expect.That(actual.Read(space, key.Span, otherValue, out var otherHeader));
            Expect.Equal(header, otherHeader);
            Expect.Equal(ListedKey.Of(header), listed);
            Expect.Sequence(value.Span.ToArray(), otherValue.Span.ToArray());
            Expect.That(actual.TryGetHeader(space, key.Span, out otherHeader));
            Expect.Equal(header, otherHeader);
            Expect.Equal(value.Length, actual.GetValueLength(space, key.Span));
            Expect.That(actual.TryPeek(space, key.Span, out var view)
                ? view.Exists && view.Header == header && view.Value.SequenceEqual(value.Span)
                : actual is MemoryGroupState || !actual.IsInMemory(space, key.Span));
        }
        Expect.That(!actual.TryGetNextKey(space, key.Span, !first, other));
        if (expected.Count(space) == 0)
            return;
        var position = random.Below((int)expected.Count(space));
        Expect.That(expected.TryGetKeyAt(space, position, next));
        Expect.That(actual.TryGetKeyAt(space, position, other));
        Expect.Sequence(next.Span.ToArray(), other.Span.ToArray());
        Expect.Equal(position, actual.CountBelow(space, next.Span));
        next.Write([1, 2, 3]);
        Expect.Equal(expected.CountBelow(space, next.Span), actual.CountBelow(space, next.Span));
        Expect.Equal(expected.TryGetHeader(space, next.Span, out _), actual.TryGetHeader(space, next.Span, out _));
        Expect.Equal(expected.GetValueLength(space, next.Span), actual.GetValueLength(space, next.Span));
    }

    /// <summary>Compares all expired records, first of the group, then of one space.</summary>
    private static void AssertExpiredEqual(IGroupState expected, IGroupState actual, long time)
    {
        using var place = new ExpiryCursor();
        using var other = new ExpiryCursor();
        for (var inSpace = false; ; inSpace = true)
        {
            while (expected.TryMoveToNextExpiry(time, place, inSpace))
            {
                Expect.That(actual.TryMoveToNextExpiry(time, other, inSpace));
                Expect.Equal((place.ExpireAt, place.Space), (other.ExpireAt, other.Space));
                Expect.Sequence(place.Key.Span.ToArray(), other.Key.Span.ToArray());
                place.MovePastRecord();
                other.MovePastRecord();
            }

            Expect.That(!actual.TryMoveToNextExpiry(time, other, inSpace));
            if (inSpace)
                return;
            place.MoveTo(0, place.Space, []);
            other.MoveTo(0, other.Space, []);
        }
    }

    private static void AssertSnapshotsEqual(IGroupState expected, IGroupState actual, int chunkBytes)
    {
        using var a = expected.OpenSnapshot();
        using var b = actual.OpenSnapshot();
        using var chunk = new PooledBuffer();
        using var other = new PooledBuffer();
        while (a.ReadChunk(chunk, chunkBytes))
        {
            Expect.That(b.ReadChunk(other, chunkBytes));
            Expect.Sequence(chunk.Span.ToArray(), other.Span.ToArray());
            chunk.Clear();
            other.Clear();
        }
        Expect.That(!b.ReadChunk(other, chunkBytes));
    }
}
