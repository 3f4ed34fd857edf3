using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Cuts;

/// <summary>
/// Read-only: returns records of one space at a cut, in the order of their keys. Of user keys it leaves out locks, keys that depend on a
/// lease, and expired keys. Sent to partition 0.
/// Result: Ok, whether more records may follow (1), the last key that was read (length, bytes), the records
/// (<see cref="TransferredRecords"/>). NotFound and the reason (1, <see cref="CutEnd"/>) if this replica does not have the cut open. Compacted if it
/// does not know the changes since the earlier cut.
/// Body: log index of the cut (8), partition (4), keyspace (1), maximum bytes of records (4), number of an earlier cut to return only changes
/// since then or 0 (8), whether the page starts behind a key (1), and that key (length, bytes) if so. From level 5 on, <see cref="Hash"/> (8) and
/// <see cref="SinceHash"/> (8) can follow.
/// </summary>
public readonly record struct ReadCutCommand
{
    internal static CommandDefinition Definition { get; } =
        new(CommandKind.ReadCut, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.IgnoresTransactions, TryApply);

    /// <summary>Upper limit for <see cref="MaxBytes"/>.</summary>
    private const uint PageCeiling = 8 << 20;

    public ulong Index { get; init; }

    public Space Space { get; init; }

    public uint MaxBytes { get; init; }

    /// <summary>Number of an earlier cut, to read changes only; 0 for all records.</summary>
    public ulong Since { get; init; }

    /// <summary>The last key of the previous page; null for the first page.</summary>
    public byte[]? Behind { get; init; }

    /// <summary>The state hash that the replica must have had at the cut; 0 for no check of either hash.</summary>
    public ulong Hash { get; init; }

    /// <summary>The hash of the state that was read at the earlier cut. A replica that had another one does not know the changes.</summary>
    public ulong SinceHash { get; init; }

    public void Encode(PooledBuffer into)
    {
        into.WriteEnvelope(CommandKind.ReadCut);
        into.WriteUInt64(Index);
        into.WriteUInt32(Space.Partition);
        into.WriteByte((byte)Space.Keyspace);
        into.WriteUInt32(MaxBytes);
        into.WriteUInt64(Since);
        into.WriteByte(Behind is null ? (byte)0 : (byte)1);
        if (Behind is not null)
            into.WriteBytes(Behind);
        if (Hash == 0)
            return;
        into.WriteUInt64(Hash);
        into.WriteUInt64(SinceHash);
    }

    /// <summary>Reads a result that is Ok.</summary>
    /// <exception cref="InvalidDataException">It is no such result.</exception>
    public static bool ReadResult(in CommandResult result, out ReadOnlySpan<byte> lastKey, out ReadOnlySpan<byte> records)
    {
        var reader = new ByteReader(result.Body);
        if (!reader.TryReadByte(out var more) || !reader.TryReadBytes(out lastKey))
            throw CommandResult.InvalidResult();
        records = reader.Rest;
        return more != 0;
    }

    internal static void Complete(GroupCuts cuts, ReadOnlySpan<byte> body, PooledBuffer result)
    {
        if (!TryRead(body, out var command))
            return;
        if (cuts.Find(command.Index) is { } cut && (command.Hash == 0 || command.Hash == cut.Hash))
            command.Complete(cuts, cut, result);
        else
            ReplaceByEnd(cuts, command.Index, result);
    }

    /// <summary>Replaces a result that is Ok by NotFound and the reason, because the cut has ended since the first step of the query.</summary>
    internal static void ReplaceByEnd(GroupCuts cuts, ulong index, PooledBuffer result)
    {
        result.SetLength(CommandResult.HeadSize);
        result.WritableSpan[0] = (byte)ResultStatus.NotFound;
        result.WriteByte((byte)cuts.ReasonOf(index));
    }

    /// <summary>Writes Ok if the cut is open on this replica; else NotFound and the reason.</summary>
    internal static bool ReplyIfOpen(CommandContext context, ulong index)
    {
        var isOpen = context.Cuts.Find(index) is not null;
        context.Reply.Write(isOpen ? ResultStatus.Ok : ResultStatus.NotFound);
        if (!isOpen)
            context.Reply.Buffer.WriteByte((byte)context.Cuts.ReasonOf(index));
        return isOpen;
    }

    private static bool TryRead(ReadOnlySpan<byte> body, out ReadCutCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        var behind = default(ReadOnlySpan<byte>);
        if (!reader.TryReadUInt64(out var index) || !reader.TryReadUInt32(out var partition) || !reader.TryReadByte(out var keyspace)
            || !reader.TryReadUInt32(out var maxBytes) || !reader.TryReadUInt64(out var since) || !reader.TryReadByte(out var isNext) || isNext > 1
            || (isNext == 1 && !reader.TryReadBytes(out behind)))
            return false;
        var (hash, sinceHash) = (0UL, 0UL);
        if (!reader.AtEnd && !(reader.TryReadUInt64(out hash) && reader.TryReadUInt64(out sinceHash) && reader.AtEnd))
            return false;
        command = new ReadCutCommand
        {
            Index = index, Space = new Space(partition, (Keyspace)keyspace), MaxBytes = Math.Min(maxBytes, PageCeiling), Since = since,
            Behind = isNext == 1 ? behind.ToArray() : null, Hash = hash, SinceHash = sinceHash,
        };
        return true;
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        if (context.MayWrite || !TryRead(body, out var command))
            return false;
        if (ReplyIfOpen(context, command.Index) && !context.DefersDiskReads)
            Complete(context.Cuts, body, context.Reply.Buffer);
        return true;
    }

    private void Complete(GroupCuts cuts, OpenCut cut, PooledBuffer result)
    {
        var since = Since == 0 ? null : cuts.FindKept(Since);
        if (Since != 0 && (since is null || (Hash != 0 && since.Hash != SinceHash) || !since.Covers(cut, Space.Partition)))
        {
            result.WritableSpan[0] = (byte)ResultStatus.Compacted;
            return;
        }

        using var records = cut.State.Read(Space, Behind, since?.Keys);
        if (records is null)
        {
            ReplaceByEnd(cuts, Index, result);
            return;
        }

        using var page = new CutPageWriter(cut.State.Position.Time, Space.Keyspace, MaxBytes);
        if (since is null)
            page.Write(records);
        else
            page.WriteChanges(cut, records, since, Space, Behind);
        result.WriteByte(page.IsFull ? (byte)1 : (byte)0);
        result.WriteBytes(page.LastKey);
        result.Write(page.Records);
    }
}
