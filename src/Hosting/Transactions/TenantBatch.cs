using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Custom;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <summary>
/// Collects writes, reads and conditions that are applied atomically. <see cref="Tenant.BatchAsync"/> applies a batch.
/// <see cref="Tenant.TransactAsync(TenantBatch, TenantBatch?, RequestOptions, CancellationToken)"/> also returns the
/// result of each operation. Not thread-safe.
/// </summary>
/// <remarks>
/// A batch can be sent several times, changed between calls, or cleared and filled again.
/// <para>Keys of one partition cost one log entry, like a single write. Keys with the same {tag} are always in one
/// partition. Keys of several partitions can need a two-phase commit. Other requests for these keys
/// wait until it has ended.</para>
/// <para>An operation that would make the batch too long throws a <see cref="LimitExceededException"/> and leaves the
/// batch unchanged. All methods throw an <see cref="ObjectDisposedException"/> after <see cref="Dispose"/>, and an
/// <see cref="InvalidOperationException"/> if another thread uses the batch.</para>
/// </remarks>
public sealed class TenantBatch : IDisposable
{
    private const int Free = 0;
    private const int InUse = 1;
    private const int Disposed = 2;

    /// <summary>Maximum overhead of a key or a command in an encoded batch, in bytes.</summary>
    private const int ConditionOverhead = 18;
    private const int CommandOverhead = 5;

    private readonly PooledBuffer _buffer = new();
    private readonly PooledBuffer _command = new();
    private readonly IKeyRouter _keys;
    private readonly CommandLimits _limits;

    // Hash of the first key, and the hashes of other keys that differ from it.
    private readonly List<ulong> _hashes = [];
    private readonly List<string> _customCommands = [];
    private HashSet<LockToken>? _locks;
    private BatchBuilder _builder;
    private int _conditions;
    private bool _hasWrites;
    private int _state;

    // Above 0 if a range concerns all partitions: see RangeRequireCommand.GetCopiedBytes.
    private long _copiedRangeBytes;

    internal TenantBatch(IKeyRouter keys, CommandLimits limits)
    {
        _keys = keys;
        _limits = limits;
        _builder = new BatchBuilder(_buffer, allOrNothing: true);
    }

    /// <summary>Number of writes and reads.</summary>
    public int Count => _builder.CommandCount;

    internal int ConditionCount => _conditions;

    /// <summary>Names of the custom commands in the batch.</summary>
    internal IReadOnlyList<string> CustomCommands => _customCommands;

    /// <summary>True if the batch has commands of collections or ranges, which need a feature level.</summary>
    internal bool HasCollections { get; private set; }

    /// <summary>True if the batch appends to a stream, whose ids are dates.</summary>
    internal bool HasDates { get; private set; }

    /// <summary>True if the batch was created for the tenant with these routes.</summary>
    internal bool IsFor(IKeyRouter keys) => _keys.IsSameTenant(keys);

    /// <summary>Kind of the operation that applies the batch.</summary>
    internal OperationKind Kind => _hasWrites ? OperationKind.Write : OperationKind.Read;

    /// <summary>Routes an operation to the keys. The router of the sender decides the tenant.</summary>
    internal void Address(Operation operation, IKeyRouter keys)
    {
        var found = new RequestKeys(keys);
        var areTogether = _copiedRangeBytes == 0;
        foreach (var hash in _hashes)
            areTogether &= found.TryAdd(hash);
        if (areTogether)
            operation.Address(found);
        else
            operation.AddressTransaction(keys);
    }

    /// <summary>
    /// Applies the batch only if the key still has the revision of an earlier read. Revision 0 stands for a key that does
    /// not exist. Add conditions before writes.
    /// </summary>
    /// <exception cref="ArgumentException">The key is too long, or the revision is not possible.</exception>
    /// <exception cref="InvalidOperationException">The batch has a write already.</exception>
    public TenantBatch Require(ReadOnlyMemory<byte> key, ulong revision) =>
        revision < BatchCommand.Present
            ? AddCondition(key, revision, default)
            : throw new ArgumentOutOfRangeException(nameof(revision), revision, "This is no key's revision.");

