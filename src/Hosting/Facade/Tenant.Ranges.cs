using System.Runtime.CompilerServices;
using RaftKv.Hosting.Keys;

namespace RaftKv.Hosting;

/// <content>Ranges of keys, and reads of many keys.</content>
public sealed partial class Tenant
{
    /// <summary>Lists the keys of a range in byte order, or with <see cref="ScanOptions.Reverse"/> from its end.</summary>
    /// <inheritdoc cref="ScanAsync(ReadOnlyMemory{byte}, ScanOptions, CancellationToken)" path="/remarks"/>
    public IAsyncEnumerable<KeyEntry> ScanAsync(KeyRange range, ScanOptions options = default, CancellationToken cancellationToken = default) =>
        Client.Scan(range, options, cancellationToken);

    /// <summary>Returns the next <see cref="ScanOptions.Limit"/> items of a scan, 100 by default. Only the last page has fewer.</summary>
    /// <exception cref="ArgumentException">The continuation is malformed.</exception>
    public ValueTask<RangePage<KeyEntry>> GetPageAsync(
        KeyRange range, ScanOptions options = default, CancellationToken cancellationToken = default) =>
        Client.GetPageAsync(range, options, cancellationToken);

    /// <summary>Counts the values and collections of a range without reading them. Needs feature level 5.</summary>
    /// <remarks>A key that exists during the whole call counts exactly once. The timeout applies to each read of up to 10,000 keys.</remarks>
    public ValueTask<long> CountAsync(KeyRange range, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        Client.CountAsync(range, valuesOnly: false, options, cancellationToken);

    /// <summary>Deletes the values and collections of a range. Locks stay. Needs feature level 5.</summary>
    /// <remarks>
    /// The call deletes the keys in byte order, in atomic steps of up to 250. Each key that exists at its start is deleted, and a key that is
    /// created meanwhile may stay. The timeout and the lock of the options apply to each step. A cancellation undoes no step.
    /// </remarks>
    /// <returns>The number of deleted keys.</returns>
    /// <exception cref="PartialDeleteException">One of several steps has failed, and keys may have been deleted.</exception>
    public ValueTask<long> DeleteRangeAsync(KeyRange range, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        new RangeDeletion(Client, valuesOnly: false, options, cancellationToken).RunAsync(range);

    /// <summary>Reads records of any partitions as of one moment. Each key counts as an operation in the quota.</summary>
    /// <returns>The records in the order of the keys, with null for a key that does not exist.</returns>
    /// <exception cref="WrongValueException">A key holds a collection or a lock.</exception>
    /// <exception cref="LimitExceededException">The keys or their values exceed the limits of a batch.</exception>
    public ValueTask<IReadOnlyList<Entry?>> GetManyAsync(
        IEnumerable<ReadOnlyMemory<byte>> keys, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        Client.GetManyAsync(keys, options, cancellationToken);

    /// <inheritdoc cref="GetManyAsync(IEnumerable{ReadOnlyMemory{byte}}, ReadOptions, CancellationToken)"/>
    [OverloadResolutionPriority(1)] // Otherwise GetManyAsync([]) would be ambiguous.
    public ValueTask<IReadOnlyList<Entry?>> GetManyAsync(
        IEnumerable<string> keys, ReadOptions options = default, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(keys);
        return GetManyAsync(keys.Select(key => (ReadOnlyMemory<byte>)StrictText.Encode(key, nameof(keys))), options, cancellationToken);
    }
}
