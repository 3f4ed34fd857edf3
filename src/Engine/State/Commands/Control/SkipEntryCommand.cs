using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Control;

/// <summary>
/// Skips an earlier entry that no replica of the group can apply. A halted replica searches for this command in the committed
/// entries behind the one that it halted at.
/// Result: Ok.
/// Body: index of the entry (8). Belongs to no session: repeating the command does no harm. Each skipped entry leaves a record in
/// <see cref="Keyspace.System"/>, with the key "raft/skipped/" and the index (8, big-endian) and without a value. Checkpoints and
/// snapshots contain it.
/// Invariant: a replica without this record has applied the entry, so its state differs from the others. It halts. Test:
/// <c>ApplyDefectTests</c>.
/// </summary>
public static class SkipEntryCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.SkipEntry,
        CommandTraits.IgnoresTransactions | CommandTraits.Internal | CommandTraits.RunsAtOnce,
        null);

    private static ReadOnlySpan<byte> Prefix => "raft/skipped/"u8;

    public static void Encode(PooledBuffer into, ulong index)
    {
        into.WriteEnvelope(CommandKind.SkipEntry);
        into.WriteUInt64(index);
    }

    /// <summary>Reads an encoded command with its envelope. Returns false if it is of another kind or malformed.</summary>
    public static bool TryReadCommand(ReadOnlySpan<byte> command, out ulong index)
    {
        index = 0;
        return command.Length >= CommandEnvelope.Size && command[1] == 0 && CommandEnvelope.Kind(command) == CommandKind.SkipEntry
            && TryRead(command[CommandEnvelope.Size..], out index);
    }

    /// <summary>
    /// Writes the result of a command that the leader refuses because its group has not halted at that entry: ConditionFailed.
    /// </summary>
    public static void WriteRefusal(PooledBuffer result) => CommandResult.Write(result, ResultStatus.ConditionFailed);

    internal static bool TryRead(ReadOnlySpan<byte> body, out ulong index)
    {
        var reader = new ByteReader(body);
        return reader.TryReadUInt64(out index) && reader.AtEnd;
    }

    internal static void Apply(CommandContext context, IGroupState state, ReadOnlySpan<byte> body)
    {
        if (!TryRead(body, out var index) || index == 0 || index >= context.Revision)
        {
            context.Reply.Write(ResultStatus.Malformed);
            return;
        }

        if (!state.TryGetHeader(Keyspace.System, Key(stackalloc byte[KeyLength], index), out _))
            throw new SkippedEntryWasAppliedException(state.Group, index);
        context.Reply.Write(ResultStatus.Ok);
    }

    internal static void WriteSkipped(IGroupState state, ulong index) =>
        state.Write(Keyspace.System, Key(stackalloc byte[KeyLength], index), new RecordHeader(index, 0), []);

    private static int KeyLength => Prefix.Length + 8;

    private static ReadOnlySpan<byte> Key(Span<byte> into, ulong index)
    {
        Prefix.CopyTo(into);
        BinaryPrimitives.WriteUInt64BigEndian(into[Prefix.Length..], index);
        return into;
    }
}
