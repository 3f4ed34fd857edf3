using System.Buffers.Binary;
using System.Runtime.InteropServices;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Transactions that this group has prepared and that have not ended here, with their writes; and committed transactions, until
/// all of their groups have confirmed the commit. Kept in memory, except for large ones. <see cref="Save"/> writes them to the
/// state before every checkpoint and snapshot.
/// </summary>
/// <remarks>
/// Records in <see cref="Keyspace.Prepared"/> of partition 0: under the vote (session and sequence, 8 bytes each, big-endian) the
/// <see cref="PreparedTransaction"/>; under the vote, a partition (4, big-endian) and a key, the record that the transaction
/// writes: 1 for a value or 0 for a removal (1), expiry (8), value. For an element of a large collection, <see cref="ElementMark"/> (4)
/// precedes the partition. Records in <see cref="Keyspace.Decisions"/>: under the vote,
/// the <see cref="PreparedTransaction"/> without keys.
/// Invariant: the group remembers a commit until all groups of the transaction have confirmed it
/// (<c>TransactionCommandTests</c>).
/// </remarks>
internal sealed class PreparedTransactions(CommandContext context, IGroupState state, PartitionTable partitions) : IDisposable
{
    private const int VoteSize = 16;

    /// <summary>No partition has this number.</summary>
    private const uint ElementMark = uint.MaxValue - 1;

    /// <summary>Maximum number of a transaction's records that are prefetched.</summary>
    private const int MaxPrefetchedRecords = 16;

    /// <summary>
    /// Bytes of prepared writes kept in memory, for one transaction and in total. Larger ones are written to the state at once, which costs
    /// two more writes of each record.
    /// </summary>
    private const int MaxBytesInMemory = 32 << 20, MaxTotalBytesInMemory = 64 << 20;

    /// <summary>
    /// Number of prepared writes that <see cref="Save()"/> may have to write, in one step. A transaction beyond it is saved by its own entry,
    /// which has slices.
    /// </summary>
    private const int MaxUnsavedChanges = 16_384;

    private static readonly Space Prepared = new(0, Keyspace.Prepared);
    private static readonly Space Decisions = new(0, Keyspace.Decisions);

    private readonly Dictionary<(ulong Session, ulong Sequence), StoredTransaction> _prepared = [];
    private readonly Dictionary<(ulong Session, ulong Sequence), StoredTransaction> _committed = [];

    // Ordered, to find the votes that a session has acknowledged.
    private readonly SortedSet<(ulong Session, ulong Sequence)> _committedVotes = [];

    // Changes of both dictionaries by the current entry, for a rollback.
    private readonly List<(Dictionary<(ulong Session, ulong Sequence), StoredTransaction> Table, StoredTransaction Stored,
        bool IsAdded)> _changes = [];

    // By UsedQueue.Completions: the entries that have prepared transactions with it.
    private readonly Dictionary<ulong, List<(ulong Index, QueueNumbers? Reserved)>> _queueUses = [];

    // Elements that the present commit has written, by partition.
    private readonly SortedList<uint, (long Count, long Bytes)> _writtenElements = [];

    // The new messages of the present commit, by the hash of each queue with reserved numbers.
    private readonly Dictionary<(uint Partition, ulong Hash), List<byte[]>> _parcels = [];
    private readonly PooledBuffer _key = new();
    private readonly PooledBuffer _value = new();
    private long _bytes;
    private int _unsavedChanges;

    /// <summary>Bytes of the prepared writes that are kept in memory.</summary>
    public long MemoryBytes => _bytes;

    /// <summary>Returns the most <see cref="MemoryBytes"/> that the node has room for. Replicas may differ, as they do after a restart.</summary>
    public Func<long> FindRoom { get; set; } = static () => long.MaxValue;

    /// <summary>Prepared transactions that have not ended.</summary>
    public IReadOnlyCollection<PreparedTransaction> All => [.. _prepared.Values.Select(h => h.Transaction)];

    public int Count => _prepared.Count;

    /// <summary>Committed transactions that some group has not confirmed yet.</summary>
    public IEnumerable<PreparedTransaction> Committed => _committed.Values.Select(h => h.Transaction);

