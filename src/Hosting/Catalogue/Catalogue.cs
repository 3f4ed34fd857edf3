using System.Runtime.CompilerServices;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting;

/// <summary>Reads and changes the records in the meta group that describe the cluster and its tenants. A node has one. Thread-safe.</summary>
/// <remarks>
/// Reads are linearizable unless they name a consistency. A stale read uses this node's replica, and needs no leader.
/// Invariant: an update is repeated after an unknown outcome only if it allows that (<c>CatalogueUpdateTests</c>).
/// </remarks>
internal sealed class Catalogue(IOperationExecutor executor, TimeSpan timeout)
{
    /// <summary>Time between two reads of a caller that waits for a record to change.</summary>
    public static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    private readonly TenantClient _client = new(executor, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, timeout);

    public IOperationExecutor Executor => _client.Executor;

    /// <summary>Timeout of each request.</summary>
    public TimeSpan Timeout => _client.Timeout;

    public ClientClock Clock => _client.Clock;

    /// <summary>The reader of records that are plain text.</summary>
    public static string Text(ReadOnlySpan<byte> value) => Encoding.UTF8.GetString(value);

    /// <summary>Returns a record; null if there is none.</summary>
    public Task<Stored<T>?> ReadAsync<T>(ReadOnlyMemory<byte> key, RecordReader<T> reader, CancellationToken cancellationToken)
        where T : class => ReadAsync(key, reader, ReadConsistency.Linearizable, cancellationToken);

    public async Task<Stored<T>?> ReadAsync<T>(
        ReadOnlyMemory<byte> key, RecordReader<T> reader, ReadConsistency consistency, CancellationToken cancellationToken)
        where T : class =>
        await _client.GetAsync(key, new ReadOptions { Consistency = consistency }, cancellationToken).ConfigureAwait(false) is { } entry
            ? new Stored<T>(key, entry, reader)
            : null;

    /// <summary>Returns the revision of a record; 0 if there is none.</summary>
    public Task<ulong> RevisionOfAsync(ReadOnlyMemory<byte> key, CancellationToken cancellationToken) =>
        RevisionOfAsync(key, ReadConsistency.Linearizable, cancellationToken);

    public async Task<ulong> RevisionOfAsync(ReadOnlyMemory<byte> key, ReadConsistency consistency, CancellationToken cancellationToken) =>
        (await ReadAsync(key, Text, consistency, cancellationToken).ConfigureAwait(false))?.Revision ?? 0;

    /// <summary>Lists the records with a prefix in the order of their keys.</summary>
    public IAsyncEnumerable<Stored<T>> ScanAsync<T>(ReadOnlyMemory<byte> prefix, RecordReader<T> reader, CancellationToken cancellationToken)
        where T : class => ScanAsync(prefix, reader, ReadConsistency.Linearizable, cancellationToken);

    public IAsyncEnumerable<Stored<T>> ScanAsync<T>(
        ReadOnlyMemory<byte> prefix, RecordReader<T> reader, ReadConsistency consistency, CancellationToken cancellationToken)
        where T : class =>
        ScanAsync(
            prefix, new ScanOptions { Consistency = consistency }, e => new Stored<T>(e.Key, e.Entry, reader, prefix.Length), cancellationToken);

    public IAsyncEnumerable<ReadOnlyMemory<byte>> ScanKeysAsync(ReadOnlyMemory<byte> prefix, CancellationToken cancellationToken) =>
        ScanAsync(prefix, new ScanOptions { KeysOnly = true }, static e => e.Key, cancellationToken);

    /// <summary>Lists keys with their revisions, and without their values.</summary>
    public IAsyncEnumerable<KeyEntry> ScanHeadersAsync(ReadOnlyMemory<byte> prefix, CancellationToken cancellationToken) =>
        ScanAsync(prefix, new ScanOptions { KeysOnly = true }, static e => e, cancellationToken);

    /// <summary>True if this node's replica has a record with a prefix.</summary>
    public async Task<bool> HasLocalRecordAsync(ReadOnlyMemory<byte> prefix, CancellationToken cancellationToken)
    {
        var options = new ScanOptions { KeysOnly = true, PageSize = 1, Consistency = ReadConsistency.Stale };
        await foreach (var _ in _client.Scan(prefix, default, default, options, cancellationToken).ConfigureAwait(false))
            return true;
        return false;
    }

    /// <summary>Returns the changes of the records with a prefix. The first batch is empty, and marks the start.</summary>
    public IAsyncEnumerable<ChangeBatch> WatchAsync(ReadOnlyMemory<byte> prefix, CancellationToken cancellationToken) =>
        _client.WatchAsync(prefix, default, null, cancellationToken);

