using RaftKv.Engine.State;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Transactions;

/// <summary>
/// One attempt of a transaction. The delegate of <see cref="Tenant.TransactAsync{T}"/> reads and writes through it. Not
/// thread-safe: await each read before the next call.
/// </summary>
/// <remarks>
/// Writes are buffered, and later reads of the transaction see them. After the delegate has ended, all of them take effect, or none.
/// A collection takes part through the method <c>In</c> of its handle.
/// <para>All methods throw an <see cref="ArgumentException"/> if a key, a value or an option is not allowed, a
/// <see cref="LimitExceededException"/> if the transaction would be too long, and an
/// <see cref="InvalidOperationException"/> after the end of the delegate or during a read.</para>
/// </remarks>
public sealed partial class TenantTransaction
{
    private const int Free = 0;
    private const int InUse = 1;
    private const int Ended = 2;

    /// <summary>Maximum overhead of a key or a record in a command or a result, in bytes.</summary>
    private const int Overhead = 64;

    /// <summary>Reading the clock takes longer than a buffered call.</summary>
    private const int CallsPerTimeCheck = 32;

    private readonly TenantClient _client;
    private readonly CommandLimits _limits;
    private readonly Dictionary<ReadOnlyMemory<byte>, Entry?> _reads = new(KeyComparer.Instance);
    private readonly Dictionary<ReadOnlyMemory<byte>, BufferedWrite> _writes = new(KeyComparer.Instance);

    // Read after a failed attempt; null in the first attempt.
    private readonly TransactionSnapshot? _snapshot;
    private readonly TransactionRetry _retry;
    private readonly CancellationToken _cancellation;
    private int _ownReads;
    private bool _hasSeenOtherKind;
    private long _readBytes;
    private long _commandBytes;
    private int _state;
    private uint _calls;

    internal TenantTransaction(
        TenantClient client,
        CommandLimits limits,
        TransactionRetry retry,
        TransactionSnapshot? snapshot,
        CancellationToken cancellation) =>
        (_client, _limits, _retry, _snapshot, _cancellation) = (client, limits, retry, snapshot, cancellation);

    /// <summary>Records that were read before the transaction wrote them.</summary>
    internal IReadOnlyDictionary<ReadOnlyMemory<byte>, Entry?> Reads => _reads;

    internal IReadOnlyDictionary<ReadOnlyMemory<byte>, BufferedWrite> Writes => _writes;

    internal bool HasWrites => _writes.Count > 0 || QueueCommandCount > 0 || Collections.Any(collection => collection.IsChanged);

    /// <summary>Number of reads that a <see cref="TransactionSnapshot"/> repeats.</summary>
    internal int ReadCount => _reads.Count + _queries.Count + Ranges.Count();

    /// <summary>True if all reads saw the same moment: they saw one revision of one key, or come from one request or the snapshot.</summary>
    internal bool IsOfOneMoment => _ownReads == 0 || (!_hasAssumed && !Ranges.Any()
        && _reads.Count + _queries.Values.DistinctBy(q => (q.Key, q.Answer.Revision)).Count() + (_hasSeenOtherKind ? 1 : 0)
            <= Math.Max(1, _keysReadTogether));

    /// <summary>The keys that the attempt has used, except queues.</summary>
    internal TransactionFootprint Footprint => new()
    {
        Reads = [.. _reads.Keys, .. _queries.Values.Select(static query => (ReadOnlyMemory<byte>)query.Key)],
        Ranges = [.. Ranges.Select(static read => read.Query.Range)],
        Writes = [.. _writes.Keys, .. _collections.Where(static pair => pair.Value.IsChanged).Select(static pair => pair.Key)],
    };

    /// <summary>True while a call, such as a read, is under way.</summary>
    internal bool IsInUse => Volatile.Read(ref _state) == InUse;

    /// <summary>True if the delegate has ended.</summary>
    internal bool HasEnded => Volatile.Read(ref _state) == Ended;

    /// <summary>
    /// Reads a record, linearizably. Repeated reads of a key return the same record. A record that the transaction has
    /// written has revision 0 and no expiry.
    /// </summary>
    /// <returns>The record; null if the key does not exist or has expired.</returns>
    /// <exception cref="WrongValueException">The key holds a collection or a lock. The commit requires that the collection is unchanged.
    /// A lock adds no condition.</exception>
    public ValueTask<Entry?> GetAsync(ReadOnlyMemory<byte> key)
    {
        TenantChecks.Key(_limits, key.Length);
        Enter();
        if (_writes.TryGetValue(key, out var written))
        {
            Leave();
            return new(written.Value is { } value ? new Entry(value, 0, null) : null);
        }

        if (_collections.TryGetValue(key, out var collection) && collection.IsChanged)
            return ReadChangedAsync(collection, key.ToArray());
        if (_reads.TryGetValue(key, out var known))
        {
            Leave();
            return new(known);
        }

        return ReadAsync(key.ToArray());
    }

    /// <inheritdoc cref="GetAsync(ReadOnlyMemory{byte})"/>
    public ValueTask<Entry?> GetAsync(string key) => GetAsync(StrictText.Encode(key, nameof(key)));

