using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>
/// A <see cref="RecordSet{T}"/> as part of a transaction. Reads see its earlier writes. Await each call before the next one: writes read too.
/// </summary>
/// <typeparam name="T">Type of the records.</typeparam>
public sealed partial class TransactionRecords<T>
{
    private readonly RecordStore _store;
    private readonly RecordType<T> _type;
    private readonly TenantTransaction _transaction;

    internal TransactionRecords(RecordStore store, RecordType<T> type, TenantTransaction transaction) =>
        (_store, _type, _transaction) = (store, type, transaction);

    /// <inheritdoc cref="RecordSet{T}.PutAsync"/>
    public ValueTask<bool> PutAsync(string key, T value, WriteOptions options = default)
    {
        var (whole, bytes) = (_store.Keys.RecordKey(key), _type.Serialize(value));
        _store.CheckPut(whole, bytes, options);
        return _store.WriteAsync(_transaction, whole, bytes, options);
    }

    /// <inheritdoc cref="RecordSet{T}.CompareAndSetAsync"/>
    public ValueTask<bool> CompareAndSetAsync(string key, ulong expectedRevision, T value, WriteOptions options = default)
    {
        var (whole, bytes) = (_store.Keys.RecordKey(key), _type.Serialize(value));
        _store.CheckPut(whole, bytes, options);
        return _store.WriteIfAsync(_transaction, whole, expectedRevision, bytes, options);
    }

    /// <inheritdoc cref="RecordSet{T}.DeleteAsync"/>
    public ValueTask<bool> DeleteAsync(string key) =>
        _store.WriteAsync(_transaction, _store.Keys.RecordKey(key), null, new WriteOptions { Condition = WriteCondition.IfPresent });
}