    /// <summary>Number of committed transactions that are still remembered.</summary>
    public int CommittedCount => _committed.Count;

    /// <summary>Votes that the entry has withdrawn. The session table is told after the entry can no longer be rolled back.</summary>
    public List<VoteId> Withdrawn { get; } = [];

    public TransactionFences Fences { get; } = new();

    public void Load()
    {
        _prepared.Clear();
        _queueUses.Clear();
        _committed.Clear();
        _committedVotes.Clear();
        _changes.Clear();
        _bytes = 0;
        _unsavedChanges = 0;
        context.Holds.Clear();
        Withdrawn.Clear();
        Load(Prepared, _prepared);
        Load(Decisions, _committed);
        Fences.Load(state);
    }

    /// <summary>Writes the transactions that exist only in memory to the state.</summary>
    public void Save()
    {
        foreach (var held in _prepared.Values.Where(h => !h.IsSaved))
            Save(held, (space, key, header, value) => state.Write(space, key, header, value));
        _unsavedChanges = 0;
        foreach (var held in _committed.Values.Where(h => !h.IsSaved))
        {
            state.Write(Decisions, KeyOf(held.Transaction.Vote), new RecordHeader(held.Index, 0), Encode(held.Transaction));
            held.IsSaved = true;
        }
    }

    /// <summary>Reads the key of a record in <see cref="Keyspace.Prepared"/>. Returns false if it is no write, but the transaction itself.</summary>
    public static bool TryReadKey(ReadOnlySpan<byte> record, out Space space, out ReadOnlySpan<byte> key)
    {
        var isWrite = record.Length >= VoteSize + sizeof(uint);
        var isElement = isWrite && BinaryPrimitives.ReadUInt32BigEndian(record[VoteSize..]) == ElementMark;
        var start = isElement ? VoteSize + sizeof(uint) : VoteSize;
        space = new Space(isWrite ? BinaryPrimitives.ReadUInt32BigEndian(record[start..]) : 0, isElement ? Keyspace.Elements : Keyspace.User);
        key = isWrite ? record[(start + sizeof(uint))..] : default;
        return isWrite;
    }

    /// <summary>Reads the vote from the key of a record.</summary>
    public static VoteId ReadVote(uint group, ReadOnlySpan<byte> record) =>
        new(group, BinaryPrimitives.ReadUInt64BigEndian(record), BinaryPrimitives.ReadUInt64BigEndian(record[8..]));

