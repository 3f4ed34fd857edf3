using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Sessions;

namespace RaftKv.Engine.State.Commands.Control;

/// <summary>
/// Opens a client session. The session's number is the index of the entry, and therefore unique in the group.
/// Result: Ok; the revision is the number. No body. The command itself has no session (else Malformed). A retry opens a second
/// session; the unused one is evicted when it has been idle long enough.
/// </summary>
public static class OpenSessionCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.OpenSession,
        CommandTraits.NeedsNoSpace | CommandTraits.IgnoresTransactions | CommandTraits.Internal | CommandTraits.Urgent
            | CommandTraits.KeepsData,
        null);

    public static void Encode(PooledBuffer into) => into.WriteEnvelope(CommandKind.OpenSession);

    internal static void Apply(CommandContext context, SessionTable sessions)
    {
        sessions.Open(context.Revision, context.Time);
        context.Reply.Write(ResultStatus.Ok);
    }
}
