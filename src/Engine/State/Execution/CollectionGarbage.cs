using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Removes the elements of large collections to which no key refers, some with each entry. So a collection of any size is deleted at once.
/// </summary>
/// <remarks>
/// Records in <see cref="Keyspace.Garbage"/>, all without a value: one under each id (8, big-endian), and one under the empty key that has
/// already expired. It makes the leader propose <c>ExpireDueCommand</c>, which calls <see cref="TryCollect"/>.
/// From feature level 4 on, a step removes a range of elements, which needs no disk space.
/// Invariant: a partition that is arriving keeps its garbage, because a key that refers to it may still come (<c>LargeCollectionTests</c>).
/// Invariant: while a served partition has garbage, an entry removes the weight that it adds, but at most the records of a step more than it
/// adds (<c>LargeCollectionTests</c>).
/// </remarks>
internal sealed class CollectionGarbage(CommandContext context, StagedState state, PartitionTable partitions) : IDisposable
{
    /// <summary>Records, and bytes of them, after which a step ends. They limit the time for which it delays its group.</summary>
    private const int StepRecords = 2_000, StepBytes = 4 << 20;

    /// <summary>An element weighs this much beside the bytes of its name and value: about its memory. A constant of the format.</summary>
    private const int RecordWeight = 256;

    /// <summary>Within a step, a range of n elements counts as RangeRecords + n / RangeShare records, but at most as n.</summary>
    private const int RangeRecords = 8, RangeShare = 4;

    /// <summary>Limits the time of <see cref="CountLiveElements"/>. The elements of further ids count until they are removed.</summary>
    private const int MaxCountedIds = 256;

    private readonly PooledBuffer _id = new();
    private readonly PooledBuffer _key = new();
    private long _records;
    private long _bytes;

    // Weight that the entry has added and not removed yet. Negative after the removal of a heavy element.
    private long _owed;

    private bool HasRanges => context.Level >= RecordWriter.RangeLevel;

    public void Begin() => (_records, _bytes, _owed) = (StepRecords, StepBytes, 0);

    public bool Contains(uint partition, ReadOnlySpan<byte> id) => state.GetValueLength(SpaceOf(partition), id) >= 0;

    public void Add(uint partition, ReadOnlySpan<byte> id)
    {
        context.Records.Write(SpaceOf(partition), id, new RecordHeader(context.Index, 0), []);
        Schedule(partition);
    }

    public void Remove(uint partition, ReadOnlySpan<byte> id)
    {
        if (Contains(partition, id))
            context.Records.Remove(SpaceOf(partition), id, context.Index);
    }

    /// <summary>Makes the leader remove the garbage of a partition, if there is any.</summary>
    public void Schedule(uint partition)
    {
        if (state.Count(SpaceOf(partition)) > 0 && !Contains(partition, []))
            context.Records.Write(SpaceOf(partition), [], new RecordHeader(context.Index, Math.Max(1, context.Time)), []);
    }

    /// <summary>
    /// Removes garbage of a partition whose turn has come, and puts the rest behind all that has expired. Returns false if the entry has done
    /// its step already.
    /// </summary>
    public bool TryCollect(uint partition)
    {
        if (_records <= 0 || _bytes <= 0)
            return false;
        context.Records.Remove(SpaceOf(partition), [], context.Index);
        if (partitions.FindServed(partition) is null)
            return true;
        while (_records > 0 && _bytes > 0 && TryRemoveNext(partition, HasRanges ? long.MaxValue : 0, out _, out var bytes))
            _bytes -= HasRanges ? 0 : bytes;
        Schedule(partition);
        return true;
    }

    /// <summary>
    /// Removes garbage with the weight of the elements and bytes that a command or a commit has added.
    /// Garbage counts against no quota, and clients must not make it faster than it is removed.
    /// </summary>
    public void MakeRoom(uint partition, long elements, long bytes)
    {
        if (state.IsActive || state.Count(SpaceOf(partition)) == 0)
            return;
        // A collection also has the record of its id.
        var records = elements == 0 ? 0 : elements + 1;
        _owed += (records * RecordWeight) + Math.Max(0, bytes);
        // One long value weighs as much as tens of thousands of short elements, whose removal no meter counts.
        _records += records;
        // A rollback can give the garbage its key back. A move must then send the elements again, so it needs their names.
        var usesRanges = HasRanges && _owed >= CollectionWriter.MinRange * RecordWeight && !partitions.IsExporting(partition);
        while (_owed > 0 && _records > 0 && TryRemoveNext(partition, usesRanges ? _owed / RecordWeight : 0, out var count, out var removed))
            _owed -= (count * RecordWeight) + removed;
    }

