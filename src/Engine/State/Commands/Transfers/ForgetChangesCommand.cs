using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;

namespace RaftKv.Engine.State.Commands.Transfers;

/// <summary>
/// Removes changed keys from the record of changes after the other group has received them, unless they have changed again.
/// Result: Ok and log time (8); ConditionFailed if this transfer is not the current one.
/// Body: the transfer's number (8), the log index at which the records were read (8), the last key that was sent (length, bytes),
/// and 1 (1) if it is that of an element. With index 0 it forgets nothing; an element then tells each replica how far the first copy is.
/// </summary>
public static class ForgetChangesCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.ForgetChanges,
        CommandTraits.ForAnyPartition | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace | CommandTraits.IgnoresTransactions
            | CommandTraits.Urgent,
        TryApply);

    public static void Encode(PooledBuffer into, ulong number, ulong through, RecordName last)
    {
        into.WriteEnvelope(CommandKind.ForgetChanges);
        into.WriteUInt64(number);
        into.WriteUInt64(through);
        into.WriteBytes(last.Key);
        if (last.IsElement)
            into.WriteByte(1);
    }

    /// <summary>True if an encoded command reports a page of the first copy. <paramref name="last"/> is the key of its last element.</summary>
    public static bool TryReadCopied(ReadOnlySpan<byte> command, out ReadOnlySpan<byte> last)
    {
        last = default;
        if (CommandEnvelope.Kind(command) != CommandKind.ForgetChanges)
            return false;
        var reader = new ByteReader(command[CommandEnvelope.Size..]);
        return reader.TryReadUInt64(out _) && reader.TryReadUInt64(out var through) && through == 0 && reader.TryReadBytes(out last) && !reader.AtEnd;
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
            || !(reader.AtEnd || (reader.Rest is [1] && context.Level >= LargeCollections.Level)))
            return false;
        if (context.Partition.Transfer is not { Phase: PartitionPhase.Exporting } transfer || transfer.Number != number)
            return context.Reply.Write(ResultStatus.ConditionFailed);

        if (through > 0)
            context.Transfer.ForgetChanges(context.PartitionNumber, new RecordName(last.ToArray(), IsElement: !reader.AtEnd), through);
        return context.Reply.WriteNumber(context.Time);
    }
}
