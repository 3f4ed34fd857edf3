using System.IO.Hashing;
using System.Runtime.CompilerServices;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Changes;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Writes and removes records for an entry. Each change also updates the undo log, the change history, and, if the partition is
/// moving, its list of changed keys. Entries change records in no other way.
/// </summary>
/// <remarks>
/// Invariant: every change between <see cref="BeginUndo"/> and <see cref="EndUndo"/> can be rolled back
/// (<c>ApplyDefectTests</c>).
/// Invariant: every changed key of an exported partition is listed in <see cref="Keyspace.Changes"/>, and so is every key that
/// expires in an imported partition (<c>PartitionTransferTests</c>).
/// Invariant: removing all keys of an exported partition at once ends its transfer, even if the removal is rolled back
/// (<c>PartitionTransferTests</c>).
/// Invariant: after an entry is applied, <see cref="History"/> contains exactly its changes of user records
/// (<c>WatchCommandTests</c>).
/// </remarks>
internal sealed class RecordWriter(StagedState state, PartitionTable partitions, ChangeHistory history, LargeCollections collections)
{
    /// <summary>Feature level from which elements are removed as ranges.</summary>
    public const int RangeLevel = 4;

    /// <summary>Fewer new records are not worth the search for the next stored key.</summary>
    public const int MinAdded = 4;

    private UndoLog? _undo;
    private ulong _index;
    private long _time;

    // Exported partitions from which the entry has removed records without listing them as changed.
    private readonly List<uint> _emptied = [];

    /// <summary>Latest changes of user records, for watchers.</summary>
    public ChangeHistory History => history;

    public ChangeCause Cause { get; } = new();

    /// <summary>True while records of an arriving partition are written. The sending group has already reported them to watchers.</summary>
    public bool IsTransfer { get; set; }

    /// <summary>True once the entry has made a change that <see cref="RollBack"/> cannot undo.</summary>
    public bool HasIrreversibleChange { get; private set; }

    /// <summary>Indexes of the latest changes by key hash, for transactions that only read.</summary>
    public KeyChanges KeyChanges { get; } = new();

    public bool HasUndo => _undo is not null;

    /// <summary>Calls <see cref="BeginUndo"/> for <see cref="EnsureUndo"/>, and keeps readers away from what may be undone.</summary>
    public Action? BeginSeveralChanges { get; set; }

    /// <summary>Partitions whose settings the entry has changed.</summary>
    public List<uint> ChangedPartitions { get; } = [];

    /// <summary>True if the entry has changed a record of <see cref="Keyspace.System"/>, such as the lease clock.</summary>
    public bool HasChangedSystemRecord { get; private set; }

    /// <summary>The exported partition in which the entry has changed a key; 0 if there is none.</summary>
    public uint ChangedExport { get; private set; }

    public bool HasChangedGuards { get; private set; }

    /// <summary>
    /// Hash of the records that the entry has written and removed, in any order. Records of transactions do not count: each replica writes
    /// them when it saves its state (<see cref="PreparedTransactions.Save"/>), and later removes only those records.
    /// </summary>
    public ulong WrittenHash { get; private set; }

    public void Begin(ulong index, long time)
    {
        (HasIrreversibleChange, HasChangedSystemRecord, HasChangedGuards, _undo, _index, _time) = (false, false, false, null, index, time);
        ChangedPartitions.Clear();
        _emptied.Clear();
        (IsTransfer, ChangedExport, WrittenHash, Cause.BeginsCommand) = (false, 0, 0, false);
        history.DiscardOpenEntry();
    }

    /// <summary>Publishes the entry's changes. It can no longer be rolled back.</summary>
    public void Complete()
    {
        history.Complete(_index);
        foreach (var partition in ChangedPartitions)
            history.OnPartitionChanged(partition, _index);
    }

