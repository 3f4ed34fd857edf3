using System.Runtime.CompilerServices;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting;

/// <summary>
/// The keys of a tenant that begin with a prefix, as typed values. <see cref="Tenant.View{T}(string, IValueSerializer{T})"/>
/// returns it. Keys have no prefix here, and scans skip collections. Thread-safe.
/// </summary>
/// <typeparam name="T">Type of the values.</typeparam>
public sealed partial class TenantView<T>
{
    private readonly Tenant _tenant;
    private readonly string _prefix;
    private readonly IValueSerializer<T> _serializer;

    internal TenantView(Tenant tenant, string prefix, IValueSerializer<T> serializer) =>
        (_tenant, _prefix, _serializer) = (tenant, prefix, serializer);

    /// <summary>Reads a value.</summary>
    /// <returns>The record; null if the key does not exist or has expired.</returns>
    public ValueTask<Entry<T>?> GetAsync(string key, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        _tenant.GetAsync(KeyOf(key), _serializer, options, cancellationToken);

    /// <summary>Writes a value.</summary>
    /// <returns>Whether <see cref="WriteOptions.Condition"/> held and the value was written, and the revision of the record.</returns>
    public ValueTask<PutResult> PutAsync(string key, T value, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        _tenant.PutAsync(KeyOf(key), value, _serializer, options, cancellationToken);

    /// <summary>Writes a value if the key still has the revision of an earlier read. Revision 0 stands for a missing key.</summary>
    public ValueTask<CompareAndSetResult> CompareAndSetAsync(
        string key, ulong expectedRevision, T value, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        _tenant.CompareAndSetAsync(
            StrictText.Encode(KeyOf(key), nameof(key)), expectedRevision, ValueBytes.Serialize(value, _serializer), options, cancellationToken);

    /// <summary>Removes a key.</summary>
    /// <returns>True if the key existed.</returns>
    public ValueTask<bool> DeleteAsync(string key, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        _tenant.DeleteAsync(KeyOf(key), options, cancellationToken);

    /// <summary>Lists keys and values in byte order. See <see cref="Tenant.ScanAsync(string, ScanOptions, CancellationToken)"/>.</summary>
    /// <exception cref="System.Text.Json.JsonException">During the enumeration: a value is no JSON of the type. The message names its key.
    /// </exception>
    public IAsyncEnumerable<KeyValuePair<string, Entry<T>>> ScanAsync(CancellationToken cancellationToken = default) =>
        new GuardedEnumerable<KeyValuePair<string, Entry<T>>>(ReadAllAsync(null, cancellationToken));

    /// <summary>Lists keys and values in byte order, and skips values that the serializer cannot read.</summary>
    /// <param name="onUnreadable">Gets each skipped key and the exception of the serializer. It can throw to end the scan.</param>
    /// <param name="cancellationToken">Ends the scan.</param>
    [OverloadResolutionPriority(-1)]
    public IAsyncEnumerable<KeyValuePair<string, Entry<T>>> ScanAsync(
        Action<string, Exception> onUnreadable, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(onUnreadable);
        return new GuardedEnumerable<KeyValuePair<string, Entry<T>>>(ReadAllAsync(onUnreadable, cancellationToken));
    }

    /// <summary>Returns the same keys as part of a transaction.</summary>
    /// <exception cref="ArgumentException">The transaction belongs to another tenant.</exception>
    public TransactionView<T> In(TenantTransaction transaction)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        return transaction.TryAdmit(_tenant.Client)
            ? new(transaction, KeyOf, _serializer)
            : throw new ArgumentException("The transaction belongs to another tenant than the view.", nameof(transaction));
    }

    private async IAsyncEnumerable<KeyValuePair<string, Entry<T>>> ReadAllAsync(
        Action<string, Exception>? onUnreadable, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var entry in _tenant.ScanAsync(_prefix, cancellationToken: cancellationToken).ConfigureAwait(false))
        {
            var name = entry.Name;
            Entry<T> typed;
            try
            {
                typed = Entry<T>.Of(name, entry.Entry, _serializer);
            }
            catch (Exception e) when (onUnreadable is not null)
            {
                onUnreadable(name[_prefix.Length..], e);
                continue;
            }

            yield return new(name[_prefix.Length..], typed);
        }
    }

    private string KeyOf(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return _prefix + key;
    }
}
