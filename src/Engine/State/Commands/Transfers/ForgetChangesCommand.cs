using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Removes changed keys from the record of changes after the other group has received them, unless they have changed again.
/// Result: Ok and log time (8); ConditionFailed if this transfer is not the current one.
/// Body: the transfer's number (8), the log index at which the records were read (8), the last key that was sent (length, bytes),
/// and 1 (1) if it is that of an element. A report of a copied page has index 0, an empty key, 2 (1) and the number of its records (4).
/// </summary>
public static class ForgetChangesCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.ForgetChanges,
        CommandTraits.ForAnyPartition | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace | CommandTraits.IgnoresTransactions
            | CommandTraits.Urgent,
        TryApply);

    private const byte CopiedMark = 2;

    public static void Encode(PooledBuffer into, ulong number, ulong through, RecordName last)
    {
        into.WriteEnvelope(CommandKind.ForgetChanges);
        into.WriteUInt64(number);
        into.WriteUInt64(through);
        into.WriteBytes(last.Key);
        if (last.IsElement)
            into.WriteByte(1);
    }

    /// <summary>Appends a command that forgets nothing, and tells each replica that a page of the first copy has arrived. From level 3.</summary>
    public static void EncodeCopied(PooledBuffer into, ulong number, uint records)
    {
        Encode(into, number, through: 0, new([]));
        into.WriteByte(CopiedMark);
        into.WriteUInt32(records);
    }

    /// <summary>Returns the records that a command of <see cref="EncodeCopied"/> reports; 0 for any other command.</summary>
    public static uint CountCopied(ReadOnlySpan<byte> command)
    {
        if (CommandEnvelope.Kind(command) != CommandKind.ForgetChanges)
            return 0;
        var reader = new ByteReader(command[CommandEnvelope.Size..]);
        return reader.TryReadExactly(2 * sizeof(ulong), out _) && reader.TryReadBytes(out _) && reader.TryReadByte(out var mark)
            && mark == CopiedMark && reader.TryReadUInt32(out var records) ? records : 0;
    }

    /// <summary>True if an encoded command reports a page that was sent. With log index 0 it only asks for the log time.</summary>
    public static bool EndsRound(ReadOnlySpan<byte> command)
    {
        if (command.Length < CommandEnvelope.Size || CommandEnvelope.Kind(command) != CommandKind.ForgetChanges)
            return false;
        var reader = new ByteReader(command[CommandEnvelope.Size..]);
        return reader.TryReadUInt64(out _) && reader.TryReadUInt64(out var through) && through != 0;
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!reader.TryReadUInt64(out var number) || !reader.TryReadUInt64(out var through) || !reader.TryReadBytes(out var last)
            || !(reader.AtEnd || (reader.Rest is [1] or [CopiedMark, _, _, _, _] && context.Level >= LargeCollections.Level)))
            return false;
        if (context.Partition.Transfer is not { Phase: PartitionPhase.Exporting } transfer || transfer.Number != number)
            return context.Reply.Write(ResultStatus.ConditionFailed);

        context.Transfer.ForgetChanges(context.PartitionNumber, new RecordName(last.ToArray(), IsElement: reader.Rest is [1]), through);
        return context.Reply.WriteNumber(context.Time);
    }
}
