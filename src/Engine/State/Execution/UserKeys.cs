using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// The user keys of the selected partition, as a command reads and writes them at the entry's log time. Each access counts against the
/// ceilings, and each write is checked against guards and the quota.
/// </summary>
/// <remarks>
/// Invariant: an expired record is absent for every command. Only <c>ExpireDueCommand</c> and overwriting remove it
/// (<c>StateMachineTests</c>).
/// Invariant: once a command would exceed a ceiling of <see cref="CommandLimits"/>, it reads and writes nothing more, and the state machine
/// rolls it back. The counts depend on earlier entries only, so all replicas decide the same (<c>CommandCeilingTests</c>).
/// Invariant: a command gets the bytes of the kind that it names and of no other (<c>ValueKindTests</c>).
/// </remarks>
internal sealed class UserKeys(CommandContext context, StagedState state, CommandMeter meter)
{
    private Space _users = Keyspace.User;

    public Space Users => _users;

    public void SelectPartition(uint partition) => _users = new Space(partition, Keyspace.User);

    /// <summary>
    /// Returns false, and refuses the command, if a guard protects the key from it. A command that
    /// changes several keys checks all of them before it writes.
    /// </summary>
    public bool GuardsAllow(ReadOnlySpan<byte> key) =>
        !context.Guards.AreInForce || context.Guards.Allows(key) || context.Reply.Refuse(ResultStatus.StaleToken);

    /// <summary>
    /// True if log time has passed the record's expiry, which is cut to milliseconds: the key exists until that millisecond has ended. Locks
    /// end by the lease clock instead.
    /// </summary>
    public bool IsExpired(in RecordHeader header) => IsExpired(ListedKey.Of(header));

    /// <inheritdoc cref="IsExpired(in RecordHeader)"/>
    public bool IsExpired(in ListedKey listed) => listed.IsExpiredAt(context.Time);

    /// <summary>Number of keys in the partition, including expired ones that are not removed yet.</summary>
    public long Count()
    {
        context.Tracker.NoteAll();
        return state.Count(_users);
    }

    /// <summary>Bytes of keys, values and elements in the partition, including expired ones that are not removed yet.</summary>
    public long CountBytes() => state.DataBytes(_users) + context.LargeCollections.BytesOf(_users.Partition);

    /// <summary>Finds the partition's next key; see <see cref="IGroupState.TryListNextKey"/>.</summary>
    public bool TryListNextKey(ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key, out ListedKey listed)
    {
        context.Tracker.NoteAll();
        return context.IsInScript && !context.MayWrite && context.Staged.ChangeCount > 0
            ? context.Staged.TryListNextStagedKey(_users, from, exclusive, key, out listed)
            : state.TryListNextKey(_users, from, exclusive, key, out listed);
    }

    /// <summary>Finds the partition's previous key; see <see cref="IGroupState.TryListPreviousKey"/>.</summary>
    public bool TryListPreviousKey(ReadOnlySpan<byte> before, PooledBuffer key, out ListedKey listed)
    {
        context.Tracker.NoteAll();
        return state.TryListPreviousKey(_users, before, key, out listed);
    }

    /// <summary>Counts a key that a scan lists without reading its record. Returns false if a ceiling would be exceeded.</summary>
    public bool CountListed(ReadOnlySpan<byte> key) => meter.CountAccess() && meter.CountRead(key.Length);

    /// <summary>
    /// True if a page of keys should end before this one: the query has read records from disk for some time, and this one is still there.
    /// </summary>
    public bool IsLeftOnDisk(ReadOnlySpan<byte> key) => state.IsLeftOnDisk(_users, key);

    /// <summary>Returns the position that a key has or would get in the partition.</summary>
    public long CountBelow(ReadOnlySpan<byte> key)
    {
        context.Tracker.NoteAll();
        return state.CountBelow(_users, key);
    }

    /// <summary>Finds a key by its position in the partition; see <see cref="IGroupState.TryGetKeyAt"/>.</summary>
    public bool TryGetKeyAt(long position, PooledBuffer key)
    {
        context.Tracker.NoteAll();
        return state.TryGetKeyAt(_users, position, key);
    }

