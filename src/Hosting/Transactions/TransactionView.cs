using RaftKv.Hosting.Keys;

namespace RaftKv.Hosting.Transactions;

/// <summary>
/// The keys of a <see cref="TenantView{T}"/> as part of a transaction. Rules and exceptions are those of <see cref="TenantTransaction"/>.
/// </summary>
/// <typeparam name="T">Type of the values.</typeparam>
public sealed class TransactionView<T>
{
    private readonly TenantTransaction _transaction;
    private readonly TypedKeys<T> _keys;
    private readonly IValueSerializer<T> _serializer;

    internal TransactionView(TenantTransaction transaction, TypedKeys<T> keys, IValueSerializer<T> serializer) =>
        (_transaction, _keys, _serializer) = (transaction, keys, serializer);

    /// <summary>Reads a value. It sees the earlier writes of the transaction.</summary>
    /// <returns>The record; null if the key does not exist or has expired.</returns>
    public ValueTask<Entry<T>?> GetAsync(string key) => _transaction.GetAsync(_keys.KeyOf(key), _serializer);

    /// <summary>Writes a value. Only the options for the expiry are allowed.</summary>
    public void Put(string key, T value, WriteOptions options = default) => _transaction.Put(_keys.KeyOf(key), value, _serializer, options);

    /// <summary>Removes a key. A missing key is no error.</summary>
    public void Delete(string key) => _transaction.Delete(_keys.KeyOf(key));

    /// <summary>Reads values with one request.</summary>
    /// <returns>The records in the order of the keys, with null for a key that does not exist.</returns>
    public ValueTask<IReadOnlyList<Entry<T>?>> GetManyAsync(IEnumerable<string> keys)
    {
        var names = _keys.KeysOf(keys);
        return _keys.ReadManyAsync(names, _transaction.GetManyAsync(names));
    }

    /// <summary>Lists the keys and values of a range. It sees the earlier writes of the transaction.</summary>
    public IAsyncEnumerable<KeyValuePair<string, Entry<T>>> ScanAsync(KeyRange range, ScanOptions options = default) =>
        _keys.ReadAll(_transaction.ScanAsync(_keys.RangeOf(range, options), options));

    /// <summary>Returns the next <see cref="ScanOptions.Limit"/> items of a scan, 100 by default.</summary>
    public ValueTask<RangePage<KeyValuePair<string, Entry<T>>>> GetPageAsync(KeyRange range, ScanOptions options = default) =>
        _keys.ReadPageAsync(_transaction.GetPageAsync(_keys.RangeOf(range, options), options));

    /// <summary>Counts the values of a range.</summary>
    public ValueTask<long> CountAsync(KeyRange range) => _transaction.VisitKeysAsync(_keys.RangeOf(range), hasCollections: false, null);

    /// <summary>Deletes the values of a range with the transaction's commit, and returns their number.</summary>
    public ValueTask<long> DeleteRangeAsync(KeyRange range) =>
        _transaction.VisitKeysAsync(_keys.RangeOf(range), hasCollections: false, _transaction.Delete);
}
