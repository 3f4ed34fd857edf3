using System.Buffers;
using System.Runtime.CompilerServices;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting;

/// <summary>
/// Keys and values of a tenant: linearizable reads and writes, atomic batches, transactions, locks and watches, from any
/// node. Keys and values are bytes. The string overloads use UTF-8. Thread-safe.
/// </summary>
/// <remarks>
/// <para>
/// <b>Errors.</b> A method throws an <see cref="ArgumentException"/> at the call if a key, a value or an option is not
/// allowed, or a text is not valid UTF-16. Its task ends with
/// </para>
/// <list type="bullet">
/// <item><see cref="UnavailableException"/>: the operation had no effect;</item>
/// <item><see cref="QuotaExceededException"/>: the tenant's operations on this node exceed its quota for a second; the
/// operation had no effect;</item>
/// <item><see cref="OutcomeUnknownException"/>: the deadline of a write passed after a leader may have received it.
/// <see cref="GetOutcomeAsync"/> returns its outcome;</item>
/// <item><see cref="ObjectDisposedException"/>: the node is disposed; the operation had no effect.</item>
/// </list>
/// <para>
/// RaftKv repeats an operation until its deadline where that helps. A write takes effect at most once. Operations that
/// begin before the node has started wait for the start.
/// </para>
/// <para>
/// <b>Cancellation.</b> A token that has fired before the call ends the operation without effect. A token that fires
/// later ends the wait only: a write can still take effect. Both cases end with <see cref="OperationCanceledException"/>.
/// </para>
/// <para>
/// <b>Memory and threads.</b> The method copies keys and values before it returns. Await each returned task once. Use
/// <c>AsTask()</c> to await it several times or to block on it: a second await throws an
/// <see cref="InvalidOperationException"/>. Continuations run on the thread pool.
/// </para>
/// <para>
/// Avoid blocking calls. The node receives messages of its peers on the thread pool of the process. If blocked callers
/// hold all threads of the pool, requests miss their deadlines and groups lose their leaders. If calls must block, raise
/// <c>ThreadPool.SetMinThreads</c> above their number.
/// </para>
/// </remarks>
public sealed partial class Tenant
{
    internal Tenant(TenantClient client) => Client = client;

    internal Tenant(
        IOperationExecutor executor,
        IKeyRouter keys,
        CommandLimits limits,
        TimeSpan timeout,
        TenantLimiter? limiter = null,
        LockRenewer? renewer = null,
        ClientContext? context = null)
        : this(new TenantClient(executor, keys, limits, timeout, limiter, context))
    {
        if (renewer is not null)
            Client.Context.Share(() => renewer);
    }

    internal TenantClient Client { get; }

    /// <summary>Returns a handle that stays with the tenant which answers first.</summary>
    internal Tenant Pin() => new(Client.Pin());

