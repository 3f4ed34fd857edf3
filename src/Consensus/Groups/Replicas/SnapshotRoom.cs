using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>
/// Decides whether a snapshot fits into the node's memory and on its disk: beside the replica's old state, or in its place. Used by the
/// shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: the old state is dropped only if the snapshot's announced size fits afterwards, together with all other snapshots that the
/// node is receiving (DroppedStateTests).
/// </remarks>
internal sealed partial class SnapshotRoom(Replica replica, ReplicaContext context)
{
    /// <summary>Nanoseconds between two log lines about snapshots that do not fit.</summary>
    private const long ReportInterval = 60_000_000_000;

    private StateSize _promised;

    // The room that dropping the old state frees; zero if it must stay.
    private StateSize _droppable;

    // Stands in for a size that is not announced: the disk's room when the last such snapshot began. Memory does not grow, so it has no stand-in.
    private long _triedBytes = long.MaxValue;
    private long _reportAt = long.MinValue;

    /// <summary>What the receiver does with a chunk.</summary>
    public enum Verdict
    {
        Write,

        /// <summary>The leader sends the chunk again.</summary>
        Wait,

        DropOldState,
        GiveUp,
    }

    private NodeMemory Memory => context.Configuration.Memory;

    /// <summary>Bytes of a snapshot that may use the critical part of the disk beside the old state.</summary>
    private long ShortSnapshot => 8L * context.Configuration.SnapshotChunkBytes;

    /// <summary>True if the replica has lost or dropped its state. Its snapshot may then use the critical part of the disk.</summary>
    private bool IsStateMissing => replica.Halt is not null && replica.Machine.Applied.Index == 0;

    /// <summary>
    /// Returns true if a new snapshot fits, and keeps its room from other snapshots until <see cref="Release"/>. One without a size is tried
    /// beside the old state.
    /// </summary>
    public bool TryReserve(SnapshotChunk chunk)
    {
        if (chunk.DiskBytes == 0 && context.Space.MeasureRoom() is var tried)
            _triedBytes = Math.Max(ShortSnapshot, tried.UntilFull + tried.Garbage);
        if (chunk.DiskBytes == 0 || replica.Group == NodeConfiguration.MetaGroup)
            return true;
        _promised = new StateSize(chunk.DiskBytes, chunk.IndexBytes);
        var old = CanDropOldState(chunk) ? StateSize.Of(replica.Machine.State) : default;
        var room = context.Space.MeasureRoom();
        var untilFull = room.UntilFull + room.Garbage;
        var space = IsStateMissing ? untilFull : Math.Min(untilFull, Math.Max(0, room.UntilCritical + room.Garbage));
        var incoming = Memory.SnapshotRecords.Add(chunk.DiskBytes);
        var spaceLeft = space - incoming;
        var memoryLeft = Memory.Budget.Ceiling - Memory.Budget.DataBytes - Memory.SnapshotIndexes.Add(chunk.IndexBytes);
        var isShort = chunk.DiskBytes <= ShortSnapshot;
        var freesAtOnce = isShort && chunk.DiskBytes < old.DiskBytes / 2;
        // Compaction needs the remaining space. It may free enough for the entries, and the state could stay.
        if (!freesAtOnce && context.Health.IsSpaceCritical && room.IsReclaiming)
            return false;
        // The margin is for checksums, parities and the unused ends of pages.
        if (spaceLeft + old.DiskBytes >= chunk.DiskBytes / 8 && memoryLeft + old.IndexBytes >= 0)
        {
            _droppable = old;
            return true;
        }

        // Each small group that stays behind gets a short snapshot every few seconds. Together they must not fill the disk.
        if (memoryLeft >= 0 && (spaceLeft >= 0 || freesAtOnce || (isShort && incoming <= room.UntilFull)))
            return true;
        Report(isMemory: memoryLeft + old.IndexBytes < 0);
        return false;
    }