    public void Write(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
    {
        // Staged writes are visible to no other request. The lease clock, however, is cached in memory and must be loaded again.
        if (!state.IsActive)
        {
            if (space.Keyspace == Keyspace.User)
                collections.OnReplacing(space, key, header.Kind, value);
            else if (space.Keyspace == Keyspace.Elements)
                collections.OnElement(space.Partition, key);
            Remember(space, key, header.Revision);
        }
        else
        {
            HasChangedSystemRecord |= space.Keyspace == Keyspace.System;
        }

        // Mostly no record is due, which saves the lookup.
        var hasExpired = IsUserChange(space) && state.EarliestExpiry < _time && state.TryGetListed(space, key, out var old)
            && old.ExpireAt != 0 && _time > old.ExpireAt && !old.IsLock;
        OnWritten(space, key, header, value, isNew: state.Write(space, key, header, value), hasExpired);
    }

    /// <summary>Keeps the records that precede the next stored key, and so are new. False if <see cref="Add"/> cannot or need not be used.</summary>
    public bool TryKeepNew(Space users, ref NewRecords records)
    {
        if (records.Count < MinAdded || _undo is null || state.IsActive || partitions.IsExporting(users.Partition))
            return false;
        using var next = new PooledBuffer();
        if (state.TryGetNextKey(users, records.KeyAt(0), exclusive: false, next))
            records.KeepBelow(next.Span);
        return records.Count >= MinAdded;
    }

    /// <summary>Writes the records of <see cref="TryKeepNew"/>. The undo log needs only their keys.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public void Add(Space users, in NewRecords records)
    {
        for (var i = 0; i < records.Count; i++)
        {
            NoteChange(users, records.KeyAt(i));
            _undo!.RememberAbsent(users, records.KeyAt(i));
        }

        state.Add(users, records);
        for (var i = 0; i < records.Count; i++)
            OnWritten(users, records.KeyAt(i), records.HeaderAt(i), records.ValueAt(i), isNew: true, hasExpired: false);
    }

    /// <summary>Writes a record of the group that has no copy in memory, so that nothing is loaded again after the entry.</summary>
    public void WriteUncached(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        var hadChanged = HasChangedSystemRecord;
        Write(Keyspace.System, key, new RecordHeader(_index, 0), value);
        HasChangedSystemRecord = hadChanged;
    }

    /// <summary>Changes the value of a record and keeps its header, the revision included.</summary>
    public void Rewrite(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
    {
        // The undo log would take a version with the revision of the write for one of this entry, and would not save it.
        _undo?.Remember(state, space, key, revision: 0);
        Write(space, key, header, value);
    }

    /// <summary>Removes a record, if it exists.</summary>
    /// <param name="revision">Revision of the entry's records in this space.</param>
    public void Remove(Space space, ReadOnlySpan<byte> key, ulong revision)
    {
        if (!state.IsActive && space.Keyspace == Keyspace.User)
            collections.OnReplacing(space, key, default, []);
        if (!state.IsActive)
            Remember(space, key, revision);
        // Thousands of keys can expire at once, so this does not read their records from disk.
        var listed = default(ListedKey);
        var isReported = IsUserChange(space) && state.TryGetListed(space, key, out listed) && !listed.IsLock
            && !(UsedQueue.IsReceipt(key) && state.GetValueLength(space, key) == 0);
        state.Remove(space, key);
        if (IsSameEverywhere(space))
            WrittenHash += HashOf(space, key, 0);
        HasIrreversibleChange |= _undo is null;
        if (!isReported)
            return;
        var isExpired = listed.ExpireAt != 0 && _time > listed.ExpireAt;
        if (state.IsActive)
            state.AddEvents(space, key, Cause.OfRemoval(isExpired));
        // An arriving partition has no watchers yet, and its record may never expire in the sending group. The expiry is reported after the
        // arrival.
        else if (listed.ExpireAt != 0 && partitions.FindAny(space.Partition) is { Transfer.Phase: PartitionPhase.Importing })
            ListAsChanged(space.Partition, key);
        else
            history.Remove(space.Partition, isExpired ? ChangeKind.Expired : ChangeKind.Deleted, key, Cause.OfRemoval(isExpired));
    }

    /// <summary>Removes an element to which no key refers. A move no longer sends it: a group with a copy removes that itself.</summary>
    public void RemoveGarbage(Space elements, ReadOnlySpan<byte> key)
    {
        _undo?.Remember(state, elements, key, revision: 0);
        state.Remove(elements, key);
        WrittenHash += HashOf(elements, key, 0);
        HasIrreversibleChange |= _undo is null;
        if (partitions.IsExporting(elements.Partition))
            Remove(elements with { Keyspace = Keyspace.ChangedElements }, key, revision: 0);
    }

    /// <summary>
    /// Removes elements, or notes of changed elements, at consecutive positions. A move does not learn of it: unless they are garbage, call
    /// <see cref="RestartExport"/> too.
    /// </summary>
    public void RemoveRange(Space space, long first, long count)
    {
        var restore = state.RemoveRange(space, first, count);
        WrittenHash += HashOf(space, [], HashOf(space, [], (ulong)first) + (ulong)count);
        _undo?.RememberClear(restore);
        HasIrreversibleChange |= _undo is null;
    }

    /// <summary>Ends the transfer of an exported partition, also if the entry is rolled back: the sender may have found records absent.</summary>
    public void RestartExport(uint partition)
    {
        if (!partitions.IsExporting(partition))
            return;
        if (!_emptied.Contains(partition))
            _emptied.Add(partition);
        EndTransfer(partition);
    }

    /// <summary>True while the changes of a partition are listed for a move or a split.</summary>
    public bool IsExporting(uint partition) => partitions.IsExporting(partition);

    /// <summary>True while a partition is exported to two halves.</summary>
    public bool IsSplitting(uint partition) => partitions.FindAny(partition) is { Transfer: { Phase: PartitionPhase.Exporting, Peer: 0 } };

    /// <summary>Adds a key, or an element, to the list of changed ones of a moving partition.</summary>
    public void ListAsChanged(uint partition, ReadOnlySpan<byte> key, bool isElement = false) =>
        Write(new Space(partition, isElement ? Keyspace.ChangedElements : Keyspace.Changes), key, new RecordHeader(_index, 0), []);

    /// <summary>Adds the expiry of a key to the change history, unless the key exists again.</summary>
    public void AddExpiredChange(uint partition, ReadOnlySpan<byte> key)
    {
        if (!state.TryGetListed(new Space(partition, Keyspace.User), key, out _))
            history.Remove(partition, ChangeKind.Expired, key);
    }

    /// <summary>Removes all records of a space at once. Returns their number.</summary>
    public long Clear(Space space)
    {
        NotePartition(space, []);
        HasChangedGuards |= space.Keyspace == Keyspace.Guards;
        foreach (var keyspace in DependentsOf(space.Keyspace))
        {
            if (state.Count(space with { Keyspace = keyspace }) > 0)
                Clear(space with { Keyspace = keyspace });
        }

        if (space.Keyspace is Keyspace.Collections or Keyspace.Garbage)
            collections.Forget();
        if (KeyChanges.IsRecording && space.Keyspace == Keyspace.User)
            KeyChanges.RecordAll(_index);
        if (space.Keyspace == Keyspace.User && partitions.IsExporting(space.Partition) && !_emptied.Contains(space.Partition))
            _emptied.Add(space.Partition);
        var count = state.Count(space);
        var restore = state.Clear(space);
        WrittenHash += HashOf(space, [], (ulong)count);
        _undo?.RememberClear(restore);
        HasIrreversibleChange |= _undo is null;
        if (count > 0 && IsUserChange(space))
            history.Remove(space.Partition, ChangeKind.Cleared, []);
        return count;
    }

    /// <summary>Replaces all records of a space at once by those of another partition, which then has none.</summary>
    public void Replace(Space space, uint from)
    {
        Clear(space);
        foreach (var keyspace in DependentsOf(space.Keyspace).Prepend(space.Keyspace))
        {
            var (source, target) = (new Space(from, keyspace), space with { Keyspace = keyspace });
            state.Move(source, target);
            WrittenHash += HashOf(source, [], (ulong)state.Count(target));
            _undo?.RememberClear(() => state.Move(target, source));
        }

        collections.Forget();
    }

    /// <summary>Ends the transfer of a partition to another group. The partition stays here, and the sender starts again.</summary>
    public void EndTransfer(uint number)
    {
        var partition = partitions.FindAny(number)!;
        using var value = new PooledBuffer();
        (partition with { Transfer = partition.Transfer.AtRest }).Write(value);
        Write(new Space(number, Keyspace.Partition), [], new RecordHeader(_index + partition.Offset, 0), value.Span);
        Clear(new Space(number, Keyspace.Changes));
    }

    /// <summary>Makes the following changes undoable by <see cref="RollBack"/>.</summary>
    public void BeginUndo(UndoLog undo)
    {
        undo.Clear();
        _undo = undo;
    }

    /// <summary>Like <see cref="BeginUndo"/>, for a command on one key that turns out to change further records.</summary>
    public void EnsureUndo()
    {
        if (_undo is null)
            BeginSeveralChanges?.Invoke();
    }

    /// <summary>Makes the changes final.</summary>
    public void EndUndo()
    {
        _undo?.Clear();
        _undo = null;
    }

    /// <summary>From now on, the entry makes changes that cannot be undone.</summary>
    public void BeginIrreversibleChanges() => HasIrreversibleChange = true;

    /// <summary>Undoes every change since <see cref="BeginUndo"/>.</summary>
    public void RollBack()
    {
        Invariant.That(_undo is not null, "rolled back without an undo log");
        var exported = partitions.AnyExporting ? _undo.KeysWhere(IsSent) : [];
        if (_undo.HasChanged(Keyspace.Collections) || _undo.HasChanged(Keyspace.Garbage))
            collections.Forget();
        _undo.Restore(state);
        WrittenHash = 0;
        history.DiscardOpenEntry();
        // The sender may have read the changes that are undone here, so it must read these records again.
        // Each key counts once in the hash: how often the undo log has saved it depends on this replica's store.
        foreach (var keys in exported.GroupBy(c => (c.Space.Partition, IsElement: c.Space.Keyspace is Keyspace.Elements or Keyspace.ChangedElements)))
        {
            foreach (var key in keys.Select(changed => changed.Key).Distinct(BytesComparer.Instance))
            {
                ListAsChanged(keys.Key.Partition, key, keys.Key.IsElement);
                if (!keys.Key.IsElement)
                    collections.OnRestored(keys.Key.Partition, key);
            }
        }

        // The sender may have found any of the keys absent.
        foreach (var partition in _emptied)
            EndTransfer(partition);
    }

    /// <summary>Undoes the changes of an entry that runs again. Unlike <see cref="RollBack"/>, it leaves no trace for a move.</summary>
    public void UndoAttempt()
    {
        _undo?.Restore(state);
        collections.Forget();
    }

    /// <summary>Returns the keyspaces whose records end with all records of another one.</summary>
    private static Keyspace[] DependentsOf(Keyspace keyspace) => keyspace switch
    {
        Keyspace.User => [Keyspace.Waits, Keyspace.Elements, Keyspace.Collections, Keyspace.Garbage],
        Keyspace.Changes => [Keyspace.ChangedElements],
        _ => [],
    };

    /// <summary>True if the keys of a space name records that are on their way to another group.</summary>
    private bool IsSent(Space space) =>
        space.Keyspace is Keyspace.User or Keyspace.Changes or Keyspace.Elements or Keyspace.ChangedElements
        && partitions.IsExporting(space.Partition);

    private static bool IsSameEverywhere(Space space) => space.Keyspace is not (Keyspace.Prepared or Keyspace.Decisions);

    private static ulong HashOf(Space space, ReadOnlySpan<byte> key, ulong record) =>
        XxHash3.HashToUInt64(key, (long)(record ^ ((ulong)space.Partition << 8) ^ (byte)space.Keyspace));

    /// <summary>True for changes that watchers see. They see staged ones when the transaction commits.</summary>
    private bool IsUserChange(Space space) => space.Keyspace == Keyspace.User && !IsTransfer;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void OnWritten(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value, bool isNew, bool hasExpired)
    {
        if (IsSameEverywhere(space))
            WrittenHash += HashOf(space, key, XxHash3.HashToUInt64(value, header.ExpireAt ^ (long)header.Revision ^ ((long)header.Kind << 60)));
        // Set after the write: a store that throws has rejected the record and changed nothing.
        HasIrreversibleChange |= _undo is null;
        if (!IsUserChange(space) || header.Kind == ValueKind.Lock || (value.IsEmpty && UsedQueue.IsReceipt(key)))
            return;
        var events = Cause.OfWrite(isNew, hasExpired);
        if (state.IsActive)
            state.AddEvents(space, key, events);
        else
            history.Put(space.Partition, key, header, header.Kind.SendsValueToWatches() ? value : [], events);
    }

    private void NotePartition(Space space, ReadOnlySpan<byte> key)
    {
        // The record of dropped partitions, in partition 0 with an empty key, changes with their own records.
        if (space.Keyspace == Keyspace.Partition && (space.Partition != 0 || !key.IsEmpty) && !ChangedPartitions.Contains(space.Partition))
            ChangedPartitions.Add(space.Partition);
    }

    private void Remember(Space space, ReadOnlySpan<byte> key, ulong revision)
    {
        NoteChange(space, key);
        _undo?.Remember(state, space, key, revision);
    }

    private void NoteChange(Space space, ReadOnlySpan<byte> key)
    {
        NotePartition(space, key);
        HasChangedSystemRecord |= space.Keyspace == Keyspace.System;
        HasChangedGuards |= space.Keyspace == Keyspace.Guards;
        if (space.Keyspace is not (Keyspace.User or Keyspace.Elements))
            return;
        if (KeyChanges.IsRecording && space.Keyspace == Keyspace.User)
            KeyChanges.Record(space.Partition, key, _index);
        if (!partitions.IsExporting(space.Partition))
            return;
        ChangedExport = space.Partition;
        ListAsChanged(space.Partition, key, space.Keyspace == Keyspace.Elements);
    }
}