    /// <inheritdoc cref="Require(ReadOnlyMemory{byte}, ulong)"/>
    public TenantBatch Require(string key, ulong revision) => Require(StrictText.Encode(key, nameof(key)), revision);

    /// <summary>Applies the batch only if the key exists. Add conditions before writes.</summary>
    /// <exception cref="ArgumentException">The key is too long.</exception>
    /// <exception cref="InvalidOperationException">The batch has a write already.</exception>
    public TenantBatch RequirePresent(ReadOnlyMemory<byte> key) => AddCondition(key, BatchCommand.Present, default);

    /// <inheritdoc cref="RequirePresent(ReadOnlyMemory{byte})"/>
    public TenantBatch RequirePresent(string key) => RequirePresent(StrictText.Encode(key, nameof(key)));

    /// <summary>Applies the batch only if the key has this value. Add conditions before writes.</summary>
    /// <exception cref="ArgumentException">The key or the value is too long.</exception>
    /// <exception cref="InvalidOperationException">The batch has a write already.</exception>
    public TenantBatch RequireValue(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value)
    {
        TenantChecks.Value(_limits, value.Length);
        return AddCondition(key, BatchCommand.SameValue, value);
    }

    /// <inheritdoc cref="RequireValue(ReadOnlyMemory{byte}, ReadOnlyMemory{byte})"/>
    public TenantBatch RequireValue(string key, string value) =>
        RequireValue(StrictText.Encode(key, nameof(key)), StrictText.Encode(value, nameof(value)));

    /// <summary>Applies the batch only if a lock is still held with this fencing token. Add conditions before writes.</summary>
    /// <remarks>
    /// The group checks the token when it applies the batch. A process that paused while its lock went to another owner
    /// therefore changes nothing. <see cref="Tenant.BatchAsync"/> then throws a <see cref="StaleFencingTokenException"/>.
    /// <see cref="Tenant.TransactAsync(TenantBatch, TenantBatch?, RequestOptions, CancellationToken)"/> applies the other
    /// batch.
    /// </remarks>
    /// <exception cref="InvalidOperationException">The batch has a write already.</exception>
    public TenantBatch RequireLock(string name, ulong fencingToken)
    {
        if (fencingToken is 0 or >= BatchCommand.LockFlag)
            throw new ArgumentOutOfRangeException(nameof(fencingToken), fencingToken, "This is no lock's fencing token.");
        AddCondition(StrictText.Encode(name, nameof(name)), fencingToken | BatchCommand.LockFlag, default);
        (_locks ??= []).Add(new LockToken(name, fencingToken));
        return this;
    }

    /// <inheritdoc cref="RequireLock(string, ulong)"/>
    public TenantBatch RequireLock(HeldLock held)
    {
        ArgumentNullException.ThrowIfNull(held);
        return RequireLock(held.Name, held.FencingToken);
    }

    /// <summary>Writes a value. If its <see cref="WriteOptions.Condition"/> fails, the whole batch fails with an exception.</summary>
    /// <exception cref="ArgumentException">The key or the value is too long, or an option is not allowed.</exception>
    public TenantBatch Put(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, WriteOptions options = default) =>
        Put(key, value, options, CommandKind.Put);

    /// <summary>Adds a put, or one of its variants.</summary>
    internal TenantBatch Put(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, WriteOptions options, CommandKind kind)
    {
        TenantChecks.Key(_limits, key.Length);
        TenantChecks.Value(_limits, value.Length);
        TenantChecks.PartOfBatch(options);
        CheckLease(options);
        var (condition, expiry) = (TenantChecks.Condition(options), TenantChecks.Expiry(options));
        using var use = new Use(this);
        AddKeyHash(key);
        _command.Clear();
        PutCommand.Encode(_command, key.Span, value.Span, condition, expiry: expiry);
        CommandEnvelope.SetKind(_command.WritableSpan, kind);
        AddCommand();
        return this;
    }

    /// <inheritdoc cref="Put(ReadOnlyMemory{byte}, ReadOnlyMemory{byte}, WriteOptions)"/>
    public TenantBatch Put(string key, string value, WriteOptions options = default) =>
        Put(StrictText.Encode(key, nameof(key)), StrictText.Encode(value, nameof(value)), options);

