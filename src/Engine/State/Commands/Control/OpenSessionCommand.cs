using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Sessions;

namespace RaftKv.Engine.State.Commands.Control;

/// <summary>
/// Opens a client session. The session's number is the index of the entry, and therefore unique in the group. From
/// <see cref="SetFeatureLevelCommand.DatedLevel"/> on it is the revision of partition 0, which a cluster that is created again does not repeat.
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

    /// <summary>Encodes the opening of an <see cref="OwnedSession"/>. Body: the upper half of its number (4).</summary>
    public static void EncodeOwned(PooledBuffer into, uint prefix)
    {
        Encode(into);
        CommandEnvelope.RequireLevel(into.WritableSpan, OwnedSession.Level);
        into.WriteUInt32(prefix);
    }

    /// <summary>Returns the upper half of an owned session's number; 0 for any other body.</summary>
    internal static uint PrefixOf(ReadOnlySpan<byte> body) =>
        body.Length == sizeof(uint) && new ByteReader(body).TryReadUInt32(out var prefix) && OwnedSession.IsOwned((ulong)prefix << 32) ? prefix : 0;

    internal static void Apply(CommandContext context, SessionTable sessions, Partition own, ReadOnlySpan<byte> body)
    {
        if (context.Level >= SetFeatureLevelCommand.DatedLevel)
            context.SelectPartition(own);
        // An owned session has only the low half of the revision, so a raise can meet the number of a session that is in use.
        while (context.Level >= RevisionClock.Level && sessions.Contains(OwnedSession.NumberOf(PrefixOf(body), context.Revision)))
            context.SelectPartition(own with { Offset = context.Partition.Offset + 1 });
        sessions.Open(OwnedSession.NumberOf(PrefixOf(body), context.Revision), context.Index, context.Time);
        context.Reply.Write(ResultStatus.Ok);
    }
}
