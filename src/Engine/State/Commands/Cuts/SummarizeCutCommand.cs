using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Cuts;

/// <summary>
/// Read-only: returns the <see cref="KeysDigest"/> of a partition's user keys and elements at a cut. It comes from the indexes, and not from the
/// records that a backup reads or skips, so that a backup can be compared with it. Sent to partition 0.
/// Result: Ok, number of keys (8), sum (8), number of elements (8). NotFound and the reason (1, <see cref="CutEnd"/>) if this replica does not
/// have the cut open.
/// Body: log index of the cut (8), partition (4), records that do not count (<see cref="TransferredRecords"/>, all as removed).
/// </summary>
public static class SummarizeCutCommand
{
    internal static CommandDefinition Definition { get; } =
        new(CommandKind.SummarizeCut, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.IgnoresTransactions, TryApply);

    public static void Encode(PooledBuffer into, ulong index, uint partition, IReadOnlyList<RecordName> except)
    {
        ArgumentNullException.ThrowIfNull(except);
        into.WriteEnvelope(CommandKind.SummarizeCut);
        into.WriteUInt64(index);
        into.WriteUInt32(partition);
        RecordTransfer.WriteKeys(except, into);
    }

    /// <summary>Reads a result that is Ok.</summary>
    /// <exception cref="InvalidDataException">It is no such result.</exception>
    public static KeysDigest ReadResult(in CommandResult result)
    {
        var reader = new ByteReader(result.Body);
        var whole = reader.TryReadInt64(out var keys) & reader.TryReadUInt64(out var sum) & reader.TryReadInt64(out var elements) & reader.AtEnd;
        return whole ? new(keys, sum) { Elements = elements } : throw CommandResult.InvalidResult();
    }

    internal static void Complete(GroupCuts cuts, ReadOnlySpan<byte> body, PooledBuffer result)
    {
        if (!TryRead(body, out var index, out var partition, out var except))
            return;
        if (Summarize(Keyspace.User) + Summarize(Keyspace.Elements)?.AsElements() is not { } digest)
        {
            ReadCutCommand.ReplaceByEnd(cuts, index, result);
            return;
        }

        result.WriteInt64(digest.Keys);
        result.WriteUInt64(digest.Sum);
        result.WriteInt64(digest.Elements);

        KeysDigest? Summarize(Keyspace keyspace) => cuts.Find(index)?.State.Summarize(
            new Space(partition, keyspace), except.Where(name => name.IsElement == (keyspace == Keyspace.Elements)).Select(name => name.Key));
    }

    private static bool TryRead(ReadOnlySpan<byte> body, out ulong index, out uint partition, out List<RecordName> except)
    {
        var reader = new ByteReader(body);
        except = [];
        var whole = reader.TryReadUInt64(out index) & reader.TryReadUInt32(out partition);
        var names = new TransferredRecords(reader.Rest);
        while (names.MoveNext())
            except.Add(new RecordName(names.Key.ToArray(), names.IsElement));
        return whole && names.AtEnd;
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        if (context.MayWrite || !TryRead(body, out var index, out _, out _))
            return false;
        if (ReadCutCommand.ReplyIfOpen(context, index) && !context.DefersDiskReads)
            Complete(context.Cuts, body, context.Reply.Buffer);
        return true;
    }
}
