using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Shards;

/// <summary>
/// Takes checkpoints of a shard's store. A checkpoint begins between two entries and is written while the store serves
/// requests. When it is durable, the replicas shorten their logs.
/// </summary>
/// <remarks>
/// Invariant: if the disk is full, only the new checkpoint fails. The previous one stays valid, the log keeps its
/// entries, and another attempt follows (ShardDiskTests).
/// Invariant: a checkpoint that began before a replica was created does not shorten that replica's log (simulation:
/// GroupTests).
/// Invariant: the sessions are saved into the state before a checkpoint begins, and not while the store is full
/// (SessionTests, ShardDiskTests).
/// Invariant: full pages of sessions are saved in the turns before, so a checkpoint begins with little to write
/// (SessionTests).
/// </remarks>
internal sealed partial class Checkpointer(ReplicaTable replicas, ShardTime time, IStateStore store, CheckpointSchedule schedule, ILogger logger)
    : ICheckpointer
{
    /// <summary>Nanoseconds between two attempts on a full disk.</summary>
    private const long RetryInterval = 1_000_000_000;

    /// <summary>
    /// Maximum number of pages of sessions, and of replicas, that one turn saves ahead of a checkpoint. That takes
    /// about as long as ten requests.
    /// </summary>
    private const int PagesPerTurn = 8, ReplicasPerTurn = 16;

    private readonly List<Action<bool>> _waiting = [];
    private readonly List<Action<bool>> _covered = [];
    private bool _isRequested;
    private bool _isUnderWay;
    private bool _isStateMeasured;
    private int _nextReplica;
    private long _notBefore = long.MinValue;

    /// <summary>Number of completed checkpoints.</summary>
    public long Completed { get; private set; }

    /// <summary>Number of checkpoints that failed because of a full disk.</summary>
    public long Refused { get; private set; }

    /// <summary>
    /// Returns when <see cref="Poll"/> must be called next; <see cref="long.MaxValue"/> if no checkpoint is under way
    /// or due.
    /// </summary>
    public long NextDeadline(long now, long pollInterval, LongCommands commands) =>
        _isUnderWay ? now + pollInterval : DueAt > now ? DueAt : CanBegin && !commands.IsAnyRunning ? now : long.MaxValue;

    /// <summary>True if the state of a group contains part of an entry, because a defect interrupted it.</summary>
    private bool HasTaintedGroup
    {
        get
        {
            foreach (var replica in replicas)
            {
                if (replica.Halt is { IsTainted: true })
                    return true;
            }

            return false;
        }
    }

    private long DueAt => _isRequested || (schedule.IsDueWhenShort && store.IsShortOfSpace) ? _notBefore : Math.Max(_notBefore, schedule.DueAt);

    /// <summary>
    /// A checkpoint begins only while the disk has space, because the sessions are written into the store first, and
    /// only while each group's state consists of whole entries. A turn follows when either obstacle ends.
    /// </summary>
    private bool CanBegin => !store.IsDiskFull && !HasTaintedGroup;

    public void Request() => _isRequested = true;

    /// <summary>
    /// Calls back with true when a checkpoint contains everything that is applied now, or with false when the checkpoint
    /// has failed because of a full disk. Called on the shard's thread.
    /// </summary>
    public void WhenSaved(Action<bool> ended)
    {
        if (!_isUnderWay && !_isRequested && !schedule.HasReplay)
        {
            ended(true);
            return;
        }

        _isRequested = true;
        _waiting.Add(ended);
    }

    /// <summary>Repeats a checkpoint that has ended a long interval, so that the log can drop its entries. Calls back in any case.</summary>
    public void RepeatIfLong(Action ended)
    {
        if (!schedule.HasLongFallback || !CanBegin)
        {
            ended();
            return;
        }

        Request();
        WhenSaved(_ => ended());
    }

    public void OnApplied(long bytes, int accesses, long duration) => schedule.OnApplied(bytes, accesses, duration, time.Now);

    public void Poll(LongCommands commands)
    {
        if (!_isStateMeasured)
            MeasureState();
        if (_isUnderWay)
            Finish();
        if (schedule.HasSpareTime(time.Now))
            store.OnSpareTime();
        if (commands.TryPause(!_isUnderWay && time.Now >= DueAt && CanBegin))
            Begin();
        else if (!_isUnderWay && schedule.IsNearlyDue(time.Now) && !store.IsDiskFull)
            SaveSessionsAhead();
    }

    /// <summary>
    /// Writes a few sessions in each turn before a checkpoint is due. Otherwise its beginning would take tens of
    /// milliseconds.
    /// </summary>
    private void SaveSessionsAhead()
    {
        var pages = PagesPerTurn;
        for (var i = Math.Min(ReplicasPerTurn, replicas.Count); i > 0 && pages > 0; i--)
        {
            _nextReplica = (_nextReplica + 1) % replicas.Count;
            if (replicas[_nextReplica] is { Halt: not { IsTainted: true } } replica)
                pages -= replica.Machine.SaveSessionPages(pages);
        }
    }

    private void Finish()
    {
        CompletedCheckpoint? completed;
        try
        {
            completed = store.PollCheckpoint();
        }
        catch (DiskFullException full)
        {
            Sometimes.Reached(Sometimes.CheckpointRefusedByFullDisk);
            _isUnderWay = false;
            _isRequested = true;
            _notBefore = time.Now + RetryInterval;
            Refused++;
            schedule.OnCheckpointRefused();
            LogRefused(full.Message);
            CallBack(isSaved: false);
            return;
        }

        if (completed is null)
            return;
        _isUnderWay = false;
        Completed++;
        CallBack(isSaved: true);
        foreach (var (group, position) in completed.Groups)
        {
            if (replicas.Find(group) is { IsInCheckpoint: true } replica)
                replica.OnCheckpoint(position);
        }
    }

    private void Begin()
    {
        foreach (var replica in replicas)
            replica.Machine.Save();
        if (!store.TryBeginCheckpoint())
            return;
        foreach (var replica in replicas)
            replica.IsInCheckpoint = true;
        _isUnderWay = true;
        _isRequested = false;
        schedule.OnCheckpointBegun();
        MeasureState();
        _covered.AddRange(_waiting);
        _waiting.Clear();
    }

    private void MeasureState()
    {
        var bytes = 0L;
        var partitions = 0L;
        foreach (var replica in replicas)
        {
            bytes += replica.View.MeasureBytes();
            partitions += replica.Machine.State.Partitions.Count;
        }

        schedule.SetState(bytes, partitions);
        _isStateMeasured = true;
    }

    private void CallBack(bool isSaved)
    {
        foreach (var ended in _covered)
            ended(isSaved);
        _covered.Clear();
    }

    [LoggerMessage(20, LogLevel.Warning, "a checkpoint was not written ({reason}); the previous one stays valid, and another "
        + "attempt follows")]
    private partial void LogRefused(string reason);
}
