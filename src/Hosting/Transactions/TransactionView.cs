namespace RaftKv.Hosting.Transactions;

/// <summary>
/// The keys of a <see cref="TenantView{T}"/> as part of a transaction. Rules and exceptions are those of <see cref="TenantTransaction"/>.
/// </summary>
/// <typeparam name="T">Type of the values.</typeparam>
public sealed partial class TransactionView<T>
{
    private readonly TenantTransaction _transaction;
    private readonly Func<string, string> _keyOf;
    private readonly IValueSerializer<T> _serializer;

    internal TransactionView(TenantTransaction transaction, Func<string, string> keyOf, IValueSerializer<T> serializer) =>
        (_transaction, _keyOf, _serializer) = (transaction, keyOf, serializer);

    /// <summary>Reads a value. It sees the earlier writes of the transaction.</summary>
    /// <returns>The record; null if the key does not exist or has expired.</returns>
    public ValueTask<Entry<T>?> GetAsync(string key) => _transaction.GetAsync(_keyOf(key), _serializer);

    /// <summary>Writes a value. Only the options for the expiry are allowed.</summary>
    public void Put(string key, T value, WriteOptions options = default) => _transaction.Put(_keyOf(key), value, _serializer, options);

    /// <summary>Removes a key. A missing key is no error.</summary>
    public void Delete(string key) => _transaction.Delete(_keyOf(key));
}
