using RaftKv.Hosting.Keys;

namespace RaftKv.Hosting.Indexes;

public sealed partial class RecordSet<T>
{
    /// <summary>Returns a record; null if it does not exist or has expired.</summary>
    public ValueTask<RecordEntry<T>?> GetAsync(string key, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        _type.ReadAsync(key, _store.Client.GetAsync(_store.Keys.RecordKey(key), options, cancellationToken));

    /// <summary>Returns the first record that has a value in the first property of an index; null if there is none.</summary>
    public ValueTask<RecordEntry<T>?> FindAsync(
        string index, object? value, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        FindAsync(index, IndexRange.Of([value]), options, cancellationToken);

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

    /// <summary>Lists the records in a range of an index, page by page. A record that keeps its indexed values meanwhile is listed once.</summary>
    public IAsyncEnumerable<RecordEntry<T>> ScanAsync(
        string index, IndexRange range, ScanOptions options = default, CancellationToken cancellationToken = default) =>
        _type.ReadAll(Reader(index, range, options).ScanAsync(options, cancellationToken));

    private DirectIndexReader Reader(string index, IndexRange range, ScanOptions options) => new(_store, _type.QueryOf(index, range, options));
}
