using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Transactions;

/// <content>What the handles of collections need of a transaction.</content>
/// <remarks>
/// Invariant: a key's entry in <see cref="Writes"/> is later than all writes of its collection, so the commit sends it last
/// (<c>HashModelTests</c>).
/// </remarks>
public sealed partial class TenantTransaction
{
    private readonly Dictionary<ReadOnlyMemory<byte>, IBufferedCollection> _collections = new(KeyComparer.Instance);
    private readonly Dictionary<ReadOnlyMemory<byte>, CollectionRead> _queries = new(KeyComparer.Instance);
    private readonly HashSet<LockToken> _locks = [];

    internal IEnumerable<IBufferedCollection> Collections => _collections.Values;

    /// <summary>Reads of collections, by their encoded queries.</summary>
    internal IReadOnlyDictionary<ReadOnlyMemory<byte>, CollectionRead> Queries => _queries;

    /// <summary>The queries that a <see cref="TransactionSnapshot"/> repeats.</summary>
    internal IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, CollectionRead>> RepeatedQueries => _queries.Where(q => q.Value.IsRepeated);

    /// <summary>Keys of the other queries. A snapshot reads only their revisions.</summary>
    internal IEnumerable<byte[]> RevisionKeys => _queries.Values.Where(q => !q.IsRepeated).Select(q => q.Key).Distinct();

    /// <summary>Locks in the options of calls.</summary>
    internal IEnumerable<LockToken> RequiredLocks => _locks;

    /// <summary>Exception of a handle that found a key of another kind; null if there is none. It fails the transaction, even if caught.</summary>
    internal WrongValueException? FailedQuery { get; private set; }

    /// <summary>Length of the pages of sorted sets that the commit checks.</summary>
    internal long CheckedPageBytes { get; set; }

    /// <summary>Callbacks for the results of a successful commit, by the number of their command; null if there is none.</summary>
    internal Dictionary<int, Action<CommandResult>>? ResultReaders { get; set; }

    /// <summary>True if the cluster has the feature level of a command.</summary>
    internal bool CanCommit(CommandKind kind) => _client.Executor.FeatureLevel >= FeatureLevel.Of(kind);

    /// <inheritdoc cref="TenantClient.TryJoin"/>
    internal bool TryAdmit(TenantClient handle) => _client.TryJoin(handle);

    /// <summary>Returns the only buffer of a key's collection.</summary>
    /// <exception cref="WrongValueException">The transaction has opened the key as another kind.</exception>
    internal T Open<T>(byte[] key, ValueKind kind, Func<byte[], T> create)
        where T : IBufferedCollection
    {
        Enter();
        using var call = new Call(this);
        if (!_collections.TryGetValue(key, out var collection))
            _collections.Add(key, collection = create(key));
        _ownKeys?.Add(key);
        return collection.Kind == kind
            ? (T)collection
            : throw (FailedQuery = TenantChecks.WrongValue(
                $"The transaction uses the key as a {collection.Kind}, so it cannot use it as a {kind}.", key.ToArray()));
    }

    /// <summary>Marks the transaction as in use for a call of an opened collection. The commit will require the lock.</summary>
    /// <exception cref="WrongValueException">The transaction has read or written a plain value at the key.</exception>
    internal Call BeginCall(byte[] key, LockToken held, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        Enter();
        var collection = _collections[key];
        var isValue = _writes.TryGetValue(key, out var written)
            ? written.Value is not null
            : !collection.IsChanged && _reads.GetValueOrDefault(key) is not null;
        if (isValue)
        {
            FailedQuery = TenantChecks.WrongValue(ResultStatus.WrongKind, key);
            Leave();
            throw FailedQuery;
        }

        if (_writes.ContainsKey(key))
            collection.Delete();
        _writes.Remove(key);
        if (held != default)
            _locks.Add(held);
        return new Call(this);
    }

    /// <summary>Reads from a collection during a call. The same query always gets the same answer.</summary>
    /// <remarks>A snapshot repeats no page of a scan with several pages: they can exceed the limits of a query, and their cursors shift.</remarks>
    internal async ValueTask<CollectionAnswer> QueryAsync(
        byte[] key, byte[] query, bool isOfElement, CancellationToken cancellationToken, bool isLaterPage = false,
        Func<byte[], byte[], bool>? areSame = null)
    {
        if (_queries.TryGetValue(query, out var known))
        {
            // Two calls can use different parts of an answer.
            _queries[query] = known with { IsOfElement = known.IsOfElement && isOfElement };
            if (areSame is not null)
                known.Comparisons?.Add(areSame);
            return known.Answer;
        }

        if (_snapshot is null || !_snapshot.Answers.TryGetValue(query, out var answer))
        {
            _ownReads++;
            answer = await SendAsync((options, token) => _client.QueryPageAsync(key, query, isLaterPage, options, token), cancellationToken)
                .ConfigureAwait(false);
        }

        CountRead(query.Length, answer.Items.Length);
        _queries.Add(query, new CollectionRead(key, answer, isOfElement, IsRepeated: !isLaterPage && (!answer.HasMore || areSame is not null))
        {
            Comparisons = areSame is null ? null : [areSame],
        });
        return answer;
    }

