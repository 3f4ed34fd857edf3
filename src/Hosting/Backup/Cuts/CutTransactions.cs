using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Writes of the transactions that were committed at a cut, but not ended in all of their groups. They are laid over the records of the cut.
/// </summary>
/// <remarks>
/// A transaction was committed at the cut if all of its groups had voted for it by then. Its home group can still have aborted it later, if
/// its coordinator missed an answer: no client has seen its writes then, so the outcome in the home's log decides.
/// Invariant: a cut contains all writes of a transaction, or none (simulation: CutWorkload).
/// </remarks>
internal sealed class CutTransactions(CutState state)
{
    private static readonly Comparer<byte[]> ByteOrder = Comparer<byte[]>.Create(static (a, b) => a.AsSpan().SequenceCompareTo(b));

    /// <summary>Time in which a transaction must end. Its leader recovers it after a second if its coordinator has stopped.</summary>
    private static readonly TimeSpan SettleTimeout = TimeSpan.FromSeconds(10), SettleInterval = TimeSpan.FromMilliseconds(20);

    // By group and space: keys with the writes of committed transactions.
    private readonly Dictionary<(uint Group, Space Space), SortedDictionary<byte[], TransactionRecord>> _writes = [];

    /// <summary>Reads the transactions under way at a cut, and waits for the outcomes that are still open.</summary>
    /// <exception cref="CutException">The outcome of a transaction cannot be found out.</exception>
    public static async Task<CutTransactions> LoadAsync(CutState cut, IReadOnlyList<GroupAtCut> groups, CancellationToken cancellationToken)
    {
        var found = await ReadGroupsAsync(cut, groups, cancellationToken).ConfigureAwait(false);
        var prepared = found.SelectMany(f => f.Prepared).ToList();
        var transactions = prepared.Select(r => r.Transaction).OfType<PreparedTransaction>().ToList();
        var committed = found.SelectMany(f => f.Decisions).Select(d => d.Vote).ToHashSet();
        var votes = transactions.Select(t => t.Vote).Concat(committed).ToHashSet();
        foreach (var transaction in transactions.Where(t => t.IsHome && t.Others.All(votes.Contains)))
        {
            if (await IsCommittedAsync(cut.Executor, transaction.Vote, cancellationToken).ConfigureAwait(false))
                committed.Add(transaction.Vote);
        }

        committed.UnionWith(StrandedTransaction.Find(found, cut.IsLost).Where(t => t.IsCommitted).Select(t => t.Id));
        var homes = transactions.ToDictionary(t => t.Vote, t => t.Transaction);
        var loaded = new CutTransactions(cut);
        foreach (var write in prepared.Where(r => r.Transaction is null && homes.TryGetValue(r.Vote, out var home) && committed.Contains(home)))
        {
            var place = (write.Vote.Group, new RecordName(write.Key, write.IsElement).SpaceIn(write.Partition));
            if (!loaded._writes.TryGetValue(place, out var writes))
                loaded._writes.Add(place, writes = new SortedDictionary<byte[], TransactionRecord>(ByteOrder));
            writes[write.Key] = write;
        }

        return loaded;
    }

    public static async Task<List<StrandedTransaction>> FindStrandedAsync(
        CutState cut, IReadOnlyList<GroupAtCut> groups, CancellationToken cancellationToken) =>
        StrandedTransaction.Find(await ReadGroupsAsync(cut, groups, cancellationToken).ConfigureAwait(false), cut.IsLost);

    /// <summary>
    /// Returns the committed writes for a page that begins behind a key, and the key at which it ends; null at the end of the space. It ends
    /// early after <paramref name="maxBytes"/> of prepared runs.
    /// </summary>
    public async Task<(List<TransactionRecord> Writes, byte[]? Last)> ReadWritesAsync(
        uint group, Space space, CutRecords page, byte[]? behind, int maxBytes, CancellationToken cancellationToken)
    {
        var (writes, last, runBytes) = (new List<TransactionRecord>(), page.HasMore ? page.LastKey.ToArray() : null, 0L);
        foreach (var write in WritesOf(group, space).SkipWhile(w => behind is not null && ByteOrder.Compare(w.Key, behind) <= 0))
        {
            if (last is not null && ByteOrder.Compare(write.Key, last) > 0)
                break;
            writes.Add(write);
            if (write.Unread is { } run && (runBytes += run.Length) >= maxBytes)
                last = write.Key;
        }

        for (var i = 0; i < writes.Count; i++)
        {
            if (writes[i].Unread is not null)
                await ReadRunsAsync(writes, i, cancellationToken).ConfigureAwait(false);
        }

        return (writes, last);
    }

    /// <summary>
    /// Appends the records of a page up to a key, with the writes of committed transactions in the place of earlier records. Pages of changes
    /// include removed keys. <paramref name="time"/> is the group's log time at the cut.
    /// </summary>
    public static void Merge(CutRecords page, List<TransactionRecord> committed, byte[]? last, long time, bool areChanges, PooledBuffer into)
    {
        if (committed.Count == 0)
        {
            into.Write(page.Records);
            return;
        }

        var writes = new Queue<TransactionRecord>(committed);
        for (var records = new TransferredRecords(page.Records); records.MoveNext() && (last is null || records.Key.SequenceCompareTo(last) <= 0);)
        {
            while (writes.TryPeek(out var earlier) && earlier.Key.AsSpan().SequenceCompareTo(records.Key) < 0)
                Write(writes.Dequeue());
            if (writes.TryPeek(out var same) && same.Key.AsSpan().SequenceEqual(records.Key))
                Write(writes.Dequeue());
            else
                into.Write(records.Encoded);
        }

        while (writes.TryDequeue(out var write))
            Write(write);

        void Write(TransactionRecord write)
        {
            if (write.Value is not null && write.Header.IsBackedUp(time))
                TransferredRecords.Write(into, write.Key, write.Header, write.Value, write.IsElement);
            else if (areChanges)
                TransferredRecords.WriteRemoved(into, write.Key, write.IsElement);
        }
    }

