using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Indexes;

/// <summary>Deletes the entries of expired records, so that only the first reader passes them. An object serves one call.</summary>
/// <remarks>
/// Invariant: a live record loses no entry. Its writes give all its entries new revisions, which a deletion spares (<c>StaleEntryTests</c>).
/// </remarks>
internal sealed class StaleEntries
{
    private bool _hasFailed;

    /// <summary>Rents a write that is free in a node. A node charges all writes of a client, so there it shares the admission of its read.</summary>
    public static PendingOperation<T> RentForCleanUp<T>(TenantClient client, TimeSpan timeout) =>
        client.Context.IsRemote ? client.Rent<T>(OperationKind.Write, timeout) : client.RentWithoutQuota<T>(OperationKind.Write, timeout);

    /// <summary>Deletes each key that still has its revision. Returns false if one of them may have stayed.</summary>
    public static ValueTask<bool> DeleteAsync(TenantClient client, List<KeyEntry> entries, TimeSpan timeout, CancellationToken cancellationToken)
    {
        var operation = RentForCleanUp<bool>(client, timeout);
        Encode(operation, entries);
        return client.RunAtLevelAsync(operation, AreAllGone, cancellationToken);
    }

    /// <summary>Deletes entries whose records were read after them, and were no hits. False if there are none, or they may have stayed.</summary>
    public async ValueTask<bool> TryDeleteAsync(TenantClient client, List<KeyEntry> entries, TimeSpan left, CancellationToken cancellationToken)
    {
        if (_hasFailed || entries.Count == 0)
            return false;
        try
        {
            _hasFailed = !await DeleteAsync(client, entries, (left / 2) + TimeSpan.FromTicks(1), cancellationToken).ConfigureAwait(false);
        }
        catch (RaftKvException e)
        {
            // The read needs no write: the token can be read-only, or the disk full.
            _hasFailed = Obstacles.Of(e) != Obstacle.Throttled;
            return false;
        }

        return !_hasFailed;
    }

    private static void Encode(PendingOperation<bool> operation, List<KeyEntry> entries)
    {
        using var command = new PooledBuffer();
        var batch = new BatchBuilder(operation.Command, allOrNothing: false);
        var keys = new RequestKeys(operation.Client.Keys);
        var areTogether = true;
        foreach (var (key, entry) in entries)
        {
            CompareAndSetCommand.EncodeDelete(command, key.Span, Expectation.OfRevision(entry.Revision));
            batch.Add(command.Span);
            command.Clear();
            areTogether &= keys.TryAdd(key.Span);
        }

        // The reader's own transaction may have reserved the range.
        EndReservationCommand.Encode(command, EndReservationCommand.None);
        batch.Add(command.Span);
        if (areTogether)
            operation.Address(keys);
        else
            operation.AddressTransaction(operation.Client.Keys);
    }

    private static bool AreAllGone(PendingOperation<bool> operation)
    {
        for (var results = KeyBatches.ReadResults(operation); results.MoveNext();)
        {
            if (results.Current.Status is not (ResultStatus.Ok or ResultStatus.ConditionFailed))
                return false;
        }

        return true;
    }
}
