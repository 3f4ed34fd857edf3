using System.Text.Json.Serialization.Metadata;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>The JSON records of a tenant with one prefix, and their indexes. Keys have no prefix here. Thread-safe.</summary>
/// <remarks>
/// Each write is a transaction that maintains all stored indexes, also those that this program does not know. Inside another transaction,
/// use <see cref="In"/>. Reads of an index throw an <see cref="IndexNotReadyException"/> unless it is ready, and an
/// <see cref="ArgumentException"/> if the values or the continuation do not fit it.
/// </remarks>
/// <typeparam name="T">Type of the records.</typeparam>
public sealed partial class RecordSet<T>
{
    private readonly RecordStore _store;
    private readonly RecordType<T> _type;

    internal RecordSet(RecordStore store, JsonTypeInfo<T> type) => (_store, _type) = (store, new RecordType<T>(store, type));

    /// <summary>Writes a record and its entries.</summary>
    /// <returns>False if <see cref="WriteOptions.Condition"/> does not hold. Nothing was changed then.</returns>
    /// <exception cref="DuplicateValueException">Another record has the same values in a unique index.</exception>
    /// <exception cref="IndexNotReadyException">A declared unique index has not become ready within the timeout.</exception>
    /// <exception cref="InvalidOperationException">An index would not find the record by the value that it reads as.</exception>
    public ValueTask<bool> PutAsync(string key, T value, WriteOptions options = default, CancellationToken cancellationToken = default)
    {
        var (whole, bytes, inner) = (_store.Keys.RecordKey(key), _type.Serialize(value), options with { Timeout = null, Lock = default });
        _store.CheckPut(whole, bytes, inner);
        return WriteAsync(whole, bytes, inner, new RequestOptions { Timeout = options.Timeout, Lock = options.Lock }, cancellationToken);
    }

    /// <summary>Writes a record only if it has a revision, such as that of an ETag. The revision 0 requires that it does not exist.</summary>
    /// <returns>False if the record has changed. Nothing was written then.</returns>
    /// <exception cref="DuplicateValueException">Another record has the same values in a unique index.</exception>
    public ValueTask<bool> CompareAndSetAsync(
        string key, ulong expectedRevision, T value, WriteOptions options = default, CancellationToken cancellationToken = default)
    {
        var (whole, bytes, inner) = (_store.Keys.RecordKey(key), _type.Serialize(value), options with { Timeout = null, Lock = default });
        _store.CheckPut(whole, bytes, inner);
        return new(_store.Client.TransactAsync(
            transaction => _store.WriteIfAsync(transaction, whole, expectedRevision, bytes, inner).AsTask(),
            new RequestOptions { Timeout = options.Timeout, Lock = options.Lock },
            cancellationToken));
    }

    /// <summary>Removes a record and its entries.</summary>
    /// <returns>True if the record existed.</returns>
    public ValueTask<bool> DeleteAsync(string key, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        WriteAsync(_store.Keys.RecordKey(key), null, new WriteOptions { Condition = WriteCondition.IfPresent }, options, cancellationToken);

    /// <summary>Removes the records in a range of keys with their entries. Subscriptions deliver each removal.</summary>
    /// <remarks>
    /// The call takes many transactions. Each record that exists at its start is removed, and one that is created meanwhile may stay. A failure
    /// or a cancellation undoes no step, and the same call removes the rest.
    /// </remarks>
    /// <returns>The number of removed records. It lacks those of a step whose answer was lost.</returns>
    /// <exception cref="PartialDeleteException">A step has failed, and records may have been removed.</exception>
    public Task<long> DeleteRangeAsync(KeyRange keys, CancellationToken cancellationToken = default) =>
        _store.Pin().DeleteRangeAsync(_type.RangeOf(keys), cancellationToken);

    /// <summary>Returns the same records as part of a transaction.</summary>
    /// <exception cref="ArgumentException">The transaction belongs to another tenant.</exception>
    public TransactionRecords<T> In(TenantTransaction transaction)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        return transaction.TryAdmit(_store.Client)
            ? new(_store, _type, transaction)
            : throw new ArgumentException("The transaction belongs to another tenant than the records.", nameof(transaction));
    }

