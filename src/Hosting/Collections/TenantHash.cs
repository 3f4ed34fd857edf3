using System.Runtime.CompilerServices;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// Fields with values, in byte order of the fields. <see cref="Tenant.Hash(string)"/> returns this handle, which can be kept. Redis clients see
/// the same data.
/// </summary>
/// <typeparam name="T">Type of the values.</typeparam>
public sealed class TenantHash<T> : TenantCollection
{
    private readonly IValueSerializer<T> _serializer;
    private readonly IHashAccess _access;

    internal TenantHash(TenantClient client, string key, IValueSerializer<T> serializer, IHashAccess access)
        : base(client, key, access) => (_serializer, _access) = (serializer, access);

    /// <summary>Reads a field.</summary>
    /// <returns>The value; null if the field does not exist. Revision and expiry are those of the hash, but 0 and null in a transaction.</returns>
    /// <exception cref="System.Text.Json.JsonException">The value is no JSON of the type. The message names key and field.</exception>
    public ValueTask<Entry<T>?> GetAsync(string field, ReadOptions options = default, CancellationToken cancellationToken = default)
    {
        return ReadAsync(_access.GetAsync(EncodeName(field, nameof(field)), options, cancellationToken));

        async ValueTask<Entry<T>?> ReadAsync(ValueTask<Entry?> reading) =>
            await reading.ConfigureAwait(false) is { } entry ? Entry<T>.Of(Key, entry, _serializer, field) : null;
    }

    /// <summary>Writes a field. <see cref="WriteOptions.Condition"/> concerns the field, not the hash. The hash keeps its expiry.</summary>
    /// <returns>Whether the condition held and the value was written, and the revision of the hash; 0 in a transaction.</returns>
    /// <exception cref="ArgumentException">The options have an expiry or a lease: use <see cref="TenantCollection.ExpireAsync"/>.</exception>
    public ValueTask<PutResult> PutAsync(string field, T value, WriteOptions options = default, CancellationToken cancellationToken = default)
    {
        if (options.ExpiresAfter is not null || options.KeepExpiry || options.Lease != default)
            throw new ArgumentException(
                "A field has no ExpiresAfter, KeepExpiry or Lease: call ExpireAsync for the whole hash instead.", nameof(options));
        var (name, bytes) = (EncodeName(field, nameof(field)), EncodeValue(value, _serializer));
        return _access.PutAsync(
            name, bytes.ToArray(), options.Condition, new RequestOptions { Timeout = options.Timeout, Lock = options.Lock }, cancellationToken);
    }

    /// <summary>Replaces a field by the result of a delegate, which gets null for a missing field.</summary>
    /// <remarks>This is a transaction: the delegate runs again if the field changes meanwhile. See <see cref="Tenant.TransactAsync{T}"/>.</remarks>
    /// <returns>The new value.</returns>
    /// <exception cref="TransactionConflictException">The field changed during each attempt.</exception>
    public Task<T> UpdateAsync(
        string field, Func<Entry<T>?, T> update, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(update);
        EncodeName(field, nameof(field));
        return _access is BufferedHash ? ReplaceAsync(this) : Client.TransactAsync(tx => ReplaceAsync(In(tx)), options, cancellationToken);

        async Task<T> ReplaceAsync(TenantHash<T> hash)
        {
            var next = update(await hash.GetAsync(field, default, cancellationToken).ConfigureAwait(false));
            await hash.PutAsync(field, next, new WriteOptions { Lock = options.Lock }, cancellationToken).ConfigureAwait(false);
            return next;
        }
    }

    /// <summary>Adds to a decimal 64-bit integer, atomically. A missing field counts as 0.</summary>
    /// <returns>The new value.</returns>
    /// <exception cref="WrongValueException">The value is no integer, or the sum is out of range. Nothing was changed.</exception>
    public ValueTask<long> IncrementAsync(
        string field, long delta = 1, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        _access.IncrementAsync(EncodeName(field, nameof(field)), delta, options, cancellationToken);

    /// <summary>Removes a field, and with the last one the key and its expiry.</summary>
    /// <returns>True if the field existed.</returns>
    public ValueTask<bool> RemoveAsync(string field, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        _access.RemoveAsync(EncodeName(field, nameof(field)), options, cancellationToken);

    /// <summary>Lists the fields that begin with a prefix, in byte order.</summary>
    /// <remarks>
    /// Each page of at most 1,000 fields is one linearizable read. A field that exists during the whole scan is listed exactly once. The caller
    /// may change the hash meanwhile.
    /// </remarks>
    /// <exception cref="System.Text.Json.JsonException">During the enumeration: a value is no JSON of the type.</exception>
    /// <exception cref="WrongValueException">During the enumeration: a Redis client has added a field that is no UTF-8.</exception>
    public IAsyncEnumerable<KeyValuePair<string, T>> ScanAsync(string prefix = "", CancellationToken cancellationToken = default) =>
        new GuardedEnumerable<KeyValuePair<string, T>>(ReadAllAsync(EncodeName(prefix, nameof(prefix)), cancellationToken));

    /// <summary>Returns the same hash as part of a transaction: writes are kept until the delegate ends, and later reads see them.</summary>
    /// <remarks>
    /// <para>After a call about one field, only a change of that field repeats the delegate. After a count or a scan, each change of the hash does.
    /// Clearing, expiring and putting without a condition send no request and cause no repetition.</para>
    /// <para>Timeout and consistency are those of the transaction. A lock in the options of a call is required for the whole commit.</para>
    /// <para>If the cluster finds a key of another kind, the transaction fails, even if the delegate catches the exception.</para>
    /// </remarks>
    /// <exception cref="ArgumentException">The transaction belongs to another tenant.</exception>
    /// <exception cref="InvalidOperationException">The transaction has ended, or is reading. The methods of the result throw this too.</exception>
    /// <exception cref="WrongValueException">The transaction already uses the key as another kind of collection.</exception>
    public TenantHash<T> In(TenantTransaction transaction) =>
        new(Client, Key, _serializer, Open(transaction, ValueKind.Hash, key => new BufferedHash(transaction, key, ValueKind.Hash)));

    private async IAsyncEnumerable<KeyValuePair<string, T>> ReadAllAsync(byte[] prefix, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var access = _access.Pin();
        byte[]? cursor = null;
        do
        {
            var page = await access.ReadPageAsync(prefix, cursor, cancellationToken).ConfigureAwait(false);
            foreach (var (field, value) in page.Fields)
            {
                var name = DecodeName(field, nameof(field));
                yield return new(name, Entry<T>.Of(Key, new Entry(value, 0, null), _serializer, name).Value);
            }

            cursor = page.Cursor;
        }
        while (cursor is not null);
    }
}
