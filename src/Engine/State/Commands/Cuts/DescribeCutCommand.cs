using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Cuts;

/// <summary>
/// Read-only: lists the partitions of a group at a cut, including released and incoming ones. For partition 0.
/// Result: Ok, log time of the cut (8), number of records of transactions (8), whether more partitions follow (1), then for each
/// partition <see cref="PartitionAtCut"/>. NotFound and the reason (1, <see cref="CutEnd"/>) if this replica does not have the cut open.
/// Body: log index of the cut (8), first partition (4). From <see cref="IndexesLevel"/> on, a 1 (1) can follow. Each partition in the result is
/// then followed by the bytes of the indexes of its keys (8) and of its elements (8).
/// </summary>
public static class DescribeCutCommand
{
    /// <summary>Feature level from which on a request can ask for the sizes of indexes.</summary>
    public const int IndexesLevel = 7;

    /// <summary>A page ends when it is longer.</summary>
    private const int PageBytes = 4 << 20;

    internal static CommandDefinition Definition { get; } =
        new(CommandKind.DescribeCut, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.IgnoresTransactions, TryApply);

    public static void Encode(PooledBuffer into, ulong index, uint from, bool hasIndexes = false)
    {
        into.WriteEnvelope(CommandKind.DescribeCut);
        into.WriteUInt64(index);
        into.WriteUInt32(from);
        if (hasIndexes)
            into.WriteByte(1);
    }

    /// <summary>Reads a result that is Ok.</summary>
    /// <exception cref="InvalidDataException">It is no such result.</exception>
    public static (long LogTime, long Transactions, bool HasMore, IReadOnlyList<PartitionAtCut> Partitions) ReadResult(
        in CommandResult result, bool hasIndexes = false)
    {
        var found = new List<PartitionAtCut>();
        var reader = new ByteReader(result.Body);
        var whole = reader.TryReadInt64(out var time) & reader.TryReadInt64(out var transactions) & reader.TryReadByte(out var more);
        while (whole && !reader.AtEnd)
        {
            var (keys, elements) = (0L, 0L);
            whole = PartitionAtCut.TryRead(ref reader, out var partition)
                && (!hasIndexes || (reader.TryReadInt64(out keys) && reader.TryReadInt64(out elements)));
            found.Add(partition with { IndexBytes = (keys, elements) });
        }

        return whole ? (time, transactions, more != 0, found) : throw CommandResult.InvalidResult();
    }

    internal static void Complete(GroupCuts cuts, ReadOnlySpan<byte> body, PooledBuffer result)
    {
        if (!TryRead(body, out var index, out var from, out var hasIndexes))
            return;
        if (cuts.Find(index) is { } cut)
            Write(cut, index, from, hasIndexes, result);
        // Also checked at the end: the records of guards cannot be read from a cut that has ended.
        if (cuts.Find(index) is null)
            ReadCutCommand.ReplaceByEnd(cuts, index, result);
    }

    private static void Write(OpenCut cut, ulong index, uint from, bool hasIndexes, PooledBuffer result)
    {
        using var guards = new PooledBuffer();
        var spaces = cut.State.Spaces.ToDictionary(s => s.Name);
        result.WriteInt64(cut.State.Position.Time);
        result.WriteInt64(spaces.GetValueOrDefault(Keyspace.Prepared).Keys + spaces.GetValueOrDefault(Keyspace.Decisions).Keys);
        result.WriteByte(0);
        var more = result.Length - 1;
        foreach (var partition in cut.Partitions.Values.Where(p => p.Number >= from).OrderBy(p => p.Number))
        {
            if (result.Length >= PageBytes)
            {
                result.WritableSpan[more] = 1;
                break;
            }

            guards.Clear();
            using (var records = cut.State.Read(new Space(partition.Number, Keyspace.Guards)))
            {
                if (records?.MoveNext() is true)
                    records.Read(guards);
            }

            var keys = spaces.GetValueOrDefault(new Space(partition.Number, Keyspace.User));
            var elements = spaces.GetValueOrDefault(new Space(partition.Number, Keyspace.Elements));
            var bytes = keys.Bytes + elements.Bytes;
            new PartitionAtCut(partition.Number, partition.Transfer.Phase, partition.Transfer.Order, index + partition.Offset, keys.Keys, bytes,
                guards.Span.ToArray()).Write(result);
            if (!hasIndexes)
                continue;
            result.WriteInt64(keys.IndexBytes);
            result.WriteInt64(elements.IndexBytes);
        }
    }

    private static bool TryRead(ReadOnlySpan<byte> body, out ulong index, out uint from, out bool hasIndexes)
    {
        var reader = new ByteReader(body);
        var whole = reader.TryReadUInt64(out index) & reader.TryReadUInt32(out from);
        hasIndexes = reader.Rest is [1];
        return whole && (hasIndexes || reader.AtEnd);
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

/// <summary>
/// A partition of a group at a cut. Encoded as: number (4), phase (1), order (8), revision (8), keys (8), bytes (8), guards (length, bytes).
/// </summary>
/// <param name="Phase">State of the partition's move between groups.</param>
/// <param name="Order">Catalogue revision of the latest decision to move it.</param>
/// <param name="Revision">Last revision.</param>
/// <param name="Bytes">Bytes of keys, values and elements.</param>
/// <param name="Guards">Encoded <c>PartitionGuards</c>.</param>
public readonly record struct PartitionAtCut(uint Number, PartitionPhase Phase, ulong Order, ulong Revision, long Keys, long Bytes, byte[] Guards)
{
    /// <summary>Memory of the indexes of its keys and elements; 0 if the request has not asked for it.</summary>
    public (long Keys, long Elements) IndexBytes { get; init; }

    internal void Write(PooledBuffer into)
    {
        into.WriteUInt32(Number);
        into.WriteByte((byte)Phase);
        into.WriteUInt64(Order);
        into.WriteUInt64(Revision);
        into.WriteInt64(Keys);
        into.WriteInt64(Bytes);
        into.WriteBytes(Guards);
    }

    internal static bool TryRead(ref ByteReader reader, out PartitionAtCut partition)
    {
        var whole = reader.TryReadUInt32(out var number) & reader.TryReadByte(out var phase) & reader.TryReadUInt64(out var order)
            & reader.TryReadUInt64(out var revision) & reader.TryReadInt64(out var keys) & reader.TryReadInt64(out var bytes)
            & reader.TryReadBytes(out var guards);
        partition = new PartitionAtCut(number, (PartitionPhase)phase, order, revision, keys, bytes, guards.ToArray());
        return whole;
    }
}
