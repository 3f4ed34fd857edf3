using System.Runtime.ExceptionServices;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Turns;

/// <summary>Gives threads and slices to the long commands of a shard, at most one of each group. Used by the shard's thread only.</summary>
/// <remarks>
/// Invariant: a command that waits for a thread has changed nothing (LongCommandTests).
/// Invariant: a checkpoint begins while no command runs, and waits for at most two commands in succession (LongCommandTests).
/// Invariant: a slice of an entry runs only if the store has memory for its writes (LongCommandTests).
/// </remarks>
internal sealed class LongCommands(ShardContext context, IStateStore store, IClock clock)
{
    /// <summary>Limits the memory of running commands, and leaves one of the store's readers to the shard's thread.</summary>
    public const int MaxRunning = 3;

    /// <summary>Nanoseconds of slices in one turn of a busy shard.</summary>
    private const long LongestTurn = 3_000_000;

    /// <summary>Nanoseconds between two checks while a command waits for room in the store.</summary>
    private const long RoomPollInterval = 2_000_000;

    private readonly List<LongCommand> _waiting = [];

    // The command that has waited longest for a slice comes first.
    private readonly List<Running> _running = [];
    private readonly Stack<CommandThread> _idle = new();
    private long _lastSliceEnd;
    private long _chargedUntil;
    private bool _isPauseWanted;
    private bool _isStopped;

    /// <summary>True if the state of a group is in the middle of a command.</summary>
    public bool IsAnyRunning => _running.Count > 0;

    /// <summary>When <see cref="RunSlices"/> must be called next. A command that computes or reads the disk wakes the shard by itself.</summary>
    public long NextDeadline =>
        (_waiting.Count > 0 && CanBegin) || FindReady() is not null ? context.Now
        : _running.Exists(static r => r.Runner.IsReady) ? context.Now + RoomPollInterval : long.MaxValue;

    /// <summary>While a checkpoint has to wait for an earlier command anyway, new ones need not wait for it.</summary>
    private bool CanBegin => !_isStopped && _running.Count < MaxRunning && (!_isPauseWanted || _running.Exists(static r => r.IsBeforePause));

    /// <summary>
    /// Adds a command and takes ownership of it. Returns true if it has ended already: an entry gets its first slice at once, which is
    /// enough for a record from a fast disk.
    /// </summary>
    public bool Add(LongCommand command)
    {
        if (command.IsEntry && _waiting.Count == 0 && CanBegin)
            return Continue(Begin(command));
        _waiting.Add(command);
        return false;
    }

    /// <summary>Ends a command without a further access to the store. The state of its group must not be used again.</summary>
    public void Cancel(LongCommand command)
    {
        if (_waiting.Remove(command))
            command.Dispose();
        if (_running.Find(r => r.Command == command) is not { } running)
            return;
        running.IsCancelled = true;
        running.Runner.Cancel();
    }

    /// <summary>Runs the slices of this turn: one, or in a busy shard for as long as other work has taken since the last one.</summary>
    /// <param name="hasOtherWork">True if the turn has received events.</param>
    public void RunSlices(bool hasOtherWork)
    {
        for (; _waiting.Count > 0 && CanBegin; _waiting.RemoveAt(0))
            Begin(_waiting[0]);
        if (_running.Count == 0)
            return;
        var end = long.MinValue;
        if (hasOtherWork && context.Host.IsRealTime)
        {
            // A request needs several turns. Short ones run without a slice, so that it does not wait in each of them.
            var waited = context.Now - _lastSliceEnd;
            if (waited < CommandThread.SliceTime)
                return;
            end = context.Now + Math.Min(waited, LongestTurn) - CommandThread.SliceTime;
        }

        while (FindReady() is { } running)
        {
            Continue(running);
            if (_lastSliceEnd >= end)
                break;
        }
    }

    /// <summary>
    /// Divides the time since the last call among the running commands. The time between slices counts too: a command may compute or read the
    /// disk then, and its group waits.
    /// </summary>
    public void ChargeRunning()
    {
        if (IsAnyRunning)
            ChargeUntil(clock.Now);
    }

