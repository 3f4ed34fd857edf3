using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Machine;

/// <summary>Finds the partitions to which a command may add data. It does not read the state, so overwriting a key counts as adding.</summary>
public static class CommandGrowth
{
    private const CommandTraits AddsNothing =
        CommandTraits.ReadOnly | CommandTraits.NeedsNoSpace | CommandTraits.NeedsNoMemory | CommandTraits.Internal;

    /// <summary>Replaces the content of a list by these partitions.</summary>
    /// <remarks>Commands that lead to a removal, such as an expiry time, count only in a severe shortage.</remarks>
    public static void FindPartitions(ReadOnlySpan<byte> command, bool isSevere, List<uint> partitions)
    {
        var accepted = isSevere ? AddsNothing : AddsNothing | CommandTraits.LeadsToRemoval;
        partitions.Clear();
        if (!CommandBatches.TryRead(command, out var batches))
        {
            if (!CommandEnvelope.Kind(command).Has(accepted))
                partitions.Add(CommandEnvelope.Partition(command));
            return;
        }

        while (batches.TryReadNext(out var partition, out var batch))
        {
            if (AddsData(batch, accepted))
                partitions.Add(partition);
        }
    }

    private static bool AddsData(BatchCommand batch, CommandTraits accepted)
    {
        for (var commands = batch.Commands; BatchCommand.TryReadCommand(ref commands, out var kind, out var body);)
        {
            RequiredCommand.Unwrap(ref kind, ref body);
            if (!kind.Has(accepted))
                return true;
        }

        return false;
    }
}