    /// <summary>Reads the stored value of a prepared write.</summary>
    public static PreparedChange ReadChange(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
    {
        var reader = new ByteReader(value);
        Invariant.That(reader.TryReadByte(out var exists) & reader.TryReadInt64(out var expireAt), "a prepared record is damaged");
        return new PreparedChange(space.Partition, key.ToArray(), header with { ExpireAt = expireAt }, exists == 0 ? null : reader.Rest.ToArray())
        {
            IsElement = space.Keyspace == Keyspace.Elements,
        };
    }

    /// <summary>Starts the next entry; earlier ones can no longer be rolled back.</summary>
    public void Begin() => _changes.Clear();

    /// <summary>Undoes the entry's changes to this object. <see cref="RecordWriter.RollBack"/> restores the state's records.</summary>
    public void RollBack()
    {
        for (var i = _changes.Count - 1; i >= 0; i--)
        {
            var (table, stored, isAdded) = _changes[i];
            if (isAdded)
                Drop(table, stored);
            else
                Put(table, stored);
        }

        _changes.Clear();
        Withdrawn.Clear();
    }

    /// <summary>Saves a write of the vote that is being applied. Unless <see cref="Prepare"/> follows, the entry must be rolled back.</summary>
    public void SaveStaged(PreparedChange change) => Save(context.Request, change, context.Records.Write);

    /// <summary>Returns the value that <see cref="SaveStaged"/> has saved.</summary>
    public byte[]? ReadStaged(PreparedChange change) => ReadChange(KeyOf(context.Request, change)).Value;

    /// <summary>Adds a transaction for which the group votes, with its writes.</summary>
    public void Prepare(PreparedTransaction transaction, IReadOnlyList<PreparedChange> changes)
    {
        var held = new StoredTransaction(transaction, context.Index) { Changes = changes, Bytes = changes.Sum(c => (long)c.Size) };
        var room = Math.Min(MaxTotalBytesInMemory, FindRoom());
        if (held.Bytes > MaxBytesInMemory || _bytes + held.Bytes > room || changes.Any(c => c.SavedLength is not null))
        {
            Save(held, context.Records.Write);
            held.Changes = null;
        }
        else if (_unsavedChanges + changes.Count > MaxUnsavedChanges)
        {
            Save(held, context.Records.Write);
        }

        Add(_prepared, held);
    }

    /// <summary>
    /// Ends a transaction: applies its writes or drops them, and releases its keys. The commit is remembered. Does nothing for an unknown
    /// or ended transaction.
    /// </summary>
    public void End(VoteId vote, bool isCommitted)
    {
        if (!_prepared.TryGetValue((vote.Session, vote.Sequence), out var held))
            return;
        context.Work.Expect(held.Transaction.Keys.Count + ((long)SlicedState.ChangeWork * (held.Changes?.Count ?? 0)));
        Remove(_prepared, held);
        _writtenElements.Clear();
        _parcels.Clear();
        foreach (var queue in held.Transaction.Queues.Where(static queue => queue.Reserved is not null))
            _parcels[(queue.Partition, queue.Hash)] = [];
        foreach (var change in isCommitted ? held.Changes ?? [] : [])
            Write(change);
        if (held.IsSaved)
            RemoveSaved(vote, isCommitted && held.Changes is null);
        // Only now: between the writes, the elements of a renamed collection may be listed as garbage.
        if (_writtenElements.Count > 0)
            MakeRoom();
        foreach (var used in held.Transaction.Locks)
            context.Locks.Extend(new Space(used.Partition, Keyspace.User), used.Name, context.Locks.Now - held.Transaction.LeaseTime);
        foreach (var queue in held.Transaction.Queues)
            EndUseOf(queue);
        if (isCommitted)
            Add(_committed, new StoredTransaction(
                held.Transaction with { Keys = [], Locks = [], Growth = [], Queues = [], Ranges = null }, context.Index));
        else
            Withdrawn.Add(vote);
    }

    /// <summary>Returns the outcome of a transaction by its vote; null if only the vote's session can tell it.</summary>
    public TransactionOutcome? FindOutcome(VoteId vote)
    {
        var key = (vote.Session, vote.Sequence);
        return _prepared.ContainsKey(key) ? TransactionOutcome.Prepared : _committed.ContainsKey(key) ? TransactionOutcome.Committed : null;
    }

    /// <summary>Returns a prepared transaction that has not ended, or null.</summary>
    public PreparedTransaction? FindPrepared(VoteId vote) => _prepared.GetValueOrDefault((vote.Session, vote.Sequence))?.Transaction;

    /// <summary>True if a transaction that an entry up to <paramref name="index"/> has prepared uses one of the queues.</summary>
    public bool UsesQueue(List<ulong> completions, ulong index)
    {
        foreach (var key in completions)
        {
            if (_queueUses.TryGetValue(key, out var uses) && uses.Min(static use => use.Index) <= index)
                return true;
        }

        return false;
    }

    /// <summary>True if an entry up to <paramref name="index"/> has reserved numbers in the queue whose first key has this hash.</summary>
    public bool AddsToQueue(ulong queue, ulong index) =>
        _queueUses.TryGetValue(UsedQueue.CompletionsOf(queue), out var uses) && uses.Exists(use => use.Reserved is not null && use.Index <= index);

    /// <summary>Returns the numbers that votes have reserved in a queue of the selected partition. The present vote counts too.</summary>
    public QueueNumbers? FindReserved(ReadOnlySpan<byte> due)
    {
        var hash = HeldKey.HashOf(context.PartitionNumber, due);
        var all = context.MayWrite && context.Staged.IsActive ? context.Tracker.FindReserved(context.PartitionNumber, hash) : null;
        foreach (var (_, reserved) in CollectionsMarshal.AsSpan(_queueUses.GetValueOrDefault(UsedQueue.CompletionsOf(hash))))
            all = QueueNumbers.Merge(all, reserved);
        return all;
    }

    /// <summary>Returns a transaction that holds the key, the same one on every replica.</summary>
    public VoteId FindHolder(ulong key) =>
        _prepared.Values.Where(h => h.Transaction.Holds(key)).MinBy(h => h.Vote)!.Transaction.Transaction;

    /// <summary>
    /// True if <see cref="FindWritesIn"/> finds all hidden keys of a partition. A vote also hides the expiring keys that it reads, but has only
    /// their hashes.
    /// </summary>
    public bool AreHiddenKeysKnown(uint partition) => !context.Holds.IsAnyHeld(partition)
        || _prepared.Values.All(held => held.HidesOnlyChanges || held.Transaction.Growth.All(growth => growth.Partition != partition));

    /// <summary>Returns one held hash for each transaction that writes keys in the ranges.</summary>
    /// <param name="store">See <see cref="CostOf"/>.</param>
    public IEnumerable<ulong> FindWritesIn(RangeSet ranges, IGroupState store)
    {
        foreach (var held in _prepared.Values)
        {
            foreach (var range in ranges.Ranges)
            {
                var key = held.Changes is { } changes ? range.FindChange(changes)?.Key : FindSavedKey(held.Transaction.Vote, range, store);
                var isParcel = !UsedQueue.QueueOfParcel(key).IsEmpty;
                var adds = held.Transaction.Queues.Any(queue => queue.Reserved is not null && (isParcel || queue.AddsTo(range)));
                if (key is null && !adds)
                    continue;
                yield return adds ? UsedQueue.ParcelsOf(held.Transaction.Vote) : HeldKey.HashOf(range.Partition, key);
                break;
            }
        }
    }

    /// <summary>Records a conflict if a prepared transaction writes into the tracker's ranges, or holds a range around one of the changes.</summary>
    public void NoteRangeConflict(IReadOnlyList<PreparedChange> changes)
    {
        if (context.Tracker.Ranges is null && context.Holds.RangeHolders.Count == 0)
            return;
        List<ulong> conflicts = context.Tracker.Ranges is { } ranges ? [.. FindWritesIn(ranges, state)] : [];
        var queues = context.Tracker.Queues();
        foreach (var holder in context.Holds.RangeHolders)
        {
            if (holder.Ranges!.Ranges.Any(range => range.FindChange(changes) is not null || queues.Any(queue => queue.AddsTo(range))))
                conflicts.Add(holder.Vote.HashOfRanges);
        }

        // Every replica must name the same conflict.
        if (conflicts.Count > 0)
            context.Tracker.NoteHash(conflicts.Min(), isExclusive: true);
    }

    /// <summary>Returns the bytes of the changes of a transaction that is prepared.</summary>
    public long BytesOf(VoteId vote) => _prepared[(vote.Session, vote.Sequence)].Bytes;

    /// <summary>Approximate number of bytes that <see cref="End"/> writes; 0 if the transaction has ended.</summary>
    /// <param name="store">The state without slices. The shard's thread asks beside a long command, and would wait for a slice for ever.</param>
    public long CostOf(VoteId vote, bool isCommitted, IGroupState store)
    {
        if (!_prepared.TryGetValue((vote.Session, vote.Sequence), out var held))
            return 0;
        var cost = (isCommitted ? held.Bytes : 0) + held.Transaction.Locks.Sum(l =>
            (long)l.Name.Length + PreparedChange.Overhead + store.GetValueLength(new Space(l.Partition, Keyspace.User), l.Name));
        if (!held.IsSaved)
            return cost;
        if (held.RemovalBytes is { } removal)
            return cost + removal;
        using var key = new PooledBuffer();
        for (key.Write(KeyOf(vote)); store.TryGetNextKey(Prepared, key.Span.ToArray(), exclusive: true, key) && IsOf(vote, key.Span);)
            cost += (2 * key.Length) + PreparedChange.Overhead + (isCommitted ? store.GetValueLength(Prepared, key.Span) : 0);
        return cost;
    }

    /// <summary>Forgets a commit that all groups have confirmed.</summary>
    public void Forget(VoteId vote)
    {
        if (!_committed.TryGetValue((vote.Session, vote.Sequence), out var held))
            return;
        Remove(_committed, held);
        if (held.IsSaved)
            context.Records.Remove(Decisions, KeyOf(vote), context.Index);
    }

    /// <summary>Forgets the commits whose votes belong to a session and have a lower sequence number.</summary>
    public void ForgetBelow(ulong session, ulong sequence)
    {
        if (_committed.Count == 0 || sequence == 0)
            return;
        foreach (var (_, number) in _committedVotes.GetViewBetween((session, 0), (session, sequence - 1)).ToList())
            Forget(new VoteId(state.Group, session, number));
    }

    /// <summary>Returns large buffers to the pool.</summary>
    public void Trim()
    {
        _key.ClearAndTrim();
        _value.ClearAndTrim();
    }

    public void Dispose()
    {
        _key.Dispose();
        _value.Dispose();
    }

    private void Add(Dictionary<(ulong Session, ulong Sequence), StoredTransaction> table, StoredTransaction stored)
    {
        Put(table, stored);
        _changes.Add((table, stored, true));
    }

    private void Remove(Dictionary<(ulong Session, ulong Sequence), StoredTransaction> table, StoredTransaction stored)
    {
        Drop(table, stored);
        _changes.Add((table, stored, false));
    }

    private void Put(Dictionary<(ulong Session, ulong Sequence), StoredTransaction> table, StoredTransaction stored)
    {
        table.Add(stored.Vote, stored);
        foreach (var queue in stored.Transaction.Queues)
            (CollectionsMarshal.GetValueRefOrAddDefault(_queueUses, queue.Completions, out _) ??= []).Add((stored.Index, queue.Reserved));
        _bytes += stored.MemoryBytes;
        _unsavedChanges += stored.UnsavedChanges;
        if (table == _prepared)
            context.Holds.Add(stored.Transaction, stored.Index);
        else
            _committedVotes.Add(stored.Vote);
    }

    private void Drop(Dictionary<(ulong Session, ulong Sequence), StoredTransaction> table, StoredTransaction stored)
    {
        table.Remove(stored.Vote);
        foreach (var queue in stored.Transaction.Queues)
        {
            if (_queueUses[queue.Completions] is var uses && uses.Remove((stored.Index, queue.Reserved)) && uses.Count == 0)
                _queueUses.Remove(queue.Completions);
        }

        _bytes -= stored.MemoryBytes;
        _unsavedChanges -= stored.UnsavedChanges;
        if (table == _prepared)
            context.Holds.Remove(stored.Transaction);
        else
            _committedVotes.Remove(stored.Vote);
    }

    /// <summary>Adds the records that a transaction will write when it ends to the next prefetch.</summary>
    public void QueuePrefetch(VoteId vote)
    {
        if (_prepared.GetValueOrDefault((vote.Session, vote.Sequence))?.Changes is not [.., _] changes)
            return;
        for (var i = 0; i < Math.Min(changes.Count, MaxPrefetchedRecords); i++)
            state.QueuePrefetch(changes[i].Space, changes[i].Key, changes[i].Value?.Length ?? 0);
    }

    /// <summary>
    /// Applies one prepared write. The record gets the revision of the vote, because the result of the vote already contained it.
    /// </summary>
    private void Write(PreparedChange change)
    {
        if (change is { IsElement: false, Value: { } parcel } && UsedQueue.QueueOfParcel(change.Key) is [_, ..] due
            && _parcels.TryGetValue((change.Partition, HeldKey.HashOf(change.Partition, due)), out var parcels))
        {
            parcels.Add(parcel);
            return;
        }

        context.Locks.ForgetWaits(change.Space, change.Key);
        // Entries never write a record that is already expired.
        var isExpired = change.Value is not null && context.Keys.IsExpired(change.Header);
        context.Cause.SetPrepared(isExpired ? null : change.Events);
        if (change.Value is null || isExpired)
            context.Records.Remove(change.Space, change.Key, context.Index + partitions.FindAny(change.Partition)!.Offset);
        else
            context.Records.Write(change.Space, change.Key, change.Header, change.Value);
        context.Cause.SetPrepared(null);
        if (change is { IsElement: true, Value: not null })
        {
            var (count, bytes) = _writtenElements.GetValueOrDefault(change.Partition);
            _writtenElements[change.Partition] = (count + 1, bytes + change.Key.Length - CollectionHead.IdSize + change.Value.Length);
        }
    }

    private void EndUseOf(UsedQueue queue)
    {
        // An aborted addition has one empty parcel.
        if (_parcels.Remove((queue.Partition, queue.Hash), out var parcels))
        {
            foreach (var parcel in parcels.DefaultIfEmpty([]))
            {
                context.Meter.Renew();
                Redeem(queue, parcel);
            }
        }

        Redeem(queue, null);
    }

    /// <param name="parcel">Null for the receipts of the queue.</param>
    private void Redeem(UsedQueue queue, byte[]? parcel)
    {
        var (partition, isKnown, length) = (context.Partition, context.IsPartitionKnown, context.Reply.Buffer.Length);
        if (!context.Meter.HasRoom || !context.TrySelectPartition(queue.Partition))
            return;
        _value.Clear();
        _value.WriteBytes(queue.Keys);
        if (parcel is not null)
            _value.WriteBytes(parcel);
        context.RunInBatch(CommandKind.QueueRedeem, _value.Span);
        context.Reply.Buffer.SetLength(length);
        context.SelectPartition(partition, isKnown);
    }

    private void MakeRoom()
    {
        foreach (var (partition, written) in _writtenElements)
            context.Garbage.MakeRoom(partition, written.Count, written.Bytes);
    }

    private void Save(StoredTransaction held, WriteRecord write)
    {
        var vote = held.Transaction.Vote;
        write(Prepared, KeyOf(vote), new RecordHeader(held.Index, 0), Encode(held.Transaction));
        foreach (var change in held.Changes!.Where(c => c.SavedLength is null))
            Save(vote, change, write);
        held.RemovalBytes = held.Changes!.Sum(c => (2L * (VoteSize + (2 * sizeof(uint)) + c.Key.Length)) + PreparedChange.Overhead);
        held.IsSaved = true;
        _value.ClearAndTrim();
    }

    private void Save(VoteId vote, PreparedChange change, WriteRecord write)
    {
        _value.Clear();
        _value.WriteByte(change.Value is null ? (byte)0 : (byte)1);
        _value.WriteInt64(change.Header.ExpireAt);
        _value.Write(change.Value);
        // Only user records expire.
        write(Prepared, KeyOf(vote, change), change.Header with { ExpireAt = 0 }, _value.Span);
    }

    private void RemoveSaved(VoteId vote, bool writes)
    {
        var records = new List<byte[]>();
        for (_key.Clear(), _key.Write(KeyOf(vote));
            state.TryGetNextKey(Prepared, _key.Span.ToArray(), exclusive: true, _key) && IsOf(vote, _key.Span);)
            records.Add(_key.Span.ToArray());
        foreach (var record in records)
        {
            if (writes)
                Write(ReadChange(record));
            context.Records.Remove(Prepared, record, context.Index);
        }

        context.Records.Remove(Prepared, KeyOf(vote), context.Index);
    }

    private PreparedChange ReadChange(byte[] record)
    {
        _value.Clear();
        state.Read(Prepared, record, _value, out var header);
        TryReadKey(record, out var space, out var key);
        return ReadChange(space, key, header, _value.Span);
    }

    private void Load(Space space, Dictionary<(ulong Session, ulong Sequence), StoredTransaction> into)
    {
        for (var isFirst = true; state.TryGetNextKey(space, isFirst ? [] : _key.Span.ToArray(), !isFirst, _key); isFirst = false)
        {
            _value.Clear();
            state.Read(space, _key.Span, _value, out var header);
            Invariant.That(_key.Length == VoteSize, "a prepared record has no transaction");
            var vote = ReadVote(state.Group, _key.Span);
            Put(into, new StoredTransaction(PreparedTransaction.Read(vote, _value.Span), header.Revision) { IsSaved = true });
            // A transaction's key is a prefix of the keys of its records. Skip these records: there may be many.
            _key.Write([0xFF, 0xFF, 0xFF, 0xFF, 0xFF]);
        }
    }

    private ReadOnlySpan<byte> Encode(PreparedTransaction transaction)
    {
        _value.Clear();
        transaction.Write(_value);
        return _value.Span;
    }

    private static byte[]? FindSavedKey(VoteId vote, HeldRange range, IGroupState store)
    {
        using var record = new PooledBuffer();
        return store.TryGetNextKey(Prepared, KeyOf(vote, new PreparedChange(range.Partition, range.From, default, null)), exclusive: false, record)
            && IsOf(vote, record.Span) && TryReadKey(record.Span, out var space, out var key) && space.Keyspace == Keyspace.User
            && !range.EndsBefore(space.Partition, key) ? key.ToArray() : null;
    }

    private static bool IsOf(VoteId vote, ReadOnlySpan<byte> key) =>
        BinaryPrimitives.ReadUInt64BigEndian(key) == vote.Session && BinaryPrimitives.ReadUInt64BigEndian(key[8..]) == vote.Sequence;

    private static byte[] KeyOf(VoteId vote)
    {
        var bytes = new byte[VoteSize];
        BinaryPrimitives.WriteUInt64BigEndian(bytes, vote.Session);
        BinaryPrimitives.WriteUInt64BigEndian(bytes.AsSpan(8), vote.Sequence);
        return bytes;
    }

    private static byte[] KeyOf(VoteId vote, PreparedChange change)
    {
        Span<byte> space = stackalloc byte[2 * sizeof(uint)];
        BinaryPrimitives.WriteUInt32BigEndian(space, ElementMark);
        BinaryPrimitives.WriteUInt32BigEndian(space[sizeof(uint)..], change.Partition);
        return [.. KeyOf(vote), .. change.IsElement ? space : space[sizeof(uint)..], .. change.Key];
    }

    private delegate void WriteRecord(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value);

    /// <summary>A transaction and the index of its prepare entry.</summary>
    private sealed class StoredTransaction(PreparedTransaction transaction, ulong index)
    {
        /// <summary>Limits the work for <see cref="HidesOnlyChanges"/>, which has no slices.</summary>
        private const int MaxComparedBytes = 1 << 20;

        private bool? _hidesOnlyChanges;

        public PreparedTransaction Transaction => transaction;

        /// <summary>True if the transaction is known to hide exactly the keys of its changes, and its end writes no others.</summary>
        public bool HidesOnlyChanges => _hidesOnlyChanges ??= Changes is { } changes && Bytes <= MaxComparedBytes
            && transaction.Queues.Count + transaction.Locks.Count == 0
            && changes.Where(static c => !c.IsElement).Select(static c => HeldKey.HashOf(c.Partition, c.Key)).ToHashSet()
                .SetEquals(transaction.Keys.Where(static key => key.IsExclusive).Select(static key => key.Hash));

        public (ulong Session, ulong Sequence) Vote => (transaction.Vote.Session, transaction.Vote.Sequence);

        public ulong Index => index;

        /// <summary>Writes of the transaction; null if they are only in the state.</summary>
        public IReadOnlyList<PreparedChange>? Changes { get; set; }

        /// <summary>Approximate size of the writes in bytes; 0 if the transaction was loaded from the state.</summary>
        public long Bytes { get; init; }

        public long MemoryBytes => Changes is null ? 0 : Bytes;

        /// <summary>Approximate bytes of the tombstones for the saved writes; null if they are not saved, or were loaded from the state.</summary>
        public long? RemovalBytes { get; set; }

        /// <summary>True if the state contains the transaction.</summary>
        public bool IsSaved { get; set; }

        public int UnsavedChanges => IsSaved ? 0 : Changes?.Count ?? 0;
    }
}
