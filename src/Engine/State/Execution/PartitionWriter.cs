using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Changes the current partition as a whole: its settings, or all of its records.
/// Invariant: a repeated drop of a partition returns no lower revision than the first one (<c>PartitionTests</c>).
/// Invariant: the list of changed keys of an exported partition has a maximum size. Above it, the transfer ends
/// (<c>PartitionTransferTests</c>).
/// </summary>
internal sealed class PartitionWriter(CommandContext context, StagedState state, PartitionTable partitions)
{
    /// <summary>
    /// Bytes that the list of changed keys may take in addition to the partition's own size, and the approximate overhead of one such key.
    /// </summary>
    private const long SpareNoteBytes = 64 << 20, NoteBytes = 64;

    /// <summary>Bytes of keys with an expiry, their overhead included, among which one entry searches for the locks of a partition.</summary>
    private const long MaxSearchedBytes = 1 << 20;

    /// <summary>Milliseconds of an outage that the locks behind the searched keys may lose. A longer outage ends the transfer.</summary>
    private const long ToleratedOutage = 1_000;

    /// <summary>
    /// Bytes of locks after which the activation of a partition renews no further ones. They fit into the room that a store keeps for any entry.
    /// </summary>
    private const long MaxRenewedBytes = 512 << 10;

    /// <summary>The offset that the last <see cref="RaiseAll"/> has stored.</summary>
    public ulong RaisedOffset { get; private set; }

    private Space Users => new(context.PartitionNumber, Keyspace.User);

    /// <summary>
    /// True if the group may import the partition. Only a restore imports partition 0, the default tenant: in group 0 it is the catalogue, and
    /// earlier feature levels refuse it.
    /// </summary>
    public bool CanImport => context.PartitionNumber != 0 || (context.Level >= 2 && context.Group != 0);

    /// <summary>
    /// Stores the settings of the partition. From the next entry on, its revisions are above <paramref name="minRevision"/>.
    /// </summary>
    public void Write(ulong minRevision, PartitionQuota quota, PartitionTransfer transfer)
    {
        var raised = minRevision > context.Index ? minRevision - context.Index : 0;
        Write(context.Partition with { Offset = Math.Max(context.Partition.Offset, raised), Quota = quota, Transfer = transfer });
    }

    /// <summary>Gives partition 0 of an unused group, and all later ones, revisions above the log time in microseconds.</summary>
    public void BeginRevisionsAtDate()
    {
        // After a recovery, the log index of an empty group contains the date already.
        var own = Partition.Own with { Offset = Math.Max(RevisionClock.MicrosecondsOf(context.Time), context.Index) - context.Index };
        Write(own);
        // New partitions begin above the dropped ones, which this record describes.
        WriteRecord(own, []);
        context.Records.History.OnRaised(context.Index, Partition.Own, own.Offset);
    }

    /// <summary>Gives all partitions of the group revisions above this one, from the next entry on.</summary>
    public void RaiseAll(ulong revision)
    {
        if (partitions.LeastOffset is null)
        {
            // The distance of a token stops telling whether it precedes a restore.
            foreach (var partition in partitions.All.Values.OrderBy(p => p.Number))
            {
                if (FirstValidTokenOf(partition) is > 0 and var token && state.Count(new Space(partition.Number, Keyspace.User)) > 0)
                    context.Guards.EndTokensBelow(partition.Number, token, context.Index + partition.Offset);
            }
        }

        RaisedOffset = Math.Max(partitions.LeastOffset ?? 0, Math.Max(revision, context.Index) - context.Index);
        context.Scratch.Clear();
        context.Scratch.WriteUInt64(RaisedOffset);
        context.Records.Write(Keyspace.System, PartitionTable.LeastOffsetKey, new RecordHeader(context.Index, 0), context.Scratch.Span);
    }

    /// <summary>Returns the revision below which deliveries precede a restore or a recovery.</summary>
    public ulong FirstValidTokenOf(Partition partition) => Math.Max(
        partitions.LeastOffset is null ? RevisionClock.FirstValidTokenByDistance(context.Index + partition.Offset) : 1,
        context.Guards.Of(partition.Number).FirstValidToken);