    /// <summary>Removes a key. The batch succeeds if the key does not exist.</summary>
    /// <exception cref="ArgumentException">The key is too long.</exception>
    public TenantBatch Delete(ReadOnlyMemory<byte> key) => Delete(key, CommandKind.Delete);

    /// <summary>Adds a delete, or one of its variants.</summary>
    internal TenantBatch Delete(ReadOnlyMemory<byte> key, CommandKind kind)
    {
        TenantChecks.Key(_limits, key.Length);
        using var use = new Use(this);
        AddKeyHash(key);
        _command.Clear();
        DeleteCommand.Encode(_command, key.Span);
        CommandEnvelope.SetKind(_command.WritableSpan, kind);
        AddCommand();
        return this;
    }

    /// <inheritdoc cref="Delete(ReadOnlyMemory{byte})"/>
    public TenantBatch Delete(string key) => Delete(StrictText.Encode(key, nameof(key)));

    /// <summary>
    /// Adds to a decimal 64-bit integer. A missing key counts as 0. The expiry stays, unless
    /// <see cref="WriteOptions.ExpiresAfter"/> sets another one. A value that is no integer, or an overflow, fails the
    /// whole batch.
    /// </summary>
    /// <exception cref="ArgumentException">The key is too long, or an option is not allowed for an increment.</exception>
    public TenantBatch Increment(ReadOnlyMemory<byte> key, long delta = 1, WriteOptions options = default)
    {
        TenantChecks.Key(_limits, key.Length);
        TenantChecks.NoCondition(options);
        TenantChecks.PartOfBatch(options);
        CheckLease(options);
        var expiry = TenantChecks.ExpiryOrKeep(options);
        using var use = new Use(this);
        AddKeyHash(key);
        _command.Clear();
        IncrementCommand.Encode(_command, key.Span, delta, expiry);
        AddCommand();
        return this;
    }

    /// <inheritdoc cref="Increment(ReadOnlyMemory{byte}, long, WriteOptions)"/>
    public TenantBatch Increment(string key, long delta = 1, WriteOptions options = default) =>
        Increment(StrictText.Encode(key, nameof(key)), delta, options);

    /// <summary>Sets the time after which a key expires, at least 1 ms, and keeps its value. A missing key stays missing.</summary>
    /// <exception cref="ArgumentException">The key is too long, or the time is too short.</exception>
    public TenantBatch Expire(ReadOnlyMemory<byte> key, TimeSpan expiresAfter)
    {
        TenantChecks.Key(_limits, key.Length);
        var expiry = TenantChecks.Expiry(new WriteOptions { ExpiresAfter = expiresAfter });
        using var use = new Use(this);
        AddKeyHash(key);
        _command.Clear();
        ExpireCommand.Encode(_command, key.Span, expiry);
        AddCommand();
        return this;
    }

    /// <inheritdoc cref="Expire(ReadOnlyMemory{byte}, TimeSpan)"/>
    public TenantBatch Expire(string key, TimeSpan expiresAfter) => Expire(StrictText.Encode(key, nameof(key)), expiresAfter);

    /// <summary>
    /// Reads a record after the writes that precede the read in the batch.
    /// <see cref="Tenant.TransactAsync(TenantBatch, TenantBatch?, RequestOptions, CancellationToken)"/> returns it. All
    /// reads of a batch see the same moment.
    /// </summary>
    /// <exception cref="ArgumentException">The key is too long.</exception>
    public TenantBatch Get(ReadOnlyMemory<byte> key)
    {
        TenantChecks.Key(_limits, key.Length);
        using var use = new Use(this);
        AddKeyHash(key);
        _command.Clear();
        GetCommand.Encode(_command, key.Span);
        AddCommand(isWrite: false);
        return this;
    }

    /// <inheritdoc cref="Get(ReadOnlyMemory{byte})"/>
    public TenantBatch Get(string key) => Get(StrictText.Encode(key, nameof(key)));

