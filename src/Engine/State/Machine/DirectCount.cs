using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Machine;

/// <summary>Answers a <see cref="CountRangeCommand"/> query with an <see cref="IRangeReader"/>, on any thread and without copying keys.</summary>
/// <remarks>Invariant: the count is that of the command itself (<c>DirectScanTests</c>).</remarks>
internal static class DirectCount
{
    /// <summary>Writes the result of a query. False if the command itself must run.</summary>
    public static bool TryRun(StateMachine machine, Partition partition, ReadOnlySpan<byte> command, PooledBuffer result)
    {
        if (!CountRangeCommand.TryRead(command[CommandEnvelope.Size..], out var query)
            || Math.Max(query.From.Length, query.End.Length) > CommandLimits.KeyCeiling
            || machine.State.TryOpenRange(new Space(partition.Number, Keyspace.User), query.From, query.IsExclusive) is not { } range)
            return false;
        using var cursor = new PooledBuffer();
        var (tally, revision) = (new KeyTally(machine.Time, query.ValuesOnly), machine.Applied.Index + partition.Offset);
        if (!range.TryCount(query.End, ScanCommand.MaxVisited, ref tally, cursor))
            return false;
        result.Clear();
        result.WriteByte((byte)ResultStatus.Ok);
        result.WriteUInt64(revision);
        CountRangeCommand.WritePage(result, tally.Count, !tally.HasExpiring, cursor.Span);
        return true;
    }
}
