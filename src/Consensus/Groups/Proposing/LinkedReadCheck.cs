using RaftKv.Consensus.Groups.Turns;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Proposing;

/// <summary>
/// Keeps slow reads from running as log entries, where every replica would run them and wait for its disk. The leader tries each linked read
/// on its present state. Used by the shard's thread only.
/// </summary>
internal sealed class LinkedReadCheck(StateMachine machine, int maxWork, FairQueue queue)
{
    /// <summary>Bytes that a read may touch although its result has to be shorter.</summary>
    private const long CheapBytes = 16 << 10;

    private readonly FetchedRecords _noRecords = new();

    // Time of the last turn in which a trial was expensive in spite of its estimate. That turn makes no further trial.
    private long _expensiveAt = long.MinValue;

    /// <summary>True for a linked read that is slow, and for a <see cref="SharedBatch"/> with a read that needs the disk.</summary>
    public bool IsSlow(ReadOnlySpan<byte> command, PooledBuffer scratch, long now) => CommandLink.Of(command) is { IsRead: true } link
        ? !IsShortGet(command) && !TryRun(command, link.MaxResultBytes, scratch, now) : CommandBatches.IsShared(command) && ReadsFromDisk(command);

    /// <summary>Runs a read on the present state. False if it needs the disk or slices, or touches too many bytes.</summary>
    public bool TryRun(ReadOnlySpan<byte> command, uint maxResultBytes, PooledBuffer result, long now)
    {
        var maxBytes = Math.Max(CheapBytes, maxResultBytes);
        var startedAt = queue.StartTiming();
        var touched = 0L;
        try
        {
            if (now == _expensiveAt || machine.IsInSlices || (machine.AttemptEstimate(command, _noRecords, maxWork) ?? long.MaxValue) > maxBytes)
                return false;
            var progress = machine.AttemptQuery(command, result, _noRecords, maxWork);
            touched = machine.TouchedBytes;
            if (progress != QueryProgress.NeedsSlices && touched <= maxBytes)
                return progress == QueryProgress.Done;
            _expensiveAt = now;
            return false;
        }
        catch (Exception e) when (StateMachine.IsDefect(e))
        {
            // In the log, the defect would halt the group. As an ordinary read it fails alone, and is reported.
            return false;
        }
        finally
        {
            _noRecords.Release();
            var route = new PartitionRoute(machine.State.Group, CommandEnvelope.Partition(command));
            queue.ChargeRead(route, CommandEnvelope.Kind(command), startedAt, touched);
        }
    }

    private bool ReadsFromDisk(ReadOnlySpan<byte> command)
    {
        CommandBatches.TryRead(command, out var batches);
        while (batches.TryReadNext(out var partition, out var batch))
        {
            foreach (var (kind, body) in batch)
            {
                if (kind == CommandKind.Get && GetCommand.TryRead(body, out var get)
                    && (machine.IsInSlices || !machine.Reader.IsInMemory(partition, get.Key)))
                    return true;
            }
        }

        return false;
    }

    /// <summary>True for a read of one short value in memory, which needs no trial.</summary>
    private bool IsShortGet(ReadOnlySpan<byte> command) =>
        CommandEnvelope.Kind(command) == CommandKind.Get && !machine.IsInSlices && GetCommand.TryRead(command[CommandEnvelope.Size..], out var get)
        && machine.Reader.IsInMemory(CommandEnvelope.Partition(command), get.Key) && CommandCost.Of(command, machine.State) <= CheapBytes;
}
