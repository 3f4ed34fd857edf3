using RaftKv.Hosting.Keys;

namespace RaftKv.Hosting.Indexes;

public sealed partial class RecordSet<T>
{
    /// <summary>Returns a record; null if it does not exist or has expired.</summary>
    public ValueTask<RecordEntry<T>?> GetAsync(string key, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        _type.ReadAsync(key, _store.Client.GetAsync(_store.Keys.RecordKey(key), options, cancellationToken));

    /// <summary>Returns the first record that has a value in the first property of an index; null if there is none.</summary>
    /// <remarks>In a unique index, null identifies no record, and finds none. <c>IndexRange.Of(null)</c> finds those without a value.</remarks>
    public ValueTask<RecordEntry<T>?> FindAsync(
        string index, object? value, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        FindAsync(index, IndexRange.Lookup(value), options, cancellationToken);

    /// <summary>Returns the first record in a range of an index; null if there is none.</summary>
    public ValueTask<RecordEntry<T>?> FindAsync(
        string index, IndexRange range, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        _type.ReadFirstAsync(Reader(index, range, default).GetPageAsync(
            new ScanOptions { Limit = 1, Consistency = options.Consistency, Timeout = options.Timeout }, cancellationToken));

    /// <summary>Returns the next records in a range of an index: up to <see cref="ScanOptions.Limit"/>, 100 by default.</summary>
    /// <remarks>The continuation reveals the key and the indexed values of the last record.</remarks>
    public ValueTask<RangePage<RecordEntry<T>>> GetPageAsync(
        string index, IndexRange range, ScanOptions options = default, CancellationToken cancellationToken = default) =>
        _type.ReadPageAsync(Reader(index, range, options).GetPageAsync(options, cancellationToken));

    /// <summary>Lists the records in a range of an index, page by page. No record is listed twice.</summary>
    /// <remarks>A record that a write moves behind the scan is left out. The scan keeps a hash of each listed key in memory.</remarks>
    public IAsyncEnumerable<RecordEntry<T>> ScanAsync(
        string index, IndexRange range, ScanOptions options = default, CancellationToken cancellationToken = default) =>
        _type.ReadAll(Reader(index, range, options).ScanAsync(options, cancellationToken));

    /// <summary>Counts the records in a range of an index by their entries. Up to 40,000 entries are counted at one moment.</summary>
    /// <remarks>It reads only records that may have expired before their entries, so it does not notice a write that has bypassed the set.</remarks>
    public ValueTask<long> CountAsync(string index, IndexRange range, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        new IndexCounter(_store, _type.QueryOf(index, range), options, cancellationToken).CountAsync();

    /// <summary>Returns the next records in a range of keys: up to <see cref="ScanOptions.Limit"/>, 100 by default.</summary>
    public ValueTask<RangePage<RecordEntry<T>>> GetPageAsync(
        KeyRange keys, ScanOptions options = default, CancellationToken cancellationToken = default) =>
        _type.ReadPageAsync(_store.Client.GetPageAsync(_type.RangeOf(keys, options), options, cancellationToken));

    /// <summary>Lists the records in a range of keys.</summary>
    public IAsyncEnumerable<RecordEntry<T>> ScanAsync(KeyRange keys, ScanOptions options = default, CancellationToken cancellationToken = default) =>
        _type.ReadAll(_store.Client.Scan(_type.RangeOf(keys, options), options, cancellationToken));

    /// <summary>Counts the records in a range of keys, without reading them.</summary>
    public ValueTask<long> CountAsync(KeyRange keys, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        _store.Client.CountAsync(_type.RangeOf(keys), valuesOnly: true, options, cancellationToken);

    /// <inheritdoc cref="UniqueRules.ReportDuplicates"/>
    internal void ReportDuplicates(string index) => _store.ReportDuplicates(index);

    private DirectIndexReader Reader(string index, IndexRange range, ScanOptions options) => new(_store, _type.QueryOf(index, range, options));
}
