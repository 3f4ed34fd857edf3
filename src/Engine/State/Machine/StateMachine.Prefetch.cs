using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Machine;

/// <content>Prefetches the records that queued commands will write, so that applying them does not wait for main memory.</content>
public sealed partial class StateMachine
{
    /// <summary>
    /// Maximum number of conditions and commands of a batch that is prefetched. In a longer batch, the last records can leave the
    /// cache before they are used.
    /// </summary>
    private const int MaxPrefetched = 16;

    /// <summary>The same for a shared batch, whose commands are short.</summary>
    private const int MaxSharedPrefetched = 56;

    /// <summary>
    /// Adds the records of a command that is applied soon to the next <see cref="PrefetchQueued"/>. Changes nothing.
    /// </summary>
    /// <returns>The number of commands whose records were added, at least 1.</returns>
    public int QueuePrefetch(ReadOnlySpan<byte> command)
    {
        if (command.Length < CommandEnvelope.Size)
            return 1;
        // The log keeps the next commands behind this one.
        ProcessorCache.PrefetchAfter(command);
        if (!CommandBatches.TryRead(command, out var batches))
        {
            QueuePrefetch(CommandEnvelope.Kind(command), CommandEnvelope.Partition(command), command[CommandEnvelope.Size..]);
            return 1;
        }

        var count = 0;
        while (batches.TryReadNext(out var partition, out var batch))
        {
            if (batch.ConditionCount + batch.CommandCount > (batch.IsShared ? MaxSharedPrefetched : MaxPrefetched))
                continue;
            count += (int)batch.CommandCount;
            foreach (var (kind, body) in batch)
                QueuePrefetch(kind, partition, body);
        }

        return Math.Max(1, count);
    }

    /// <inheritdoc cref="IGroupState.PrefetchQueued"/>
    public void PrefetchQueued() => State.PrefetchQueued();

    private void QueuePrefetch(CommandKind kind, uint partition, ReadOnlySpan<byte> body) =>
        CommandTable.Find(kind)?.Prefetch?.Invoke(_context, new StoredRecords(State, partition), body);
}