    /// <summary>Stores the definition of an index unless it exists, and builds the index until it is ready. Writes continue meanwhile.</summary>
    /// <param name="name">Name of the index, 1 to 100 characters. A set has up to 64 indexes.</param>
    /// <param name="properties">1 to 16 properties, by their names in C# or in JSON. Dots lead into nested objects, and
    /// <c>[]</c> to the elements of a list, as in <c>Tags[]</c> or <c>Lines[].Sku</c>.</param>
    /// <param name="options">Options of the index.</param>
    /// <param name="cancellationToken">Interrupts the build. The next call on any instance continues it.</param>
    /// <exception cref="ArgumentException">A property does not exist, or is a list or an object.</exception>
    /// <exception cref="InvalidOperationException">The name has another definition.</exception>
    /// <exception cref="DuplicateValueException">The index is unique, but the records are not. The index stays half-built.</exception>
    /// <exception cref="IndexNotReadyException">The index was dropped during its build, or would miss records in an older form.</exception>
    /// <exception cref="QuotaExceededException">The index does not fit into the tenant. It was not added.</exception>
    public Task AddIndexAsync(
        string name, IReadOnlyList<string> properties, IndexOptions options = default, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(properties);
        return PartialEffect.MarkFailureAsync(AddAsync(IndexDefinition.Create(name, [.. properties.Select(_type.FieldOf)], options)));

        async Task AddAsync(IndexDefinition wanted)
        {
            _store.Schemas.Undeclared.SetAdded(_store, name, isAdded: true);
            var builder = new IndexBuilder(_store.Pin(), cancellationToken);
            await builder.RemoveLeftoversAsync().ConfigureAwait(false);
            var index = await builder.AddAsync(wanted, options.Progress).ConfigureAwait(false);
            _store.Schemas.SetReader(_store);
            if (index.Unique)
                _store.Schemas.SetAdded(_store, name, new(wanted with { Id = index.Id }, _store.Shape!));
        }
    }

    /// <summary>Builds an index again: as it is declared, or else with the present defaults and converters of the type.</summary>
    /// <remarks>The old index works until the new one replaces it, so the tenant needs room for both. See <see cref="AddIndexAsync"/>.</remarks>
    /// <exception cref="IndexNotReadyException">The index does not exist, or records need a <see cref="RewriteAsync"/>.</exception>
    public Task RebuildIndexAsync(string name, IProgress<IndexDescription>? progress = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(name);
        return PartialEffect.MarkFailureAsync(new IndexBuilder(_store.Pin(), cancellationToken).RebuildAsync(name, progress));
    }

