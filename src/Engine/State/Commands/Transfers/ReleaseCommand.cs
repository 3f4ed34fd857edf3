using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;

using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Releases the partition if the changes that are not sent yet fit into the result. This is the commit point of the transfer,
/// which can only be completed from here on, unless the other group is given up.
/// Result: Ok, then the data that the other group needs, in the format of <see cref="ActivateCommand"/>: quota (33 or 41), guards
/// (length, bytes), records. The result's revision is the partition's last. A repeated command returns the same. ConditionFailed
/// if there are too many changes, or this transfer is not the current one.
/// Body: the transfer's number (8), maximum bytes of records (4). From feature level 4 on, 1 (1) can follow: the command then also ends
/// as ConditionFailed if the changes report the rename of a large collection.
/// </summary>
public static class ReleaseCommand
{
    // No group serves a released partition until the other group has activated it. A full disk must not interrupt that.
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.Release,
        CommandTraits.ForAnyPartition | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace | CommandTraits.Urgent,
        TryApply);

    /// <summary>Maximum number of expired records that one entry removes.</summary>
    private const int MaxExpired = 10_000;

    public static void Encode(PooledBuffer into, ulong number, uint maxBytes, bool refusesRenames = false)
    {
        into.WriteEnvelope(CommandKind.Release);
        into.WriteUInt64(number);
        into.WriteUInt32(maxBytes);
        if (refusesRenames)
            into.WriteByte(1);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!reader.TryReadUInt64(out var number) || !reader.TryReadUInt32(out var maxBytes)
            || !(reader.AtEnd || (reader.Rest is [1] && context.Level >= LargeCollections.RenameMarkLevel)))
            return false;
        var partition = context.Partition;
        if (partition.Transfer.Phase is not (PartitionPhase.Exporting or PartitionPhase.Released) || partition.Transfer.Number != number)
            return context.Reply.Write(ResultStatus.ConditionFailed);

        // Clients have seen that these keys are gone. The other group has another log time, and must not receive them.
        var expired = 0;
        context.Expired.Cursor.MoveTo(0, new Space(partition.Number, Keyspace.User), []);
        while (partition.Transfer.Phase == PartitionPhase.Exporting && expired <= MaxExpired && context.Expired.RemoveNext(inSpace: true))
            expired++;
        var keys = new List<RecordName>();
        // A released partition never changes, so a repeated command returns the same records.
        var isReleased = partition.Transfer.Phase == PartitionPhase.Released;
        var limit = isReleased ? uint.MaxValue : Math.Min(maxBytes, ExportCommand.PageCeiling);
        var more = context.Transfer.ListKeys(context.PartitionNumber, onlyChanged: true, behind: null, limit, keys);
        var hasRename = !reader.AtEnd && !isReleased && keys.Exists(name => name.IsElement && CollectionHead.MarksRename(name.Key));
        if (more || hasRename || expired > MaxExpired || context.Expired.HasSkipped)
            return context.Reply.Write(ResultStatus.ConditionFailed);

        context.Reply.Write(ResultStatus.Ok);
        partition.Quota.Write(context.Reply.Buffer);
        context.Scratch.Clear();
        var token = context.Level >= RevisionClock.Level ? context.PartitionWriter.FirstValidTokenOf(partition) : 0;
        context.Guards.Current.WithFirstValidToken(token).WriteStored(context.Scratch);
        context.Reply.Buffer.WriteBytes(context.Scratch.Span);
        context.PartitionWriter.Read(keys, tellsRemoved: true, context.Reply.Buffer);
        if (!isReleased)
            context.PartitionWriter.Write(0, partition.Quota, partition.Transfer with { Phase = PartitionPhase.Released });
        return true;
    }
}
