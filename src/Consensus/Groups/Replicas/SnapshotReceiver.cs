using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>
/// Receives a snapshot from the leader, installs it, and acknowledges it when it is durable. Used by the shard's thread
/// only.
/// </summary>
/// <remarks>
/// Invariant: a snapshot replaces a group's state in this order (SnapshotTests):
/// 1. each chunk is verified by its checksum and written beside the current state;
/// 2. all earlier records of the log are durable, including the snapshot's term;
/// 3. the new state replaces the old one;
/// 4. a checkpoint that contains the new state completes;
/// 5. the log's new start is durable;
/// 6. the core moves its log, and the last chunk is acknowledged.
/// A crash before step 4 leaves the old state and the old log. A crash between steps 4 and 5 leaves a store ahead of
/// its log: <see cref="ReplicaRecovery"/> then writes the log's start.
/// A replica that has its log and no sound state (<see cref="ApplyHalt.StateRequest"/>) keeps the log, and ends with step
/// 3. After a crash before the next checkpoint, it finds its state missing or wrong again, because the log keeps the
/// entries that show it (StateRepairTests).
/// If both states do not fit, the old one is dropped during step 1 (<see cref="SnapshotRoom"/>), and the replica has no sound state from then on.
/// </remarks>
internal sealed class SnapshotReceiver(Replica replica, ReplicaContext context)
{
    /// <summary>Nanoseconds for which no snapshot is accepted after one has used up the memory or the disk, unless room returns.</summary>
    private const long NoRoomPause = 30_000_000_000;

    /// <summary>Nanoseconds within which the shard measures its memory again.</summary>
    private const long MeasuredWithin = 100_000_000;

    private readonly SnapshotRoom _room = new(replica, context);
    private ISnapshotWriter? _writer;
    private long _pausedUntil = long.MinValue;
    private long _noRoomUntil = long.MinValue;
    private SnapshotChunk? _snapshot;
    private SnapshotRefused? _refusal;
    private long _nextOffset;
    private long _snapshotLength;
    private bool _isAwaitingCheckpoint;
    private bool _isAcknowledgementDelayed;
    private string? _lastProblem;

    /// <summary>True from the last chunk until the installed snapshot is durable.</summary>
    public bool IsInstalling { get; private set; }

    public void OnChunk(SnapshotChunk chunk)
    {
        // The leader sends the chunk again later. Delayed acknowledgements usually keep memory free, but not for the first chunks.
        if (IsInstalling || context.Health.IsStoreFull || context.Space.WouldBlock(chunk.Data.Length))
            return;
        if (context.Now < _pausedUntil || (context.Now < _noRoomUntil && !_room.HasAmpleRoomFor(chunk)))
            return;
        // The leader ends a refused snapshot. Room that one of its late chunks reserved would keep entries out until the next snapshot.
        if (_refusal?.SnapshotId == chunk.SnapshotId)
        {
            Send(chunk, _refusal);
            return;
        }

        // The snapshot itself takes some of that room, so its later chunks must not be held to the same condition.
        _noRoomUntil = long.MinValue;
        // Without a state, the first entry of the log has to follow the snapshot.
        if (chunk.SnapshotIndex <= replica.Machine.Applied.Index || chunk.SnapshotIndex < replica.Core.AppliedIndex)
        {
            Refuse(chunk);
            return;
        }

        if (_snapshot?.SnapshotId != chunk.SnapshotId && !TryBegin(chunk))
            return;
        // Sent again, because the acknowledgement waits.
        if (_isAcknowledgementDelayed && chunk.Offset < _nextOffset)
            return;
        if (chunk.Offset != _nextOffset || Crc32C.Compute(chunk.Data.Span) != chunk.Checksum)
        {
            Sometimes.Reached(Sometimes.SnapshotChunkRejected);
            // Repeated, out of order or damaged: the acknowledgement names the offset at which the leader continues.
            Acknowledge(chunk);
            return;
        }

        if (!TryMakeRoom(chunk))
            return;
        try
        {
            _writer!.Write(chunk.Data.Span);
        }
        catch (InvalidDataException e)
        {
            // The leader's next snapshot is equally unreadable until its program changes, so the problem is logged once.
            if (_lastProblem != e.Message)
                context.Defects.OnSnapshot(replica.Group, ReplicaId.NodeOf(chunk.From), _lastProblem = e.Message);
            Refuse(chunk);
            return;
        }

        _nextOffset += chunk.Data.Length;
        if (!chunk.IsLast)
            AcknowledgeWhenThereIsRoom(chunk.Data.Length);
        else if (replica.Halt is { StateRequest: not StateRequest.None } && replica.Core.CanReplaceState(chunk.SnapshotIndex, chunk.SnapshotTerm))
            BeginInstall(ReplaceStateAlone);
        else if (replica.Core.BeginSnapshotInstall(chunk.SnapshotIndex, chunk.SnapshotTerm, context.Now))
            BeginInstall(Install);
        else
            Refuse(chunk);
    }

    /// <summary>
    /// Waits until the log is durable up to the snapshot's term. A checkpoint with a later term than its log is refused
    /// at the next start.
    /// </summary>
    private void BeginInstall(Action<SnapshotChunk> install)
    {
        IsInstalling = true;
        var snapshot = _snapshot!;
        context.Batch.Defer(replica, () => replica.WhenNotBusy(() =>
        {
            // False if the node is stopping.
            if (_snapshot == snapshot)
                install(snapshot);
        }));
    }

