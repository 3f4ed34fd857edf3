using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Tenants;

/// <summary>An operation in a <see cref="PartitionQueue"/>. Under the router's lock.</summary>
internal sealed class WaitingOperation(Operation operation)
{
    // True if a command of the batch requires a range in all partitions. Valid after the parts are read.
    private bool _needsAllSlots;

    public Operation Operation => operation;

    /// <summary>The slot that has all its keys; null if a split has separated them, so that it runs as a transaction.</summary>
    public PartitionSlot? Slot { get; set; }

    /// <summary>Key hashes of each condition and command. A command that concerns the whole partition has none.</summary>
    public List<List<ulong>> Parts => field ??= ReadParts();

    /// <summary>Hashes of all its keys.</summary>
    public List<ulong> Keys => field ??= [.. Parts.SelectMany(static hashes => hashes)];

    /// <summary>Returns the slots of its keys; null if one of its commands concerns several partitions, which no transaction can run.</summary>
    public List<PartitionSlot>? FindSlots(RouteTable table) =>
        Parts.TrueForAll(hashes => hashes.Select(table.SlotOf).Distinct().Count() == 1)
            ? [.. _needsAllSlots ? table.Slots : Parts.Select(hashes => table.SlotOf(hashes[0])).Distinct()] : null;

    /// <summary>A transaction can deal the keys of a delete out to their partitions, so each of them is a part.</summary>
    private static List<List<ulong>> PartsOf(CommandKind kind, ReadOnlySpan<byte> body)
    {
        var hashes = new List<ulong>();
        foreach (var key in CommandTable.ReadKeys(kind, body))
            hashes.Add(KeyPartitioner.HashOf(key));
        return kind == CommandKind.Delete && hashes.Count > 1 ? hashes.ConvertAll<List<ulong>>(static hash => [hash]) : [hashes];
    }

    private List<List<ulong>> ReadParts()
    {
        if (operation.PartitionIndex is not null)
            return [[]];
        if (operation.HasSingleHash)
            return [[operation.KeyHash]];
        var outer = CommandEnvelope.Kind(operation.Command.Span);
        var body = operation.Command.Span[CommandEnvelope.Size..];
        if (outer != CommandKind.Batch)
            return PartsOf(outer, body);
        if (!BatchCommand.TryRead(body, out var batch) || batch.ConditionCount + batch.CommandCount == 0)
            return [[operation.KeyHash]];
        var parts = new List<List<ulong>>();
        var rest = batch.Parts;
        for (var i = 0; i < batch.ConditionCount && BatchCommand.TryReadCondition(ref rest, out _, out var key, out _); i++)
            parts.Add([KeyPartitioner.HashOf(key)]);
        foreach (var (kind, command) in batch)
        {
            if (kind == CommandKind.RangeRequire && RangeRequireCommand.TryRead(command, out var range))
            {
                _needsAllSlots |= !range.Terms.HasOneTag;
                parts.Add([KeyPartitioner.HashOf(range.From)]);
            }
            // The end of a reservation goes wherever the other parts go.
            else if (kind != CommandKind.EndReservation || parts.Count == 0)
            {
                parts.AddRange(PartsOf(kind, command));
            }
        }

        return parts;
    }
}