    /// <summary>Returns the number of a partition's elements without its garbage.</summary>
    /// <param name="enough">The count can stop at any number up to this one.</param>
    public long CountLiveElements(uint partition, long enough = 0)
    {
        var elements = new Space(partition, Keyspace.Elements);
        var count = state.CountElements(elements);
        for (var i = 0; count > enough && i <= MaxCountedIds && state.TryGetKeyAt(SpaceOf(partition), i, _id) && context.Meter.CountAccess(); i++)
            count -= _id.Length == 0 ? 0 : CountElements(elements);
        return count;
    }

    public void Dispose()
    {
        _id.Dispose();
        _key.Dispose();
    }

    private static Space SpaceOf(uint partition) => new(partition, Keyspace.Garbage);

    /// <summary>Removes elements of the first id, or the id if it has none left. Returns false if there is no garbage.</summary>
    /// <param name="maxRange">Maximum number of elements in a range; 0 to remove a single element.</param>
    /// <param name="count">Number of removed records.</param>
    /// <param name="bytes">Bytes of the elements' names and values.</param>
    private bool TryRemoveNext(uint partition, long maxRange, out long count, out long bytes)
    {
        count = 1;
        bytes = 0;
        if (!state.TryGetNextKey(SpaceOf(partition), [], exclusive: true, _id))
            return false;
        var elements = new Space(partition, Keyspace.Elements);
        if (!state.TryGetNextKey(elements, _id.Span, exclusive: false, _key) || !_key.Span.StartsWith(_id.Span))
        {
            context.Records.Remove(SpaceOf(partition), _id.Span, context.Index);
            context.LargeCollections.OnCollected();
            _records--;
        }
        else if (maxRange == 0)
        {
            bytes = _key.Length - CollectionHead.IdSize + state.GetValueLength(elements, _key.Span);
            context.Records.RemoveGarbage(elements, _key.Span);
            _records--;
        }
        else
        {
            var before = state.DataBytes(elements);
            count = RemoveRange(elements, Math.Min(maxRange, _records * RangeShare));
            bytes = before - state.DataBytes(elements) - (count * CollectionHead.IdSize);
            // A move no longer sends them: a group with a copy removes that itself.
            RemoveRange(elements with { Keyspace = Keyspace.ChangedElements }, count);
            _records -= Math.Min(count, RangeRecords + (count / RangeShare));
        }

        return true;
    }

    /// <summary>Removes the first records of the present id from a space, and returns their number.</summary>
    private long RemoveRange(Space space, long maxCount)
    {
        var count = Math.Min(maxCount, CountRecords(space, out var first));
        if (count > 0)
            context.Records.RemoveRange(space, first, count);
        return count;
    }

    /// <summary>Returns the number of records that a space has under the present id, and the position of the first.</summary>
    private long CountRecords(Space space, out long first)
    {
        Span<byte> next = stackalloc byte[CollectionHead.IdSize];
        first = state.CountBelow(space, _id.Span);
        return (TryWriteNextId(next) ? state.CountBelow(space, next) : state.Count(space)) - first;
    }

    private long CountElements(Space space)
    {
        Span<byte> next = stackalloc byte[CollectionHead.IdSize];
        return (TryWriteNextId(next) ? state.CountElementsBelow(space, next) : state.CountElements(space))
            - state.CountElementsBelow(space, _id.Span);
    }

    private bool TryWriteNextId(Span<byte> into)
    {
        var id = CollectionHead.IdOf(_id.Span);
        BinaryPrimitives.WriteUInt64BigEndian(into, unchecked(id + 1));
        return id < ulong.MaxValue;
    }
}
