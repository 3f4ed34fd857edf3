using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Control;

/// <summary>
/// Sets the <see cref="WallLead"/> for the group's following entries.
/// Result: Ok.
/// Body: milliseconds (8).
/// </summary>
public static class SetWallLeadCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.SetWallLead,
        CommandTraits.NeedsNoSpace | CommandTraits.IgnoresTransactions | CommandTraits.KeepsData | CommandTraits.RunsAtOnce,
        TryApply);

    /// <summary>Key of the group's own record that has the lead (8 bytes).</summary>
    public static ReadOnlySpan<byte> RecordKey => WallLead.Key;

    public static void Encode(PooledBuffer into, long milliseconds)
    {
        into.WriteEnvelope(CommandKind.SetWallLead);
        into.WriteInt64(milliseconds);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!reader.TryReadInt64(out var milliseconds) || !reader.AtEnd)
            return false;
        context.WallLead.Set(context, milliseconds);
        return context.Reply.Write(ResultStatus.Ok);
    }
}
