using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>
/// A <see cref="RecordSet{T}"/> as part of a transaction. Reads see its earlier writes. Await each call before the next one: writes read too.
/// </summary>
/// <typeparam name="T">Type of the records.</typeparam>
public sealed class TransactionRecords<T>
{
    private readonly RecordStore _store;
    private readonly RecordType<T> _type;
    private readonly TenantTransaction _transaction;

    internal TransactionRecords(RecordStore store, RecordType<T> type, TenantTransaction transaction) =>
        (_store, _type, _transaction) = (store, type, transaction);

    /// <inheritdoc cref="RecordSet{T}.GetAsync"/>
    public ValueTask<RecordEntry<T>?> GetAsync(string key) => _type.ReadAsync(key, _transaction.GetAsync(_store.Keys.RecordKey(key)));

    /// <inheritdoc cref="RecordSet{T}.PutAsync"/>
    public ValueTask<bool> PutAsync(string key, T value, WriteOptions options = default)
    {
        var (whole, bytes) = (_store.Keys.RecordKey(key), _type.Serialize(value));
        _store.CheckPut(whole, bytes, options);
        return _store.WriteAsync(_transaction, whole, bytes, options);
    }

    /// <inheritdoc cref="RecordSet{T}.DeleteAsync"/>
    public ValueTask<bool> DeleteAsync(string key) =>
        _store.WriteAsync(_transaction, _store.Keys.RecordKey(key), null, new WriteOptions { Condition = WriteCondition.IfPresent });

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