    public void Write(Partition partition)
    {
        partition = partitions.Raise(partition);
        if (partition.IsServed && !context.Partition.IsServed && context.Level >= CommandEnvelope.TenureLevel)
            partition = partition.WithNextTenure();
        context.SelectPartition(partition);
        WriteRecord(partition, Partition.KeyOf(partition.Number));
    }

    /// <summary>
    /// Removes the partition with all of its records and returns the number of keys. The group remembers a partition that it has released,
    /// so that a late message cannot make it serve the partition again.
    /// </summary>
    public long Drop()
    {
        if (context.Partition.Transfer.Phase != PartitionPhase.Released)
        {
            // Keep the revision offset: if the first answer was lost, the repeated request must not report a lower revision.
            if (context.Partition.Offset > partitions.DefaultsFor(context.PartitionNumber).Offset)
                WriteRecord(new Partition(0, context.Partition.Offset, default), []);
            context.Records.Clear(new Space(context.PartitionNumber, Keyspace.Partition));
        }
        else
        {
            context.Records.History.DropReleased(context.PartitionNumber);
        }

        context.Records.Clear(new Space(context.PartitionNumber, Keyspace.Guards));
        return Clear();
    }

    /// <summary>Returns a partition that a restore has filled, and whose records no other partition has taken yet; else null.</summary>
    public Partition? FindRestored(uint number, ulong order) =>
        partitions.FindServed(number) is { } restored && restored.Transfer.Order == order ? restored : null;

    /// <summary>
    /// Replaces the keys and guards of the partition by those of a restored one, which ends. Revisions continue above those of both, and
    /// watches learn that changes are missing.
    /// </summary>
    public void TakeRecords(Partition restored)
    {
        var number = context.PartitionNumber;
        // To a watch, the removal alone would look like an empty tenant.
        context.Records.IsTransfer = true;
        ClearChangedKeys();
        context.Records.Replace(Users, restored.Number);
        context.Records.Replace(new Space(number, Keyspace.Guards), restored.Number);
        context.Guards.Load(restored.Number);
        // The record stops a late command from importing the partition again.
        WriteRecord(restored with { Transfer = new PartitionTransfer(PartitionPhase.Released, 0, 0, Order: restored.Transfer.Order) }, []);
        Write(context.Index + restored.Offset, context.Partition.Quota, context.Partition.Transfer);
        context.Records.History.Receive(number, context.Revision, [], 0);
    }

    /// <summary>Removes all user records of the partition and its list of changed keys. Returns the number of user records.</summary>
    public long Clear()
    {
        ClearChangedKeys();
        return context.Records.Clear(Users);
    }

    /// <summary>
    /// Reads records to send to another group. Records of a released partition do not expire here: the receiving group expires
    /// them and reports it to watches.
    /// </summary>
    public void Read(IReadOnlyList<RecordName> keys, bool tellsRemoved, PooledBuffer into) =>
        RecordTransfer.Read(state, context.PartitionNumber, context.Partition.Transfer.Phase == PartitionPhase.Released ? 0 : context.Time, keys,
            tellsRemoved, into);

    /// <summary>
    /// Ends the transfer to another group if the list of changed keys has outgrown the partition, for example while that group has no
    /// leader. The sender then starts again.
    /// </summary>
    /// <returns>True if the transfer was ended.</returns>
    public bool TryEndOversizedExport()
    {
        if (context.Partition.Transfer.Phase != PartitionPhase.Exporting
            || SizeOf(Keyspace.Changes) + SizeOf(Keyspace.ChangedElements) <= SizeOf(Keyspace.User) + SizeOf(Keyspace.Elements) + SpareNoteBytes)
            return false;
        Write(0, context.Partition.Quota, context.Partition.Transfer.AtRest);
        ClearChangedKeys();
        return true;
    }

