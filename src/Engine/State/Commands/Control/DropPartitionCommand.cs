using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;

namespace RaftKv.Engine.State.Commands.Control;

/// <summary>
/// Removes the partition in the envelope with all its records, in constant time. Repeating the command does no harm.
/// Result: Ok and the number of keys. The result's revision is at least as high as any that the partition had in this group, also
/// if the partition was dropped before. A tenant that is created later starts above it.
/// Body: empty to delete the partition. After a move: the order (8) of the transfer. Then the command removes only the part that
/// the group has released, or received incompletely, by a transfer up to that order, and nothing if the partition has come back
/// since. Partition 0 needs an order: the command ends its import from a backup, and the group serves it again without keys.
/// </summary>
public static class DropPartitionCommand
{
    internal static CommandDefinition Definition { get; } =
        new(CommandKind.DropPartition, CommandTraits.ForAnyPartition | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace, TryApply);

    /// <summary>
    /// Appends the command to <paramref name="into"/>. Before it is sent, its envelope needs a partition other than 0.
    /// </summary>
    public static void Encode(PooledBuffer into) => into.WriteEnvelope(CommandKind.DropPartition);

    /// <summary>
    /// Appends a command that removes the rest of a released partition. <paramref name="order"/> is the catalogue's revision of
    /// the move.
    /// </summary>
    public static void Encode(PooledBuffer into, ulong order)
    {
        into.WriteEnvelope(CommandKind.DropPartition);
        into.WriteUInt64(order);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        var order = 0UL;
        if ((context.PartitionNumber == 0 && body.IsEmpty) || !context.PartitionWriter.CanImport
            || (!body.IsEmpty && !(reader.TryReadUInt64(out order) && reader.AtEnd)))
            return false;
        var transfer = context.Partition.Transfer;
        if (context.PartitionNumber == 0)
            return context.Reply.WriteNumber(EndOwnImport(context, order));
        // The partition was to move here, and moved to another group instead. A record of that stops a late command from
        // importing it.
        if (!body.IsEmpty && (!context.IsPartitionKnown || transfer.Phase == PartitionPhase.Importing) && transfer.Order <= order)
        {
            transfer = new PartitionTransfer(PartitionPhase.Released, 0, 0, Order: order);
            context.PartitionWriter.Write(0, default, transfer);
        }

        var isRemoved = body.IsEmpty || (transfer.Phase == PartitionPhase.Released && transfer.Order <= order);
        return context.Reply.WriteNumber(isRemoved ? context.PartitionWriter.Drop() : 0);
    }

    private static long EndOwnImport(CommandContext context, ulong order)
    {
        var transfer = context.Partition.Transfer;
        if (transfer.Order > order || context.Partition.IsPaused)
            return 0;
        var removed = transfer.IsServed ? 0 : context.PartitionWriter.Clear();
        // Watches have not heard that the import has discarded the keys of the library.
        if (!transfer.IsServed && removed == 0 && context.Level >= 4)
            context.Records.History.Remove(0, ChangeKind.Cleared, []);
        // The order stays, so that a late BeginImport does nothing.
        context.PartitionWriter.Write(0, context.Partition.Quota, transfer.AtRest with { Order = order });
        return removed;
    }
}
