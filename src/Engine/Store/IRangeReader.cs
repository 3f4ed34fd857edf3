using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.Store;

/// <summary>A listed record, and the offsets to which its encoded header and its value are copied.</summary>
/// <param name="ValueLength">Length of the value; 0 to copy only the header.</param>
public readonly record struct RecordCopy(long Address, int KeyLength, int ValueLength, int HeaderAt, int ValueAt);

/// <summary>
/// Reads consecutive keys of a space on any thread. It waits neither for the disk nor for the thread that writes: list the keys, then call
/// <see cref="TryCopy"/>, which tells whether they are valid.
/// </summary>
public interface IRangeReader
{
    /// <summary>Appends the next key to <paramref name="keys"/>. False at the end of the space, and after a change of it.</summary>
    bool TryListNext(PooledBuffer keys, out DiskRecord record);

    /// <summary>Counts the next keys of a forward reader. False if the space has changed since the reader was opened.</summary>
    /// <param name="end">Exclusive end; empty for none.</param>
    /// <param name="last">Gets the last visited key if the range has more than <paramref name="maxKeys"/>.</param>
    bool TryCount(ReadOnlySpan<byte> end, int maxKeys, ref KeyTally tally, PooledBuffer last);

    /// <summary>
    /// Copies listed records, which it may reorder. False if the space has changed since the reader was opened, or if a record is neither in
    /// memory nor intact in the system's page cache.
    /// </summary>
    /// <param name="maxWork">Work for reads of files, counted in lookups, above which the call returns false.</param>
    bool TryCopy(Span<RecordCopy> records, Span<byte> into, int maxWork);
}