    /// <summary>Writes a value. Only the options for the expiry are allowed: use reads in place of conditions.</summary>
    public void Put(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, WriteOptions options = default)
    {
        TenantChecks.Key(_limits, key.Length);
        TenantChecks.Value(_limits, value.Length);
        TenantChecks.NoCondition(options);
        TenantChecks.PartOfBatch(options);
        TenantChecks.Expiry(options);
        Write(key, value, options);
    }

    /// <inheritdoc cref="Put(ReadOnlyMemory{byte}, ReadOnlyMemory{byte}, WriteOptions)"/>
    public void Put(string key, string value, WriteOptions options = default) =>
        Put(StrictText.Encode(key, nameof(key)), StrictText.Encode(value, nameof(value)), options);

    /// <summary>Removes a key. A missing key is no error.</summary>
    public void Delete(ReadOnlyMemory<byte> key)
    {
        TenantChecks.Key(_limits, key.Length);
        Write(key, null, default);
    }

    /// <inheritdoc cref="Delete(ReadOnlyMemory{byte})"/>
    public void Delete(string key) => Delete(StrictText.Encode(key, nameof(key)));

    /// <summary>Ends the attempt after its delegate. Returns false if one of its reads is still under way.</summary>
    internal bool TryEnd() => Interlocked.Exchange(ref _state, Ended) != InUse;

    /// <summary>True if no quota of keys or bytes refuses the puts of this attempt. A tenant's access token does not get that right.</summary>
    internal bool IsBeyondQuota { get; set; }

    /// <summary>Lets the latest write of a key pass the guard of the record set with this prefix.</summary>
    internal void NoteRecord(byte[] key, string set) => _writes[key] = _writes[key] with { Set = set };

    /// <summary>Returns the first key that has changed since it was read; null if there is none.</summary>
    internal ReadOnlyMemory<byte>? FindChange(TransactionSnapshot snapshot)
    {
        if ((snapshot.KeyOfOtherKind ?? snapshot.ChangedInRange) is { } other)
            return other;
        foreach (var (key, entry) in _reads)
        {
            if (snapshot.Entries[key]?.Revision != entry?.Revision)
                return key;
        }

        foreach (var (query, read) in _queries)
        {
            if (read.IsRepeated ? !read.Matches(snapshot.Answers[query]) : snapshot.Revisions[read.Key] != read.Answer.Revision)
                return read.Key.ToArray();
        }

        return null;
    }

    private async ValueTask<Entry?> ReadAsync(byte[] key)
    {
        try
        {
            if (_snapshot is null || !_snapshot.Entries.TryGetValue(key, out var entry))
                entry = await ReadStoredAsync(key).ConfigureAwait(false);
            CountRead(key.Length, entry?.Value.Length ?? 0);
            _reads.Add(key, entry);
            return entry;
        }
        finally
        {
            Leave();
        }
    }

    private void Write(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte>? value, WriteOptions options)
    {
        Enter();
        try
        {
            var isAgain = _writes.TryGetValue(key, out var before);
            CountCommandBytes((value?.Length ?? 0) - (isAgain ? before.Value?.Length ?? 0 : -key.Length - Overhead));
            // The expiry to keep is that of the earlier buffered write, which the group never gets.
            if (isAgain && options.KeepExpiry)
                options = before.Options;
            if (!isAgain)
            {
                key = key.ToArray();
                _ownKeys?.Add(key);
            }

            OnKeyWritten(key, replaces: true);
            // The cast keeps null: a null array would become an empty value.
            _writes[key] = new BufferedWrite(value is { } bytes ? bytes.ToArray() : default(ReadOnlyMemory<byte>?), options);
        }
        finally
        {
            Leave();
        }
    }

    /// <summary>Counts a read, which the transaction repeats or checks at its end.</summary>
    private void CountRead(int commandBytes, int resultBytes)
    {
        var bytes = _readBytes + resultBytes + Overhead;
        if (bytes > CommandLimits.ResultCeiling)
            throw new LimitExceededException(
                $"The transaction would read more than the limit of {CommandLimits.ResultCeiling} bytes. Nothing was changed.");
        CountCommand(commandBytes);
        _readBytes = bytes;
    }

    /// <summary>Adds to the length of the command that the transaction sends at its end.</summary>
    internal void CountCommandBytes(int bytes)
    {
        TenantChecks.Command((int)Math.Min(_commandBytes + bytes, int.MaxValue));
        _commandBytes += bytes;
    }

    private void Enter()
    {
        if (++_calls % CallsPerTimeCheck == 0 && !HasEnded)
        {
            _cancellation.ThrowIfCancellationRequested();
            _retry.ThrowIfRunIsOver();
        }

        switch (Interlocked.CompareExchange(ref _state, InUse, Free))
        {
            case InUse:
                throw new InvalidOperationException("The transaction is in use already: await each of its reads before the next call.");
            case Ended:
                throw new InvalidOperationException(
                    "The transaction has ended with its delegate: read and write inside the delegate, and await each read.");
        }
    }

    // An ended transaction stays ended.
    private void Leave() => Interlocked.CompareExchange(ref _state, Free, InUse);
}

/// <summary>Buffered write of a key.</summary>
/// <param name="Value">New value; null to remove the key.</param>
/// <param name="Options">Options for the expiry.</param>
/// <param name="Set">Prefix of the record set through which the key is written; null for none.</param>
internal readonly record struct BufferedWrite(ReadOnlyMemory<byte>? Value, WriteOptions Options, string? Set = null);
