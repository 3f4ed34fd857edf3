using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Begins to import the partition from another group, and removes the parts of an earlier attempt. Repeating the command does no
/// harm, however late. From feature level 3 on, it measures the difference of the two log times again, for the records that follow.
/// Result: Ok and log time (8); ConditionFailed if the group serves the partition, or a later order has moved it.
/// Body: the other group (4), the transfer's number (8), the order (8), the current log time of the other group (8).
/// A restore imports from a backup, which has the number <see cref="Backup"/> instead of a group's. Such an import can take a partition that
/// the group serves, if it has no keys: partition 0 of a data group, the default tenant, from feature level 2 on, and others from level 3 on.
/// ConditionFailed if the partition has keys, or if the catalogue has decided about it later than this order.
/// Invariant: a late command does not begin the import of a served partition again (<c>DefaultImportTests</c>, <c>EmptyPartitionTests</c>).
/// </summary>
public static class BeginImportCommand
{
    /// <summary>Takes the place of the other group's number if the records come from a backup.</summary>
    public const uint Backup = PartitionTransfer.Backup;

    internal static CommandDefinition Definition { get; } =
        new(CommandKind.BeginImport,
            CommandTraits.NeedsNoMemory | CommandTraits.ForAnyPartition | CommandTraits.ChangesSeveral | CommandTraits.IgnoresTransactions, TryApply)
        {
            // A move that has filled a disk removes its partial copy with this command.
            IsRemoval = static body => new ByteReader(body).TryReadUInt32(out var from) && from != Backup,
        };

    public static void Encode(PooledBuffer into, uint from, ulong number, ulong order, long time)
    {
        into.WriteEnvelope(CommandKind.BeginImport);
        into.WriteUInt32(from);
        into.WriteUInt64(number);
        into.WriteUInt64(order);
        into.WriteInt64(time);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!context.PartitionWriter.CanImport
            || !reader.TryReadUInt32(out var from) || !reader.TryReadUInt64(out var number) || !reader.TryReadUInt64(out var order)
            || !reader.TryReadInt64(out var time) || !reader.AtEnd || number == 0)
            return false;
        var known = context.Partition.Transfer;
        // A late command must not change a partition that the group serves.
        if (context.IsPartitionKnown && ((known.IsServed && !CanTake(context, from, order)) || known.Order > order
            // Another group has the keys of a released partition.
            || (context.Level >= 3 && from == Backup && known.Phase == PartitionPhase.Released)
            || (known.Phase == PartitionPhase.Importing && known.Peer == from && known.Number > number)))
            return context.Reply.Write(ResultStatus.ConditionFailed);

        // A repeated command keeps the parts that are already imported.
        if (known.IsImport(from, number))
        {
            if (context.Level >= 3 && from != Backup)
                context.PartitionWriter.Write(0, default, known with { TimeShift = context.Time - time });
            return context.Reply.WriteNumber(context.Time);
        }

        if (context.PartitionNumber == 0)
            Sometimes.Reached(Sometimes.DefaultTenantImported);
        context.PartitionWriter.Clear();
        context.PartitionWriter.Write(0, default,
            new PartitionTransfer(PartitionPhase.Importing, from, number, Order: order, TimeShift: context.Time - time));
        return context.Reply.WriteNumber(context.Time);
    }

    /// <summary>
    /// True if a restore may take a partition that the group serves: it has no keys, no transaction is about to write any, and the order is new.
    /// </summary>
    private static bool CanTake(CommandContext context, uint from, ulong order) =>
        (context.PartitionNumber == 0 || (context.Level >= 3 && from == Backup && context.Partition.Quota.Revision < order))
        && context.Partition.Transfer.Order < order && IsEmpty(context) && !context.Holds.IsAnyHeld(context.PartitionNumber);

    /// <summary>From feature level 4 on, the library's own state in the default tenant does not count.</summary>
    private static bool IsEmpty(CommandContext context) =>
        context.Keys.Count() == 0 || (context.PartitionNumber == 0 && context.Level >= 4 && FindApplicationKeyCommand.Find(context) is null);
}
