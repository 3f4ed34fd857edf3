namespace RaftKv.Hosting.Indexes;

public sealed partial class TransactionRecords<T>
{
    /// <inheritdoc cref="RecordSet{T}.GetAsync"/>
    public ValueTask<RecordEntry<T>?> GetAsync(string key) => _type.ReadAsync(key, _transaction.GetAsync(_store.Keys.RecordKey(key)));

    /// <inheritdoc cref="RecordSet{T}.FindAsync(string, object, ReadOptions, CancellationToken)"/>
    public ValueTask<RecordEntry<T>?> FindAsync(string index, object? value) => FindAsync(index, IndexRange.Of([value]));

    /// <inheritdoc cref="RecordSet{T}.FindAsync(string, IndexRange, ReadOptions, CancellationToken)"/>
    public ValueTask<RecordEntry<T>?> FindAsync(string index, IndexRange range) => ScanAsync(index, range).FirstOrDefaultAsync();

    /// <inheritdoc cref="RecordSet{T}.GetPageAsync"/>
    public ValueTask<RangePage<RecordEntry<T>>> GetPageAsync(string index, IndexRange range, ScanOptions options = default) =>
        _type.ReadPageAsync(Reader(index, range, options).GetPageAsync(options, CancellationToken.None));

    /// <summary>Lists the records in a range of an index. The loop can read and write through the transaction.</summary>
    public IAsyncEnumerable<RecordEntry<T>> ScanAsync(string index, IndexRange range, ScanOptions options = default) =>
        _type.ReadAll(Reader(index, range, options).ScanAsync(options));

    private TransactionIndexReader Reader(string index, IndexRange range, ScanOptions options) =>
        new(_store, _type.QueryOf(index, range, options), _transaction);
}
