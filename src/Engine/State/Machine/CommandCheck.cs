using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Machine;

/// <summary>
/// Refuses a write before it is proposed if its bytes alone show that it exceeds a ceiling of <see cref="CommandLimits"/>. This
/// saves the log an entry without effect, and the caller the wait. Ceilings that depend on stored records are checked when the
/// command is applied.
/// </summary>
public static class CommandCheck
{
    /// <summary>
    /// False, and the ceiling, if a command certainly exceeds one. Malformed commands pass: they are refused when they are
    /// applied.
    /// </summary>
    public static bool IsWithinLimits(ReadOnlySpan<byte> command, out CeilingKind ceiling)
    {
        ceiling = CeilingKind.Command;
        if (command.Length > CommandLimits.CommandCeiling)
            return false;
        if (command.Length < CommandEnvelope.Size)
            return true;
        var kind = CommandEnvelope.Kind(command);
        var body = command[CommandEnvelope.Size..];
        if (kind == CommandKind.Batch)
            return !BatchCommand.TryRead(body, out var batch) || IsWithinLimits(batch, out ceiling);
        ceiling = CeilingKind.Accesses;
        // A shorter command cannot name too many records, and a command on one record cannot write too much.
        return body.Length < CommandLimits.AccessCeiling / 2 || MinimumOf(kind, body).Accesses <= CommandLimits.AccessCeiling;
    }

    /// <summary>Writes the result of a command that exceeds a ceiling.</summary>
    public static void WriteRefusal(Buffers.PooledBuffer result, CeilingKind ceiling)
    {
        result.Clear();
        result.WriteByte((byte)ResultStatus.LimitExceeded);
        result.WriteUInt64(0);
        result.WriteByte((byte)ceiling);
    }

    private static bool IsWithinLimits(in BatchCommand batch, out CeilingKind ceiling)
    {
        var accesses = (long)batch.ConditionCount + batch.CommandCount;
        var written = 0L;
        var commands = batch.Commands;
        var isOfScript = BatchCommand.TryReadCommand(ref commands, out var first, out _) && first == CommandKind.Expected;
        var most = isOfScript && accesses <= CommandLimits.AccessCeiling ? ExpectedCommand.AccessCeiling : CommandLimits.AccessCeiling;
        foreach (var (kind, body) in batch)
        {
            if (accesses > most)
                break;
            var minimum = MinimumOf(kind, body);
            written += minimum.WrittenBytes;
            accesses += minimum.Accesses;
        }

        ceiling = accesses > most ? CeilingKind.Accesses : CeilingKind.Writes;
        return accesses <= most && written <= CommandLimits.WriteCeiling;
    }

    private static (long WrittenBytes, long Accesses) MinimumOf(CommandKind kind, ReadOnlySpan<byte> body) =>
        CommandTable.Find(kind)?.EstimateMinimum is { } estimate ? estimate(body) : default;
}