    /// <summary>True if twice the snapshot's size fits beside the old state. Without a size, the room must have doubled since the last try.</summary>
    public bool HasAmpleRoomFor(SnapshotChunk chunk) =>
        !context.Health.IsSpaceCritical && (chunk.DiskBytes == 0 ? _triedBytes : chunk.DiskBytes) <= context.Space.MeasureRoom().UntilCritical / 2
        && chunk.IndexBytes <= (Memory.Budget.ShortAt - Memory.Budget.DataBytes) / 2;

    public void Release()
    {
        Memory.SnapshotRecords.Add(-_promised.DiskBytes);
        Memory.SnapshotIndexes.Add(-_promised.IndexBytes);
        _promised = default;
        _droppable = default;
    }

    /// <summary>Checks the room for the next chunk. The old state stays until its room is needed.</summary>
    public Verdict Check(SnapshotChunk chunk)
    {
        var canDrop = _droppable != default && CanDropOldState(chunk);
        var verdict = CheckMemory(canDrop);
        if (verdict == Verdict.Write && context.Health.IsSpaceCritical && chunk.Offset >= ShortSnapshot)
            verdict = CheckCriticalDisk(chunk, canDrop);
        // A long command uses the state.
        return verdict == Verdict.DropOldState && replica.IsBusy ? Verdict.Wait : verdict;
    }

    /// <summary>
    /// Both states together must not stop writes. The snapshot alone may exceed the budget, because the group needs the replica. It is given
    /// up before it would end the process.
    /// </summary>
    private Verdict CheckMemory(bool canDrop)
    {
        var budget = Memory.Budget;
        var data = budget.DataBytes;
        // The margin is for the keys that arrive between two measurements.
        var margin = budget.ShortAt / 8;
        if (data < budget.ShortAt - margin || replica.Group == NodeConfiguration.MetaGroup)
            return Verdict.Write;
        if (canDrop && data - _droppable.IndexBytes <= budget.Ceiling && (data >= budget.FullAt || _droppable.IndexBytes >= margin))
            return Verdict.DropOldState;
        if (data <= budget.Ceiling)
            return Verdict.Write;
        _triedBytes = long.MaxValue;
        Report(isMemory: true);
        return Verdict.GiveUp;
    }

    /// <summary>A snapshot never fills the disk, because not even its received part could be freed then.</summary>
    private Verdict CheckCriticalDisk(SnapshotChunk chunk, bool canDrop)
    {
        var room = context.Space.MeasureRoom();
        if (room.IsReclaiming)
            return Verdict.Wait;
        // Other groups or programs may have taken the room since the snapshot began.
        if (canDrop && chunk.DiskBytes - chunk.Offset <= room.UntilFull + _droppable.DiskBytes)
            return Verdict.DropOldState;
        if (IsStateMissing && chunk.DiskBytes != 0 && room.UntilFull >= chunk.Data.Length)
            return Verdict.Write;
        Report(isMemory: false);
        return Verdict.GiveUp;
    }

    /// <summary>A sound state stays if the log has the snapshot's entries. The two may be one of the majority's copies.</summary>
    private bool CanDropOldState(SnapshotChunk chunk) =>
        replica.Machine.Applied.Index > 0
        && !(replica.Halt is null or { IsOfUnknownCommand: true } && replica.Core.CanReplaceState(chunk.SnapshotIndex, chunk.SnapshotTerm));

    private void Report(bool isMemory)
    {
        if (context.Now < _reportAt)
            return;
        _reportAt = context.Now + ReportInterval;
        if (isMemory)
            LogNoMemory(context.Logger, replica.Group);
        else
            LogNoSpace(context.Logger, replica.Group);
    }

    [LoggerMessage(413, LogLevel.Error, "a snapshot of group {group} does not fit into the memory of this process, so this replica stays behind. "
        + "Remove data, or give the process more memory")]
    private static partial void LogNoMemory(ILogger logger, uint group);

    [LoggerMessage(485, LogLevel.Error, "the data of group {group} does not fit on the disk of this node, so this replica stays behind. "
        + "Remove data, or add space")]
    private static partial void LogNoSpace(ILogger logger, uint group);
}
