using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.Transactions;

/// <summary>Reads by which a transaction checks that its view is of one moment.</summary>
internal static class TransactionReads
{
    /// <summary>Encodes a query for the kind and the revision of a key. It accepts every kind.</summary>
    public static byte[] HeaderQuery(byte[] key)
    {
        using var query = new PooledBuffer();
        GetCommand.Encode(query, key, headerOnly: true);
        return query.Span.ToArray();
    }

    /// <summary>Reads the kind of a key that a read has refused. The quota has counted that read. See <see cref="ReadKind"/>.</summary>
    public static ValueTask<(ValueKind Kind, ulong Revision)> GetKindAsync(
        this TenantClient client, byte[] key, TimeSpan timeout, CancellationToken cancellationToken)
    {
        var operation = client.Rent<(ValueKind, ulong)>(key, OperationKind.Read, timeout, continues: true);
        operation.Command.Write(HeaderQuery(key));
        return client.RunAsync(operation, static o => ReadKind(ReadResult(o).Status == ResultStatus.NotFound ? ReadResult(o) : ReadOk(o)),
            cancellationToken);
    }

    /// <summary>Repeats the reads of an attempt at one moment, in any partitions and groups.</summary>
    public static async ValueTask<TransactionSnapshot> ReadTogetherAsync(
        this TenantClient client, TenantTransaction transaction, TransactionRetry retry, CancellationToken cancellationToken)
    {
        using var batch = client.CreateBatch();
        foreach (var key in transaction.SnapshotKeys)
            batch.Get(key);
        foreach (var (query, read) in transaction.RepeatedQueries)
            batch.AddForCollection(read.Key, into => into.Write(query.Span), isWrite: false);
        foreach (var key in transaction.RevisionKeys)
            batch.AddForCollection(key, into => into.Write(HeaderQuery(key)), isWrite: false);
        foreach (var range in transaction.Ranges)
            range.AddTo(batch, listsChanges: true);
        return await client.SendAsync<TransactionSnapshot>(
            batch, OperationKind.Read, retry.Left, o => client.ReadSnapshot(o, transaction), cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Reads the result of a <see cref="HeaderQuery"/>. The revision is 0 unless the key holds a collection.</summary>
    private static (ValueKind Kind, ulong Revision) ReadKind(CommandResult header) => header.Status == ResultStatus.NotFound
        ? default
        : (header.ValueKind, header.ValueKind is ValueKind.Bytes or ValueKind.Lock ? 0 : header.Revision);

    private static TransactionSnapshot ReadSnapshot(
        this TenantClient client, PendingOperation<TransactionSnapshot> operation, TenantTransaction transaction)
    {
        if (ReadResult(operation).Status == ResultStatus.WrongKind && TenantChecks.FindFailedKey(operation) is { } other)
            return new TransactionSnapshot { KeyOfOtherKind = other };
        if (ReadResult(operation).Status == ResultStatus.ConditionFailed)
            return new TransactionSnapshot { ChangedInRange = TenantChecks.FindFailedKey(operation) };
        var results = ReadOk(operation).Batch;
        var (snapshot, number) = (new TransactionSnapshot(), 0);
        foreach (var key in transaction.SnapshotKeys)
        {
            results.MoveNext();
            var group = operation.GroupOf(number++);
            snapshot.Entries[key] = results.Current is { Status: ResultStatus.Ok } record
                ? client.ToEntry(group, record.Value, record.Revision, record.ExpireAt)
                : null;
        }

        foreach (var (query, _) in transaction.RepeatedQueries)
        {
            results.MoveNext();
            snapshot.Answers[query] = client.ToAnswer(operation.GroupOf(number++), results.Current);
        }

        foreach (var key in transaction.RevisionKeys)
        {
            results.MoveNext();
            var revision = ReadKind(results.Current).Revision;
            // A plain value or a lock must not pass for a missing collection.
            if (revision == 0 && results.Current.Status != ResultStatus.NotFound)
                return new TransactionSnapshot { KeyOfOtherKind = key };
            snapshot.Revisions[key] = revision;
        }

        foreach (var range in transaction.Ranges)
        {
            results.MoveNext();
            var changes = new RangeChanges(results.Current.Body);
            snapshot.Ranges[range.Query] = range.Update(client, changes);
            snapshot.ChangedInRange ??= range.FindConflict(changes);
        }

        return snapshot;
    }
}