    /// <summary>A checkpoint has completed. If it contains the snapshot, the log's new start is written next.</summary>
    public void OnCheckpoint(AppliedPosition position)
    {
        // The replica has caught up by log entries meanwhile, perhaps from another leader, so no more chunks arrive.
        if (!IsInstalling && _snapshot is { } half && position.Index >= half.SnapshotIndex)
            Abandon();
        if (!_isAwaitingCheckpoint || position.Index < _snapshot!.SnapshotIndex)
            return;
        _isAwaitingCheckpoint = false;
        var snapshot = _snapshot;
        context.Batch.Wal.SetStart(replica.Group, snapshot.SnapshotIndex, snapshot.SnapshotTerm);
        context.Batch.Defer(replica, () =>
        {
            IsInstalling = false;
            _snapshot = null;
            replica.OnSnapshotInstalled(snapshot.SnapshotIndex, snapshot.SnapshotTerm, snapshot.Configuration);
            Send(snapshot, Acknowledgement(snapshot, _snapshotLength));
        });
    }

    private void Install(SnapshotChunk snapshot)
    {
        Sometimes.Reached(Sometimes.SnapshotInstalled);
        ReplaceState(snapshot);
        replica.OnStateReplaced();
        _isAwaitingCheckpoint = true;
        context.Checkpoints.Request();
    }

    /// <summary>Replaces a lost or wrong state. The log contains the snapshot's last entry, and stays.</summary>
    private void ReplaceStateAlone(SnapshotChunk snapshot)
    {
        ReplaceState(snapshot);
        IsInstalling = false;
        _snapshot = null;
        replica.Core.OnStateReplaced(snapshot.SnapshotIndex, snapshot.Configuration, context.Now);
        replica.OnStateReplaced();
        context.Checkpoints.Request();
        Send(snapshot, Acknowledgement(snapshot, _snapshotLength));
    }

    private void ReplaceState(SnapshotChunk snapshot)
    {
        replica.Machine.ReplaceState(() =>
            _writer!.Complete(new AppliedPosition(snapshot.SnapshotIndex, snapshot.SnapshotTerm, snapshot.SnapshotTime)));
        _writer!.Dispose();
        _writer = null;
        _room.Release();
        _snapshotLength = _nextOffset;
        _nextOffset = 0;
    }

    private bool TryBegin(SnapshotChunk chunk)
    {
        // The state cannot be measured during a long command. The leader sends the chunk again.
        if (replica.IsBusy)
            return false;
        Abandon();
        if (!_room.TryReserve(chunk))
        {
            Sometimes.Reached(Sometimes.SnapshotTooLarge);
            Refuse(chunk, isTooLarge: true);
            return false;
        }

        _snapshot = chunk with { Data = default };
        _writer = replica.Machine.State.BeginInstall();
        return true;
    }

    /// <summary>Returns false if the chunk must not be written.</summary>
    private bool TryMakeRoom(SnapshotChunk chunk)
    {
        var verdict = _room.Check(chunk);
        if (verdict == SnapshotRoom.Verdict.DropOldState)
            DropOldState();
        if (verdict == SnapshotRoom.Verdict.GiveUp)
        {
            _noRoomUntil = context.Now + NoRoomPause;
            Refuse(chunk);
        }

        return verdict == SnapshotRoom.Verdict.Write;
    }

    /// <summary>The replica continues like one whose store was lost: it keeps its log and its votes, and the leader serves its requests.</summary>
    private void DropOldState()
    {
        Sometimes.Reached(Sometimes.StateDropped);
        if (replica.Halt is not { StateRequest: StateRequest.Differs })
            replica.OnStateLost();
        replica.Reads.OnDroppingState();
        replica.Machine.ReplaceState(_writer!.DropOldState);
        _pausedUntil = context.Now + MeasuredWithin;
    }

    private void Refuse(SnapshotChunk chunk, bool isTooLarge = false)
    {
        Sometimes.Reached(Sometimes.SnapshotRefused);
        Abandon();
        Send(chunk, _refusal = new SnapshotRefused
        {
            From = replica.Core.Self, To = chunk.From, Term = replica.Core.Term, SnapshotId = chunk.SnapshotId, IsTooLarge = isTooLarge,
        });
    }

    /// <summary>
    /// Lets the leader send no faster than the disk writes. Otherwise the store would use up its memory and block the shard's thread.
    /// </summary>
    private void AcknowledgeWhenThereIsRoom(int chunkBytes)
    {
        // The delayed acknowledgement covers this chunk, too.
        if (_isAcknowledgementDelayed)
            return;
        _isAcknowledgementDelayed = true;
        context.Space.WhenRoomFor(SnapshotWindow.MinChunks * (long)chunkBytes, () =>
        {
            _isAcknowledgementDelayed = false;
            if (_snapshot is { } snapshot && !IsInstalling)
                Acknowledge(snapshot);
        });
    }

    private void Acknowledge(SnapshotChunk chunk) => Send(chunk, Acknowledgement(chunk, _nextOffset));

    private SnapshotAcknowledged Acknowledgement(SnapshotChunk chunk, long nextOffset) =>
        new() { From = replica.Core.Self, To = chunk.From, Term = replica.Core.Term, SnapshotId = chunk.SnapshotId, NextOffset = nextOffset };

    private void Send(SnapshotChunk chunk, Message answer)
    {
        if (chunk.Term == replica.Core.Term)
            context.Outbox.Add(replica.Group, answer);
    }

    public void Abandon()
    {
        _room.Release();
        _writer?.Dispose();
        _writer = null;
        _snapshot = null;
        _nextOffset = 0;
    }
}
