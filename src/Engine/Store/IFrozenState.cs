using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.Store;

/// <summary>
/// The state of a group at one moment, from <see cref="IGroupState.Freeze"/>. Thread-safe. While it is open, the store keeps the records
/// that it contains.
/// </summary>
public interface IFrozenState : IDisposable
{
    /// <summary>Position of the state.</summary>
    AppliedPosition Position { get; }

    /// <summary>All spaces with records, by partition and keyspace.</summary>
    IReadOnlyList<FrozenSpace> Spaces { get; }

    /// <summary>The keys of the state. They need memory only, and can be used after the state is disposed.</summary>
    IFrozenKeys Keys { get; }

    /// <summary>
    /// Returns the digest of the keys in a space that a backup at this moment contains; null if the state is disposed.
    /// </summary>
    /// <param name="except">Keys that do not count.</param>
    KeysDigest? Summarize(Space space, IEnumerable<byte[]> except);

    /// <summary>
    /// Returns the records of a space in the order of their keys; null if the state is disposed. Dispose the result.
    /// </summary>
    /// <param name="behind">The last key that is not returned; null to begin with the first one.</param>
    /// <param name="since">Keys of an earlier state of the same replica, to return only records that may have changed since then.</param>
    IFrozenRecords? Read(Space space, byte[]? behind = null, IFrozenKeys? since = null);
}

/// <summary>Keys of a state, each with the address of its record.</summary>
public interface IFrozenKeys
{
    /// <summary>Returns the memory that these keys do not share with the present state. For the applying thread.</summary>
    long MeasureUnsharedBytes();

    /// <summary>True if a space has a record with this key.</summary>
    bool Contains(Space space, ReadOnlySpan<byte> key);
}

/// <summary>A cursor before the first of some records. For one thread at a time.</summary>
public interface IFrozenRecords : IDisposable
{
    /// <summary>Moves to the next record. Returns false if there is none.</summary>
    bool MoveNext();

    /// <summary>Key of the current record.</summary>
    ReadOnlySpan<byte> Key { get; }

    /// <summary>False if the record existed in the earlier state only.</summary>
    bool Exists { get; }

    /// <summary>Appends the value of the current record, which must exist, and returns its header. May read from disk.</summary>
    RecordHeader Read(PooledBuffer value);
}

/// <summary>A space of a frozen state, with the number of its keys and the bytes of keys and values.</summary>
public readonly record struct FrozenSpace(Space Name, long Keys, long Bytes)
{
    /// <inheritdoc cref="IGroupState.IndexBytesOf"/>
    public long IndexBytes { get; init; }
}
