using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Machine;

/// <summary>Finds the partitions to which a command may add data. It does not read the state, so overwriting a key counts as adding.</summary>
public static class CommandGrowth
{
    /// <summary>Replaces the content of a list by these partitions.</summary>
    public static void FindPartitions(ReadOnlySpan<byte> command, List<uint> partitions)
    {
        partitions.Clear();
        if (!CommandBatches.TryRead(command, out var batches))
        {
            if (AddsData(CommandEnvelope.Kind(command)))
                partitions.Add(CommandEnvelope.Partition(command));
            return;
        }

        while (batches.TryReadNext(out var partition, out var batch))
        {
            if (AddsData(batch))
                partitions.Add(partition);
        }
    }

    private static bool AddsData(BatchCommand batch)
    {
        for (var commands = batch.Commands; BatchCommand.TryReadCommand(ref commands, out var kind, out var body);)
        {
            RequiredCommand.Unwrap(ref kind, ref body);
            if (AddsData(kind))
                return true;
        }

        return false;
    }

    private static bool AddsData(CommandKind kind) =>
        !kind.Has(CommandTraits.ReadOnly | CommandTraits.NeedsNoSpace | CommandTraits.NeedsNoMemory | CommandTraits.Internal);
}