    /// <summary>Prepares an update and writes it. Prepares it again whenever a required revision has changed.</summary>
    /// <param name="prepare">Reads records and fills the update. If it adds no write, the call ends without one.</param>
    /// <param name="cancellationToken">Ends the wait. The update can still be written.</param>
    /// <returns>The result of the last attempt, and the revision of its writes; 0 if it has none.</returns>
    public async Task<(T Value, ulong Revision)> UpdateAsync<T>(Func<CatalogueUpdate, Task<T>> prepare, CancellationToken cancellationToken)
    {
        var update = new CatalogueUpdate();
        var deadline = new RetryDeadline(Executor, Timeout);
        OutcomeUnknownException? unknown = null;
        for (var isRepeated = false; ; isRepeated = true)
        {
            var value = await prepare(update).ConfigureAwait(false);
            if (!update.HasWrites)
                return (value, 0);
            try
            {
                var outcome = await SendAsync(update, cancellationToken).ConfigureAwait(false);
                if (outcome.Succeeded)
                    return (value, outcome.Revision);
                if (unknown is not null && deadline.HasPassed)
                    throw unknown;
                if (isRepeated)
                    deadline.Check("other calls changed the same records of the catalogue during each attempt");
                update = update.NextAfter(outcome.FailedCondition);
            }
            // The first unknown outcome has used up the timeout, and only another attempt can settle it.
            catch (OutcomeUnknownException e) when (update.ShouldRetryUnknownOutcome && (unknown is null || !deadline.HasPassed))
            {
                if (unknown is null)
                    (unknown, deadline) = (e, new RetryDeadline(Executor, Timeout));
                update = new CatalogueUpdate();
            }
        }
    }

    /// <summary>Like the other overload. Returns true if the last attempt has written something.</summary>
    public async Task<bool> UpdateAsync(Func<CatalogueUpdate, Task> prepare, CancellationToken cancellationToken)
    {
        return (await UpdateAsync<bool>(PrepareAsync, cancellationToken).ConfigureAwait(false)).Value;

        async Task<bool> PrepareAsync(CatalogueUpdate update)
        {
            await prepare(update).ConfigureAwait(false);
            return update.HasWrites;
        }
    }

    /// <summary>Makes one attempt to write an update. Returns the revision of its writes; 0 if a required revision has changed.</summary>
    public async Task<ulong> TryWriteAsync(CatalogueUpdate update, CancellationToken cancellationToken) =>
        await SendAsync(update, cancellationToken).ConfigureAwait(false) is { Succeeded: true } outcome ? outcome.Revision : 0;

    /// <summary>Replaces a record that has a revision. Returns the new revision; 0 if the record has changed.</summary>
    public async Task<ulong> CompareAndSetAsync(ReadOnlyMemory<byte> key, ulong revision, byte[] value, CancellationToken cancellationToken) =>
        await _client.CompareAsync(key, null, revision, value, default, cancellationToken).ConfigureAwait(false) is { Succeeded: true } set
            ? set.Revision
            : 0;

    /// <summary>Removes a record that has a revision. Returns false if the record has changed.</summary>
    public async Task<bool> CompareAndDeleteAsync(ReadOnlyMemory<byte> key, ulong revision, CancellationToken cancellationToken) =>
        (await _client.CompareAsync(key, null, revision, null, default, cancellationToken).ConfigureAwait(false)).Succeeded;

    public Task PutAsync(ReadOnlyMemory<byte> key, byte[] value, WriteCondition condition, CancellationToken cancellationToken) =>
        _client.PutAsync(key, value, new WriteOptions { Condition = condition }, cancellationToken).AsTask();

    public Task DeleteAsync(ReadOnlyMemory<byte> key, CancellationToken cancellationToken) =>
        _client.DeleteAsync(key, default, cancellationToken).AsTask();

    /// <summary>Adds to a counter, and returns the new value.</summary>
    public ValueTask<long> IncrementAsync(ReadOnlyMemory<byte> key, long delta, CancellationToken cancellationToken) =>
        _client.IncrementAsync(key, delta, default, cancellationToken);

    private ValueTask<BatchOutcome> SendAsync(CatalogueUpdate update, CancellationToken cancellationToken) =>
        PendingOperation<BatchOutcome>.SendAsync(
            Executor, PartitionRoute.Catalogue, OperationKind.Write, Timeout, update.Encode, WriteFences.ReadBatch, cancellationToken);

    private async IAsyncEnumerable<T> ScanAsync<T>(
        ReadOnlyMemory<byte> prefix, ScanOptions options, Func<KeyEntry, T> convert, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var entry in _client.Scan(prefix, default, default, options, cancellationToken).ConfigureAwait(false))
            yield return convert(entry);
    }
}
