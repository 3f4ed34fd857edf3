using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Control;

/// <summary>
/// Raises the feature level of a group. From the next entry on, the log may contain commands of that level, and commands behave
/// as that level defines.
/// Result: Ok.
/// Body: level (4). Belongs to no session: repeating the command does no harm, because the level of a group never decreases.
/// Invariant: a replica with a program that does not know the level applies neither this entry nor any later one. Test:
/// <c>FeatureLevelTests</c>.
/// </summary>
public static class SetFeatureLevelCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.SetFeatureLevel,
        CommandTraits.NeedsNoSpace | CommandTraits.IgnoresTransactions | CommandTraits.KeepsData | CommandTraits.RunsAtOnce,
        TryApply);

    public static void Encode(PooledBuffer into, int level)
    {
        into.WriteEnvelope(CommandKind.SetFeatureLevel);
        into.WriteUInt32((uint)level);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!reader.TryReadUInt32(out var level) || !reader.AtEnd)
            return false;
        context.GroupLevel.Raise(level);
        return context.Reply.Write(ResultStatus.Ok);
    }
}
