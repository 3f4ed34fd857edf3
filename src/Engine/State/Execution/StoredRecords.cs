using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>Read access to the stored user records of a partition, for code that inspects a command before it is applied.</summary>
/// <param name="isWorstCase">True to estimate the most that a command may write, false for its likely work.</param>
/// <param name="changeCost">Cost of each changed element beside its name and value.</param>
internal readonly struct StoredRecords(IGroupState state, uint partition, bool isWorstCase = false, int changeCost = StoredRecords.ElementOverhead)
{
    /// <summary>Bytes that the record of an element takes in the store beside its name and value.</summary>
    public const int ElementOverhead = 64;

    /// <summary>A longer command on a collection is not prefetched, because a look at all its elements would cost more than it saves.</summary>
    public const int MaxPrefetchedCommand = 1024;

    /// <summary>Cost of a record that is read from disk: one block.</summary>
    private const int DiskReadCost = 4 << 10;

    /// <summary>Elements that tell which part of a collection is on disk.</summary>
    private const int Samples = 8;

    /// <summary>Likely number of elements in a range that cannot be counted.</summary>
    private const int LikelyRange = 64;

    private const int MaxPrefetchedBytes = 64;

    private readonly Space _users = new(partition, Keyspace.User);

    private Space Elements => _users with { Keyspace = Keyspace.Elements };

    /// <summary>Returns the length of the value at a key; 0 if there is none.</summary>
    public long GetLength(ReadOnlySpan<byte> key) => key.Length > CommandLimits.KeyCeiling ? 0 : Math.Max(0, state.GetValueLength(_users, key));

    /// <summary>Returns the cost of visiting the keys of a range. An empty end stands for no end.</summary>
    public long GetWalkCost(ReadOnlySpan<byte> from, ReadOnlySpan<byte> end) => ElementOverhead
        * Math.Min((end.IsEmpty ? state.Count(_users) : state.CountBelow(_users, end)) - state.CountBelow(_users, from), CommandLimits.AccessCeiling);

    /// <summary>Like <see cref="GetLength"/>, with the records of a large collection that is not too large for a copy.</summary>
    public long GetCopiedLength(ReadOnlySpan<byte> key) =>
        IsHeadOnDisk(key) ? CommandLimits.ValueCeiling + (CommandLimits.CopiedElementsCeiling * ElementOverhead)
        : FindHead(key) is { Bytes: <= CommandLimits.ValueCeiling, Count: <= CommandLimits.CopiedElementsCeiling } head
            ? head.Bytes + (head.Count * ElementOverhead) : GetLength(key);

    /// <summary>Returns the cost of changes in a collection. A small one may become large, and an element has at least two bytes.</summary>
    public long GetChangeCost(ReadOnlySpan<byte> key, long changes) =>
        GetLength(key) is var length ? length + (changes * changeCost) + (Math.Min(length / 2, CollectionWriter.MaxSmallCount) * ElementOverhead) : 0;

    /// <summary>Returns the bytes of the runs that changes of elements write again, if each is in another run. Runs can be half empty.</summary>
    public long GetRunBytes(ReadOnlySpan<byte> key, long changes) => Math.Min(changes * RunHead.MaxLength, 2 * (FindHead(key)?.Bytes ?? 0));

    /// <summary>Returns the bytes of a number of a collection's elements of average length, at most those of a result.</summary>
    public long GetAverageLength(ReadOnlySpan<byte> key, long elements) => (long)Math.Min(CommandLimits.ResultCeiling,
        FindHead(key) is { Count: > 0 } head ? elements * (((double)head.Bytes / head.Count) + 2) : (double)elements * GetLength(key));

    /// <summary>Like <see cref="GetAverageLength"/>, for elements that are written. In the worst case each has the greatest length.</summary>
    public long GetWrittenLength(ReadOnlySpan<byte> key, long elements, int greatestLength) => isWorstCase && FindHead(key) is { } head
        ? Math.Clamp(Math.Min(head.Bytes, Math.Min(elements, CommandLimits.AccessCeiling) * greatestLength), 0, CommandLimits.WriteCeiling)
        : GetAverageLength(key, elements);

    /// <summary>Returns the cost of waiting for values that a write reads and that may be on disk. Any write may wait for one.</summary>
    public long GetDiskCost(ReadOnlySpan<byte> key, long values) => values > 1 && !isWorstCase && state.HasRecordsOnDisk && FindHead(key) is { } head
        ? Math.Clamp(Math.Min(values, IsHeadOnDisk(key) ? head.Count : GuessCountOnDisk(head)) - 1, 0, CommandLimits.ReadCeiling / DiskReadCost)
            * DiskReadCost : 0;

    /// <summary>
    /// Returns the head of a large collection; null for other keys. A head on disk is replaced by an upper bound without an id: all elements of
    /// the partition.
    /// </summary>
    public CollectionHead? FindHead(ReadOnlySpan<byte> key) =>
        IsHeadOnDisk(key) ? new CollectionHead(0, state.CountElements(Elements), state.DataBytes(Elements)) : ReadHead(key);

    /// <summary>
    /// Returns the number of elements that a trim or a poll selects, given a count by <see cref="FindHead"/>. Both usually select few. With the
    /// upper bound, each one on a cold key would be the only write of its partition under way.
    /// </summary>
    public long GuessRange(ReadOnlySpan<byte> key, long count) => count > LikelyRange && !isWorstCase && IsHeadOnDisk(key) ? LikelyRange : count;

    /// <summary>Like <see cref="CollectionReader.CountBelow"/>, for a large collection whose head is in memory.</summary>
    public long CountElementsBelow(in CollectionHead head, ReadOnlySpan<byte> name)
    {
        var (elements, key) = (Elements, PooledBuffer.Rent(0));
        CollectionHead.WriteElementKey(key, head.Id, name);
        var count = state.CountElementsBelow(elements, key.Span) - state.CountElementsBelow(elements, key.Span[..CollectionHead.IdSize]);
        key.Return();
        return count;
    }

    /// <summary>Returns the bytes of the values of a collection's elements. Each one of a small collection counts as the whole.</summary>
    public long GetElementLengths(ReadOnlySpan<byte> key, ByteReader names)
    {
        var (head, length, bytes) = (ReadHead(key), GetAverageLength(key, 1), 0L);
        var element = PooledBuffer.Rent(0);
        for (var i = 0; i < CommandLimits.AccessCeiling && bytes < CommandLimits.ResultCeiling && names.TryReadBytes(out var name); i++)
        {
            if (head is not null && name.Length <= CommandLimits.NameCeiling)
            {
                CollectionHead.WriteElementKey(element, head.Value.Id, name);
                length = Math.Max(0, state.GetValueLength(Elements, element.Span));
            }

            // Absent elements count too, so that the estimate of a batch ends.
            bytes += length + ElementOverhead;
        }

        element.Return();
        return bytes;
    }

    /// <summary>Counts the elements of a large collection from one name to before another, by whole runs. Returns 0 for other keys.</summary>
    public long CountElements(ReadOnlySpan<byte> key, ReadOnlySpan<byte> from, ReadOnlySpan<byte> before)
    {
        if (ReadHead(key) is not { } head)
            return GuessRange(key, FindHead(key)?.Count ?? 0);
        var (elements, element) = (Elements, PooledBuffer.Rent(0));
        CollectionHead.WriteElementKey(element, head.Id, before);
        var count = state.CountElementsBelow(elements, element.Span);
        CollectionHead.WriteElementKey(element, head.Id, from);
        count -= state.CountElementsBelow(elements, element.Span);
        element.Return();
        return Math.Max(count, 0);
    }

    /// <summary>Returns the value of an element of a large collection; nothing if it is absent, on disk or longer than 1 KiB.</summary>
    public byte[] FindElement(ReadOnlySpan<byte> key, ReadOnlySpan<byte> name)
    {
        if (ReadHead(key) is not { } head)
            return [];
        var (elements, element, value) = (Elements, PooledBuffer.Rent(0), PooledBuffer.Rent(0));
        CollectionHead.WriteElementKey(element, head.Id, name);
        if (state.GetValueLength(elements, element.Span) is > 0 and <= 1024 && !state.MustReadDisk(elements, element.Span, out _))
            state.Read(elements, element.Span, value, out _);
        var found = value.Span.ToArray();
        element.Return();
        value.Return();
        return found;
    }

    /// <inheritdoc cref="IGroupState.QueuePrefetch"/>
    public void QueuePrefetch(ReadOnlySpan<byte> key, int valueLength) => state.QueuePrefetch(_users, key, valueLength);

    /// <summary>Like the other overload, for the element of a large collection whose name is a prefix and a rest.</summary>
    public void QueuePrefetch(ReadOnlySpan<byte> key, ReadOnlySpan<byte> prefix, ReadOnlySpan<byte> rest, int valueLength)
    {
        var length = CollectionHead.IdSize + prefix.Length + rest.Length;
        if (length > MaxPrefetchedBytes || key.Length > CommandLimits.KeyCeiling || !state.TryPeek(_users, key, out var record)
            || !CollectionHead.TryRead(record.Header.Kind, record.Value, out var head))
            return;
        Span<byte> element = stackalloc byte[MaxPrefetchedBytes];
        BinaryPrimitives.WriteUInt64BigEndian(element, head.Id);
        prefix.CopyTo(element[CollectionHead.IdSize..]);
        rest.CopyTo(element[(length - rest.Length)..]);
        state.QueuePrefetch(Elements, element[..length], valueLength);
    }

    /// <summary>
    /// An estimate must not read from disk: it is repeated while a command waits, and nothing would handle a damaged record. The state of a
    /// query has the records that other threads have read, and placeholders for the rest.
    /// </summary>
    public bool IsHeadOnDisk(ReadOnlySpan<byte> key) =>
        state is not StagedState { Fetched: not null } && GetLength(key) == CollectionHead.Size
        && state.MustReadDisk(_users, key, out var record) && record.Listed.Kind.HasElements();

    /// <summary>Counts records. The samples are spread evenly and include both ends, where a queue has its oldest elements.</summary>
    private long GuessCountOnDisk(in CollectionHead head)
    {
        var (elements, element, onDisk) = (Elements, PooledBuffer.Rent(0), 0L);
        CollectionHead.WriteElementKey(element, head.Id, []);
        var first = state.CountElementsBelow(elements, element.Span);
        for (var i = 0; i < Samples && state.TryGetElementAt(elements, first + (i * (head.Count - 1) / (Samples - 1)), element, out var place); i++)
            onDisk += state.MustReadDisk(elements, element.Span, out _) ? head.Count / (place.Before + 1 + place.After) : 0;
        element.Return();
        return onDisk / Samples;
    }

    private CollectionHead? ReadHead(ReadOnlySpan<byte> key) =>
        key.Length <= CommandLimits.KeyCeiling && !IsHeadOnDisk(key) && CollectionHead.TryReadStored(state, _users, key, out var head) ? head : null;
}