    /// <summary>
    /// Runs a command of <see cref="RaftKvOptions.Commands"/>. If its code refuses the call, the whole batch fails with a
    /// <see cref="CommandRefusedException"/>.
    /// </summary>
    /// <param name="command">Name of the command.</param>
    /// <param name="keys">Keys that the command reads and changes, at least one. With several partitions, they have the same {tag}.</param>
    /// <param name="argument">Argument for the command.</param>
    /// <exception cref="ArgumentException">There is no key, or a key is too long.</exception>
    public TenantBatch Execute(string command, IReadOnlyList<ReadOnlyMemory<byte>> keys, ReadOnlyMemory<byte> argument = default)
    {
        ArgumentNullException.ThrowIfNull(keys);
        if (keys.Count == 0)
            throw new ArgumentException("A command needs at least one key, which names the partition where it runs.", nameof(keys));
        var name = StrictText.Encode(command, nameof(command));
        foreach (var key in keys)
            TenantChecks.Key(_limits, key.Length);
        using var use = new Use(this);
        _command.Clear();
        CustomCommand.Encode(_command, name, keys, argument.Span);
        AddCommand();
        foreach (var key in keys)
            AddKeyHash(key);
        _customCommands.Add(command);
        return this;
    }

    /// <inheritdoc cref="Execute(string, IReadOnlyList{ReadOnlyMemory{byte}}, ReadOnlyMemory{byte})"/>
    public TenantBatch Execute(string command, IReadOnlyList<string> keys, string argument = "") =>
        Execute(command, StrictText.EncodeAll(keys, nameof(keys)), StrictText.Encode(argument, nameof(argument)));

    /// <summary>Removes all operations and conditions.</summary>
    public void Clear()
    {
        using var use = new Use(this);
        _buffer.Clear();
        _builder = new BatchBuilder(_buffer, allOrNothing: true);
        (_conditions, _copiedRangeBytes) = (0, 0);
        (_hasWrites, HasCollections, HasDates) = (false, false, false);
        _hashes.Clear();
        _locks?.Clear();
        _customCommands.Clear();
    }

    /// <summary>Returns pooled memory. Repeated calls are allowed.</summary>
    /// <exception cref="InvalidOperationException">Another thread uses the batch.</exception>
    public void Dispose()
    {
        var state = Interlocked.CompareExchange(ref _state, Disposed, Free);
        if (state == InUse)
            throw ConcurrentUse();
        if (state == Disposed)
            return;
        _buffer.Dispose();
        _command.Dispose();
    }

    /// <summary>Adds a command for the collection of a key.</summary>
    internal void AddForCollection(byte[] key, Action<PooledBuffer> encode, bool isWrite)
    {
        using var use = new Use(this);
        AddKeyHash(key);
        _command.Clear();
        encode(_command);
        HasDates |= CommandEnvelope.Kind(_command.Span) == CommandKind.StreamAdd;
        AddCommand(isWrite);
        HasCollections = true;
    }

    /// <summary>Adds a command that compares a range with its expected keys.</summary>
    internal void RequireRange(KeyRange range, RangeTerms terms, ExpectedKeys keys)
    {
        if (!terms.HasOneTag)
            _copiedRangeBytes += RangeRequireCommand.GetCopiedBytes(range.From.Length + range.End.Length, _keys.Partitions);
        if (_copiedRangeBytes > RangeRequireCommand.MaxCopiedBytes)
            throw new LimitExceededException(
                $"The bounds of the transaction's ranges exceed the limit of {RangeRequireCommand.MaxCopiedBytes} bytes. They count once for each "
                + "partition, so read fewer ranges. Nothing was changed.");
        AddForCollection(
            range.From.ToArray(), into => RangeRequireCommand.Encode(into, terms, range.From.Span, range.End.Span, keys), isWrite: false);
    }

    /// <summary>Marks a complete batch as the commit for which keys were reserved.</summary>
    internal void EndReservation(ulong id)
    {
        using var use = new Use(this);
        _command.Clear();
        EndReservationCommand.Encode(_command, id);
        AddCommand(isWrite: false);
    }

    /// <summary>Appends the encoded batch to a buffer.</summary>
    /// <exception cref="InvalidOperationException">Another thread uses the batch.</exception>
    /// <exception cref="ObjectDisposedException">The batch is disposed.</exception>
    internal void CopyTo(PooledBuffer command)
    {
        using var use = new Use(this);
        command.Write(_buffer.Span);
    }

