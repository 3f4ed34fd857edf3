using System.Runtime.ExceptionServices;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Turns;

/// <summary>Gives threads and slices to the long commands of a shard, at most one of each group. Used by the shard's thread only.</summary>
/// <remarks>
/// Invariant: only <see cref="CheckpointPause"/> and <see cref="CommandRoom"/> make a command wait for another group's (LongCommandTests).
/// Invariant: long entries without room wait in the log, and begin in their order (LongEntryTests).
/// Invariant: a checkpoint begins while no command runs. A command that waits for it has changed nothing (LongCommandTests).
/// Invariant: a slice of an entry runs only if the store has memory for its writes (LongCommandTests).
/// </remarks>
internal sealed class LongCommands(ShardContext context, IStateStore store, IClock clock)
{
    /// <summary>Nanoseconds of slices in one turn of a busy shard.</summary>
    private const long LongestTurn = 3_000_000;

    /// <summary>Nanoseconds between two checks while a command waits for room in the store.</summary>
    private const long RoomPollInterval = 2_000_000;

    private readonly CheckpointPause _pause = new();
    private readonly CommandRoom _room = new(context.Configuration);

    // Commands that have not begun.
    private readonly List<LongCommand> _waiting = [];

    // The command that has waited longest for a slice comes first.
    private readonly List<Running> _running = [];
    private readonly Stack<CommandThread> _idle = new();
    private long _lastSliceEnd;
    private long _chargedUntil;
    private bool _isStopped;

    /// <summary>True if the state of a group is in the middle of a command.</summary>
    public bool IsAnyRunning => _running.Count > 0;

    /// <summary>Estimated memory of all commands, with the copies of long entries.</summary>
    public long MemoryBytes => _room.Bytes + CountLongEntries(countsAll: true);

    /// <summary>When <see cref="RunSlices"/> must be called next. A command that computes or reads the disk wakes the shard by itself.</summary>
    public long NextDeadline
    {
        get
        {
            var next = FindReady() is not null ? context.Now
                : _running.Exists(static r => r.Runner.IsReady) ? context.Now + RoomPollInterval : long.MaxValue;
            foreach (var command in _waiting)
                next = Math.Min(next, Math.Max(context.Now, FindStart(command)));
            return next;
        }
    }

    /// <inheritdoc cref="CommandRoom.IsLong"/>
    public bool IsLong(int length) => _room.IsLong(length);

    /// <summary>
    /// Adds a command and takes ownership of it. Returns true if it has ended already: an entry gets its first slice at once, which is
    /// enough for a record from a fast disk.
    /// </summary>
    public bool Add(LongCommand command)
    {
        // A free thread and a free exemption go to the commands that have waited for them.
        BeginWaiting();
        if (!command.IsEntry || FindStart(command) > context.Now)
        {
            _waiting.Add(command);
            return false;
        }

        var running = Begin(command);
        return _room.HasMemory(running.Place) && Continue(running);
    }