    /// <summary>
    /// Appends the value of a live record to <paramref name="value"/>. Returns false, with an empty header, if there is none. A value of
    /// another kind refuses the command.
    /// </summary>
    public bool TryRead(ReadOnlySpan<byte> key, ValueKind kind, PooledBuffer value, out RecordHeader header) =>
        TryReadLive(key, kind, value, out header);

    /// <summary>
    /// Like <see cref="TryRead"/>, for a command that does not interpret the value: it accepts every kind that
    /// <see cref="ValueKindTable.AllowsKeyCommands"/>. The header has the kind.
    /// </summary>
    public bool TryReadAny(ReadOnlySpan<byte> key, PooledBuffer value, out RecordHeader header) => TryReadLive(key, null, value, out header);

    private bool TryReadLive(ReadOnlySpan<byte> key, ValueKind? kind, PooledBuffer value, out RecordHeader header)
    {
        header = default;
        if (!meter.CountAccess())
            return false;
        var length = value.Length;
        var found = state.Read(_users, key, value, out header);
        NoteRead(key, ListedKey.Of(header));
        // An expired record counts too, because it was read.
        if (meter.CountRead(key.Length + (long)value.Length - length) && found && !IsExpired(header))
        {
            if (kind is null ? header.Kind.AllowsKeyCommands(context.Level) : header.Kind == kind)
                return true;
            context.Reply.Refuse(ResultStatus.WrongKind);
        }

        value.SetLength(length);
        header = default;
        return false;
    }

    /// <summary>Returns the header of a live record, or false if there is none.</summary>
    public bool TryGetHeader(ReadOnlySpan<byte> key, out RecordHeader header)
    {
        header = default;
        if (meter.CountAccess() && meter.CountRead(key.Length))
        {
            var found = state.TryGetHeader(_users, key, out header);
            NoteRead(key, ListedKey.Of(header));
            if (found && !IsExpired(header))
                return true;
        }

        header = default;
        return false;
    }

    /// <summary>Like <see cref="TryGetHeader"/>, but without reading from disk.</summary>
    public bool TryGetListed(ReadOnlySpan<byte> key, out ListedKey listed)
    {
        listed = default;
        if (meter.CountAccess() && meter.CountRead(key.Length))
        {
            var found = state.TryGetListed(_users, key, out listed);
            NoteRead(key, listed);
            if (found && !IsExpired(listed))
                return true;
        }

        listed = default;
        return false;
    }

    /// <summary>True if the key's revision is <paramref name="expected"/>. An absent key has revision 0.</summary>
    public bool HasRevision(ReadOnlySpan<byte> key, ulong expected, out ulong found)
    {
        TryGetHeader(key, out var header);
        return (found = header.Revision) == expected;
    }

    /// <summary>Appends a stored record of any kind, expired or not.</summary>
    public bool TryReadStored(ReadOnlySpan<byte> key, PooledBuffer value, out RecordHeader header)
    {
        header = default;
        var length = value.Length;
        if (!meter.CountAccess())
            return false;
        var found = state.Read(_users, key, value, out header);
        NoteRead(key, ListedKey.Of(header));
        return found && meter.CountRead(key.Length + (long)value.Length - length);
    }

    /// <summary>Writes a record unchanged. Exceeding the partition's quota refuses the command.</summary>
    public void WriteStored(ReadOnlySpan<byte> key, in RecordHeader header, ReadOnlySpan<byte> value)
    {
        NoteWrite(key);
        if (!context.Reply.IsRefused && meter.CountAccess() && meter.CountWritten(key.Length + (long)value.Length)
            && (context.Quota.Admits(context.Partition, key, header.Kind, value) || context.Reply.Refuse(ResultStatus.QuotaExceeded)))
            context.Records.Write(_users, key, header, value);
    }

    public void RemoveStored(ReadOnlySpan<byte> key)
    {
        NoteWrite(key);
        if (!context.Reply.IsRefused && meter.CountAccess() && meter.CountWritten(key.Length))
            context.Records.Remove(_users, key, context.Revision);
    }

