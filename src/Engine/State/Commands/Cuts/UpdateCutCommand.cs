using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Cuts;

/// <summary>
/// Keeps a cut open on the replicas, or ends it. The replicas follow when they apply the entry; the replicated state does not change. For
/// partition 0. Repeating the command does no harm.
/// Result: Ok.
/// Body: log index of the cut (8), whether it stays open (1), number under which its keys are kept in memory or 0 (8), number of an earlier
/// cut whose keys are forgotten or 0 (8).
/// </summary>
public readonly record struct UpdateCutCommand(ulong Index, bool StaysOpen, ulong KeptAs, ulong Forgotten)
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.UpdateCut,
        CommandTraits.IgnoresTransactions | CommandTraits.Internal | CommandTraits.NeedsNoSpace | CommandTraits.KeepsData,
        static (context, body) => context.PartitionNumber == 0 && TryRead(body, out _) && context.Reply.Write(ResultStatus.Ok));

    public void Encode(PooledBuffer into)
    {
        into.WriteEnvelope(CommandKind.UpdateCut);
        into.WriteUInt64(Index);
        into.WriteByte(StaysOpen ? (byte)1 : (byte)0);
        into.WriteUInt64(KeptAs);
        into.WriteUInt64(Forgotten);
    }

    /// <summary>Reads an encoded command. Returns false if it is of another kind or malformed.</summary>
    public static bool TryReadCommand(ReadOnlySpan<byte> command, out UpdateCutCommand read)
    {
        read = default;
        return command.Length >= CommandEnvelope.Size && CommandEnvelope.Kind(command) == CommandKind.UpdateCut
            && TryRead(command[CommandEnvelope.Size..], out read);
    }

    private static bool TryRead(ReadOnlySpan<byte> body, out UpdateCutCommand read)
    {
        var reader = new ByteReader(body);
        var whole = reader.TryReadUInt64(out var index) & reader.TryReadByte(out var staysOpen) & reader.TryReadUInt64(out var keptAs)
            & reader.TryReadUInt64(out var forgotten) & reader.AtEnd;
        read = new UpdateCutCommand(index, staysOpen == 1, keptAs, forgotten);
        return whole && staysOpen <= 1;
    }
}
