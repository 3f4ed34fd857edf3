namespace RaftKv.Hosting.Indexes;

public sealed partial class TransactionRecords<T>
{
    /// <inheritdoc cref="RecordSet{T}.GetAsync"/>
    public ValueTask<RecordEntry<T>?> GetAsync(string key) => _type.ReadAsync(key, _transaction.GetAsync(_store.Keys.RecordKey(key)));

    /// <inheritdoc cref="RecordSet{T}.FindAsync(string, object, ReadOptions, CancellationToken)"/>
    public ValueTask<RecordEntry<T>?> FindAsync(string index, object? value) => FindAsync(index, IndexRange.Lookup(value));

    /// <inheritdoc cref="RecordSet{T}.FindAsync(string, IndexRange, ReadOptions, CancellationToken)"/>
    public ValueTask<RecordEntry<T>?> FindAsync(string index, IndexRange range) => ScanAsync(index, range).FirstOrDefaultAsync();

    /// <inheritdoc cref="RecordSet{T}.GetPageAsync(string, IndexRange, ScanOptions, CancellationToken)"/>
    public ValueTask<RangePage<RecordEntry<T>>> GetPageAsync(string index, IndexRange range, ScanOptions options = default) =>
        _type.ReadPageAsync(Reader(index, range, options).GetPageAsync(options));

    /// <summary>Lists the records in a range of an index, each once. The loop can read and write through the transaction.</summary>
    public IAsyncEnumerable<RecordEntry<T>> ScanAsync(string index, IndexRange range, ScanOptions options = default) =>
        _type.ReadAll(Reader(index, range, options).ScanAsync(options));

    /// <summary>Counts the records in a range of an index by their entries. The ranges of a transaction can have 50,000 keys together.</summary>
    public ValueTask<long> CountAsync(string index, IndexRange range) => Reader(index, range, default).CountAsync();

    /// <inheritdoc cref="RecordSet{T}.GetPageAsync(KeyRange, ScanOptions, CancellationToken)"/>
    public ValueTask<RangePage<RecordEntry<T>>> GetPageAsync(KeyRange keys, ScanOptions options = default) =>
        _type.ReadPageAsync(_transaction.GetPageAsync(_type.RangeOf(keys, options), options));

    /// <summary>Lists the records in a range of keys. The loop can read and write through the transaction.</summary>
    public IAsyncEnumerable<RecordEntry<T>> ScanAsync(KeyRange keys, ScanOptions options = default) =>
        _type.ReadAll(_transaction.ScanAsync(_type.RangeOf(keys, options), options));

    /// <inheritdoc cref="RecordSet{T}.CountAsync(KeyRange, ReadOptions, CancellationToken)"/>
    public ValueTask<long> CountAsync(KeyRange keys) => _transaction.VisitKeysAsync(_type.RangeOf(keys), hasCollections: false, null);

    private TransactionIndexReader Reader(string index, IndexRange range, ScanOptions options) =>
        new(_store, _type.QueryOf(index, range, options), _transaction);
}