    /// <summary>
    /// Writes a record with this entry's revision, or removes the key if the new expiry has already passed. The record replaces one of any
    /// kind. A lock in its place, a guard or the partition's quota refuses the command.
    /// </summary>
    public void Write(ReadOnlySpan<byte> key, ValueKind kind, Expiry expiry, in RecordHeader before, ReadOnlySpan<byte> value)
    {
        Invariant.That(kind == ValueKind.Bytes || kind.AllowsKeyCommands(context.Level),
            "a command writes a kind of value that ValueKindTable does not allow at the group's feature level");
        // A lease of another partition, or one that this entry has ended, would never remove the record.
        if (!GuardsAllow(key)
            || (expiry.Mode == ExpiryMode.WithLease && !context.Guards.IsShown(expiry.Time)
                && !context.Reply.Refuse(context.Guards.RefusalOf(expiry.Time))))
            return;
        var expireAt = expiry.Resolve(context.Time, before.ExpireAt);
        // Checked before the expiry: removing a lock also removes the records that depend on its holder, which a write must not do.
        if (context.Locks.IsLock(_users, key))
        {
            context.Reply.Refuse(ResultStatus.WrongKind);
        }
        else if (expiry.IsTime && expireAt <= context.Time)
        {
            // An expiry of 0 or less is a time in the past, not "never".
            Remove(key);
            return;
        }

        WriteStored(key, new RecordHeader(context.Revision, expireAt, kind), value);
    }

    /// <summary>True if no guard, transaction or quota has to judge the writes of these new keys one by one.</summary>
    public bool CanAdd(in NewRecords records)
    {
        var guards = context.Guards.Current;
        for (var i = 0; guards.Sets.Count > 0 && i < records.Count; i++)
        {
            if (guards.FindSet(records.KeyAt(i)) is not null)
                return false;
        }

        return guards.IsEmpty && !context.Tracker.IsActive && !context.Holds.Any && context.Quota.HasRoomFor(context.Partition, records);
    }

    /// <summary>True if a prepared transaction holds the key. False for the transaction that is being prepared.</summary>
    public bool IsHeldByOther(ReadOnlySpan<byte> key) =>
        context.Holds.Any && !context.Tracker.IsActive && context.Holds.IsHeld(HeldKey.HashOf(_users.Partition, key));

    /// <summary>Removes a record; returns true if it was live. Removing a lock ends the claims of its holders and waiters.</summary>
    public bool Remove(ReadOnlySpan<byte> key)
    {
        if (context.Reply.IsRefused || !GuardsAllow(key))
            return false;
        var existed = TryGetListed(key, out var listed);
        if (!listed.IsLock || !context.Locks.Delete(key))
            RemoveStored(key);
        return existed && !meter.IsExceeded;
    }

    /// <summary>
    /// Records a read of a transaction that is being prepared. A key with an expiry is locked exclusively: otherwise it could expire for
    /// other readers while the transaction still depends on it.
    /// </summary>
    private void NoteRead(ReadOnlySpan<byte> key, in ListedKey listed)
    {
        // A refusal names a lock's holder for information only; no decision depends on it.
        if (!context.Tracker.IsActive || context.Reply.IsRefused)
            return;
        context.Tracker.NoteKey(_users.Partition, key, isExclusive: context.MayWrite && listed.ExpireAt != 0);
        if (listed.IsLock)
            context.Tracker.NoteLock(_users.Partition, key);
        if (listed.Kind == ValueKind.Queue)
            context.Tracker.NoteQueueRead(_users.Partition, key);
        if (listed.ExpireAt != 0)
            context.Tracker.NoteExpiry(listed.ExpireAt, context.Time);
    }

    private void NoteWrite(ReadOnlySpan<byte> key)
    {
        if (context.Tracker.IsActive)
            context.Tracker.NoteKey(_users.Partition, key, isExclusive: true);
        else if (context.Holds.Any)
            Invariant.That(!context.Holds.IsHeld(HeldKey.HashOf(_users.Partition, key)),
                $"a key of partition {_users.Partition} is changed while a transaction holds it");
    }
}