    /// <summary>
    /// Gives a settled command the next entry of its group. Returns false if that entry may not begin now. Called by the command's thread,
    /// while the shard's thread waits in <see cref="Add"/>.
    /// </summary>
    public bool TryContinueWith(ReadOnlySpan<byte> entry, uint payer, long startedAt)
    {
        var running = _running[^1];
        var command = running.Command;
        command.Command.Clear();
        command.Command.Write(entry);
        command.Payer = payer;
        if (FindStart(command) > context.Now)
            return false;
        if (TenantOf(command) != running.Place.Tenant)
        {
            _room.Remove(running.Place);
            running.Place = _room.Add(TenantOf(command), isEntry: true);
        }

        if (!_room.HasMemory(running.Place))
            return false;
        _chargedUntil = startedAt;
        command.IsSettled = false;
        command.Machine.BeginSlices(running.Runner, context.Configuration.SliceWork);
        running.Runner.BeginNextEntry();
        return true;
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
        BeginWaiting();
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
        _pause.IsWanted = isWanted && IsAnyRunning;
        if (_pause.IsWanted)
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

    private uint TenantOf(LongCommand command) => context.Host.Weights.Of(command.Payer).Tenant;

    /// <summary>Returns the time from which a command may begin.</summary>
    private long FindStart(LongCommand command)
    {
        var tenant = TenantOf(command);
        if (_isStopped || !_room.HasThread(tenant, command.IsEntry) || (command.ReadEntry is not null && !HasRoomForLongEntry(tenant)))
            return long.MaxValue;
        var oldest = context.Now;
        foreach (var running in _running)
            oldest = Math.Min(oldest, running.BeganAt);
        return _pause.FindStart(tenant, command.Kind, oldest);
    }

    /// <summary>A tenant's further entries, and handlers, can stand still for any time. So they delay no tenant's first entry.</summary>
    private bool HasRoomForLongEntry(uint tenant) => _room.HasRoomForLongEntry(CountLongEntries(countsAll: _room.HasEntryOf(tenant)));

    /// <summary>Returns the bytes of the long entries that run.</summary>
    private long CountLongEntries(bool countsAll)
    {
        var bytes = 0L;
        foreach (var running in _running)
        {
            var (command, length) = (running.Command, running.Command.Command.Length);
            if (command.IsEntry && IsLong(length) && (countsAll || (running.Place.IsFirst && !command.Machine.HasReachedHandler)))
                bytes += length;
        }

        return bytes;
    }

    private void BeginWaiting()
    {
        for (var i = 0; i < _waiting.Count; i++)
        {
            if (FindStart(_waiting[i]) > context.Now)
                continue;
            Begin(_waiting[i]);
            _waiting.RemoveAt(i--);
        }
    }

    private Running Begin(LongCommand command)
    {
        command.CopyEntry();
        ChargeUntil(clock.Now);
        var thread = _idle.TryPop(out var idle) ? idle : new CommandThread(context.Host.IsRealTime, () => context.Inbox.Post(static () => { }));
        var place = _room.Add(TenantOf(command), command.IsEntry);
        var running = new Running(command, thread, command.Machine.State.OpenCommand()) { Place = place, BeganAt = context.Now };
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
            if (running.Runner.HasEnded || (running.Runner.IsReady && (running.IsCancelled || (_room.CanAdvance(running.Place) && HasRoom(running)))))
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
        running.Runner.RunSlice(canJoin: HasRoom(running, CommandThread.MaxJoinedBytes), context.Queue.IsShared);
        if (command.IsSettled)
        {
            _running.Remove(running);
            End(running);
            return true;
        }

        if (command.IsEntry)
            running.Open?.OnSliceEnded();
        _room.OnAdvanced(running.Place, command.Machine.WorkingBytes);
        _lastSliceEnd = clock.Now;
        ChargeUntil(_lastSliceEnd);
        _running.Remove(running);
        command.OnProgress?.Invoke();
        _waiting.ForEach(static waiting => waiting.OnProgress?.Invoke());
        foreach (var other in _running)
        {
            if (!_room.CanAdvance(other.Place))
                other.Command.OnProgress?.Invoke();
        }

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
        _room.Remove(running.Place);
        if (command.IsSettled)
        {
            // The entry is applied, so this is a failure of the shard's own work.
            if (command.Failure is not null)
                ExceptionDispatchInfo.Throw(command.Failure);
            return;
        }

        _pause.OnEnded(running.Place.Tenant, command.Kind, context.Now - running.BeganAt);
        if (running.IsCancelled)
            return;
        command.Machine.EndSlices();
        // A failure of the disk or the memory stops the node, as it does in a short entry. A query classifies its own failure.
        if (command.IsEntry && command.Failure is { } failure and not ApplyDefectException && !StateMachine.IsDefect(failure))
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

        public required CommandRoom.Place Place { get; set; }

        public required long BeganAt { get; init; }
    }
}