    /// <summary>
    /// Lists the locks of all exported partitions as changed. An outage has moved their deadlines to a later log time without a change of
    /// their records, so the copies in the other group would end too early.
    /// </summary>
    /// <param name="outage">Milliseconds for which the lease clock was paused.</param>
    /// <param name="latest">Latest expiry that the record of a lock can have.</param>
    public void ResendExportedLocks(long outage, long latest)
    {
        if (!partitions.AnyExporting)
            return;
        foreach (var number in partitions.All.Keys.Where(partitions.IsExporting).Order())
        {
            var names = new List<byte[]>();
            if (!TryListLocks(new Space(number, Keyspace.User), latest, names) && outage > ToleratedOutage)
            {
                context.Records.EndTransfer(number);
                continue;
            }

            foreach (var name in names)
                context.Records.ListAsChanged(number, name);
        }
    }

    /// <summary>
    /// Gives the claims of an arriving partition time for a renewal, which no group has accepted since the release. The locks that end
    /// first come first, because one entry may not reach all.
    /// </summary>
    public void RenewImportedLocks()
    {
        var names = new List<byte[]>();
        _ = TryListLocks(Users, context.Time + LockValue.WaitingTimeToLive, names);
        using var stored = new PooledBuffer();
        using var renewed = new PooledBuffer();
        var bytes = 0L;
        for (var i = 0; i < names.Count && bytes < MaxRenewedBytes; i++)
        {
            stored.Clear();
            renewed.Clear();
            state.Read(Users, names[i], stored, out var header);
            bytes += stored.Length;
            LockValue.Shift(stored.Span, by: 0, renewed, renewedAt: context.Locks.Now);
            // The record's own expiry stays: the next scan finds no expired claim, and sets it anew.
            context.Records.Rewrite(Users, names[i], header, renewed.Span);
        }
    }

    /// <summary>Searches in the order of expiry, without reading from disk. Returns false if keys are left.</summary>
    private bool TryListLocks(Space users, long latest, List<byte[]> names)
    {
        using var cursor = new ExpiryCursor();
        cursor.MoveTo(0, users, []);
        for (var bytes = 0L; state.TryMoveToNextExpiry(latest, cursor, inSpace: true); cursor.MovePastRecord())
        {
            bytes += cursor.Key.Length + NoteBytes;
            if (bytes > MaxSearchedBytes)
                return false;
            if (context.Locks.IsLock(users, cursor.Key.Span))
                names.Add(cursor.Key.Span.ToArray());
        }

        return true;
    }

    private long SizeOf(Keyspace keyspace) =>
        new Space(context.PartitionNumber, keyspace) is var space ? state.DataBytes(space) + (NoteBytes * state.Count(space)) : 0;

    public void ClearChangedKeys() => context.Records.Clear(new Space(context.PartitionNumber, Keyspace.Changes));

    /// <summary>
    /// Removes all user records for a client. A running transfer starts again, because the list of changed keys does not contain
    /// the removed keys.
    /// </summary>
    public long ClearForClient()
    {
        context.Tracker.NoteAll();
        // Refused in a transaction over several groups.
        if (!context.Meter.CountAccess() || state.IsActive || !(context.Guards.AllowsAll() || context.Reply.Refuse(ResultStatus.StaleToken)))
            return 0;
        Invariant.That(!context.Holds.IsAnyHeld(context.PartitionNumber),
            $"all of partition {context.PartitionNumber} is removed while a transaction holds some of it");
        context.Guards.RemoveAllShownTokens();
        if (context.Partition.Transfer.Phase == PartitionPhase.Exporting)
            context.Records.EndTransfer(context.PartitionNumber);
        return context.Records.Clear(Users);
    }

    private void WriteRecord(Partition partition, ReadOnlySpan<byte> key)
    {
        context.Scratch.Clear();
        partition.Write(context.Scratch);
        context.Records.Write(new Space(partition.Number, Keyspace.Partition), key, new RecordHeader(context.Revision, 0), context.Scratch.Span);
    }
}