    /// <summary>Sends a preview during a call, and returns its encoded result. The transaction then depends on the revision of the key.</summary>
    /// <remarks>No preview is kept or repeated: each contains all earlier writes of its collection.</remarks>
    internal async ValueTask<byte[]> PreviewAsync(
        byte[] key, byte[] preview, bool dependsOnStored, bool isOfElement, bool isLaterPage, CancellationToken cancellationToken)
    {
        var result = await SendAsync(
            (options, token) => _client.SendPageAsync(isLaterPage, () => _client.PreviewAsync(key, preview, options, token), options.Timeout, token),
            cancellationToken).ConfigureAwait(false);
        if (dependsOnStored)
        {
            _ownReads++;
            DependOn(key, new CommandResult(result).Revision, isOfElement);
        }

        return result;
    }

    /// <summary>Adds a command or an element to the length of the commit.</summary>
    internal void CountCommand(int bytes) => CountCommandBytes(bytes + Overhead);

    /// <summary>Reads a key as a plain value from the cluster. If the key holds a collection, the transaction depends on its revision.</summary>
    private async ValueTask<Entry?> ReadStoredAsync(byte[] key)
    {
        var revision = _snapshot?.Revisions.GetValueOrDefault(key) ?? 0;
        // The loop repeats if the collection or the lock is gone before its header is read.
        while (revision == 0)
        {
            _retry.ThrowIfRunIsOver();
            _ownReads++;
            try
            {
                return await _client.GetAsync(key, new ReadOptions { Timeout = _retry.Left }, _cancellation).ConfigureAwait(false);
            }
            catch (WrongValueException)
            {
                (var kind, revision) = await _client.GetKindAsync(key, _retry.Left, _cancellation).ConfigureAwait(false);
                if (kind == ValueKind.Lock)
                {
                    _hasSeenOtherKind = true;
                    throw;
                }
            }
        }

        DependOn(key, revision);
        throw TenantChecks.WrongValue(ResultStatus.WrongKind, key);
    }

    /// <summary>Notes that the transaction has seen a revision of a collection. If it sees two, it cannot succeed.</summary>
    /// <remarks>With <paramref name="isOfElement"/>, only a snapshot compares the revision: the commit has its own check.</remarks>
    private void DependOn(byte[] key, ulong revision, bool isOfElement = false)
    {
        // The name is never sent. No query begins with 0.
        byte[] name = [0, Convert.ToByte(isOfElement), .. BitConverter.GetBytes(revision), .. key];
        if (_queries.ContainsKey(name))
            return;
        CountRead(name.Length, 0);
        _queries.Add(name, new CollectionRead(key, new CollectionAnswer(revision, null, 0, false, []), isOfElement, IsRepeated: false));
    }

    /// <summary>Sends a read of a collection within the timeout of the transaction.</summary>
    private async ValueTask<T> SendAsync<T>(Func<ReadOptions, CancellationToken, ValueTask<T>> send, CancellationToken cancellationToken)
    {
        using var either = cancellationToken.CanBeCanceled ? CancellationTokenSource.CreateLinkedTokenSource(_cancellation, cancellationToken) : null;
        try
        {
            return await send(new ReadOptions { Timeout = _retry.Left }, either?.Token ?? _cancellation).ConfigureAwait(false);
        }
        catch (WrongValueException e)
        {
            (FailedQuery, _hasSeenOtherKind) = (e, true);
            throw;
        }
    }

    /// <summary>Reads a key as a plain value after writes to its collection.</summary>
    private async ValueTask<Entry?> ReadChangedAsync(IBufferedCollection collection, byte[] key)
    {
        using var call = new Call(this);
        return await collection.ExistsAsync().ConfigureAwait(false) ? throw TenantChecks.WrongValue(ResultStatus.WrongKind, key) : null;
    }

    /// <summary>Frees the transaction at the end of a call.</summary>
    internal readonly struct Call(TenantTransaction transaction) : IDisposable
    {
        public void Dispose() => transaction.Leave();
    }
}

/// <summary>A query of a transaction with its answer.</summary>
/// <param name="Key">Key of the collection.</param>
/// <param name="Answer">The answer that the delegate got.</param>
/// <param name="IsOfElement">True if the transaction depends on the items only. Otherwise it depends on the revision of the key.</param>
/// <param name="IsRepeated">True if a snapshot repeats the query. Otherwise it reads the revision of the key.</param>
internal sealed record CollectionRead(byte[] Key, CollectionAnswer Answer, bool IsOfElement, bool IsRepeated)
{
    /// <summary>Compare the parts of the items that the calls have used; null if they have used all.</summary>
    public List<Func<byte[], byte[], bool>>? Comparisons { get; init; }

    /// <summary>True if a later answer to the same query would lead the delegate to the same result.</summary>
    public bool Matches(CollectionAnswer later) => IsOfElement
        ? Comparisons?.TrueForAll(areSame => areSame(Answer.Items, later.Items)) ?? later.Items.AsSpan().SequenceEqual(Answer.Items)
        : later.Revision == Answer.Revision;
}
