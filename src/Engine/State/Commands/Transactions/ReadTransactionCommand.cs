using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Engine.State.Commands.Transactions;

/// <summary>
/// Read-only: one group's part of a transaction that only reads. It holds no keys. The coordinator reads in all groups, then
/// repeats the command with the positions of their results, to learn whether they are still valid. If all are, there was a moment
/// at which all results were current.
/// Result: that of <see cref="PartitionBatches"/> with the applied index as revision, then log time (8); Ok without a body if
/// nothing has changed since the given position.
/// Body: applied index (8) and log time (8) of the last result with records, both 0 at first; then
/// <see cref="PartitionBatches"/>.
/// </summary>
public static class ReadTransactionCommand
{
    internal static CommandDefinition Definition { get; } =
        new(CommandKind.ReadTransaction, CommandTraits.ForAnyPartition | CommandTraits.ReadOnly | CommandTraits.Query, TryApply)
        {
            ReadBatches = static body => body.Length > HeadSize ? body[HeadSize..] : default,
        };

    /// <summary>Bytes before the batches.</summary>
    public const int HeadSize = 16;

    /// <summary>Bytes of the change history after which a search gives up, and reports a change.</summary>
    private const long MaxSearchedBytes = 1 << 20;

    public static void Encode(PooledBuffer into, ulong index, long time, IReadOnlyList<(uint Partition, ReadOnlyMemory<byte> Batch)> batches)
    {
        var envelope = into.Length;
        into.WriteEnvelope(CommandKind.ReadTransaction);
        into.WriteUInt64(index);
        into.WriteInt64(time);
        PartitionBatches.Write(into, envelope, batches);
    }

    /// <summary>True if an encoded command repeats an earlier one.</summary>
    public static bool IsRepeated(ReadOnlySpan<byte> command) =>
        command.Length >= CommandEnvelope.Size + HeadSize && BinaryPrimitives.ReadUInt64LittleEndian(command[CommandEnvelope.Size..]) != 0;

    /// <summary>Returns the position of a result, which the repeated command must contain.</summary>
    public static (ulong Index, long Time) ReadPosition(in CommandResult result) =>
        (result.Revision, BinaryPrimitives.ReadInt64LittleEndian(result.Body[^sizeof(long)..]));

    /// <summary>Reads the results of the batches. The result must have a body.</summary>
    public static IReadOnlyList<byte[]> ReadResults(in CommandResult result) => PartitionBatches.ReadResults(result.Body[..^sizeof(long)]);

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        // An entry would read keys that transactions hold.
        if (context.MayWrite || !reader.TryReadUInt64(out var index) || !reader.TryReadInt64(out var time)
            || !PartitionBatches.TryRead(reader.Rest, out var batches))
            return false;
        context.Records.KeyChanges.StartRecording(context.Index);
        context.Tracker.Begin(time);
        var isWhole = batches.TryRun(context);
        context.Tracker.End();
        // The partition may have moved since the first read. The result already tells that.
        if (context.Meter.IsExceeded || (!isWhole && !context.Tracker.HasConflict))
            return true;
        context.Prepared.NoteRangeConflict([]);
        if (context.Tracker.HasConflict || context.Tracker.IsPartitionWide)
        {
            context.Reply.Buffer.Clear();
            context.Reply.Write(context.Tracker.HasConflict ? ResultStatus.Conflict : ResultStatus.DifferentPartitions);
        }
        else if (index != 0 && !context.Tracker.HasExpired && !MayHaveChanged(context, context.Tracker.Ranges, index) && !context.Tracker.Keys()
            .Any(key => context.Records.KeyChanges.HasChanged(key.Hash, index)))
        {
            context.Reply.Buffer.Clear();
            context.Reply.Write(ResultStatus.Ok);
        }
        else
        {
            BinaryPrimitives.WriteUInt64LittleEndian(context.Reply.Buffer.WritableSpan[1..], context.Index);
            context.Reply.Buffer.WriteInt64(context.Time);
        }

        return true;
    }

    /// <summary>A key that came and went between two passes leaves a trace only in the change history.</summary>
    private static bool MayHaveChanged(CommandContext context, RangeSet? ranges, ulong index)
    {
        var bytesLeft = MaxSearchedBytes;
        foreach (var range in ranges?.Ranges ?? [])
        {
            if (context.Records.History.MayHaveChanged(range.Partition, range.From, range.End, index, ref bytesLeft))
                return true;
        }

        return false;
    }
}
