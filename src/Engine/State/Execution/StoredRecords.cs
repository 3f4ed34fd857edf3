using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>Read access to the stored user records of a partition, for code that inspects a command before it is applied.</summary>
internal readonly struct StoredRecords(IGroupState state, uint partition)
{
    /// <summary>Bytes that the record of an element takes in the store beside its name and value.</summary>
    private const int ElementOverhead = 64;

    private readonly Space _users = new(partition, Keyspace.User);

    /// <summary>Returns the length of the value at a key; 0 if there is none.</summary>
    public long GetLength(ReadOnlySpan<byte> key) => key.Length > CommandLimits.KeyCeiling ? 0 : Math.Max(0, state.GetValueLength(_users, key));

    /// <summary>Like <see cref="GetLength"/>, with the records of a large collection that is not too large for a copy.</summary>
    public long GetCopiedLength(ReadOnlySpan<byte> key) =>
        IsHeadOnDisk(key) ? CommandLimits.ValueCeiling + (CommandLimits.CopiedElementsCeiling * ElementOverhead)
        : FindHead(key) is { Bytes: <= CommandLimits.ValueCeiling, Count: <= CommandLimits.CopiedElementsCeiling } head
            ? head.Bytes + (head.Count * ElementOverhead) : GetLength(key);

    /// <summary>Returns the cost of changes in a collection. A small one may become large, and an element has at least two bytes.</summary>
    public long GetChangeCost(ReadOnlySpan<byte> key, long changes) =>
        GetLength(key) is var length ? length + ((changes + Math.Min(length / 2, CollectionWriter.MaxSmallCount)) * ElementOverhead) : 0;

    /// <summary>Returns the bytes of a number of a collection's elements of average length, at most those of a result.</summary>
    public long GetAverageLength(ReadOnlySpan<byte> key, long elements) => (long)Math.Min(CommandLimits.ResultCeiling,
        FindHead(key) is { Count: > 0 } head ? elements * (((double)head.Bytes / head.Count) + 2) : (double)elements * GetLength(key));

    /// <summary>Returns the head of a large collection; null for other keys, and if it is on disk.</summary>
    public CollectionHead? FindHead(ReadOnlySpan<byte> key) =>
        key.Length <= CommandLimits.KeyCeiling && !IsHeadOnDisk(key) && CollectionHead.TryReadStored(state, _users, key, out var head) ? head : null;

    /// <summary>Like <see cref="CollectionReader.CountBelow"/>, for a large collection.</summary>
    public long CountElementsBelow(in CollectionHead head, ReadOnlySpan<byte> name)
    {
        var (elements, key) = (_users with { Keyspace = Keyspace.Elements }, PooledBuffer.Rent(0));
        CollectionHead.WriteElementKey(key, head.Id, name);
        var count = state.CountBelow(elements, key.Span) - state.CountBelow(elements, key.Span[..CollectionHead.IdSize]);
        key.Return();
        return count;
    }

    /// <summary>Returns the bytes of the values of a collection's elements. Each one of a small collection counts as the whole.</summary>
    public long GetElementLengths(ReadOnlySpan<byte> key, ByteReader names)
    {
        var (head, length, bytes) = (FindHead(key), GetLength(key), 0L);
        var element = PooledBuffer.Rent(0);
        for (var i = 0; i < CommandLimits.AccessCeiling && bytes < CommandLimits.ResultCeiling && names.TryReadBytes(out var name); i++)
        {
            if (head is not null && name.Length <= CommandLimits.NameCeiling)
            {
                CollectionHead.WriteElementKey(element, head.Value.Id, name);
                length = Math.Max(0, state.GetValueLength(_users with { Keyspace = Keyspace.Elements }, element.Span));
            }

            // Absent elements count too, so that the estimate of a batch ends.
            bytes += length + ElementOverhead;
        }

        element.Return();
        return bytes;
    }

    /// <summary>Counts the elements of a large collection from one name to before another. Returns 0 without <see cref="FindHead"/>.</summary>
    public long CountElements(ReadOnlySpan<byte> key, ReadOnlySpan<byte> from, ReadOnlySpan<byte> before)
    {
        if (FindHead(key) is not { } head)
            return 0;
        var (elements, element) = (_users with { Keyspace = Keyspace.Elements }, PooledBuffer.Rent(0));
        CollectionHead.WriteElementKey(element, head.Id, before);
        var count = state.CountBelow(elements, element.Span);
        CollectionHead.WriteElementKey(element, head.Id, from);
        count -= state.CountBelow(elements, element.Span);
        element.Return();
        return Math.Max(count, 0);
    }

    /// <summary>Returns the value of an element of a large collection; nothing if it is absent, on disk or longer than 1 KiB.</summary>
    public byte[] FindElement(ReadOnlySpan<byte> key, ReadOnlySpan<byte> name)
    {
        if (FindHead(key) is not { } head)
            return [];
        var (elements, element, value) = (_users with { Keyspace = Keyspace.Elements }, PooledBuffer.Rent(0), PooledBuffer.Rent(0));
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

    /// <summary>
    /// An estimate must not read from disk: it is repeated while a command waits, and nothing would handle a damaged record. The state of a
    /// query has the records that other threads have read, and placeholders for the rest.
    /// </summary>
    private bool IsHeadOnDisk(ReadOnlySpan<byte> key) =>
        state is not StagedState { Fetched: not null } && GetLength(key) == CollectionHead.Size
        && state.MustReadDisk(_users, key, out var record) && record.Listed.Kind.HasElements();
}