    /// <summary>True if the batch needs no request. Throws like <see cref="CopyTo"/>.</summary>
    internal bool IsEmpty()
    {
        using var use = new Use(this);
        return _builder.CommandCount == 0 && _conditions == 0;
    }

    /// <summary>
    /// Returns a copy that is applied only while a condition of another batch still fails: its key must have the revision
    /// that was found. A lost lock stays lost and needs no condition.
    /// </summary>
    internal TenantBatch WhileFailing(TenantBatch other, int condition, ulong found)
    {
        var copy = new TenantBatch(_keys, _limits);
        using var use = new Use(this);
        var (expected, key, _) = other.ConditionAt(condition);
        if (expected < BatchCommand.LockFlag)
            copy.AddCondition(key, found, default);
        copy._hashes.AddRange(_hashes);
        copy._hasWrites = _hasWrites;
        copy._customCommands.AddRange(_customCommands);
        BatchCommand.TryRead(_buffer.Span[CommandEnvelope.Size..], out var commands);
        for (var parts = commands.Parts; BatchCommand.TryReadCommand(ref parts, out var kind, out var body);)
            copy._builder.Add(kind, body);
        return copy;
    }

    /// <summary>Returns a batch that only tests one condition of this batch.</summary>
    internal TenantBatch CopyCondition(int number)
    {
        var (expected, key, value) = ConditionAt(number);
        var copy = new TenantBatch(_keys, _limits);
        copy.AddCondition(key, expected, value);
        return copy;
    }

    /// <summary>Returns a condition, by its number from 0.</summary>
    internal (ulong Expected, ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> Value) ConditionAt(int number)
    {
        using var use = new Use(this);
        BatchCommand.TryRead(_buffer.Span[CommandEnvelope.Size..], out var batch);
        var parts = batch.Parts;
        while (true)
        {
            BatchCommand.TryReadCondition(ref parts, out var expected, out var key, out var value);
            if (number-- == 0)
                return (expected, key.ToArray(), value.ToArray());
        }
    }

    private TenantBatch AddCondition(ReadOnlyMemory<byte> key, ulong expected, ReadOnlyMemory<byte> value)
    {
        TenantChecks.Key(_limits, key.Length);
        using var use = new Use(this);
        TenantChecks.Command(_buffer.Length + ConditionOverhead + key.Length + value.Length);
        AddKeyHash(key);
        _builder.AddCondition(key.Span, expected, value.Span);
        _conditions++;
        return this;
    }

    private void AddCommand(bool isWrite = true)
    {
        // Check before the copy, so that a refused operation leaves the batch unchanged and takes no memory.
        TenantChecks.Command(_buffer.Length + CommandOverhead + _command.Length);
        _builder.Add(_command.Span);
        _hasWrites |= isWrite;
    }

    private void CheckLease(in WriteOptions options)
    {
        if (options.Lease != default && _locks?.Contains(options.Lease) is not true)
            throw new ArgumentException($"The batch does not require lease {options.Lease.Lock}: call RequireLock with it first.", nameof(options));
    }

    private void AddKeyHash(ReadOnlyMemory<byte> key)
    {
        var hash = _keys.HashOf(key.Span);
        if (_hashes.Count == 0 || hash != _hashes[0])
            _hashes.Add(hash);
    }

    private static InvalidOperationException ConcurrentUse() =>
        new("The batch is in use by another thread: a batch belongs to one thread at a time.");

    /// <summary>Marks the batch as in use during a call.</summary>
    /// <remarks>Invariant: one thread at a time uses the batch's pooled memory, which is returned once: <c>TenantMisuseTests</c>.</remarks>
    private readonly ref struct Use
    {
        private readonly TenantBatch _batch;

        public Use(TenantBatch batch)
        {
            var state = Interlocked.CompareExchange(ref batch._state, InUse, Free);
            ObjectDisposedException.ThrowIf(state == TenantBatch.Disposed, batch);
            if (state == InUse)
                throw ConcurrentUse();
            _batch = batch;
        }

        public void Dispose() => Volatile.Write(ref _batch._state, Free);
    }
}
