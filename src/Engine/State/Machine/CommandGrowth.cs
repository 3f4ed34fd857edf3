using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Machine;

/// <summary>Finds out where a command may add data, and how much. Overwriting a key counts as adding.</summary>
public static class CommandGrowth
{
    private const CommandTraits AddsNothing = CommandTraits.NeedsNoMemory | CommandTraits.Internal;

    /// <summary>A body up to this length is not worth a look at the state. It counts as if it consisted of short elements.</summary>
    private const int ShortBody = 256, ShortBodyFactor = 4;

    /// <summary>Number of a batch's commands for which the state is read. Further copies count as the largest possible ones.</summary>
    private const int MaxLookups = 1024;

    /// <summary>Estimates what an encoded command adds to the indexes. For the thread that applies.</summary>
    /// <param name="unapplied">The sum of <see cref="Growth.SourceBytes"/> of the commands that will be applied before it.</param>
    public static Growth Estimate(ReadOnlySpan<byte> command, IGroupState state, long unapplied)
    {
        var sum = new Sum(state, unapplied);
        if (!CommandBatches.TryRead(command, out var batches))
        {
            sum.Add(CommandEnvelope.Partition(command), CommandEnvelope.Kind(command), command[CommandEnvelope.Size..]);
            return sum.Growth;
        }

        while (batches.TryReadNext(out var partition, out var batch))
        {
            for (var commands = batch.Commands; BatchCommand.TryReadCommand(ref commands, out var kind, out var body);)
                sum.Add(partition, kind, body);
        }

        return sum.Growth;
    }

    /// <summary>Replaces the content of a list by these partitions.</summary>
    /// <remarks>Commands that lead to a removal, such as an expiry time, count only in a severe shortage.</remarks>
    public static void FindPartitions(ReadOnlySpan<byte> command, bool isSevere, List<uint> partitions)
    {
        var accepted = isSevere ? AddsNothing : AddsNothing | CommandTraits.LeadsToRemoval;
        partitions.Clear();
        if (!CommandBatches.TryRead(command, out var batches))
        {
            if (!CommandEnvelope.Kind(command).Has(accepted) && !CommandTable.NeedsNoSpace(command))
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
        foreach (var (kind, body) in batch)
        {
            if (!kind.Has(accepted) && !CommandTable.NeedsNoSpace(kind, body))
                return true;
        }

        return false;
    }

    private struct Sum(IGroupState state, long unapplied)
    {
        private const long Most = Growth.Factor * CommandLimits.WriteCeiling;

        private int _lookups;

        public Growth Growth { get; private set; }

        public void Add(uint partition, CommandKind kind, ReadOnlySpan<byte> body)
        {
            RequiredCommand.Unwrap(ref kind, ref body);
            if (kind.Has(AddsNothing) || CommandTable.NeedsNoSpace(kind, body) || CommandTable.Find(kind) is not { } definition)
                return;
            var records = new StoredRecords(state, partition);
            var own = Growth.Factor * (StoredRecords.ElementOverhead + Math.Clamp(CostOf(definition, records, body), 0, Most));
            var moved = _lookups > MaxLookups ? 0 : Growth.Factor * (definition.EstimateMoved?.Invoke(records, body) ?? 0);
            var copied = definition.CopiesElements ? unapplied + Growth.SourceBytes : 0;
            Growth = new Growth(
                Math.Min(Most, Growth.Bytes + own + copied),
                Math.Min(Most, Growth.SourceBytes + own + moved),
                Growth.IsCopy || definition.CopiesElements);
        }

        private long CostOf(CommandDefinition definition, StoredRecords records, ReadOnlySpan<byte> body)
        {
            if (definition.EstimateCost is not { } estimate || definition.PlainKind == CommandKind.Put)
                return body.Length;
            // The estimate of a copy looks up each source.
            if (definition.CopiesElements)
            {
                _lookups += 1 + (body.Length / 16);
                return _lookups > MaxLookups ? Most : body.Length + estimate(records, body);
            }

            // Other commands may read much, but each element that they add takes some bytes of their body.
            return body.Length <= ShortBody || ++_lookups > MaxLookups ? ShortBodyFactor * (long)body.Length
                : body.Length + Math.Min(estimate(records, body), StoredRecords.ElementOverhead * (long)body.Length);
        }
    }
}
