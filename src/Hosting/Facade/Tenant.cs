using System.Buffers;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;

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
    private readonly IKeyRouter _keys;
    private readonly CommandLimits _limits;
    private readonly TimeSpan _timeout;
    private readonly Func<PendingOperation<Entry?>, Entry?> _readEntry;
    private readonly Func<PendingOperation<EntryHeader?>, EntryHeader?> _readInto;
    private readonly Func<PendingOperation<Page>, Page> _readPage;
    private readonly TenantLimiter? _limiter;
    private readonly LockRenewer _renewer;
    private volatile IOperationExecutor _executor;

    internal Tenant(
        IOperationExecutor executor,
        IKeyRouter keys,
        CommandLimits limits,
        TimeSpan timeout,
        TenantLimiter? limiter = null,
        LockRenewer? renewer = null)
    {
        _limiter = limiter;
        _renewer = renewer ?? new LockRenewer(executor);
        _executor = executor;
        _keys = keys;
        _limits = limits;
        _timeout = timeout;
        (_readEntry, _readInto, _readPage) = (ReadEntry, ReadInto, ReadPage);
    }

    /// <summary>Keeps the tenant's limits up to date while this object is in use.</summary>
    internal object? LimiterUser { get; init; }

    /// <summary>The node's clock for queues and rate limiters. A test cluster advances it. Timeouts of requests do not follow it.</summary>
    internal TimeProvider Time { get; init; } = TimeProvider.System;

    /// <summary>Measures calls; null for the node's own use.</summary>
    internal RequestMetrics? Metrics { get; init; }

    /// <summary>Name of the tenant whose quota applies; null for the node's own use.</summary>
    internal string? QuotaName => _limiter?.Name;

    /// <summary>True at the feature levels whose restores refuse a default tenant with any key, also one of the library.</summary>
    internal bool MustBeEmptyForRestore => _executor.FeatureLevel is 2 or 3;

    /// <summary>Opens the cluster's catalogue, for records of the library that neither FLUSHALL nor a restore may remove.</summary>
    internal Tenant OpenCatalogue() => new(_executor, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, _timeout);

    /// <summary>Writes a value.</summary>
    /// <returns>Whether <see cref="WriteOptions.Condition"/> held and the value was written, and the revision of the record.</returns>
    public ValueTask<PutResult> PutAsync(
        ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, WriteOptions options = default, CancellationToken cancellationToken = default)
    {
        CheckKey(key);
        TenantChecks.Value(_limits, value.Length);
        var (condition, expiry) = (TenantChecks.Condition(options), TenantChecks.Expiry(options));
        var operation = Rent<PutResult>(key.Span, OperationKind.Write, options.Timeout);
        PutCommand.Encode(operation.Command, key.Span, value.Span, condition, expiry: expiry);
        return RunWriteAsync(operation, AddConditions(operation, key.Span, options.Lock, options.Lease), ReadPut, cancellationToken);
    }

    /// <inheritdoc cref="PutAsync(ReadOnlyMemory{byte}, ReadOnlyMemory{byte}, WriteOptions, CancellationToken)"/>
    public ValueTask<PutResult> PutAsync(string key, string value, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        PutAsync(StrictText.Encode(key, nameof(key)), StrictText.Encode(value, nameof(value)), options, cancellationToken);

    /// <summary>Reads a record. The leader's node reads its store on the calling thread while its lease holds.</summary>
    /// <returns>The record; null if the key does not exist or has expired.</returns>
    public ValueTask<Entry?> GetAsync(ReadOnlyMemory<byte> key, ReadOptions options = default, CancellationToken cancellationToken = default)
    {
        CheckKey(key);
        var operation = Rent<Entry?>(key.Span, TenantChecks.Kind(options.Consistency), options.Timeout);
        if (!TryGetLocal(operation, key.Span, cancellationToken, out var found, out var header))
        {
            GetCommand.Encode(operation.Command, key.Span);
            return operation.RunAsync(_executor, _readEntry, cancellationToken);
        }

        Entry? entry = found ? ToEntry(operation, operation.Result.Span, header.Revision, header.ExpireAt) : null;
        operation.Return();
        return new ValueTask<Entry?>(entry);
    }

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
        ReadOnlyMemory<byte> key, IBufferWriter<byte> value, ReadOptions options = default, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(value);
        CheckKey(key);
        var operation = Rent<EntryHeader?>(key.Span, TenantChecks.Kind(options.Consistency), options.Timeout);
        if (!TryGetLocal(operation, key.Span, cancellationToken, out var found, out var header))
        {
            GetCommand.Encode(operation.Command, key.Span);
            operation.Destination = value;
            return operation.RunAsync(_executor, _readInto, cancellationToken);
        }

        try
        {
            return new ValueTask<EntryHeader?>(found ? CopyTo(operation, value, operation.Result.Span, header) : null);
        }
        finally
        {
            operation.Return();
        }
    }

    /// <summary>
    /// Reads a record if the caller has room for a number of bytes. <paramref name="hasRoomFor"/> is called on any thread, also after
    /// a cancelled call has ended. A length that is not known yet is 0, or <see cref="int.MaxValue"/> for a value on the disk, after
    /// a call with the true length.
    /// </summary>
    /// <returns>False without room; nothing is kept in memory then.</returns>
    internal ValueTask<(bool HadRoom, Entry? Entry)> TryGetAsync(
        ReadOnlyMemory<byte> key, Func<int, bool> hasRoomFor, CancellationToken cancellationToken)
    {
        CheckKey(key);
        var operation = Rent<(bool, Entry?)>(key.Span, OperationKind.Read, null);
        operation.HasRoomFor = hasRoomFor;
        if (!TryGetLocal(operation, key.Span, cancellationToken, out var found, out var header))
        {
            GetCommand.Encode(operation.Command, key.Span);
            return operation.RunAsync(_executor, ReadIfRoom, cancellationToken);
        }

        var hadRoom = hasRoomFor(operation.Result.Length);
        Entry? entry = found && hadRoom ? ToEntry(operation, operation.Result.Span, header.Revision, header.ExpireAt) : null;
        operation.Return();
        return new ValueTask<(bool, Entry?)>((hadRoom, entry));
    }

    /// <summary>Removes a key.</summary>
    /// <returns>True if the key existed.</returns>
    public ValueTask<bool> DeleteAsync(ReadOnlyMemory<byte> key, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        CheckKey(key);
        var operation = Rent<bool>(key.Span, OperationKind.Write, options.Timeout);
        DeleteCommand.Encode(operation.Command, key.Span);
        return RunWriteAsync(operation, AddConditions(operation, key.Span, options.Lock), ReadDeleted, cancellationToken);
    }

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
        ReadOnlyMemory<byte> key, long delta = 1, WriteOptions options = default, CancellationToken cancellationToken = default)
    {
        CheckKey(key);
        TenantChecks.NoCondition(options);
        var expiry = TenantChecks.ExpiryOrKeep(options);
        var operation = Rent<long>(key.Span, OperationKind.Write, options.Timeout);
        IncrementCommand.Encode(operation.Command, key.Span, delta, expiry);
        return RunWriteAsync(operation, AddConditions(operation, key.Span, options.Lock, options.Lease), ReadNumber, cancellationToken);
    }

    /// <inheritdoc cref="IncrementAsync(ReadOnlyMemory{byte}, long, WriteOptions, CancellationToken)"/>
    public ValueTask<long> IncrementAsync(
        string key, long delta = 1, WriteOptions options = default, CancellationToken cancellationToken = default) =>
        IncrementAsync(StrictText.Encode(key, nameof(key)), delta, options, cancellationToken);

    /// <summary>Returns the partition and the group of a key, as this node knows them.</summary>
    internal PartitionRoute RouteOf(ReadOnlySpan<byte> key) => _keys.RouteOf(_keys.HashOf(key));

    /// <summary>Sends later operations to another executor. The node calls it when it has started.</summary>
    internal void SetExecutor(IOperationExecutor executor) => _executor = executor;

    private PendingOperation<T> Rent<T>(ReadOnlySpan<byte> key, OperationKind kind, TimeSpan? timeout)
    {
        var operation = Rent<T>(kind, timeout);
        operation.Address(_keys, _keys.HashOf(key));
        return operation;
    }

    /// <summary>If <paramref name="continues"/> is true, the quota has admitted the operation with an earlier one. Only its bytes count.</summary>
    private PendingOperation<T> Rent<T>(OperationKind kind, TimeSpan? timeout, bool continues = false)
    {
        var wait = TenantChecks.Nanoseconds(timeout, _timeout);
        var operation = PendingOperation<T>.Rent();
        operation.Kind = kind;
        operation.Deadline = _executor.Now + wait;
        operation.Refusal = continues ? null : _limiter?.OperationRefusal;
        if (Metrics is { MeasuresCalls: true } metrics && _limiter is not null)
            operation.BeginMeasurement(metrics, _limiter.Name);
        if (operation.Refusal is not null || _limiter is null)
            return operation;
        if (!continues)
            _limiter.CountOperations();
        operation.Limiter = _limiter;
        return operation;
    }

    private bool TryGetLocal<T>(
        PendingOperation<T> operation, ReadOnlySpan<byte> key, CancellationToken cancellationToken, out bool found, out RecordHeader header)
    {
        (found, header) = (false, default);
        if (operation.Kind != OperationKind.Read
            || operation.Refusal is not null
            || cancellationToken.IsCancellationRequested
            || !_executor.TryReadLocal(operation.Route, key, operation.Result, out found, out header))
            return false;
        _limiter?.CountBytes(operation.Result.Length);
        // The group creates the error for a key that holds no plain value.
        if (header.Kind != ValueKind.Bytes)
            return false;
        operation.ReportLocalRead();
        return true;
    }

    private void CheckKey(ReadOnlyMemory<byte> key) => TenantChecks.Key(_limits, key.Length);

    private static CommandResult ReadResult<T>(PendingOperation<T> operation)
    {
        TenantChecks.ThrowUnlessCompleted(operation);
        var result = new CommandResult(operation.Result.Span);
        return operation.Wrapped is null ? result : Unwrap(result);
    }

    private static CommandResult ReadOk<T>(PendingOperation<T> operation)
    {
        var result = ReadResult(operation);
        return result.Status == ResultStatus.Ok ? result : throw TenantChecks.ErrorOf(result, operation.Request);
    }

    private static long ReadNumber(PendingOperation<long> operation) => ReadOk(operation).Number;

    private static bool ReadDeleted(PendingOperation<bool> operation) => ReadOk(operation).Number > 0;

    private static PutResult ReadPut(PendingOperation<PutResult> operation)
    {
        var result = ReadResult(operation);
        return result.Status is ResultStatus.Ok or ResultStatus.ConditionFailed
            ? new PutResult(result.Status == ResultStatus.Ok, result.Revision)
            : throw TenantChecks.ErrorOf(result, operation.Request);
    }

    /// <summary>True if the caller has no room for the result of a read.</summary>
    private static bool LacksRoom<T>(PendingOperation<T> operation) => operation.Status == Consensus.Groups.OperationStatus.Deferred;

    private (bool HadRoom, Entry? Entry) ReadIfRoom(PendingOperation<(bool, Entry?)> operation) =>
        LacksRoom(operation) ? (false, null) : (true, ReadEntry(operation));

    private Entry? ReadEntry<T>(PendingOperation<T> operation)
    {
        var result = ReadResult(operation);
        if (result.Status == ResultStatus.NotFound)
            return null;
        var record = ReadOk(operation);
        return ToEntry(operation, record.Value, record.Revision, record.ExpireAt);
    }

    private EntryHeader? ReadInto(PendingOperation<EntryHeader?> operation)
    {
        var result = ReadResult(operation);
        if (result.Status == ResultStatus.NotFound)
            return null;
        var record = ReadOk(operation);
        return CopyTo(operation, operation.Destination!, record.Value, new RecordHeader(record.Revision, record.ExpireAt));
    }

    private EntryHeader CopyTo(Operation operation, IBufferWriter<byte> destination, ReadOnlySpan<byte> value, RecordHeader header)
    {
        destination.Write(value);
        var expiresAt = ToTime(operation.Group, header.ExpireAt);
        return new EntryHeader(value.Length, header.Revision, expiresAt)
        {
            TimeToLive = expiresAt is null
                ? null : TimeSpan.FromMilliseconds(Math.Max(header.ExpireAt - _executor.TimeOf(operation.Group).Now, 0)),
        };
    }

    private Entry ToEntry(Operation operation, ReadOnlySpan<byte> value, ulong revision, long expireAt, ValueKind kind = ValueKind.Bytes) =>
        ToEntry(operation.Group, value, revision, expireAt) with { Kind = ToKeyKind(kind) };

    private static KeyKind ToKeyKind(ValueKind kind) => kind switch
    {
        ValueKind.Hash => KeyKind.Hash,
        ValueKind.List => KeyKind.List,
        ValueKind.Set => KeyKind.Set,
        ValueKind.SortedSet => KeyKind.SortedSet,
        ValueKind.Stream => KeyKind.Stream,
        _ => KeyKind.Value,
    };

    private Entry ToEntry(uint group, ReadOnlySpan<byte> value, ulong revision, long expireAt) =>
        new(value.ToArray(), revision, ToTime(group, expireAt));

    // A time beyond the range of DateTimeOffset counts as no expiry.
    private DateTimeOffset? ToTime(uint group, long expireAt)
    {
        if (expireAt == 0)
            return null;
        var date = _executor.TimeOf(group).ToWall(expireAt);
        return date > DateTimeOffset.MaxValue.ToUnixTimeMilliseconds() ? null : DateTimeOffset.FromUnixTimeMilliseconds(Math.Max(date, 0));
    }
}
