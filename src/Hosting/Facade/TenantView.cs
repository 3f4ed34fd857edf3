using System.Runtime.CompilerServices;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting;

/// <summary>
/// The keys of a tenant that begin with a prefix, as typed values. <see cref="Tenant.View{T}(string, IValueSerializer{T})"/>
/// returns it. Keys and ranges have no prefix here, and ranges skip collections. Thread-safe.
/// </summary>
/// <typeparam name="T">Type of the values.</typeparam>
public sealed class TenantView<T>
{
    private readonly Tenant _tenant;
    private readonly TypedKeys<T> _keys;
    private readonly IValueSerializer<T> _serializer;

    internal TenantView(Tenant tenant, string prefix, IValueSerializer<T> serializer) =>
        (_tenant, _keys, _serializer) = (tenant, new TypedKeys<T>(prefix, serializer), serializer);

    /// <summary>Reads a value.</summary>
    /// <returns>The record; null if the key does not exist or has expired.</returns>
    public ValueTask<Entry<T>?> GetAsync(string key, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        _tenant.GetAsync(_keys.KeyOf(key), _serializer, options, cancellationToken);

    /// <summary>Writes a value.</summary>
    /// <returns>Whether <see cref="WriteOptions.Condition"/> held and the value was written, and the revision of the record.</returns>
    public ValueTask<PutResult> PutAsync(string key, T value, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        _tenant.PutAsync(_keys.KeyOf(key), value, _serializer, options, cancellationToken);

    /// <summary>Writes a value if the key still has the revision of an earlier read. Revision 0 stands for a missing key.</summary>
    public ValueTask<CompareAndSetResult> CompareAndSetAsync(
        string key, ulong expectedRevision, T value, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        _tenant.CompareAndSetAsync(
            StrictText.Encode(_keys.KeyOf(key), nameof(key)),
            expectedRevision, ValueBytes.Serialize(value, _serializer), options, cancellationToken);

    /// <summary>Removes a key.</summary>
    /// <returns>True if the key existed.</returns>
    public ValueTask<bool> DeleteAsync(string key, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        _tenant.DeleteAsync(_keys.KeyOf(key), options, cancellationToken);

    /// <summary>Lists keys and values in byte order. See <see cref="Tenant.ScanAsync(string, ScanOptions, CancellationToken)"/>.</summary>
    /// <exception cref="System.Text.Json.JsonException">During the enumeration: a value is no JSON of the type. The message names its key.
    /// </exception>
    public IAsyncEnumerable<KeyValuePair<string, Entry<T>>> ScanAsync(CancellationToken cancellationToken = default) =>
        ScanAsync(KeyRange.All, default, cancellationToken);

    /// <summary>Lists keys and values in byte order, and skips values that the serializer cannot read.</summary>
    /// <param name="onUnreadable">Gets each skipped key and the exception of the serializer. It can throw to end the scan.</param>
    /// <param name="cancellationToken">Ends the scan.</param>
    [OverloadResolutionPriority(-1)]
    public IAsyncEnumerable<KeyValuePair<string, Entry<T>>> ScanAsync(
        Action<string, Exception> onUnreadable, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(onUnreadable);
        return _keys.ReadAll(_tenant.ScanAsync(_keys.RangeOf(KeyRange.All), default, cancellationToken), onUnreadable);
    }

    /// <summary>Lists the keys and values of a range. See <see cref="Tenant.ScanAsync(KeyRange, ScanOptions, CancellationToken)"/>.</summary>
    /// <exception cref="ArgumentException">The options ask for items without a value, or their continuation is malformed.</exception>
    [OverloadResolutionPriority(-2)]
    public IAsyncEnumerable<KeyValuePair<string, Entry<T>>> ScanAsync(
        KeyRange range, ScanOptions options = default, CancellationToken cancellationToken = default) =>
        _keys.ReadAll(_tenant.ScanAsync(_keys.RangeOf(range, options), options, cancellationToken));

    /// <inheritdoc cref="Tenant.GetPageAsync"/>
    public ValueTask<RangePage<KeyValuePair<string, Entry<T>>>> GetPageAsync(
        KeyRange range, ScanOptions options = default, CancellationToken cancellationToken = default) =>
        _keys.ReadPageAsync(_tenant.GetPageAsync(_keys.RangeOf(range, options), options, cancellationToken));

    /// <summary>Counts the values of a range. See <see cref="Tenant.CountAsync"/>.</summary>
    public ValueTask<long> CountAsync(KeyRange range, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        _tenant.Client.CountAsync(_keys.RangeOf(range), valuesOnly: true, options, cancellationToken);

    /// <summary>Deletes the values of a range, and returns their number. See <see cref="Tenant.DeleteRangeAsync"/>.</summary>
    public ValueTask<long> DeleteRangeAsync(KeyRange range, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        new RangeDeletion(_tenant.Client, valuesOnly: true, options, cancellationToken).RunAsync(_keys.RangeOf(range));

    /// <inheritdoc cref="Tenant.GetManyAsync(IEnumerable{string}, ReadOptions, CancellationToken)"/>
    public ValueTask<IReadOnlyList<Entry<T>?>> GetManyAsync(
        IEnumerable<string> keys, ReadOptions options = default, CancellationToken cancellationToken = default)
    {
        var names = _keys.KeysOf(keys);
        return _keys.ReadManyAsync(names, _tenant.GetManyAsync(names, options, cancellationToken));
    }

    /// <summary>Returns the same keys as part of a transaction.</summary>
    /// <exception cref="ArgumentException">The transaction belongs to another tenant.</exception>
    public TransactionView<T> In(TenantTransaction transaction)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        return transaction.TryAdmit(_tenant.Client)
            ? new(transaction, _keys, _serializer)
            : throw new ArgumentException("The transaction belongs to another tenant than the view.", nameof(transaction));
    }
}
