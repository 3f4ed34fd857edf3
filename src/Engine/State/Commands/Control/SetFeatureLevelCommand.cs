using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Control;

/// <summary>
/// Raises the feature level of a group. From the next entry on, the log may contain commands of that level, and commands behave
/// as that level defines.
/// Result: Ok.
/// Body: level (4), and from <see cref="DatedLevel"/> on an optional byte 1: a group that is still unused begins its revisions at the date.
/// Belongs to no session: repeating the command does no harm, because the level of a group never decreases.
/// Invariant: a replica with a program that does not know the level applies neither this entry nor any later one. Test:
/// <c>FeatureLevelTests</c>.
/// </summary>
public static class SetFeatureLevelCommand
{
    /// <summary>First level at which the revisions and sessions of a new group differ from those of an earlier cluster.</summary>
    public const int DatedLevel = 5;

    internal static CommandDefinition Definition { get; } = new(
        CommandKind.SetFeatureLevel,
        CommandTraits.NeedsNoSpace | CommandTraits.IgnoresTransactions | CommandTraits.KeepsData | CommandTraits.RunsAtOnce,
        TryApply);

    public static void Encode(PooledBuffer into, int level, bool beginsAtDate = false)
    {
        into.WriteEnvelope(CommandKind.SetFeatureLevel);
        into.WriteUInt32((uint)level);
        if (beginsAtDate)
            into.WriteByte(1);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!reader.TryReadUInt32(out var level) || !(reader.AtEnd || (level >= DatedLevel && reader.Rest is [1])))
            return false;
        var beginsAtDate = !reader.AtEnd && context.IsGroupUnused();
        context.GroupLevel.Raise(level);
        if (beginsAtDate)
            context.PartitionWriter.BeginRevisionsAtDate();
        return context.Reply.Write(ResultStatus.Ok);
    }
}
