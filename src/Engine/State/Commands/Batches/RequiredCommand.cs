using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Batches;

/// <summary>
/// A command of a batch that undoes the whole batch if it fails, although other commands may fail.
/// Result: that of the inner command.
/// Body: kind (1) and body of the inner command. Required commands do not nest.
/// </summary>
public static class RequiredCommand
{
    internal static CommandDefinition Definition { get; } =
        new(CommandKind.Required, CommandTraits.InBatch | CommandTraits.ChangesSeveral, TryApply);

    /// <summary>Replaces a required or an <see cref="ExpectedCommand"/> by its inner command. Does nothing for other kinds.</summary>
    public static void Unwrap(ref CommandKind kind, ref ReadOnlySpan<byte> body)
    {
        if (kind == CommandKind.Expected && body.Length > Prediction.Size)
            body = body[Prediction.Size..];
        else if (kind != CommandKind.Required || body.IsEmpty)
            return;
        kind = (CommandKind)body[0];
        body = body[1..];
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var kind = CommandKind.Required;
        Unwrap(ref kind, ref body);
        if (kind is CommandKind.Required or CommandKind.Expected)
            return false;
        context.RunInBatch(kind, body);
        return true;
    }
}