    /// <summary>Returns the records of a partition that do not count in the group's state, and the digest of their committed writes.</summary>
    public (IReadOnlyList<RecordName> Keys, KeysDigest Digest) Summarize(uint group, uint partition, long time)
    {
        TransactionRecord[] writes = [.. WritesOf(group, new(partition, Keyspace.User)), .. WritesOf(group, new(partition, Keyspace.Elements))];
        var digest = default(KeysDigest);
        foreach (var write in writes.Where(w => w.Value is not null))
            digest += KeysDigest.Of(write.Key, write.Header, write.Unread?.Length ?? write.Value!.Length, time, write.IsElement);
        return ([.. writes.Select(w => new RecordName(w.Key, w.IsElement))], digest);
    }

    private IEnumerable<TransactionRecord> WritesOf(uint group, Space space) =>
        _writes.GetValueOrDefault((group, space))?.Values.AsEnumerable() ?? [];

    /// <summary>Reads the value of one write, and of those that follow it in the same page of prepared records.</summary>
    private async Task ReadRunsAsync(List<TransactionRecord> writes, int first, CancellationToken cancellationToken)
    {
        var (vote, behind) = (writes[first].Vote, writes[first].Unread?.Behind);
        // Twice the values leaves room for keys and headers.
        var bytes = 2 * writes.Skip(first).TakeWhile(w => w.Vote == vote).Sum(w => w.Unread?.Length ?? 0);
        using var buffer = new PooledBuffer();
        var page = await state.ReadAsync(vote.Group, Keyspace.Prepared, behind, since: null, bytes, buffer, cancellationToken).ConfigureAwait(false);
        var records = new TransferredRecords(page.Records) { AllowsAnyLength = true };
        for (var i = first; i < writes.Count && records.MoveNext(); i++)
        {
            var read = TransactionRecord.Read(vote.Group, records.Key, records.Header, records.Value);
            if (read.Vote != writes[i].Vote || read.Partition != writes[i].Partition || !read.Key.AsSpan().SequenceEqual(writes[i].Key))
                break;
            writes[i] = read;
        }

        if (writes[first].Unread is not null)
            throw new CutException($"Group {vote.Group} has not sent a prepared record of its cut.");
    }

    private static Task<(List<TransactionRecord> Prepared, List<TransactionRecord> Decisions)[]> ReadGroupsAsync(
        CutState cut, IReadOnlyList<GroupAtCut> groups, CancellationToken cancellationToken) =>
        Task.WhenAll(groups.Where(g => g.HasTransactions).Select(g => ReadGroupAsync(cut, g.Number, cancellationToken)));

    private static async Task<(List<TransactionRecord> Prepared, List<TransactionRecord> Decisions)> ReadGroupAsync(
        CutState cut, uint group, CancellationToken cancellationToken) =>
        (await ReadSpaceAsync(cut, group, Keyspace.Prepared, cancellationToken).ConfigureAwait(false),
            await ReadSpaceAsync(cut, group, Keyspace.Decisions, cancellationToken).ConfigureAwait(false));

    /// <summary>Leaves out the values of runs. No ceiling counts their unchanged elements, so they may not fit into memory.</summary>
    private static Task<List<TransactionRecord>> ReadSpaceAsync(CutState cut, uint group, Space space, CancellationToken cancellationToken)
    {
        byte[]? previous = null;
        return cut.ReadAllAsync(group, space, Decode, cancellationToken);

        TransactionRecord Decode(TransferredRecords stored)
        {
            var (record, behind) = (TransactionRecord.Read(group, stored.Key, stored.Header, stored.Value), previous);
            previous = stored.Key.ToArray();
            return record is { Header.Kind: ValueKind.Run, Value: { } run } ? record with { Value = [], Unread = (run.Length, behind) } : record;
        }
    }

    /// <summary>Returns the final outcome in the log of the home group.</summary>
    private static async Task<bool> IsCommittedAsync(IOperationExecutor executor, VoteId vote, CancellationToken cancellationToken)
    {
        var clock = ClientClock.Of(executor);
        for (var began = clock.GetTimestamp(); clock.GetElapsedTime(began) < SettleTimeout;)
        {
            var answer = await new GroupRequests(executor, SettleTimeout).TrySendAsync(vote.Group, OperationKind.Write,
                into => SettleTransactionCommand.Encode(into, vote, aborts: false), cancellationToken).ConfigureAwait(false);
            var outcome = answer.IsCompleted ? SettleTransactionCommand.ReadResult(answer.Result) : TransactionOutcome.NotSettled;
            if (outcome is TransactionOutcome.Committed or TransactionOutcome.Aborted)
                return outcome == TransactionOutcome.Committed;
            if (outcome == TransactionOutcome.Forgotten)
                break;
            await clock.DelayAsync(SettleInterval, cancellationToken).ConfigureAwait(false);
        }

        throw new CutException($"The outcome of transaction {vote} is not known");
    }
}
