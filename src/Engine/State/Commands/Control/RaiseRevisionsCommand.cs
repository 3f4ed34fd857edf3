using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Control;

/// <summary>
/// Lets all present and later partitions of a group, and its sessions, continue above a revision. It lowers none, and ends no lock, delivery or
/// watch.
/// Result: Ok.
/// Body: the revision (8).
/// </summary>
public static class RaiseRevisionsCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.RaiseRevisions,
        CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace | CommandTraits.IgnoresTransactions | CommandTraits.KeepsData,
        TryApply);

    public static void Encode(PooledBuffer into, ulong revision)
    {
        into.WriteEnvelope(CommandKind.RaiseRevisions);
        into.WriteUInt64(revision);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!reader.TryReadUInt64(out var revision) || revision >> 59 != 0 || !reader.AtEnd)
            return false;
        context.PartitionWriter.RaiseAll(revision);
        return context.Reply.Write(ResultStatus.Ok);
    }
}
