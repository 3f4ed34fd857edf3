using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Engine.State.Machine;

/// <summary>The ranges that an encoded command reads, and the keys that it writes. Unlike hashes, the keys can be compared with ranges.</summary>
public sealed class RangeScope
{
    public RangeScope(ReadOnlySpan<byte> command)
    {
        if (!CommandBatches.TryRead(command, out var batches))
        {
            Add(CommandEnvelope.Partition(command), CommandEnvelope.Kind(command), command[CommandEnvelope.Size..]);
            return;
        }

        var accesses = 0;
        while (batches.TryReadNext(out var partition, out var batch))
        {
            // A batch with more commands ends at the ceiling, without an effect.
            var commands = batch.Commands;
            while (accesses++ < CommandLimits.AccessCeiling && BatchCommand.TryReadCommand(ref commands, out var kind, out var body))
                Add(partition, kind, body);
        }
    }

    public bool HasRanges => Required is not null;

    internal RangeSet? Required { get; private set; }

    internal RangeSet? Written { get; private set; }

    /// <summary>True if one of the two commands writes into a range of the other.</summary>
    public bool ConflictsWith(RangeScope other) => Required?.Overlaps(other.Written) is true || other.Required?.Overlaps(Written) is true;

    private void Add(uint partition, CommandKind kind, ReadOnlySpan<byte> body)
    {
        RequiredCommand.Unwrap(ref kind, ref body);
        if (kind == CommandKind.RangeRequire && RangeRequireCommand.TryRead(body, out var range))
            (Required ??= new()).Add(partition, range.From, range.End);
        else if (kind == CommandKind.Scan && ScanCommand.TryRead(body, out var scan))
            (Required ??= new()).Add(partition, scan.From, scan.End);
        else if (kind == CommandKind.CountRange && CountRangeCommand.TryRead(body, out var count))
            (Required ??= new()).Add(partition, count.From, count.End);
        if (kind.Has(CommandTraits.ReadOnly | CommandTraits.IgnoresTransactions) || kind.PassesRanges())
            return;
        foreach (var key in CommandTable.ReadKeys(kind, body))
            (Written ??= new()).Add(partition, key);
    }
}
