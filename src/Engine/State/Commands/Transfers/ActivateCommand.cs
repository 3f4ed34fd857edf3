using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Partitions;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Ends the import of a partition: the group serves it from this entry on. The command contains the last changes from the other
/// group. New revisions are above those of the other group.
/// Result: Ok, also if the group already serves it; ConditionFailed if another transfer has imported it; Moved if the group has
/// no record of the partition.
/// Body: the other group (4), the transfer's number (8), the partition's last revision there (8), the latest changes there in the
/// format of <see cref="ReadHistoryCommand"/> or nothing (length, bytes), quota (33 or 41), <see cref="PartitionGuards"/> (length,
/// bytes), records (<see cref="RecordTransfer"/>).
/// Invariant: guards move with their partition, and into both halves of a divided one (<c>GuardTests</c>).
/// Invariant: from feature level 5 on, the revisions of a moved partition do not depend on other partitions (<c>QueueCommandTests</c>).
/// </summary>
public static class ActivateCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.Activate,
        CommandTraits.ForAnyPartition | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace | CommandTraits.IgnoresTransactions,
        TryApply);

    /// <summary>
    /// Appends the command to <paramref name="into"/>. <paramref name="history"/> is the body of a
    /// <see cref="ReadHistoryCommand"/> result, or empty; <paramref name="released"/> is the body of the
    /// <see cref="ReleaseCommand"/> result.
    /// </summary>
    public static void Encode(PooledBuffer into, uint from, ulong number, ulong lastRevision, ReadOnlySpan<byte> history, ReadOnlySpan<byte> released)
    {
        var envelope = into.Length;
        into.WriteEnvelope(CommandKind.Activate);
        var reader = new ByteReader(released);
        if (PartitionQuota.TryRead(ref reader, out var carried))
            CommandEnvelope.RequireLevel(into.WritableSpan[envelope..], carried.Level);
        if (reader.TryReadBytes(out var guards) && PartitionGuards.TryRead(guards, out var guarded))
            CommandEnvelope.RequireLevel(into.WritableSpan[envelope..], guarded.Level);
        into.WriteUInt32(from);
        into.WriteUInt64(number);
        into.WriteUInt64(lastRevision);
        into.WriteBytes(history);
        into.Write(released);
    }

    /// <summary>Appends the command for a partition that comes from a backup. Its last records have been sent before.</summary>
    public static void Encode(PooledBuffer into, ulong number, ulong lastRevision, PartitionQuota quota, PartitionGuards guards)
    {
        ArgumentNullException.ThrowIfNull(guards);
        using var released = new PooledBuffer();
        using var guarded = new PooledBuffer();
        quota.Write(released);
        guards.Write(guarded);
        released.WriteBytes(guarded.Span);
        Encode(into, BeginImportCommand.Backup, number, lastRevision, [], released.Span);
    }

    /// <summary>Returns the transfer's number in an encoded command. For a restore, that is also its order.</summary>
    public static ulong NumberOf(ReadOnlySpan<byte> command) =>
        new ByteReader(command[(CommandEnvelope.Size + sizeof(uint))..]).TryReadUInt64(out var number) ? number : 0;

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!reader.TryReadUInt32(out var from) || !reader.TryReadUInt64(out var number)
            || !reader.TryReadUInt64(out var lastRevision) || lastRevision >> 59 != 0
            || !reader.TryReadBytes(out var history) || !TryReadHistory(history, out var since, out var entries)
            || !PartitionQuota.TryRead(ref reader, out var quota) || quota.Level > context.Level
            || !reader.TryReadBytes(out var guards) || !PartitionGuards.TryRead(guards, out var guarded)
            || context.Level < guarded.Level
            || !RecordTransfer.IsReadable(reader.Rest, context.Level))
            return false;
        var transfer = context.Partition.Transfer;
        if (!transfer.IsImport(from, number))
        {
            // A partition that is released without a transfer number was never complete here.
            var isIncomplete = transfer is { Phase: PartitionPhase.Importing } or { Phase: PartitionPhase.Released, Number: 0 };
            return context.Reply.Write(
                !context.IsPartitionKnown ? ResultStatus.Moved : isIncomplete ? ResultStatus.ConditionFailed : ResultStatus.Ok);
        }

        // Since the release, no owner could renew a lock.
        if (context.Level >= 3 && from != BeginImportCommand.Backup)
            context.PartitionWriter.RenewImportedLocks();
        ImportCommand.WriteRecords(context, transfer, reader.Rest, renewsLocks: context.Level >= 3);
        var expired = new List<RecordName>();
        // The received changes already report keys that have expired in the other group since the release. This group must not
        // report them again.
        var isLong = !context.Transfer.TryRemoveExpired(context.PartitionNumber, entries, context.Level)
            | context.Transfer.ListKeys(context.PartitionNumber, onlyChanged: true, behind: null, uint.MaxValue, expired);
        // Watches may already know later changes: keys that have expired in the other group since the release.
        for (var known = new ChangedEntries(entries); known.MoveNext();)
            lastRevision = Math.Max(lastRevision, known.Revision);
        // Keys that have expired during the move get a revision of their own, so that a watch at the last revision still reports
        // them.
        if (expired.Count > 0)
            lastRevision++;
        // The queues that get these messages need a revision above that of their restored records.
        var hasParcels = from == BeginImportCommand.Backup && QueueParcel.FindStored(context) is not null;
        if (hasParcels)
            lastRevision++;
        // Without the earlier changes, the history records at least that some are missing.
        var first = history.IsEmpty || isLong ? lastRevision : since;
        context.Records.History.Receive(context.PartitionNumber, first, isLong ? [] : entries, transfer.TimeShift);
        foreach (var name in expired)
            context.Records.AddExpiredChange(context.PartitionNumber, name.Key);
        context.PartitionWriter.ClearChangedKeys();
        // The import has begun with the offset of the group's dropped partitions. A queue would take that jump for a restore.
        if (context.Level >= 5 && from != BeginImportCommand.Backup)
            context.SelectPartition(context.Partition with { Offset = 0 });
        context.PartitionWriter.Write(lastRevision, quota, transfer.AtRest);
        context.Garbage.Schedule(context.PartitionNumber);
        if (hasParcels)
            QueueParcel.DeliverStored(context);
        if (context.Level >= RevisionClock.Level && from == BeginImportCommand.Backup)
            guarded = guarded.WithFirstValidToken(context.Revision);
        else if (context.Level >= RevisionClock.Level && guarded.FirstValidToken == 0)
            guarded = guarded.WithFirstValidToken(RevisionClock.FirstValidTokenByDistance(lastRevision));
        context.Guards.TryWrite(guarded, context.Revision);
        return context.Reply.Write(ResultStatus.Ok);
    }

    private static bool TryReadHistory(ReadOnlySpan<byte> history, out ulong since, out ReadOnlySpan<byte> entries)
    {
        var reader = new ByteReader(history);
        var isRead = reader.TryReadUInt64(out since) && ChangedEntries.AreWellFormed(reader.Rest);
        entries = reader.Rest;
        return isRead || history.IsEmpty;
    }
}
