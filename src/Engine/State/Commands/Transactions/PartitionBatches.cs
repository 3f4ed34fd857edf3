using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Engine.State.Commands.Transactions;

/// <summary>
/// Batches for several partitions of one group, which are applied together or not at all. Encoded as their number (length), then
/// for each the partition (4), a length (4) and the body of a <see cref="BatchCommand"/>.
/// Result: Ok, then for each batch a length (4) and its result. If a batch fails: its status, its number from 0 (4), and its
/// result. Moved if the group does not serve a partition. Beyond a limit for the growth: QuotaExceeded, 2^32 - 1 (4), <see cref="NetGrowth"/>.
/// </summary>
public readonly ref struct PartitionBatches
{
    public int Count { get; private init; }

    /// <summary>A reader over the batches, for <see cref="TryReadNext"/>.</summary>
    public ByteReader Batches { get; private init; }

    /// <summary>Appends batches to a command with an envelope at <paramref name="envelope"/>.</summary>
    public static void Write(PooledBuffer into, int envelope, IReadOnlyList<(uint Partition, ReadOnlyMemory<byte> Batch)> batches)
    {
        into.WriteLength(batches.Count);
        foreach (var (partition, batch) in batches)
        {
            CommandEnvelope.RequireLevel(into.WritableSpan[envelope..], BatchCommand.LevelOf(batch.Span));
            into.WriteUInt32(partition);
            into.WriteUInt32((uint)batch.Length);
            into.Write(batch.Span);
        }
    }

    /// <summary>
    /// Reads batches and checks their structure to the end. Returns false if they are malformed, or there are none.
    /// </summary>
    public static bool TryRead(ReadOnlySpan<byte> bytes, out PartitionBatches read)
    {
        read = default;
        var reader = new ByteReader(bytes);
        if (!reader.TryReadLength(out var count) || count == 0)
            return false;
        read = new PartitionBatches { Count = count, Batches = reader };
        for (var i = 0; i < count; i++)
        {
            if (!TryReadNext(ref reader, out _, out _))
                return false;
        }

        return reader.AtEnd;
    }

    public static bool TryReadNext(scoped ref ByteReader reader, out uint partition, out BatchCommand batch)
    {
        batch = default;
        return reader.TryReadUInt32(out partition) & reader.TryReadUInt32(out var length) && length <= int.MaxValue
            && reader.TryReadExactly((int)length, out var body) && BatchCommand.TryRead(body, out batch);
    }

    /// <summary>Reads the results of all batches from the body of a result that is Ok.</summary>
    /// <exception cref="InvalidDataException">It is no such result.</exception>
    public static IReadOnlyList<byte[]> ReadResults(ReadOnlySpan<byte> body)
    {
        var results = new List<byte[]>();
        for (var reader = new ByteReader(body); !reader.AtEnd;)
        {
            if (!reader.TryReadUInt32(out var length) || !reader.TryReadExactly((int)length, out var bytes))
                throw CommandResult.InvalidResult();
            results.Add(bytes.ToArray());
        }

        return results;
    }

    /// <summary>
    /// Returns the number of the batch that failed, and its result; -1 if the failure concerns no single batch.
    /// </summary>
    public static int ReadFailure(in CommandResult result, out ReadOnlySpan<byte> failure)
    {
        var reader = new ByteReader(result.Body);
        var isOfOne = reader.TryReadUInt32(out var number);
        failure = reader.Rest;
        return isOfOne && failure.Length >= CommandResult.HeadSize ? (int)number : -1;
    }

    /// <summary>Applies the batches and writes the result. Returns false if one fails; the others are then undone.</summary>
    internal bool TryRun(CommandContext context, in NetGrowth? limit = null)
    {
        var reader = Batches;
        context.Reply.Write(ResultStatus.Ok);
        for (var i = 0; i < Count; i++)
        {
            TryReadNext(ref reader, out var partition, out var batch);
            var start = context.Reply.Buffer.Length;
            context.Reply.Buffer.WriteUInt32(0);
            // No transaction may hold keys of a paused partition. Its coordinator tries again, as during a move.
            if (context.TrySelectPartition(partition) && !(context.Partition.IsPaused && context.Staged.IsActive))
                batch.Apply(context, i);
            else
                context.Reply.Write(ResultStatus.Moved);
            // The state machine undoes the command and writes the reason.
            if (context.Meter.IsExceeded)
                return false;
            var result = context.Reply.Buffer.Span[(start + sizeof(uint))..];
            if (result[0] != (byte)ResultStatus.Ok)
            {
                Fail(context, i, result.ToArray());
                return false;
            }

            BinaryPrimitives.WriteUInt32LittleEndian(context.Reply.Buffer.WritableSpan[start..], (uint)result.Length);
        }

        return (limit is null && !context.TransactionQuota.HasOverdraft) || CheckGrowth(context, limit);
    }

    private static bool CheckGrowth(CommandContext context, NetGrowth? limit)
    {
        var overdraft = context.TransactionQuota.Judge(limit.GetValueOrDefault(), out var growth);
        if (limit is { } given && Enumerable.Range(0, NetGrowth.Count).Any(quota => !growth.Keeps(given, quota)))
        {
            Fail(context, ResultStatus.QuotaExceeded, uint.MaxValue);
            growth.Write(context.Reply.Buffer);
            return false;
        }

        if (overdraft is not { } refused)
            return !context.Meter.IsExceeded;
        Fail(context, ResultStatus.QuotaExceeded, (uint)refused.Batch);
        BatchCommand.WriteFailure(context, refused);
        return false;
    }

    private static void Fail(CommandContext context, int number, byte[] result)
    {
        Fail(context, (ResultStatus)result[0], (uint)number);
        context.Reply.Buffer.Write(result);
    }

    private static void Fail(CommandContext context, ResultStatus status, uint number)
    {
        // A query has changed nothing.
        if (context.Records.HasUndo)
            context.Records.RollBack();
        context.Reply.Buffer.Clear();
        context.Reply.Write(status);
        context.Reply.Buffer.WriteUInt32(number);
    }
}