    /// <summary>Writes a value.</summary>
    /// <returns>Whether <see cref="WriteOptions.Condition"/> held and the value was written, and the revision of the record.</returns>
    public ValueTask<PutResult> PutAsync(
        ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        Client.PutAsync(key, value, options, cancellationToken);

    /// <inheritdoc cref="PutAsync(ReadOnlyMemory{byte}, ReadOnlyMemory{byte}, WriteOptions, CancellationToken)"/>
    public ValueTask<PutResult> PutAsync(string key, string value, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        PutAsync(StrictText.Encode(key, nameof(key)), StrictText.Encode(value, nameof(value)), options, cancellationToken);

    /// <summary>Reads a record. The leader's node reads its store on the calling thread while its lease holds.</summary>
    /// <returns>The record; null if the key does not exist or has expired.</returns>
    public ValueTask<Entry?> GetAsync(ReadOnlyMemory<byte> key, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        Client.GetAsync(key, options, cancellationToken);

    /// <inheritdoc cref="GetAsync(ReadOnlyMemory{byte}, ReadOptions, CancellationToken)"/>
    public ValueTask<Entry?> GetAsync(string key, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        GetAsync(StrictText.Encode(key, nameof(key)), options, cancellationToken);

    /// <summary>Reads a record into a buffer of the caller, without an allocation.</summary>
    /// <remarks>
    /// The buffer is written during the call, or when the result of the task is read. The caller gets exceptions of the
    /// buffer.
    /// </remarks>
    /// <returns>Length, revision and expiry of the value. Null if the key does not exist or has expired:
    /// <paramref name="value"/> is then unchanged.</returns>
    public ValueTask<EntryHeader?> GetAsync(
        ReadOnlyMemory<byte> key, IBufferWriter<byte> value, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        Client.GetAsync(key, value, options, cancellationToken);

    /// <summary>Removes a key.</summary>
    /// <returns>True if the key existed.</returns>
    public ValueTask<bool> DeleteAsync(ReadOnlyMemory<byte> key, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        Client.DeleteAsync(key, options, cancellationToken);

    /// <inheritdoc cref="DeleteAsync(ReadOnlyMemory{byte}, RequestOptions, CancellationToken)"/>
    public ValueTask<bool> DeleteAsync(string key, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        DeleteAsync(StrictText.Encode(key, nameof(key)), options, cancellationToken);

    /// <summary>
    /// Adds to a decimal 64-bit integer, atomically. A missing key counts as 0. The expiry stays, unless
    /// <see cref="WriteOptions.ExpiresAfter"/> sets another one.
    /// </summary>
    /// <returns>The new value.</returns>
    /// <exception cref="WrongValueException">The value is no integer, or the sum is out of range. Nothing was changed.</exception>
    public ValueTask<long> IncrementAsync(
        ReadOnlyMemory<byte> key, long delta = 1, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        Client.IncrementAsync(key, delta, options, cancellationToken);

    /// <inheritdoc cref="IncrementAsync(ReadOnlyMemory{byte}, long, WriteOptions, CancellationToken)"/>
    public ValueTask<long> IncrementAsync(
        string key, long delta = 1, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        IncrementAsync(StrictText.Encode(key, nameof(key)), delta, options, cancellationToken);

    /// <summary>Lists the keys with a prefix in byte order. An empty prefix lists all keys.</summary>
    /// <remarks>
    /// The scan reads pages. Each page is a consistent read. A key that exists during the whole scan is listed exactly
    /// once. A scan with values skips collections, unless <see cref="ScanOptions.IncludeCollections"/> is set.
    /// </remarks>
    public IAsyncEnumerable<KeyEntry> ScanAsync(
        ReadOnlyMemory<byte> prefix, ScanOptions options = default, CancellationToken cancellationToken = default) =>
        Client.Scan(prefix, default, default, options, cancellationToken);

    /// <inheritdoc cref="ScanAsync(ReadOnlyMemory{byte}, ScanOptions, CancellationToken)"/>
    public IAsyncEnumerable<KeyEntry> ScanAsync(string prefix, ScanOptions options = default, CancellationToken cancellationToken = default) =>
        ScanAsync(StrictText.Encode(prefix, nameof(prefix)), options, cancellationToken);

    /// <summary>
    /// Lists the keys from <paramref name="from"/>, inclusive, to <paramref name="end"/>, exclusive. An empty end stands
    /// for no end. See <see cref="ScanAsync(ReadOnlyMemory{byte}, ScanOptions, CancellationToken)"/>.
    /// </summary>
    public IAsyncEnumerable<KeyEntry> ScanRangeAsync(
        ReadOnlyMemory<byte> from, ReadOnlyMemory<byte> end, ScanOptions options = default, CancellationToken cancellationToken = default) =>
        Client.Scan(default, from, end, options, cancellationToken);

    /// <inheritdoc cref="ScanRangeAsync(ReadOnlyMemory{byte}, ReadOnlyMemory{byte}, ScanOptions, CancellationToken)"/>
    public IAsyncEnumerable<KeyEntry> ScanRangeAsync(
        string from, string end, ScanOptions options = default, CancellationToken cancellationToken = default) =>
        ScanRangeAsync(StrictText.Encode(from, nameof(from)), StrictText.Encode(end, nameof(end)), options, cancellationToken);

    /// <summary>
    /// Lists the keys of a range that are in the same partition as <paramref name="key"/>, in byte order. These keys share their part of the
    /// tenant's quota.
    /// </summary>
    /// <remarks>Each page is a consistent read. If the partition is divided, the scan continues in the half of the key.</remarks>
    /// <param name="key">Selects the partition. The key need not exist.</param>
    /// <param name="from">First key of the range, inclusive.</param>
    /// <param name="end">End of the range, exclusive. Empty for no end.</param>
    /// <param name="options">Options of the scan.</param>
    /// <param name="cancellationToken">Ends the scan.</param>
    public IAsyncEnumerable<KeyEntry> ScanPartitionAsync(
        ReadOnlyMemory<byte> key,
        ReadOnlyMemory<byte> from,
        ReadOnlyMemory<byte> end,
        ScanOptions options = default,
        CancellationToken cancellationToken = default) =>
        Client.ScanPartitionAsync(key, from, end, options, cancellationToken);

    /// <summary>
    /// Returns the changes of all keys with a prefix, as they happen: <c>await foreach (var batch in
    /// tenant.WatchAsync("orders/"))</c>
    /// </summary>
    /// <remarks>
    /// Each change is returned once, and the changes of a partition are in order, so those of a key are too. The first
    /// batch is empty. It marks the start of the watch: all writes that are acknowledged after it are returned. Later
    /// batches can be empty too. They provide a newer <see cref="ChangeBatch.Position"/>.
    /// <para>A watch continues across changes of leaders and moves of partitions. If the cluster does not answer within
    /// the node's request timeout, the enumeration ends with <see cref="UnavailableException"/>. Start a new one from the
    /// last position.</para>
    /// <para>A slow reader can fall behind as far as the nodes' change history reaches:
    /// <see cref="RaftKvOptions.ChangeHistoryBytes"/>. It delays no writes.</para>
    /// </remarks>
    /// <exception cref="HistoryCompactedException">During the enumeration: the change history no longer reaches back to
    /// the position.</exception>
    /// <exception cref="ArgumentException">The position does not belong to this tenant.</exception>
    public IAsyncEnumerable<ChangeBatch> WatchAsync(
        ReadOnlyMemory<byte> prefix, WatchOptions options = default, CancellationToken cancellationToken = default) =>
        Client.WatchAsync(prefix, options, null, cancellationToken);

    /// <inheritdoc cref="WatchAsync(ReadOnlyMemory{byte}, WatchOptions, CancellationToken)"/>
    public IAsyncEnumerable<ChangeBatch> WatchAsync(
        string prefix = "", WatchOptions options = default, CancellationToken cancellationToken = default) =>
        WatchAsync(StrictText.Encode(prefix, nameof(prefix)), options, cancellationToken);

    /// <summary>Writes a value as JSON. <c>AppJson.Default.User</c> of a <c>JsonSerializerContext</c> is such a type.</summary>
    /// <returns>Whether <see cref="WriteOptions.Condition"/> held and the value was written, and the revision of the record.</returns>
    /// <remarks>Null is stored as the JSON <c>null</c>. A read then returns an entry whose value is null.</remarks>
    [OverloadResolutionPriority(-1)] // Otherwise PutAsync("key", "text", default, token) would be ambiguous.
    public ValueTask<PutResult> PutAsync<T>(
        string key, T value, JsonTypeInfo<T> type, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        PutAsync(key, value, Client.Context.SerializerOf(type), options, cancellationToken);

    /// <summary>Writes a value with a serializer of the application.</summary>
    /// <inheritdoc cref="PutAsync{T}(string, T, JsonTypeInfo{T}, WriteOptions, CancellationToken)" path="/returns"/>
    [OverloadResolutionPriority(-1)]
    public ValueTask<PutResult> PutAsync<T>(
        string key, T value, IValueSerializer<T> serializer, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        PutAsync(StrictText.Encode(key, nameof(key)), ValueBytes.Serialize(value, serializer), options, cancellationToken);

    /// <summary>Reads a value that was written as JSON.</summary>
    /// <returns>The record; null if the key does not exist or has expired.</returns>
    /// <exception cref="System.Text.Json.JsonException">The value is no JSON of this type. The message names the key.</exception>
    public ValueTask<Entry<T>?> GetAsync<T>(
        string key, JsonTypeInfo<T> type, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        GetAsync(key, Client.Context.SerializerOf(type), options, cancellationToken);

    /// <summary>Reads a value with a serializer of the application.</summary>
    /// <returns>The record; null if the key does not exist or has expired.</returns>
    public ValueTask<Entry<T>?> GetAsync<T>(
        string key, IValueSerializer<T> serializer, ReadOptions options = default, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        return ReadAsync(GetAsync(key, options, cancellationToken));

        async ValueTask<Entry<T>?> ReadAsync(ValueTask<Entry?> reading) =>
            await reading.ConfigureAwait(false) is { } entry ? Entry<T>.Of(key, entry, serializer) : null;
    }

    /// <summary>Returns the keys with a prefix as a collection of typed values, which are stored as JSON.</summary>
    /// <param name="prefix">Text that precedes each key of the collection in the tenant, such as <c>user:</c>.</param>
    /// <param name="type">Type of the values, from a <c>JsonSerializerContext</c>.</param>
    public TenantView<T> View<T>(string prefix, JsonTypeInfo<T> type) => View(prefix, Client.Context.SerializerOf(type));

    /// <summary>Returns the keys with a prefix as a collection of typed values.</summary>
    /// <param name="prefix">Text that precedes each key of the collection in the tenant, such as <c>user:</c>.</param>
    /// <param name="serializer">Serializer of the values.</param>
    public TenantView<T> View<T>(string prefix, IValueSerializer<T> serializer)
    {
        ArgumentNullException.ThrowIfNull(prefix);
        ArgumentNullException.ThrowIfNull(serializer);
        return new TenantView<T>(this, prefix, serializer);
    }
}