    /// <summary>Returns the longest <see cref="CommandThread.MeasureDiskWait"/> of the running commands.</summary>
    public long MeasureDiskWait(long passed)
    {
        var longest = 0L;
        foreach (var running in _running)
            longest = Math.Max(longest, running.Runner.MeasureDiskWait(passed));
        return longest;
    }

    /// <summary>Call it in each turn. Returns true if a checkpoint is wanted and no command runs.</summary>
    public bool TryPause(bool isWanted)
    {
        if (isWanted && !_isPauseWanted)
            _running.ForEach(static r => r.IsBeforePause = true);
        _isPauseWanted = isWanted && IsAnyRunning;
        if (_isPauseWanted)
            Sometimes.Reached(Sometimes.CheckpointAwaitsCommand);
        return isWanted && !IsAnyRunning;
    }

    /// <summary>Cancels all commands, and waits until none reads the disk.</summary>
    public void Stop()
    {
        _isStopped = true;
        foreach (var running in _running)
        {
            running.IsCancelled = true;
            running.Runner.Stop();
        }
    }

    private void ChargeUntil(long now)
    {
        foreach (var running in _running)
            context.Queue.ChargeRunning(running.Command, (now - _chargedUntil) / _running.Count);
        _chargedUntil = now;
    }

    private Running Begin(LongCommand command)
    {
        ChargeUntil(clock.Now);
        var thread = _idle.TryPop(out var idle) ? idle : new CommandThread(context.Host.IsRealTime, () => context.Inbox.Post(static () => { }));
        var running = new Running(command, thread, command.Machine.State.OpenCommand());
        command.Machine.BeginSlices(thread, context.Configuration.SliceWork);
        thread.Begin(() => command.Run(command));
        if (!IsAnyRunning)
            _lastSliceEnd = context.Now;
        _running.Add(running);
        return running;
    }

    private Running? FindReady()
    {
        foreach (var running in _running)
        {
            if (running.Runner.HasEnded || (running.Runner.IsReady && (running.IsCancelled || HasRoom(running))))
                return running;
        }

        return null;
    }

    /// <summary>Other groups may have used the room that the entry had at its start.</summary>
    private bool HasRoom(Running running, int moreBytes = 0) => !running.Command.IsEntry
        || !store.WouldBlock(running.Runner.NextWrittenBytes + moreBytes + ((long)context.Configuration.SliceWork * StateMachine.BytesPerWork));

    /// <summary>Runs a slice. Returns true if the command has ended.</summary>
    private bool Continue(Running running)
    {
        var command = running.Command;
        context.Watch.Enter(command.IsEntry ? TurnStep.ApplyingEntry : TurnStep.ServingRead, command.Group, command.Kind);
        running.Runner.RunSlice(canJoin: HasRoom(running, CommandThread.MaxJoinedBytes));
        if (command.IsEntry)
            running.Open?.OnSliceEnded();
        _lastSliceEnd = clock.Now;
        ChargeUntil(_lastSliceEnd);
        _running.Remove(running);
        command.OnProgress?.Invoke();
        _waiting.ForEach(static waiting => waiting.OnProgress?.Invoke());
        if (running.Runner.HasEnded)
        {
            End(running);
            return true;
        }

        Sometimes.Reached(Sometimes.CommandContinuesLater);
        _running.Add(running);
        return false;
    }

    private void End(Running running)
    {
        using var command = running.Command;
        // Disposed after the callback, in which a query pins the records that it needs from disk.
        using var open = running.Open;
        command.Failure = running.Runner.Failure;
        _idle.Push(running.Runner);
        if (running.IsCancelled)
            return;
        command.Machine.EndSlices();
        // A failure of the disk or the memory stops the node, as it does in a short command.
        if (command.Failure is { } failure and not ApplyDefectException && !StateMachine.IsDefect(failure))
            ExceptionDispatchInfo.Throw(failure);
        context.Queue.OnEnded(command);
        command.OnEnded(command);
    }

    private sealed class Running(LongCommand command, CommandThread thread, IOpenCommand? open)
    {
        public LongCommand Command => command;

        public CommandThread Runner => thread;

        public IOpenCommand? Open => open;

        public bool IsCancelled { get; set; }

        /// <summary>True if the command was running when a checkpoint became due.</summary>
        public bool IsBeforePause { get; set; }
    }
}