    /// <summary>Converts each record once, and keeps its indexes and its expiry. Reads and writes continue meanwhile.</summary>
    /// <param name="version">A positive number for this conversion. The tenant stores its position, so a later call with the same version
    /// continues on any instance, or returns at once if the rewrite is complete.</param>
    /// <param name="convert">Returns the new record. It also gets records that were written meanwhile, and must have no side effects.
    /// <c>record => record</c> stores all records as the type writes them today.</param>
    /// <param name="progress">Gets the state after each step.</param>
    /// <param name="cancellationToken">Interrupts the rewrite.</param>
    /// <exception cref="DuplicateValueException">A converted record would be a duplicate. The earlier steps stay.</exception>
    /// <exception cref="System.Text.Json.JsonException">The type cannot read the record that the message names.</exception>
    public Task<RewriteReport> RewriteAsync(
        int version, Func<T, T> convert, IProgress<RewriteReport>? progress = null, CancellationToken cancellationToken = default)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(version);
        ArgumentNullException.ThrowIfNull(convert);
        return PartialEffect.MarkFailureAsync(
            new RecordRewriter(_store.Pin(), cancellationToken).RewriteAsync(version, _type.ConversionOf(convert), progress));
    }

    /// <summary>Ends an index at once, and then deletes its entries. After an interruption, another call deletes the rest.</summary>
    /// <remarks>An instance that declares the index builds it again.</remarks>
    /// <returns>True if the index existed.</returns>
    public Task<bool> DropIndexAsync(string name, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(name);
        _store.Schemas.SetAdded(_store, name, null);
        _store.Schemas.Undeclared.SetAdded(_store, name, isAdded: false);
        return PartialEffect.MarkFailureAsync(new IndexBuilder(_store.Pin(), cancellationToken).DropAsync(name));
    }

    /// <summary>Returns the stored indexes, with the progress of their builds.</summary>
    public Task<IReadOnlyList<IndexDescription>> ListIndexesAsync(CancellationToken cancellationToken = default) =>
        _store.Pin().DescribeAsync(cancellationToken);

    /// <summary>Compares all ready indexes with the records. Writes continue meanwhile.</summary>
    /// <param name="repair">True to add the missing entries and remove the stale ones. Records are never changed.</param>
    /// <param name="cancellationToken">Ends the work. The repairs up to then stay.</param>
    public Task<IndexReport> VerifyIndexesAsync(bool repair = false, CancellationToken cancellationToken = default)
    {
        var work = _store.Pin().VerifyAsync(repair, cancellationToken);
        return repair ? PartialEffect.MarkFailureAsync(work) : work;
    }

    /// <summary>Makes the tenant refuse, on all ports, each write to a key with this prefix that does not go through a record set.</summary>
    /// <remarks>
    /// Such a write throws a <see cref="WrongValueException"/>. Imports, restores, flushes and expiry go on. It needs feature level 7, and
    /// also refuses the record sets of RaftKv 0.6 and earlier. After a failure, repeat the call.
    /// </remarks>
    public Task GuardAsync(CancellationToken cancellationToken = default) =>
        PartialEffect.MarkFailureAsync(_store.Pin().GuardAsync(awaitsUpgrade: true, cancellationToken));

    /// <summary>Ends a guard. An instance that declares it sets it again.</summary>
    /// <returns>True if the set was guarded.</returns>
    public Task<bool> UnguardAsync(CancellationToken cancellationToken = default) =>
        PartialEffect.MarkFailureAsync(_store.Pin().UnguardAsync(cancellationToken));

    /// <summary>Returns the stored subscriptions, with their backlogs.</summary>
    public Task<IReadOnlyList<SubscriptionDescription>> ListSubscriptionsAsync(CancellationToken cancellationToken = default) =>
        _store.Pin().ListSubscriptionsAsync(cancellationToken);

    /// <summary>Makes a subscription send all records again, and tell its receiver to drop the rest. It does not wait for that.</summary>
    /// <returns>False if the tenant has no such subscription.</returns>
    public Task<bool> ResendAsync(string subscription, CancellationToken cancellationToken = default)
    {
        StoredSubscriptions.CheckName(subscription);
        return _store.Pin().ResendAsync(subscription, adds: false, cancellationToken);
    }

    /// <summary>Ends a subscription at once, and then deletes its backlog. After an interruption, another call deletes the rest.</summary>
    /// <remarks>An instance that still subscribes adds it again.</remarks>
    /// <returns>True if the subscription existed.</returns>
    public Task<bool> DropSubscriptionAsync(string name, CancellationToken cancellationToken = default)
    {
        StoredSubscriptions.CheckName(name);
        return _store.Pin().DropSubscriptionAsync(name, cancellationToken);
    }

    /// <summary>Returns the bytes of a record's JSON.</summary>
    internal int LengthOf(T value) => _type.Serialize(value).Length;

    private ValueTask<bool> WriteAsync(
        byte[] key, ReadOnlyMemory<byte>? value, WriteOptions options, RequestOptions request, CancellationToken cancellationToken) =>
        new(_store.Client.TransactAsync(transaction => _store.WriteAsync(transaction, key, value, options).AsTask(), request, cancellationToken));
}
